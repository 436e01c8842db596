import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

final class FinishedStepTests: XCTestCase {
    private typealias Call = ExecutionCommand.FinishStep
    private enum Outcome { case decided, task, result, notFound, other }

    private var bench = Bench()

    /// Returns a call with the result of the step `a`, which decides on the step `b`.
    private func begin(level: UInt32 = Version.protocolLevel) -> Call {
        bench = Bench(level: level)
        bench.start()
        bench.complete(bench.take(), .activity("a"), cached: true)
        return call(bench.takeActivity(), .activity("b", eager: true))
    }

    private func call(_ token: TaskToken, _ command: Temporal.Command.Attributes) -> Call {
        Call(
            token: token, identity: "worker", stickyQueue: "sticky",
            decisions: .init(commands: [.init(attributes: command)]), lastEventID: bench.run.history.count)
    }

    private func outcome(_ call: Call) -> Outcome {
        switch bench.apply(.finishStep(call)) {
        case .decided: .decided
        case .task: .task
        case .done: .result
        case .refused(.notFound): .notFound
        default: .other
        }
    }

    private func attempts(_ call: Call) -> [TaskToken]? {
        if case .decided(_, let tokens) = bench.apply(.finishStep(call)) { tokens } else { nil }
    }

    /// The result is stored, and the decisions are not.
    private func assertUndecided(_ expected: Outcome, line: UInt = #line, after change: (inout Call) -> Void) {
        var call = begin()
        change(&call)
        XCTAssertEqual(outcome(call), expected, line: line)
        XCTAssertEqual(bench.run.wholeState.activities, [], line: line)
        XCTAssertEqual(bench.events.count { $0 == "activityTaskScheduled" }, 1, line: line)
    }

    private func limit(_ limit: NamespaceLimit, _ value: Int64) {
        let namespace = bench.machine.namespaces.standard
        var record = namespace.record
        record.limits[limit.rawValue] = value
        bench.machine.namespaces.replaceRecord(of: namespace, by: record)
        bench.machine.namespaces.didSetLimits(of: namespace)
        bench.run.state.limitsBox = .limits(RunLimits(of: record))
    }

    private func pause() { bench.apply(.pause(request: .init(workflowID: "w"))) }

    /// Without the ids of polls.
    private var history: [Temporal.HistoryEvent.Attributes?] {
        (1...bench.run.history.count).map {
            guard case .workflowTaskStartedEventAttributes(var start) = bench.event($0) else { return bench.event($0) }
            start.requestID = ""
            return .workflowTaskStartedEventAttributes(start)
        }
    }

    func test_allOutcomesLeadToTheHistoryOfSeparateCalls() {
        let decisions = Temporal.RespondWorkflowTaskCompletedRequest(
            commands: [.init(attributes: .activity("b"))], identity: "worker", binaryChecksum: "build",
            sdkMetadata: [0x0A, 1, 1])
        func complete(_ task: TaskToken) { bench.apply(.completeWorkflowTask(token: task, request: decisions)) }
        var call = begin()
        bench.end(call.token)
        complete(bench.take(sticky: true))
        let expected = history

        call = begin()
        call.decisions = decisions
        XCTAssertEqual(outcome(call), .decided)
        XCTAssertEqual(history, expected)

        call = begin()
        call.decisions = nil
        guard case .task(let task) = bench.apply(.finishStep(call)) else { return XCTFail("no task") }
        XCTAssertFalse(bench.effects.contains(.workflowTaskQueued(1)))
        complete(task)
        XCTAssertEqual(history, expected)

        call = begin()
        call.stickyQueue = "other"
        XCTAssertEqual(outcome(call), .result)
        XCTAssertTrue(bench.effects.contains(.workflowTaskQueued(1)))
        XCTAssertEqual(outcome(call), .notFound)
        complete(bench.take(sticky: true))
        XCTAssertEqual(history, expected)
    }

    func test_theResponseDescribesTheDecidedTask() {
        let call = begin()
        limit(.historyEvents, 16)
        bench.pass(7)
        guard case .decided(let step, _) = bench.apply(.finishStep(call)),
            case .workflowTaskStartedEventAttributes(let start) = bench.event(9)
        else { return XCTFail("not decided") }
        XCTAssertEqual(step.milliseconds, bench.now)
        XCTAssertEqual(step.historyByteCount, start.historySizeBytes)
        XCTAssertTrue(step.suggestsContinueAsNew && start.suggestContinueAsNew)
    }

    func test_aRepetitionGetsTheSameResponseUntilTheNextDecidedStep() throws {
        let first = begin()
        let (response, events) = (bench.apply(.finishStep(first)), bench.events)
        bench.pass(100)
        XCTAssertEqual(bench.apply(.finishStep(first)), response)
        XCTAssertEqual(bench.events, events)
        let attempt = try XCTUnwrap(attempts(first)?.first)
        bench.apply(.heartbeat(.init(target: .init(token: attempt))))
        XCTAssertEqual(attempts(first), [])
        let last = call(attempt, .done)
        for _ in 0..<2 { XCTAssertEqual(attempts(last), []) }
        XCTAssertEqual(bench.run.state.status, .completed)
        XCTAssertEqual(outcome(first), .notFound)
    }

    func test_aRepetitionGetsTheSameTaskWhileThatIsOut() {
        var call = begin()
        call.decisions = nil
        guard case .task(let task) = bench.apply(.finishStep(call)) else { return XCTFail("no task") }
        XCTAssertEqual(bench.apply(.finishStep(call)), .task(task))
        bench.apply(.returnWorkflowTask(token: task))
        XCTAssertEqual(outcome(call), .notFound)
        _ = bench.take()
        XCTAssertEqual(outcome(call), .notFound)
    }

    func test_anotherCallWithTheSameTokenIsNoRepetition() {
        let call = begin()
        XCTAssertEqual(outcome(call), .decided)
        var (bare, foreign) = (call, call)
        bare.lastEventID = 0
        foreign.identity = "other"
        XCTAssertEqual([bare, foreign].map(outcome), [.notFound, .notFound])
    }

    func test_aTaskOfTheSameEntryDoesNotGetTheAttempts() {
        bench.start()
        let first = bench.take()
        bench.update("u")
        guard case .completed(let task?, let steps, _) = bench.complete(first, .activity(eager: true), cached: true)
        else { return XCTFail("no task") }
        let rejection = Temporal.RespondWorkflowTaskCompletedRequest(
            identity: "worker", stickyAttributes: bench.run.workflowTask.sticky, messages: [.rejection("u")],
            capabilities: .init(discardSpeculativeWorkflowTaskWithEvents: true))
        bench.apply(.completeWorkflowTask(token: task, request: rejection))
        XCTAssertEqual(attempts(call(steps[0], .activity("b", eager: true)))?.count, 1)
        XCTAssertEqual(
            bench.apply(.completeWorkflowTask(token: task, request: rejection)),
            .refused(.notFound("Workflow task not found.")))
    }

    func test_decisionsOnAnotherHistoryGiveWayToATask() {
        assertUndecided(.task) { $0.lastEventID -= 1 }
        assertUndecided(.task) { $0.lastEventID = .max }
        assertUndecided(.task) {
            bench.signal("s")
            bench.complete(bench.take(), cached: true)
            $0.lastEventID = bench.run.history.count
        }
        assertUndecided(.task) {
            limit(.payloadBytes, 3)
            $0.result = [0x0A, 0, 0x0A, 0]
        }
    }

    func test_aRunThatIsNotFreeForThisWorkerTakesOnlyTheResult() {
        assertUndecided(.result) { _ in bench.signal("s") }
        assertUndecided(.result) { _ in bench.update("u") }
        assertUndecided(.result) { _ in
            bench.update("u")
            _ = bench.take(sticky: true)
        }
        assertUndecided(.result) { _ in pause() }
        assertUndecided(.result) { $0.stickyQueue = "" }
        assertUndecided(.result) { _ in bench.apply(.resetStickyQueue(execution: .init(workflowID: "w"))) }
        assertUndecided(.result) { _ in bench.run.state.versioning = RunVersioning(taskVersion: "shop.v1") }
        assertUndecided(.result) { _ in limit(.historyEvents, 8) }
        XCTAssertEqual(bench.run.state.status, .terminated)
    }

    func test_invalidCommandsFailTheirTaskAndKeepTheResult() {
        assertUndecided(.result) { $0 = call($0.token, .timer("", 1)) }
        XCTAssertEqual(bench.events.suffix(2), ["workflowTaskFailed", "workflowTaskScheduled"])
        XCTAssertTrue(bench.effects.contains(.workflowTaskQueued(1)))
    }

    func test_afterARewindTheWorkerHasToPollOnce() {
        assertUndecided(.result) {
            $0.decisions = nil; bench.machine.rewinds.record(at: $0.token.startedIndex)
        }
        assertUndecided(.result) { bench.machine.rewinds.record(at: $0.token.startedIndex) }
        bench.complete(bench.take(), .activity("b"), cached: true)
        XCTAssertEqual(outcome(call(bench.takeActivity(), .done)), .decided)
    }

    func test_aLateCallChangesNothing() {
        for end in [{ self.bench.pass(10_000) }, { _ = self.bench.terminate() }] {
            let call = begin()
            end()
            let events = bench.events
            XCTAssertEqual(outcome(call), .notFound)
            XCTAssertEqual(bench.events, events)
        }
    }

    func test_level9RefusesTheCall() {
        XCTAssertEqual(outcome(begin(level: 9)), .other)
        XCTAssertEqual(bench.run.wholeState.activities.count, 1)
    }
}
