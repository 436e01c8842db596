import RaftoralBase
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

/// What the limits of the state refuse.
final class FullClusterTests: XCTestCase {
    private func startedCount(_ bench: Bench) -> Int {
        bench.machine.limits.stateByteCountMax = 2_000_000
        bench.request.input = [UInt8](repeating: 1, count: 100_000)
        return (0..<40).count { if case .started = bench.start("w\($0)", requestID: "r\($0)") { true } else { false } }
    }

    func test_theSizeOfRunsRefusesStartsOnlyBelowLevel7() {
        XCTAssertTrue((5..<20).contains(startedCount(Bench(level: 6))))
        XCTAssertEqual(startedCount(Bench()), 40)
    }

    func test_aFullClusterRecoversWhenItsLevelIsRaised() {
        let bench = Bench(level: 6)
        _ = startedCount(bench)
        guard case .refused(.exhausted) = bench.start("more") else { return XCTFail("it is full") }
        bench.apply(.raiseLevel(.init(level: 7)))
        guard case .started = bench.start("more") else { return XCTFail("runs do not count any more") }
    }

    func test_theLimitOfRunningWorkflowsRefusesNoChild() {
        let bench = Bench()
        bench.machine.limits.runningCountMax = 1
        bench.start()
        guard case .refused(.exhausted) = bench.start("other") else { return XCTFail("one is running") }
        bench.complete(bench.take(), .startChild("a"), .startChild("b"))
        bench.pass(0)
        XCTAssertEqual(bench.machine.runningCount, 3)
    }

    private func refusalOfChild(level: UInt32, _ prepare: (Bench) -> Void) -> Temporal
        .StartChildWorkflowExecutionFailedCause?
    {
        let bench = Bench(level: level)
        bench.start()
        let parent = bench.machine.cache.unorderedRuns.first { _ in true }
        prepare(bench)
        bench.pass(0)
        for id in 1...(parent?.history.count ?? 1) {
            if case .startChildWorkflowExecutionFailedEventAttributes(let failed)? = parent?.history[id] {
                return failed.cause
            }
        }
        return nil
    }

    private func child(_ change: (inout Temporal.StartChildWorkflowExecutionCommandAttributes) -> Void)
        -> Temporal.Command.Attributes
    {
        let plain = Temporal.Command.Attributes.startChild("b")
        guard case .startChildWorkflowExecutionCommandAttributes(var child) = plain else { return plain }
        change(&child)
        return .startChildWorkflowExecutionCommandAttributes(child)
    }

    func test_theLimitRefusesNoChildThatReplacesAWorkflow() {
        func replace(in bench: Bench) {
            bench.machine.limits.runningCountMax = 1
            bench.complete(bench.take(), .startChild("b"), child { $0.workflowIDReusePolicy = .terminateIfRunning })
        }
        XCTAssertEqual(refusalOfChild(level: 8, replace), .workflowAlreadyExists)
        XCTAssertNil(refusalOfChild(level: 9, replace))
    }

    /// An import may bring the start of a child whose time zone the group does not know.
    func test_aChildWhoseIDIsFreeIsNotReportedAsExisting() {
        func send(in bench: Bench) {
            bench.complete(bench.take(), .startChild("a"), .startChild("b"))
            for run in bench.machine.cache.unorderedRuns {
                guard case .startChild(var child)? = run.state.outbox.first?.content else { continue }
                child.cronSchedule = "CRON_TZ=Europe/Berlin 0 0 * * *"
                run.state.outbox[0].content = .startChild(child)
                run.outbox.didLoad()
            }
        }
        XCTAssertEqual(refusalOfChild(level: 8, send), .workflowAlreadyExists)
        XCTAssertEqual(refusalOfChild(level: 9, send), .unspecified)
    }
}
