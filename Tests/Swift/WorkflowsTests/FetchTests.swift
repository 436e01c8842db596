import RaftoralBase
import RaftoralStorage
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine
@testable import RaftoralWorkflows

final class FetchTests: XCTestCase {
    /// The rows of 37 runs fill two bulk insertions and leave a remainder. Each run has a deadline.
    private func makeStoredRuns() throws -> (TestGroup, [RunName]) {
        let group = try makeGroup { $0.workflow.cachedRunCountMax = 0 }
        let ids = (0..<37).map { "w\($0)" }
        for id in ids { group.start(id) { $0.workflowRunTimeout = .init(milliseconds: 60_000) } }
        group.save()
        XCTAssertEqual(group.engine.cache.count, 0)
        return (group, ids.map { .newest(0, UTF8Key($0)) })
    }

    private func perform(_ parts: [Fetch], in group: TestGroup) throws -> Fetch.Result {
        var whole = Fetch.Result()
        for part in parts {
            whole.add(try XCTUnwrap(try group.store.inspect(part.perform)))
        }
        return whole
    }

    func test_theLoaderAnswersOnceWhenAllPartsAreRead() throws {
        let (group, names) = try makeStoredRuns()
        var foundCounts: [Int] = []
        // The first fetch finds enough runs for the second one to be divided.
        for _ in 0..<2 {
            group.runs.loader.fetch(names + names) { _ in
                foundCounts.append(names.count { group.engine.cache[$0] != nil })
            }
            group.save()
        }
        XCTAssertEqual(foundCounts, [37, 37])
    }

    func test_partsSkipNoDueRunAndReadNoneTwice() throws {
        let (group, _) = try makeStoredRuns()
        // With a tiny cache each part stops after one run.
        for byteCountMax in [1, 1 << 30] {
            var limits = WorkflowLimits()
            limits.cacheByteCountMax = byteCountMax
            var next: ExecutionMachine.Deadline? = .init(milliseconds: 0, run: 0)
            var found: Set<LogIndex> = []
            for _ in 0..<37 {
                guard let first = next else { break }
                let parts = Fetch(due: (first, .max, 20), group: 1, limits: limits).divided(into: 3)
                XCTAssertEqual(parts.count, 3)
                let result = try perform(parts, in: group)
                let indexes = Set(result.runs.map(\.id.index))
                XCTAssertEqual(indexes.count, result.runs.count)
                (found, next) = (found.union(indexes), result.nextDeadline)
            }
            XCTAssertEqual(found.count, 37)
        }
    }
}
