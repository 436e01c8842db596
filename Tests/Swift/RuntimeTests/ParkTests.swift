import RaftoralBase
import RaftoralEngineMessages
import RaftoralModel
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine
@testable import RaftoralRuntime

/// A parked run has no owner until its next event. So its code must have seen all events so far.
final class ParkTests: XCTestCase {
    private static let word = WorkflowSignal<String>("word")
    private let execution = Temporal.WorkflowExecution(workflowID: "w")

    func testARunIsNotParkedOverARequestToCancel() throws {
        try assertNotParked(over: .cancel(request: .init(workflowExecution: execution)))
    }

    func testARunIsNotParkedOverASignalForAnAbandonedWait() throws {
        let input = try JSON.encode("yes").list
        try assertNotParked(
            over: .signal(request: .init(workflowExecution: execution, signalName: "word", input: input)))
    }

    /// One turn applies the last wait of the run and the command, while another run needs the only slot.
    private func assertNotParked(over command: ExecutionCommand) throws {
        var (registry, limits) = (WorkflowRegistry(), WorkflowLimits())
        limits.executingRunCountMax = 1
        registry.register("wait") { (context, _: Int?) -> String in
            try await withThrowingTaskGroup(of: Void.self) { group in
                group.addTask { _ = try await context.next(Self.word) }
                try await context.sleep(for: .seconds(1))
                group.cancelAll()
            }
            return try await context.next(Self.word)
        }
        let cluster = TestCluster(nodeCount: 1, limits: limits, registry: registry)
        let run = try cluster.startRun("wait")
        cluster.run { cluster.clock.now < .seconds(1) }
        cluster.loop.run()
        _ = try cluster.startRun("wait", id: "other")
        let (machine, runtime) = (cluster[1].machine, try XCTUnwrap(cluster[1].runtime))
        runtime.onPark = { XCTAssertNotEqual($0, run) }
        let time = cluster.clock.wallMilliseconds
        let wait = try XCTUnwrap(cluster.inbox.popLast()).command
        _ = machine.apply(wait, ApplyContext(group: 1, index: cluster.index + 1, timeMilliseconds: time))
        _ = machine.apply(command, ApplyContext(group: 1, index: cluster.index + 2, timeMilliseconds: time))
        runtime.handle(machine.takeFunctionEffects())
        cluster.loop.run()
        guard case .end? = cluster.inbox.first?.command else { return XCTFail("the code has not reacted") }
    }

    func testARunWithoutCodeThatLeavesTheMemoryBeforeARetryIsStillCancelled() throws {
        let cluster = TestCluster(nodeCount: 1, registry: WorkflowRegistry())
        let runs = EngineRuns(cluster[1].machine)
        cluster[1].runtime?.replace(runs)
        let run = try cluster.startRun("absent")
        cluster.fault = { _ in .overloaded("busy") }
        cluster.cancel()
        cluster.loop.run()
        XCTAssertTrue(cluster.commitOne())
        cluster.fault = nil
        runs.evicted = [run]
        cluster.run()
        XCTAssertEqual(try cluster.run(run).status, .running)
        runs.fetches.popLast()?()
        cluster.run()
        XCTAssertEqual(try cluster.run(run).status, .cancelled)
    }
}
