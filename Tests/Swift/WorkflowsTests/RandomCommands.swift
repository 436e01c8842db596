import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel
import RaftoralTemporalMessages

@testable import RaftoralEngine
@testable import RaftoralWorkflows

/// Commands of all kinds, most of which fit the state of an engine that has all its runs in memory.
final class RandomCommands {
    static let workflowIDs = (0..<6).map { "w\($0)" }
    static let namespaces = ["", "shop"]

    private let engine: ExecutionMachine
    private var random: SeededRandom
    private var count = 0

    init(seed: UInt64, _ engine: ExecutionMachine) { (random, self.engine) = (SeededRandom(seed: seed), engine) }

    func draw(_ bound: Int) -> Int { Int(random.next() % UInt64(bound)) }
    private func one<Value>(_ values: Value...) -> Value { values[draw(values.count)] }
    private func one<Value>(of values: [Value]) -> Value? { values.isEmpty ? nil : values[draw(values.count)] }
    private var workflowID: String { Self.workflowIDs[draw(Self.workflowIDs.count)] }
    private var bytes: [UInt8] { Payload(data: .init(repeating: 49, count: one(1, 1, 400))).list }
    private var duration: Temporal.Duration { .init(milliseconds: one(500, 3_000, 60_000)) }
    private var retry: Temporal.RetryPolicy? {
        one(nil, .init(initialInterval: .init(milliseconds: 100), maximumAttempts: 2))
    }
    private var reuse: Temporal.WorkflowIdReusePolicy {
        one(.allowDuplicate, .allowDuplicate, .allowDuplicate, .allowDuplicateFailedOnly, .rejectDuplicate)
    }

    /// Also runs that are gone, and those of other namespaces.
    private var anyRun: Execution? { one(of: Array(engine.cache.runs.suffix(one(10, 1_000)))) }

    private func name(_ run: Execution?) -> Temporal.WorkflowExecution {
        .init(workflowID: run?.request.workflowID ?? workflowID, runID: one("", run?.state.runID ?? ""))
    }

    func next() -> ProposedCommand.Content {
        count += 1
        if draw(3) == 0, let due = one(of: engine.dueRuns(at: engine.newestMilliseconds, limit: 5)) {
            return .execution(.advance(.init(run: due)), offers: [], namespace: "")
        }
        let active = one(of: engine.cache.runs.filter { $0.isRunning && engine.run($0.id.index) != nil })
        let run = draw(8) == 0 ? anyRun : active
        var namespace = run.map { $0.state.namespace == 0 ? "" : "shop" } ?? ""
        let command: ExecutionCommand
        switch draw(100) {
        case 0..<3: return .own(startFunction())
        case 3..<5: (command, namespace) = (changeNamespace(), one("", "shop"))
        case 5..<13: (command, namespace) = (start(), one("", "", "shop"))
        case 13..<16: command = changeLimits(of: run)
        case 16..<30: command = run.map(request) ?? start()
        case 30..<35: (command, namespace) = (aboutStandaloneActivity(), one("", "", "shop"))
        default:
            guard let run else { return .own(startFunction()) }
            if run.isSwiftWorkflow, draw(8) > 0, run.activities.isEmpty || draw(2) == 0 { return .own(execute(run)) }
            command = work(on: run)
        }
        let offers = [false, true].filter { _ in draw(6) == 0 }.map {
            TaskOffer(queue: "q", isForActivities: $0, identity: "worker", requestID: "poll/\(count)\($0)")
        }
        return .execution(
            command, offers: offers + (draw(4) == 0 ? [run, anyRun].compactMap(handOut) : []), namespace: namespace)
    }

    /// The command of the same entry may end the task, its run or its namespace.
    private func handOut(of run: Execution?) -> TaskOffer? {
        guard let run else { return nil }
        let (activity, task) = (one(of: Array(run.activities.open)), run.state.workflowTask)
        return TaskOffer(
            isForActivities: activity != nil, requestID: "waiting \(count)", run: run.id.index,
            scheduledEventID: activity?.scheduledEventID ?? task?.scheduledEventID ?? 0,
            attempt: activity?.attempt ?? task?.attempt ?? 0)
    }

    // MARK: - Clients

    private func changeNamespace() -> ExecutionCommand {
        guard engine.namespaces["shop"] != nil else { return .registerNamespace(.init(record: .init(name: "shop"))) }
        return draw(6) == 0
            ? .deleteNamespace(.init()) : .updateNamespace(.init(retentionMilliseconds: one(-1, 2_000, 20_000)))
    }

    private func changeLimits(of run: Execution?) -> ExecutionCommand {
        if let counted = run?.namespace?.settings(.admission, "a"), counted.countingIndex > 0 {
            return one(
                .endCount(.init(type: "a", countingIndex: counted.countingIndex)),
                .admit(.init(run: run?.id.index ?? 0, onlyCounts: true)))
        }
        let update = Temporal.UpdateTaskQueueConfigRequest.ConcurrencyLimitUpdate(
            concurrencyLimit: one(nil, .init(concurrentTasks: 2)))
        let (kind, name): (QueueKind, String) = one((.admission, "a"), (.activity, "q"))
        return .configureQueue(.init(kind: kind, request: .init(taskQueue: name, updateQueueConcurrencyLimit: update)))
    }

    private func signal(_ execution: Temporal.WorkflowExecution) -> Temporal.SignalWorkflowExecutionRequest {
        .init(workflowExecution: execution, signalName: "s", input: bytes, requestID: "s\(draw(30))")
    }

    private func update(_ execution: Temporal.WorkflowExecution) -> Temporal.UpdateWorkflowExecutionRequest {
        .init(workflowExecution: execution, request: .init(meta: .init(updateID: "u\(draw(4))"), input: bytes))
    }

    private func start() -> ExecutionCommand {
        var request = Temporal.StartWorkflowExecutionRequest(
            namespace: "any", workflowID: workflowID, workflowType: .init(name: one("a", "b")),
            taskQueue: .init(name: "q"),
            input: bytes, requestID: "r\(draw(20))")
        request.workflowIDReusePolicy = reuse
        request.workflowIDConflictPolicy = one(.fail, .useExisting, .terminateExisting)
        request.retryPolicy = retry
        request.priority = Temporal.Priority(priorityKey: one(0, 1), fairnessKey: one("", "k")).encoded()
        if draw(4) == 0 { request.workflowRunTimeout = duration }
        if draw(10) == 0 { request.cronSchedule = "@every 2s" }
        var start = ExecutionCommand.Start(runID: "run \(count)", request: request)
        switch draw(8) {
        case 0: start.signal = signal(.init(workflowID: request.workflowID))
        case 1: start.update = update(.init(workflowID: request.workflowID))
        case 2: start.function = .init(version: 1, owner: 1, ownerIncarnation: 1, epoch: 1)
        default: break
        }
        return .start(start)
    }

    private func request(_ run: Execution) -> ExecutionCommand {
        let chain = one("", "", run.state.firstRunID)
        switch draw(14) {
        case 0: return .terminate(.init(request: .init(workflowExecution: name(run), firstExecutionRunID: chain)))
        case 1: return .cancel(.init(request: .init(workflowExecution: name(run), firstExecutionRunID: chain)))
        case 2: return .delete(.init(execution: name(one(run, anyRun))))
        case 3...5: return reset(one(run, anyRun ?? run))
        case 6...8: return .update(.init(request: update(name(run))))
        case 9:
            var options = Temporal.UpdateActivityExecutionOptionsRequest()
            (options.workflowID, options.activityID) = (
                run.request.workflowID, one(of: Array(run.activities.open))?.attributes.activityID ?? ""
            )
            options.restoreOriginal = true
            return .activityOptions(.init(request: options))
        default: return .signal(.init(request: signal(name(run))))
        }
    }

    /// Its ids are those of the workflows.
    private func aboutStandaloneActivity() -> ExecutionCommand {
        let named = name(one(anyRun, engine.cache.runs.last { $0.kind == .activity }))
        let (id, runID) = (named.workflowID, named.runID)
        switch draw(14) {
        case 0: return .cancelStandaloneActivity(.init(request: .init(activityID: id, runID: runID)))
        case 1: return .terminateStandaloneActivity(.init(request: .init(activityID: id, runID: runID)))
        case 2: return .deleteStandaloneActivity(.init(request: .init(activityID: id, runID: runID)))
        case 3: return .pauseActivity(.init(request: .init(activityID: id, runID: runID)))
        case 4: return .unpauseActivity(.init(request: .init(activityID: id, runID: runID)))
        case 5: return .resetActivity(.init(request: .init(activityID: id, runID: runID, restoreOriginalOptions: true)))
        case 6: return .endActivity(.init(target: .init(runID: runID, activityID: id), outcome: .completed))
        case 7:
            let request = Temporal.UpdateActivityExecutionOptionsRequest(
                activityID: id, runID: runID, activityOptions: .init(startDelay: one(nil, duration)),
                updateMask: .init(paths: ["start_delay"]))
            return .activityOptions(.init(request: request))
        default:
            let request = Temporal.StartActivityExecutionRequest(
                requestID: "r\(draw(20))", activityID: workflowID, activityType: .init(name: "a"),
                taskQueue: .init(name: "q"), scheduleToCloseTimeout: duration, retryPolicy: retry, input: bytes,
                idReusePolicy: one(.allowDuplicate, .rejectDuplicate), idConflictPolicy: one(.fail, .useExisting),
                startDelay: one(nil, nil, duration))
            return .startStandaloneActivity(.init(runID: "run \(count)", request: request))
        }
    }

    /// Brings the ended successors along, as `ResetProposal` does, or leaves it to the entry to find them.
    private func reset(_ run: Execution) -> ExecutionCommand {
        let points = (1...run.history.count).filter { run.history.event($0)?.eventType == .workflowTaskCompleted }
        let request = Temporal.ResetWorkflowExecutionRequest(
            workflowExecution: name(run), workflowTaskFinishEventID: one(of: points) ?? 1,
            requestID: "reset \(draw(20))")
        var reset = ExecutionCommand.Reset(runID: "run \(count)", request: request)
        var next = request.workflowExecution?.runID == "" || draw(3) == 0 ? nil : run.continuedRunID
        while let later = next.flatMap({ engine.run(workflowID: "", runID: $0, in: run.state.namespace) }) {
            reset.nextRunID = later.continuedRunID ?? later.state.runID
            if later.continuedRunID != nil { reset.forgotten.append(ForgottenRun(successor: later, for: request)) }
            next = later.continuedRunID
        }
        return .reset(reset)
    }

    // MARK: - Workers

    private func work(on run: Execution) -> ExecutionCommand {
        let index = run.id.index
        if run.waitsForLimit { return .admit(.init(run: index)) }
        if run.state.workflowTask == nil || draw(3) == 0, let activity = one(of: Array(run.activities.open)) {
            guard activity.startedIndex > 0 else {
                return .startActivity(
                    .init(run: index, scheduledEventID: activity.scheduledEventID, attempt: activity.attempt))
            }
            let token = run.token(of: activity)
            let target = ActivityTarget(token: token)
            return one(
                .endActivity(.init(target: target, outcome: .completed, content: bytes)),
                .endActivity(
                    .init(target: target, outcome: .failed, content: Temporal.Failure(message: "no").encoded())),
                .heartbeat(.init(target: target, details: bytes)), .returnActivity(.init(token: token)))
        }
        if run.isSwiftWorkflow { return .park(.init(run: index, eventCount: run.history.count - Int64(draw(3) / 2))) }
        guard let task = run.state.workflowTask else { return .signal(.init(request: signal(name(run)))) }
        guard task.startedIndex > 0 else {
            return .startWorkflowTask(.init(run: index, scheduledEventID: task.scheduledEventID, attempt: task.attempt))
        }
        let token = run.token(of: task)
        switch draw(15) {
        case 0: return .failWorkflowTask(.init(token: token, request: .init(cause: .workflowWorkerUnhandledFailure)))
        case 1: return .returnWorkflowTask(.init(token: token))
        case 2: return .reclaimTask(.init(token: token, requestID: "poll/\(count)"))
        default: break
        }
        let commands = (0..<draw(4)).map { decision(of: run, "\(count).\($0)") } + (draw(4) == 0 ? [end()] : [])
        var request = Temporal.RespondWorkflowTaskCompletedRequest(commands: commands.map { .init(attributes: $0) })
        request.messages = run.state.updates.filter { $0.completedEventID == 0 && draw(3) > 0 }.map(answer)
        request.returnNewWorkflowTask = draw(2) == 0
        return .completeWorkflowTask(.init(token: token, request: request))
    }

    private func answer(_ update: WorkflowUpdate) -> Temporal.Message {
        let id = update.updateID
        let response = Temporal.Response(
            meta: .init(updateID: id), outcome: Temporal.Outcome(value: .success([7])).encoded())
        let acceptance = ("Acceptance", Temporal.Acceptance(acceptedRequestMessageID: id + "/request").encoded())
        let (type, body) =
            update.acceptedEventID > 0
            ? ("Response", response.encoded())
            : one(acceptance, acceptance, ("Rejection", Temporal.Rejection(failure: [9]).encoded()))
        return .init(
            id: "\(id)/\(type)", protocolInstanceID: id,
            body: .init(typeUrl: "type.googleapis.com/temporal.api.update.v1.\(type)", value: body))
    }

    private func decision(of run: Execution, _ id: String) -> Temporal.Command.Attributes {
        let other = one(of: run.state.children.map(\.execution) + [name(anyRun)])
        switch draw(7) {
        case 0, 1:
            return .scheduleActivityTaskCommandAttributes(
                .init(
                    activityID: id, activityType: .init(name: "act"), taskQueue: .init(name: "q"), input: bytes,
                    startToCloseTimeout: duration, retryPolicy: retry))
        case 2: return .startTimerCommandAttributes(.init(timerID: id, startToFireTimeout: duration))
        case 3:
            return .signalExternalWorkflowExecutionCommandAttributes(
                .init(execution: other, signalName: "s", childWorkflowOnly: draw(3) == 0))
        case 4:
            return .requestCancelExternalWorkflowExecutionCommandAttributes(
                .init(workflowID: other?.workflowID ?? "", runID: other?.runID ?? "", childWorkflowOnly: draw(3) == 0))
        default:
            return .startChildWorkflowExecutionCommandAttributes(
                .init(
                    workflowID: one(workflowID, workflowID + " child"), workflowType: .init(name: "a"),
                    parentClosePolicy: one(.terminate, .requestCancel, .abandon), workflowIDReusePolicy: reuse,
                    retryPolicy: retry))
        }
    }

    private func end() -> Temporal.Command.Attributes {
        one(
            .completeWorkflowExecutionCommandAttributes(.init(result: bytes)),
            .failWorkflowExecutionCommandAttributes(.init(failure: Temporal.Failure(message: "no").encoded())),
            .continueAsNewWorkflowExecutionCommandAttributes(.init()))
    }

    // MARK: - Swift runs

    private func startFunction() -> Command {
        .start(
            .init(
                workflowID: workflowID, type: "f", version: 1, input: .null, owner: 1, ownerIncarnation: 1,
                requestID: one("", "r\(draw(8))"), namespace: one("", "shop"), options: one(nil, options)))
    }

    private var options: RunOptions {
        RunOptions(
            runTimeoutMilliseconds: one(0, 3_000), delayMilliseconds: one(0, 500), idReuse: one(.unspecified, .reject),
            idConflict: one(.fail, .useExisting, .terminateExisting))
    }

    private func execute(_ run: Execution) -> Command {
        let (id, epoch, position) = (run.id, run.function?.epoch ?? 1, UInt32(run.function?.records.count ?? 0))
        switch draw(8) {
        case 0:
            let next = one(nil, NextRun(type: "f", version: 1, input: .null, unreadPositions: [0, position / 2]))
            return .end(.init(run: id, epoch: epoch, status: one(.completed, .failed), result: .null, next: next))
        case 1:
            return .timerStart(.init(run: id, epoch: epoch, position: position, key: "k", durationMilliseconds: 700))
        case 2:
            return .signalWait(
                .init(run: id, epoch: epoch, position: position, key: "s", durationMilliseconds: one(0, 900)))
        case 3, 4:
            return .delegation(
                .init(
                    run: id, epoch: epoch, position: position, key: "k", workflowID: one("", workflowID), type: "a",
                    version: one(0, 1), taskQueue: "q", attemptMilliseconds: 3_000, attemptCountMax: 2,
                    initialBackoffMilliseconds: 100, backoffFactor: 2,
                    parentEnd: one(.unspecified, .unspecified, .abandon, .cancel), isSignal: draw(4) == 0))
        case 5:
            return .ownerChange(
                .init(
                    run: id, oldOwner: run.function?.owner ?? 1, newOwner: one(1, 2), newOwnerIncarnation: one(1, 2),
                    reason: .nodeFailure, epoch: epoch))
        default:
            return .checkpoint(.init(run: id, epoch: epoch, position: position, kind: .step, key: "k", value: .null))
        }
    }
}
