import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralWorkflows

/// The ids of removed runs, whether a node has their marks in memory or only in its store.
final class IDMarkTests: XCTestCase {
    private static let function = [UInt8]().setting(header: SDKName.formatHeaderPrefix + "4")

    private func start(_ id: String, in group: TestGroup, header: [UInt8] = IDMarkTests.function) -> ExecutionResult? {
        group.start(id) { request in
            request.header = header
            request.workflowIDReusePolicy = .rejectDuplicate
        }
    }

    private func isStarted(_ result: ExecutionResult?) -> Bool {
        if case .started(_, _, true, _) = result { true } else { false }
    }

    private func pass(days: UInt64, in group: TestGroup) {
        group.clock.pass(.seconds(days * 86_400))
        group.apply(.advance(.init(run: 0)))
    }

    func test_theIDOfADeletedFunctionStaysTakenFor90Days() throws {
        for (cachedRunCountMax, isRestarted) in [(0, false), (0, true), (1_000, false), (1_000, true)] {
            let group = try makeGroup(seed: 1) { $0.workflow.cachedRunCountMax = cachedRunCountMax }
            XCTAssertTrue(isStarted(start("function", in: group)))
            XCTAssertTrue(isStarted(start("temporal", in: group, header: [])))
            for id in ["function", "temporal"] { group.apply(.delete(.init(execution: .init(workflowID: id)))) }
            if isRestarted {
                group.save()
                try group.restart()
            }
            XCTAssertTrue(isStarted(start("temporal", in: group, header: [])))
            pass(days: 89, in: group)
            XCTAssertEqual(start("function", in: group), .refused(.removedID("function")))
            pass(days: 2, in: group)
            XCTAssertTrue(isStarted(start("function", in: group)))
        }
    }

    func test_aNewMarkDeletesTheExpiredOnes() throws {
        let group = try makeGroup(seed: 1) { $0.workflow.cachedRunCountMax = 0 }
        for id in ["first", "second"] {
            pass(days: 91, in: group)
            XCTAssertTrue(isStarted(start(id, in: group)))
            group.apply(.delete(.init(execution: .init(workflowID: id))))
            group.save()
            XCTAssertEqual(try group.number("SELECT count(*) FROM id_marks"), 1)
        }
    }
}
