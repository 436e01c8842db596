import RaftoralBase
import RaftoralMessages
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

    /// As a worker of our SDKs that reports every 5 seconds.
    private func report(_ key: String, _ status: Temporal.WorkerStatus, second: UInt64) throws {
        let heartbeat = Temporal.WorkerHeartbeat(workerInstanceKey: key, status: status).encoded()
        let app = WorkerHeartbeatExtension(app: WorkerApp(repeatMilliseconds: 5_000)).encoded()
        try list.record(heartbeat + app, in: 0, now: .seconds(second))
    }

    private func states(second: UInt64) -> [WorkerState] {
        list.workers(after: "", in: 0, now: .seconds(second)).map { $0.state(at: .seconds(second)) }
    }

    func test_onlyAWorkerThatHasNamedItsPeriodIsGoneWhenItFallsSilent() throws {
        try report("a", .running, second: 0)
        XCTAssertEqual(record("b"), .ok)
        XCTAssertEqual(states(second: 14), [.running, .running])
        XCTAssertEqual(states(second: 15), [.gone, .running])
        XCTAssertNil(list.worker("a", in: 0, now: .seconds(15)))
        try report("a", .running, second: 20)
        XCTAssertEqual(states(second: 20), [.running, .running])
        XCTAssertEqual(states(second: 319), [.gone])
        XCTAssertEqual(states(second: 320), [])
    }

    func test_aStoppedWorkerStaysStoppedAfterALateHeartbeat() throws {
        try report("a", .shuttingDown, second: 0)
        XCTAssertEqual(states(second: 0), [.stopping])
        try report("a", .shutdown, second: 1)
        try report("a", .running, second: 2)
        XCTAssertEqual(states(second: 60), [.stopped])
    }

    func test_workersThatHaveEndedGiveTheirPlacesToNewOnes() throws {
        try report("a", .shutdown, second: 0)
        try report("b", .running, second: 0)
        XCTAssertEqual(
            [record("c", second: 1), record("d", second: 1), record("d", second: 15)], [.ok, .resourceExhausted, .ok])
        XCTAssertEqual(states(second: 15), [.running, .running])
    }

    func test_heartbeatsWithoutAKeyOrAboveTheLimitAreRefused() {
        XCTAssertEqual(record(""), .invalidArgument)
        XCTAssertEqual(
            record(String(repeating: "k", count: NodeLimits().workerHeartbeatByteCountMax)), .invalidArgument)
    }
}
