import RaftoralBase
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

/// One entry reads a bounded amount of other runs, and further entries do the rest.
final class EntryBudgetTests: XCTestCase {
    private var bench = Bench()
    private let children = (1...20).map { "child \($0)" }

    /// Eight of them exceed the budget.
    private func startLargeChildren() {
        bench.start()
        let input = [UInt8](repeating: 1, count: EntryBudget.byteCountMax / 8)
        for id in children {
            bench.complete(bench.take(), .startChild(id))
            bench.apply(
                .signal(.init(request: .init(workflowExecution: .init(workflowID: id), signalName: "s", input: input))))
        }
        bench.complete(bench.take())
    }

    func test_theEndOfAParentReachesLargeChildrenInSeveralEntries() {
        for (level, runningCounts) in [(7, [0]), (Version.protocolLevel, [13, 6, 0])] {
            bench = Bench(level: level)
            startLargeChildren()
            bench.terminate()
            for count in runningCounts {
                XCTAssertEqual(bench.machine.runningCount, count)
                bench.pass(0)
            }
        }
    }

    func test_manySignalsAreDeliveredInSeveralEntries() {
        for id in ["other", "w"] { bench.start(id) }
        let count = Deliveries.deliveryCountMax
        let signals = Array(repeating: Temporal.Command(attributes: .signal(to: "other")), count: count + 3)
        bench.apply(.completeWorkflowTask(token: bench.take(), request: .init(commands: signals)))
        for expected in [count, count + 3] {
            XCTAssertEqual(bench.events("other").count { $0 == "workflowExecutionSignaled" }, expected)
            bench.pass(0)
        }
    }

    func test_aResetTakesOverLargeChildrenInSeveralEntries() {
        startLargeChildren()
        bench.resetRun(to: bench.run.history.count)
        XCTAssertEqual(children.count { bench.run($0).state.parent?.run == bench.run.id.index }, 8)
        // This one still reports to the run that was reset.
        bench.complete(bench.take("child 20"), .done)
        for _ in 0..<3 { bench.pass(0) }
        for id in children.dropLast() { bench.complete(bench.take(id), .done) }
        XCTAssertEqual(bench.events.count { $0 == "childWorkflowExecutionCompleted" }, children.count)
    }

    func test_aResetDoesNotFollowALongChainInOneEntry() {
        for namesLastRun in [true, false] {
            bench = Bench()
            bench.start()
            bench.complete(bench.take(), .startChild("c"))
            bench.complete(bench.take())
            let (point, first) = (bench.run.history.count, bench.run("c").state.runID)
            for _ in 0..<20 {
                bench.pass(1_000)
                bench.complete(bench.take("c"), .continued)
            }
            let last = bench.run("c").state.runID
            bench.terminate()
            bench.start("c")
            bench.resetRun(to: point, lastChildRuns: namesLastRun ? [first: last] : [:])
            XCTAssertEqual(bench.events.contains("childWorkflowExecutionTerminated"), namesLastRun)
            for _ in 0..<20 { bench.pass(0) }
            XCTAssertEqual(bench.events.count { $0 == "childWorkflowExecutionTerminated" }, 1)
        }
    }
}
