import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine
@testable import RaftoralFeatures

/// The entries of batch jobs in a shard that is not the home.
final class BatchPartsTests: XCTestCase {
    private let range = HashRange.parts(2)[1]

    private func shard() throws -> (ScheduleBench, Batches) {
        let bench = try ScheduleBench()
        let batches = try Batches(nil, in: bench.engine)
        bench.engine.components.append(batches)
        bench.engine.namespaces.standard.record.hashRange = range
        return (bench, batches)
    }

    private func part(_ time: Int64, failure: String = "", open: [Int64] = []) -> ExecutionCommand {
        .startBatch(
            request: .init(jobID: "job-\(time)"),
            part: .init(hashRange: range, homeMilliseconds: time, failure: failure),
            openMilliseconds: open)
    }

    func test_aStopThatOvertakesTheStartKeepsThePartFromRunning() throws {
        let (bench, batches) = try shard()
        XCTAssertEqual([part(1, failure: "stopped"), part(1)].map { bench.apply($0) }, [.done, .done])
        XCTAssertEqual(batches.jobs(in: 0).map(\.state), [.failed])
    }

    func test_runsThatWereSelectedBeforeAHalvingAreSelectedAgain() throws {
        let (bench, _) = try shard()
        bench.engine.namespaces.standard.record.hashRange = try XCTUnwrap(range.halves).lower
        XCTAssertEqual(bench.apply(part(1)), .refused(.moved))
    }

    func test_anEndedPartIsRememberedAsLongAsItsJobRunsAtTheHome() throws {
        let (bench, batches) = try shard()
        for time in 1...Int64(Batches.endedJobCountMax + 1) { bench.apply(part(time, failure: "stopped", open: [1])) }
        XCTAssertEqual(batches.jobs(in: 0).suffix(2).map(\.request.jobID), ["job-3", "job-1"])
        bench.apply(part(5_000, failure: "stopped"))
        XCTAssertNil(batches.job("job-1", in: 0))
    }
}
