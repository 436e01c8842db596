import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages
import RaftoralMessages
import RaftoralModel
import XCTest

@testable import RaftoralEngine

/// Runs of functions inside nodes.
final class FunctionTests: XCTestCase {
    private let machine = ExecutionMachine(group: 1)
    private var index: LogIndex = 0
    private var now: Int64 = 1_000_000

    private var context: ApplyContext {
        index = index + 1
        now += 10
        return ApplyContext(group: 1, index: index, timeMilliseconds: now)
    }

    @discardableResult
    private func apply(_ command: Command) -> CommandResult { machine.apply(command, context).result }

    private struct NotStarted: Error {}

    private func start(_ id: String, requestID: String = "") throws -> RunID {
        let start = Command.Start(
            workflowID: id, type: "pay/out", version: 3, input: Payload(encoding: "", data: [0, 255]), owner: 2,
            ownerIncarnation: 7, requestID: requestID,
            trace: TraceContext(traceparent: "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"))
        guard case .started(let run, _) = apply(.start(start)) else { throw NotStarted() }
        return run
    }

    private func text(_ run: WorkflowRun?) -> String {
        guard let run else { return "none" }
        return """
            \(run.id) \(run.workflowID) \(run.type) \(run.version) \(run.input) \(run.requestID) \(String(describing: run.trace)) \
            \(run.startedMilliseconds) \(run.status) \(run.owner) \(run.ownerIncarnation) \(run.epoch) \
            \(run.endedMilliseconds) \(run.endedIndex) \(String(describing: run.result)) \(run.failure) \(run.stalled) \
            \(run.byteCount) \(run.records)
            """
    }

    /// Runs that end with one entry are forgotten in the same order by a node that has read them from its store.
    func test_runsAreForgottenInOneOrder() throws {
        let runs = try (0..<4).map { try start("w\($0)") }
        for run in runs.reversed() { apply(.end(.init(run: run, epoch: 1, status: .completed))) }
        machine.limits.endedCountMax = 2
        machine.limits.rememberedRequestMilliseconds = 0
        now += 1_000_000
        let context = context
        let command = Command.start(
            .init(workflowID: "next", type: "t", version: 1, input: Payload(data: []), owner: 1))
        for machine in [machine, try machine.reloaded()] {
            _ = machine.apply(command, context)
            _ = machine.takeFunctionEffects()
            let end = Command.end(.init(run: RunID(group: 1, index: context.index), epoch: 1, status: .completed))
            let later = ApplyContext(group: 1, index: context.index + 1, timeMilliseconds: now + 1)
            _ = machine.apply(end, later)
            let forgotten = machine.takeFunctionEffects().compactMap {
                if case .forgotten(let run) = $0 { run } else { nil }
            }
            XCTAssertEqual(forgotten, [runs[3], runs[2], runs[1]])
        }
    }

    private func signal(_ workflow: String, _ name: String, _ value: String) throws {
        let request = Temporal.SignalWorkflowExecutionRequest(
            workflowExecution: .init(workflowID: workflow), signalName: name,
            input: Payload(data: Array(value.utf8)).list)
        let result = machine.apply(ExecutionCommand.signal(.init(request: request)), context).result
        XCTAssertEqual(result, .done)
    }

    private func wait(_ run: RunID, _ position: UInt32, _ name: String, _ milliseconds: UInt64 = 0) {
        let wait = Command.SignalWait(
            run: run, epoch: 1, position: position, key: name, durationMilliseconds: milliseconds)
        XCTAssertEqual(machine.apply(.signalWait(wait), context).result, .recorded)
    }

    /// What the function knows at each position, live and when a store is read.
    private func values(_ run: RunID, line: UInt = #line) throws -> [String] {
        let live = text(machine.function(run))
        XCTAssertEqual(text(try machine.reloaded().function(run)), live, line: line)
        return (machine.function(run)?.records ?? []).map { record in
            record.isPending ? "waits" : record.value.map { String(decoding: $0.data, as: UTF8.self) } ?? "nothing"
        }
    }

    func test_eachSignalIsGivenOnceToWhoHasWaitedLongest() throws {
        guard
            case .started(let run, _) = machine.apply(
                .start(.init(workflowID: "w", type: "t", version: 1, input: .null, owner: 2, ownerIncarnation: 1)),
                context
            ).result
        else { return XCTFail("it does not start") }
        try signal("w", "a", "1")
        try signal("w", "b", "2")
        try signal("w", "a", "3")
        wait(run, 0, "a")
        XCTAssertEqual(try values(run), ["1"])
        // Begun in another order than that of the positions.
        wait(run, 3, "c", 60_000)
        wait(run, 1, "c", 50)
        wait(run, 2, "a", 60_000)
        XCTAssertEqual(try values(run), ["1", "waits", "3", "waits"])
        XCTAssertEqual(machine.run(run.index)?.wholeState.timers.count, 2)
        try signal("w", "c", "4")
        XCTAssertEqual(try values(run), ["1", "waits", "3", "4"])
        XCTAssertEqual(machine.run(run.index)?.wholeState.timers.count, 1, "the timer of the wait has ended with it")
        now += 1000
        _ = machine.apply(.advance(.init(run: run.index)), context)
        XCTAssertEqual(try values(run), ["1", "nothing", "3", "4"])
        XCTAssertEqual(machine.run(run.index)?.wholeState.timers.count, 0)
        // Kept for the next one who asks.
        try signal("w", "c", "5")
        wait(run, 4, "c")
        wait(run, 5, "b")
        XCTAssertEqual(try values(run), ["1", "nothing", "3", "4", "5", "2"])
    }

    func test_aRunIsAskedToEndOnce() throws {
        guard
            case .started(let run, _) = machine.apply(
                .start(.init(workflowID: "w", type: "t", version: 1, input: .null, owner: 2, ownerIncarnation: 1)),
                context
            ).result
        else { return XCTFail("it does not start") }
        _ = machine.takeFunctionEffects()
        for reason in ["first", "second"] {
            let request = Temporal.RequestCancelWorkflowExecutionRequest(
                workflowExecution: .init(workflowID: "w"), reason: reason)
            _ = machine.apply(.cancel(.init(request: request)), context)
        }
        XCTAssertEqual(machine.takeFunctionEffects(), [.cancelRequested(run)])
        for machine in [machine, try machine.reloaded()] {
            XCTAssertEqual(machine.function(run)?.cancelIndex, 2)
            XCTAssertEqual(machine.function(run)?.cancelReason, "first")
        }
    }
}
