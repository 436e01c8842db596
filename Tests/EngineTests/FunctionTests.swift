import RaftoralBase
import RaftoralTemporalMessages
import RaftoralWorkflow
import XCTest

@testable import RaftoralEngine

/// Runs of functions inside nodes.
final class FunctionTests: XCTestCase {
    private var machine = ExecutionMachine(group: 1)
    /// As version 0.1.0 keeps such runs.
    private let former = WorkflowMachine(group: 1)
    private let limits = WorkflowLimits()
    private var index: LogIndex = 0
    private var now: Int64 = 1_000_000

    override func setUp() { machine.keepFunctions() }

    private var context: ApplyContext {
        index = index + 1
        now += 10
        return ApplyContext(group: 1, index: index, timeMilliseconds: now)
    }

    /// The machines answer alike, and ask the same of runtimes.
    @discardableResult
    private func apply(_ command: Command, line: UInt = #line) -> CommandResult {
        let context = context
        let (expected, effects) = former.apply(command, context)
        XCTAssertEqual(machine.apply(command, context, limits).result, expected, line: line)
        XCTAssertEqual(machine.takeFunctionEffects(), effects, line: line)
        return expected
    }

    private struct NotStarted: Error {}

    private func start(_ id: String, requestID: String = "") throws -> RunID {
        let start = Command.Start(
            workflowID: id, type: "pay/out", version: 3, input: Payload(encoding: "", data: [0, 255]), owner: 2,
            ownerIncarnation: 7, requestID: requestID,
            trace: TraceContext(traceparent: "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"))
        guard case .started(let run, _) = apply(.start(start)) else { throw NotStarted() }
        return run
    }

    private func record(_ run: RunID, _ position: UInt32, _ key: String, epoch: Epoch = 1, value: String? = nil) {
        apply(
            .checkpoint(
                .init(
                    run: run, epoch: epoch, position: position, kind: position == 1 ? .sideEffect : .step, key: key,
                    value: value.map { Payload(data: Array($0.utf8)) }, failure: value == nil ? "no \"money\"" : "",
                    attempt: position + 1)))
    }

    /// All that can be in a run, its positions out of order.
    private func fill(_ run: RunID) {
        record(run, 2, "a/b ünï\"", value: "7")
        record(run, 0, "declined")
        apply(.timerStart(.init(run: run, epoch: 1, position: 3, key: "nap/1", durationMilliseconds: 5)))
        apply(.timerStart(.init(run: run, epoch: 1, position: 4, key: "long", durationMilliseconds: 86_400_000)))
        apply(.timerFire(.init(run: run, position: 3)))
        apply(.stall(.init(run: run, epoch: 1, reason: "other code")))
        apply(
            .ownerChange(
                .init(run: run, oldOwner: 2, newOwner: 3, newOwnerIncarnation: 1, reason: .nodeFailure, epoch: 1)))
        record(run, 1, "late", epoch: 2, value: String(repeating: "long ", count: 100))
        record(run, 1, "late", epoch: 2, value: "again")
        record(run, 1, "other", epoch: 2, value: "0")
        record(run, 5, "stale", epoch: 1, value: "0")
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

    private func stored(_ machine: ExecutionMachine) throws -> ExecutionMachine {
        try ExecutionMachine(
            group: 1, machine.takeChanges(isWhole: true).changed, newestForgotten: machine.newestForgotten)
    }

    func test_aRunIsWhatItWasInTheFormerMachineAndInAStore() throws {
        let run = try start("w", requestID: "r")
        XCTAssertEqual(try start("w", requestID: "r"), run)
        fill(run)
        XCTAssertEqual(text(machine.function(run)), text(former.run(run)))
        XCTAssertEqual(text(try stored(machine).function(run)), text(former.run(run)))
        XCTAssertEqual(machine.functions(ownedBy: 3).map(\.id), [run])
        XCTAssertEqual(machine.functionOwners, [3])

        apply(.end(.init(run: run, epoch: 2, status: .completed, result: Payload(data: [1]))))
        record(run, 6, "after the end", epoch: 2, value: "0")
        XCTAssertEqual(text(machine.run(run.index)?.wholeFunction), text(former.run(run)))
        XCTAssertEqual(text(try stored(machine).run(run.index)?.wholeFunction), text(former.run(run)))
        XCTAssertEqual(machine.function(run)?.recordCount, 5)
        XCTAssertEqual(machine.functionOwners, [])
    }

    func test_everyEndIsKept() throws {
        for status in WorkflowStatus.allCases where status.isEnded && status != .timedOut {
            let run = try start("\(status)")
            let failure = status == .completed ? "" : "because \"of\" this"
            apply(.end(.init(run: run, epoch: 1, status: status, failure: failure)))
            XCTAssertEqual(text(machine.run(run.index)?.wholeFunction), text(former.run(run)))
            XCTAssertEqual(text(try stored(machine).run(run.index)?.wholeFunction), text(former.run(run)))
        }
    }

    func test_theFormerMachineHandsItsRunsOver() throws {
        let ended = try start("ended", requestID: "e")
        record(ended, 0, "step", value: "1")
        apply(.end(.init(run: ended, epoch: 1, status: .failed, failure: "no")))
        let run = try start("w", requestID: "r")
        fill(run)
        // When it was started is not known any more.
        let fired = try XCTUnwrap(former.run(run)?.record(at: 3))
        former.run(run)?.records[3].fireAtMilliseconds = fired.timeMilliseconds
        let expected = [ended, run].map { text(former.run($0)) }

        let successor = ExecutionMachine(group: 1)
        var context = context
        for _ in 0..<2 {
            let given = former.handOver(limit: 1)
            XCTAssertEqual(given.count, 1)
            _ = successor.adopt(given, context, limits)
            XCTAssertEqual(successor.takeFunctionEffects(), [])
            context = self.context
        }
        XCTAssertEqual(former.runCount, 0)
        XCTAssertEqual(former.stateByteCount, 0)
        for machine in [successor, try stored(successor)] {
            XCTAssertEqual([ended, run].map { text(machine.run($0.index)?.wholeFunction) }, expected)
            XCTAssertEqual(machine.functions(ownedBy: 3).map(\.id), [run])
            XCTAssertEqual(machine.nextDeadlineMilliseconds, successor.function(run)?.record(at: 4)?.fireAtMilliseconds)
        }
        // It goes on where it was.
        let again = Command.start(
            .init(workflowID: "x", type: "t", version: 1, input: Payload(data: []), owner: 1, requestID: "e"))
        XCTAssertEqual(successor.apply(again, context, limits).result, .started(ended, workflowID: "ended"))
        let end = Command.end(.init(run: run, epoch: 2, status: .completed, result: Payload(data: [1])))
        XCTAssertEqual(successor.apply(end, self.context, limits).result, .ended)
    }

    /// Runs that end with one entry are forgotten in the same order by a node that has read them from its store.
    func test_runsAreForgottenInOneOrder() throws {
        let runs = try (0..<4).map { try start("w\($0)") }
        for run in runs.reversed() { apply(.end(.init(run: run, epoch: 1, status: .completed))) }
        var limits = limits
        limits.endedCountMax = 2
        limits.rememberedRequestMilliseconds = 0
        now += 1_000_000
        let context = context
        let command = Command.start(
            .init(workflowID: "next", type: "t", version: 1, input: Payload(data: []), owner: 1))
        for machine in [machine, try stored(machine)] {
            _ = machine.apply(command, context, limits)
            _ = machine.takeFunctionEffects()
            let end = Command.end(.init(run: RunID(group: 1, index: context.index), epoch: 1, status: .completed))
            let later = ApplyContext(group: 1, index: context.index + 1, timeMilliseconds: now + 1)
            _ = machine.apply(end, later, limits)
            let forgotten = machine.takeFunctionEffects().compactMap {
                if case .forgotten(let run) = $0 { run } else { nil }
            }
            XCTAssertEqual(forgotten, [runs[3], runs[2], runs[1]])
        }
    }

    // MARK: - What only this machine knows

    private func signal(_ workflow: String, _ name: String, _ value: String) throws {
        let request = Temporal.SignalWorkflowExecutionRequest(
            workflowExecution: .init(workflowID: workflow), signalName: name,
            input: Payload(data: Array(value.utf8)).list)
        let result = machine.apply(ExecutionCommand.signal(.init(request: request)), context, limits).result
        XCTAssertEqual(result, .done)
    }

    private func wait(_ run: RunID, _ position: UInt32, _ name: String, _ milliseconds: UInt64 = 0) {
        let wait = Command.SignalWait(
            run: run, epoch: 1, position: position, key: name, durationMilliseconds: milliseconds)
        XCTAssertEqual(machine.apply(.signalWait(wait), context, limits).result, .recorded)
    }

    /// What the function knows at each position, live and when a store is read.
    private func values(_ run: RunID, line: UInt = #line) throws -> [String] {
        let live = text(machine.function(run))
        XCTAssertEqual(text(try stored(machine).function(run)), live, line: line)
        return (machine.function(run)?.records ?? []).map { record in
            record.isPending ? "waits" : record.value.map { String(decoding: $0.data, as: UTF8.self) } ?? "nothing"
        }
    }

    func test_eachSignalIsGivenOnceToWhoHasWaitedLongest() throws {
        guard
            case .started(let run, _) = machine.apply(
                .start(.init(workflowID: "w", type: "t", version: 1, input: .null, owner: 2, ownerIncarnation: 1)),
                context, limits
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
        _ = machine.apply(.advance(.init(run: run.index)), context, limits)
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
                context, limits
            ).result
        else { return XCTFail("it does not start") }
        _ = machine.takeFunctionEffects()
        for reason in ["first", "second"] {
            let request = Temporal.RequestCancelWorkflowExecutionRequest(
                workflowExecution: .init(workflowID: "w"), reason: reason)
            _ = machine.apply(.cancel(.init(request: request)), context, limits)
        }
        XCTAssertEqual(machine.takeFunctionEffects(), [.cancelRequested(run)])
        for machine in [machine, try stored(machine)] {
            XCTAssertEqual(machine.function(run)?.cancelIndex, 2)
            XCTAssertEqual(machine.function(run)?.cancelReason, "first")
        }
    }
}
