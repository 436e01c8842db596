import RaftoralBase
import RaftoralTemporalMessages
import RaftoralTransport
import XCTest

@testable import RaftoralWorkflows

final class WorkerListTests: XCTestCase {
    private var list: WorkerList = {
        var limits = NodeLimits()
        limits.listedWorkerCountMax = 2
        return WorkerList(limits: limits)
    }()

    private func record(_ key: String, second: UInt64 = 0) -> GRPCCode {
        do throws(GRPCStatus) {
            try list.record(Temporal.WorkerHeartbeat(workerInstanceKey: key).encoded(), in: 0, now: .seconds(second))
            return .ok
        } catch { return error.code }
    }

    func test_aFullListTakesNewWorkersOnceOthersHaveExpired() {
        XCTAssertEqual(
            [record("b"), record("a"), record("c"), record("b", second: 60)], [.ok, .ok, .resourceExhausted, .ok])
        XCTAssertNotNil(list.worker("a", in: 0, now: .seconds(299)))
        XCTAssertNil(list.worker("a", in: 1, now: .seconds(299)), "it is in another namespace")
        XCTAssertNil(list.worker("a", in: 0, now: .seconds(300)))
        XCTAssertEqual(record("c", second: 300), .ok)
        XCTAssertEqual(
            list.workers(after: "", in: 0, now: .seconds(300)).map(\.heartbeat.workerInstanceKey), ["b", "c"])
    }

    func test_heartbeatsWithoutAKeyOrAboveTheLimitAreRefused() {
        XCTAssertEqual(record(""), .invalidArgument)
        XCTAssertEqual(
            record(String(repeating: "k", count: NodeLimits().workerHeartbeatByteCountMax)), .invalidArgument)
    }
}
