import RaftoralBase
import RaftoralMessages
import RaftoralModel
import XCTest

@testable import RaftoralRuntime

final class StepTimeoutTests: XCTestCase {
    /// A step with a timeout of 10 s that sends a heartbeat after each pause.
    private func run(pauses: String) throws -> (outcome: String, end: Nanoseconds) {
        var registry = WorkflowRegistry()
        registry.register("import", onMaxAttempts: .fail) {
            (context: WorkflowContext, pauses: [Int]) async throws -> Int in
            XCTAssertThrowsError(try context.heartbeat(), "outside of a step")
            return try await context.step("rows", timeout: .seconds(10), retry: .none) {
                for seconds in pauses {
                    try await context.pause(for: .seconds(seconds))
                    try context.heartbeat()
                }
                return pauses.count
            }
        }
        let cluster = TestCluster(registry: registry)
        let run = try cluster.startRun("import", pauses)
        cluster.run()
        return (try cluster.outcome(run), cluster.clock.now)
    }

    func test_aStepWithHeartbeatsMayTakeLongerThanItsTimeout() throws {
        let (outcome, end) = try run(pauses: "[9,9,9,9]")
        XCTAssertEqual(outcome, "completed 4")
        XCTAssertEqual(end, .seconds(36))
    }

    func test_anAttemptThatWasCancelledBeforeItGotAThreadNeverBegins() throws {
        let ledger = Ledger()
        var registry = WorkflowRegistry()
        registry.register("pay") { (context: WorkflowContext, _: Int?) async throws in
            async let _: Void = context.step("charge", timeout: .seconds(1), on: .threadPool) {
                ledger.record("charged")
            }
            try await context.sleep(for: .seconds(5))
        }
        let threads = TestLoop()
        let cluster = TestCluster(registry: registry, threads: threads)
        let run = try cluster.startRun("pay")
        cluster.run(until: .seconds(10))
        threads.run()
        cluster.run()
        XCTAssertEqual(try cluster.run(run).status, .completed)
        XCTAssertEqual(ledger.all, [])
    }

    func test_theTimeoutCountsFromTheLastHeartbeat() throws {
        let (outcome, end) = try run(pauses: "[9,4,60]")
        XCTAssertTrue(outcome.contains("not finished within 10.0 seconds"), outcome)
        XCTAssertEqual(end, .seconds(23))
    }
}
