import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages
import RaftoralMessages
import RaftoralModel
import XCTest

@testable import RaftoralEngine

/// A machine with one run, and a clock that the test moves.
final class Bench {
    let machine = ExecutionMachine(group: .firstWorkflows)
    var now: Int64 = 1_000_000
    /// The caller of the next commands.
    var principal: [UInt8] = []
    private var index: LogIndex = 0
    private(set) var effects: [ExecutionEffect] = []
    var didApply: ((ExecutionCommand, ApplyContext, ExecutionResult, [ExecutionEffect]) -> Void)?

    /// With the rules of this protocol level.
    init(level: UInt32 = Version.protocolLevel) {
        if level >= Version.rulesLevel { machine.restore(MachineState(level: level)) }
    }

    @discardableResult
    func apply(_ command: ExecutionCommand, offers: [TaskOffer] = []) -> ExecutionResult {
        index = LogIndex(rawValue: index.rawValue + 1)
        let context = ApplyContext(group: .firstWorkflows, index: index, timeMilliseconds: now)
        let (result, effects) = machine.apply(command, context, offers: offers, by: principal)
        self.effects = effects
        didApply?(command, context, result, effects)
        // The comparison reads the whole run, which the tests of limits make very large.
        if index <= 100 { XCTAssertNil(machine.runInconsistency()) }
        return result
    }

    /// Applies a command of a Swift run.
    func apply(swift command: Command) {
        index = LogIndex(rawValue: index.rawValue + 1)
        _ = machine.apply(command, ApplyContext(group: .firstWorkflows, index: index, timeMilliseconds: now))
        XCTAssertNil(machine.runInconsistency())
    }

    // MARK: - Clients

    var request = Temporal.StartWorkflowExecutionRequest(
        namespace: "default", workflowID: "w", workflowType: Temporal.WorkflowType(name: "t"),
        taskQueue: Temporal.TaskQueue(name: "q"), requestID: "r")

    @discardableResult
    func start(
        _ workflowID: String = "w", signal: Temporal.SignalWorkflowExecutionRequest? = nil, requestID: String? = nil
    ) -> ExecutionResult {
        request.workflowID = workflowID
        if let requestID { request.requestID = requestID }
        return apply(.start(.init(runID: "run-\(index.rawValue + 1)", request: request, signal: signal)))
    }

    var run: Execution { run("w") }

    func run(_ workflowID: String) -> Execution {
        guard let run = machine.run(workflowID: workflowID) else { invariantBroken("the test has started it") }
        return run
    }

    @discardableResult
    func signal(_ name: String, requestID: String = "") -> ExecutionResult {
        apply(
            .signal(
                .init(
                    request: Temporal.SignalWorkflowExecutionRequest(
                        workflowExecution: Temporal.WorkflowExecution(workflowID: "w"), signalName: name,
                        requestID: requestID))))
    }

    @discardableResult
    func cancel() -> ExecutionResult {
        let execution = Temporal.WorkflowExecution(workflowID: "w")
        return apply(.cancel(.init(request: .init(workflowExecution: execution, reason: "why"))))
    }

    @discardableResult
    func terminate() -> ExecutionResult {
        let execution = Temporal.WorkflowExecution(workflowID: "w")
        return apply(.terminate(.init(request: .init(workflowExecution: execution, reason: "why"))))
    }

    @discardableResult
    func update(_ id: String, of workflowID: String = "w", input: [UInt8] = [1]) -> ExecutionResult {
        let update = Temporal.Request(meta: .init(updateID: id), input: input)
        return apply(.update(.init(request: .init(workflowExecution: .init(workflowID: workflowID), request: update))))
    }

    // MARK: - Workers

    func updateIDs(with task: TaskToken) -> [String] {
        machine.run(task.run)?.workflowTask.answer(task, hasCache: false)?.messages.map(\.protocolInstanceID) ?? [
            "no task"
        ]
    }

    /// Takes the workflow task that waits.
    func take(_ workflowID: String = "w", sticky: Bool = false, line: UInt = #line) -> TaskToken {
        let run = run(workflowID)
        guard let task = run.state.workflowTask else {
            XCTFail("no workflow task waits", line: line)
            return TaskToken()
        }
        let start = ExecutionCommand.StartWorkflowTask(
            run: run.id.index, scheduledEventID: task.scheduledEventID, attempt: task.attempt, identity: "worker",
            requestID: "poll", isFromStickyQueue: sticky, sdkFormat: run.sdk.format)
        guard case .task(let token) = apply(.startWorkflowTask(start)) else {
            XCTFail("the workflow task is not handed out", line: line)
            return TaskToken()
        }
        return token
    }

    @discardableResult
    func complete(
        _ token: TaskToken, _ commands: Temporal.Command.Attributes..., messages: [Temporal.Message] = [],
        force: Bool = false, cached: Bool = false
    ) -> ExecutionResult {
        var request = Temporal.RespondWorkflowTaskCompletedRequest(
            commands: commands.map { Temporal.Command(attributes: $0) }, identity: "worker",
            forceCreateNewWorkflowTask: force, messages: messages)
        if cached {
            request.returnNewWorkflowTask = true
            request.stickyAttributes = Temporal.StickyExecutionAttributes(
                workerTaskQueue: Temporal.TaskQueue(name: "sticky", kind: .sticky, normalName: "q"))
        }
        return apply(.completeWorkflowTask(.init(token: token, request: request)))
    }

    @discardableResult
    func fail(_ token: TaskToken) -> ExecutionResult {
        let request = Temporal.RespondWorkflowTaskFailedRequest(cause: .workflowWorkerUnhandledFailure)
        return apply(.failWorkflowTask(.init(token: token, request: request)))
    }

    func takeActivity(_ place: Int = 0, line: UInt = #line) -> TaskToken {
        let activity = run.wholeState.activities[place]
        let start = ExecutionCommand.StartActivity(
            run: run.id.index, scheduledEventID: activity.scheduledEventID, attempt: activity.attempt,
            identity: "worker")
        guard case .task(let token) = apply(.startActivity(start)) else {
            XCTFail("the activity is not handed out", line: line)
            return TaskToken()
        }
        return token
    }

    @discardableResult
    func end(
        _ token: TaskToken, _ outcome: ActivityOutcome = .completed, failure: Temporal.Failure? = nil
    ) -> ExecutionResult {
        apply(
            .endActivity(
                .init(
                    target: ActivityTarget(token: token), identity: "worker", outcome: outcome,
                    content: failure?.encoded() ?? [])))
    }

    /// Lets time pass, and the leader do what is due.
    func pass(_ milliseconds: Int64) {
        now += milliseconds
        for run in machine.dueRuns(at: now, limit: 100) { apply(.advance(.init(run: run))) }
    }

    // MARK: - What came of it

    /// The kinds of the events, as a reader of the history sees them.
    var events: [String] { events("w") }

    func events(_ workflowID: String) -> [String] {
        let run = run(workflowID)
        let bytes = run.page(from: 1).events
        guard let log = EventLog(bytes) else { return ["unreadable"] }
        return (1...max(1, log.count)).compactMap { id in
            guard let event = log.event(id) else { return nil }
            XCTAssertEqual(event.eventID, id)
            return "\(event.eventType)"
        }
    }

    func event(_ id: Int64) -> Temporal.HistoryEvent.Attributes? { run.history.event(id)?.attributes }
}

extension Temporal.Command.Attributes {
    static func activity(
        _ id: String = "a", eager: Bool = false, close: Int64 = 0, start: Int64 = 10_000, wait: Int64 = 0,
        beat: Int64 = 0,
        retry: Temporal.RetryPolicy? = nil
    ) -> Self {
        func span(_ milliseconds: Int64) -> Temporal.Duration? {
            milliseconds == 0 ? nil : Temporal.Duration(milliseconds: milliseconds)
        }
        return .scheduleActivityTaskCommandAttributes(
            .init(
                activityID: id, activityType: .init(name: "act"), taskQueue: .init(name: "q"),
                scheduleToCloseTimeout: span(close), scheduleToStartTimeout: span(wait),
                startToCloseTimeout: span(start),
                heartbeatTimeout: span(beat), retryPolicy: retry, requestEagerExecution: eager))
    }

    static func timer(_ id: String, _ milliseconds: Int64) -> Self {
        .startTimerCommandAttributes(.init(timerID: id, startToFireTimeout: .init(milliseconds: milliseconds)))
    }

    static func startChild(_ id: String, reuse: Temporal.WorkflowIdReusePolicy = .unspecified) -> Self {
        .startChildWorkflowExecutionCommandAttributes(
            .init(workflowID: id, workflowType: .init(name: "t"), workflowIDReusePolicy: reuse))
    }

    static func signal(to id: String, runID: String = "") -> Self {
        .signalExternalWorkflowExecutionCommandAttributes(
            .init(execution: .init(workflowID: id, runID: runID), signalName: "s"))
    }

    static var continued: Self { .continueAsNewWorkflowExecutionCommandAttributes(.init()) }

    static var done: Self { .completeWorkflowExecutionCommandAttributes(.init()) }
}

/// What a worker says of an update.
extension Temporal.Message {
    init(_ id: String, _ type: String, _ body: [UInt8]) {
        self.init(
            id: "\(id)/\(type)", protocolInstanceID: id,
            body: .init(typeUrl: "type.googleapis.com/temporal.api.update.v1.\(type)", value: body))
    }

    static func acceptance(_ id: String) -> Self {
        Self(id, "Acceptance", Temporal.Acceptance(acceptedRequestMessageID: id + "/request").encoded())
    }

    static func response(_ id: String) -> Self {
        let outcome = Temporal.Outcome(value: .success([7])).encoded()
        return Self(id, "Response", Temporal.Response(meta: .init(updateID: id), outcome: outcome).encoded())
    }

    static func rejection(_ id: String) -> Self { Self(id, "Rejection", Temporal.Rejection(failure: [9]).encoded()) }
}

extension ExecutionMachine {
    var rememberedRuns: [Execution] { cache.runs.filter { !$0.isForgotten } }

    /// As a node reads it from its store, with all runs in memory.
    func reloaded() throws -> ExecutionMachine {
        let copy = ExecutionMachine(group: group, limits: limits)
        copy.restore(storedState, namespaces: namespaces.all.map(\.record))
        let runs = try rememberedRuns.map { try Execution(of: $0.wholeState, id: $0.id, history: $0.history.bytes) }
        var totals = StoredTotals()
        totals.runningCounts[0] = runs.count(where: \.isRunning)
        totals.owners = runs.compactMap { run in run.swift.activeOwner.map { (run.id.index, $0) } }
        copy.restore(totals, remembering: runs)
        copy.cache.isComplete = true
        return copy
    }
}
