import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

/// What a function has open may all end while a worker has its workflow task.
final class FanOutTests: XCTestCase {
    private let lost = ExecutionResult.refused(.notFound("Workflow task not found."))

    private func bench(level: UInt32 = Version.protocolLevel, isFunction: Bool = true) -> Bench {
        let bench = Bench(level: level)
        bench.start()
        if isFunction { bench.run.state.sdkFormat = 2 }
        return bench
    }

    /// Returns the result of the task during which the steps end.
    private func endSteps(count: Int, byteCount: Int = 0, on bench: Bench) -> ExecutionResult {
        let steps = (0..<count).map { Temporal.Command(attributes: .activity("\($0)")) }
        bench.apply(.completeWorkflowTask(.init(token: bench.take(), request: .init(commands: steps))))
        let attempts = (0..<count).map { bench.takeActivity($0) }
        bench.signal("s")
        let task = bench.take()
        for attempt in attempts {
            let end = ExecutionCommand.EndActivity(
                target: ActivityTarget(token: attempt), identity: "worker", outcome: .completed,
                content: [UInt8](repeating: 1, count: byteCount))
            XCTAssertEqual(bench.apply(.endActivity(end)), .done)
        }
        return bench.complete(task)
    }

    func test_theEndsOfAllStepsThatAnSDKKeepsOpenFailNoTask() {
        let bench = bench()
        XCTAssertEqual(endSteps(count: 1_000, byteCount: 10_000, on: bench), .completed(next: nil, activities: []))
        XCTAssertTrue(bench.run.activities.open.isEmpty)
        XCTAssertTrue(bench.run.state.bufferedEvents.isEmpty)
    }

    func test_otherWorkflowsAndEarlierLevelsKeepTheLimitOfTemporal() {
        XCTAssertEqual(endSteps(count: 51, on: bench(isFunction: false)), lost)
        XCTAssertEqual(endSteps(count: 51, on: bench(level: Version.applicationsLevel)), lost)
    }

    func test_theEventsAndTheBytesThatWaitForAFunctionAreBounded() {
        XCTAssertEqual(endSteps(count: 17, byteCount: 1 << 20, on: bench()), lost)
        let bench = bench()
        let task = bench.take()
        for _ in 0...Execution.functionBufferedEventCountMax { XCTAssertEqual(bench.signal("s"), .done) }
        XCTAssertEqual(bench.complete(task), lost)
    }
}
