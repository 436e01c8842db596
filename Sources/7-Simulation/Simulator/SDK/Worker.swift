import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport

/// One life of a worker. It treats its start, its cache and its tasks as the core of Temporal's SDKs does.
final class Worker {
    typealias WorkflowTask = Temporal.PollWorkflowTaskQueueResponse
    typealias Completion = Temporal.RespondWorkflowTaskCompletedRequest
    typealias ActivityTask = Temporal.PollActivityTaskQueueResponse

    /// What goes wrong with the next task.
    enum Mishap: String, CaseIterable { case drop, late, twice, error }

    struct Settings {
        var workMillisecondsMax: UInt64
        /// The open polls for each of its queues.
        var pollCount: Int
        var handlesOperations: Bool
        var runsSamples = false
        /// The worker cancels 3 of 10 polls just after they have reached their node.
        var hasDyingPolls = false
        /// Empty if it has no version.
        var build = ""

        var deploymentOptions: [UInt8] {
            guard !build.isEmpty else { return [] }
            return Temporal.WorkerDeploymentOptions(
                deploymentName: Workers.deployment, buildID: build, workerVersioningMode: .versioned
            ).encoded()
        }
    }

    let machine: ClientMachine
    var mishap: Mishap?
    /// It takes tasks, and answers none before this time.
    var busyUntil: Nanoseconds = 0
    /// The namespace could not be described, so the process ends.
    var onFailedStart: () -> Void = {}
    private let identity: String
    private unowned let outside: Outside
    private let caller: Caller
    private var random: SeededRandom
    private var cache: [String: WorkflowCode] = [:]
    /// What follows from the last completed task of each run. It may be outdated, which the server has to notice.
    private var assumptions: [String: (code: WorkflowCode, history: AssumedHistory)] = [:]
    /// The cached runs that may have events which a restore has undone.
    private var staleRunIDs: Set<String> = []
    private let finisher: StepFinisher
    private var failureCount = 0
    private var cancelsPollsUntil: Nanoseconds = 0
    let settings: Settings

    /// `core_used_flags` with the flag 1.
    private static let sdkMetadata: [UInt8] = [0x0A, 1, 1]
    private static let pollSeconds: UInt64 = 10
    private static let queue = Temporal.TaskQueue(name: WorkflowCode.queue, kind: .normal)

    init(_ identity: String, on machine: ClientMachine, _ outside: Outside, _ settings: Settings) {
        (self.identity, self.machine, self.outside) = (identity, machine, outside)
        self.settings = settings
        random = SeededRandom(seed: machine.environment.randomSeed)
        finisher = StepFinisher(outside, on: machine, delaysTasks: true)
        caller = Caller(outside, machine.environment, seed: random.next())
    }

    private var stickyQueue: Temporal.TaskQueue {
        .init(name: "\(identity)-sticky", kind: .sticky, normalName: WorkflowCode.queue)
    }

    func begin() {
        machine.loop.run { [self] in
            guard case .success = await caller.send(Temporal.DescribeNamespaceRequest(namespace: defaultNamespace))
            else { return onFailedStart() }
            for queue in [Self.queue, stickyQueue] {
                poll(
                    Temporal.PollWorkflowTaskQueueRequest(
                        namespace: defaultNamespace, taskQueue: queue, identity: identity, workerInstanceKey: identity,
                        deploymentOptions: settings.deploymentOptions)
                ) {
                    [self] in await take($0, of: $1)
                }
            }
            poll(
                Temporal.PollActivityTaskQueueRequest(
                    namespace: defaultNamespace, taskQueue: Self.queue, identity: identity,
                    deploymentOptions: settings.deploymentOptions)
            ) {
                [self] in await execute($0, of: $1)
            }
            if settings.runsSamples, settings.build.isEmpty {
                let queue = Temporal.TaskQueue(name: RandomOptions.queue)
                poll(
                    Temporal.PollActivityTaskQueueRequest(
                        namespace: defaultNamespace, taskQueue: queue, identity: identity)
                ) {
                    [self] in await execute($0, of: $1)
                }
            }
            guard settings.handlesOperations else { return }
            poll(
                Temporal.PollNexusTaskQueueRequest(
                    namespace: defaultNamespace, taskQueue: Self.queue, deploymentOptions: settings.deploymentOptions)
            ) { [self] task, _ in await handle(task) }
        }
    }

    /// Tells the cluster, which ends the polls and the sticky queue.
    func shutDown(then end: @escaping () -> Void) {
        let request = Temporal.ShutdownWorkerRequest(
            namespace: defaultNamespace, stickyTaskQueue: stickyQueue.name, identity: identity)
        machine.loop.run { [self] in
            await caller.send(request, patience: 1)
            end()
        }
    }

    /// Its polls and answers break off, and it connects again.
    func disconnect() { machine.loop.deliver(caller.close) }

    /// For this time it cancels each poll just after sending it, so that tasks are handed to polls that have died.
    func cancelPolls(for time: Nanoseconds) {
        cancelsPollsUntil = outside.now + time
        disconnect()
    }

    /// From now on, the cluster has to evict each cached run before it gives this worker a task of that run.
    func markCacheAsStale() { staleRunIDs = Set(cache.keys) }

    /// Returns nil if the poll has failed.
    private func send<Request: MethodRequest>(poll request: Request) async -> Request.Answer? {
        var lifetime = outside.now < cancelsPollsUntil ? random.drawLogarithmic(10_000...2_000_000) : nil
        if settings.hasDyingPolls, random.chance(perMille: 300) { lifetime = .milliseconds(random.draw(1...2)) }
        let result = await caller.attempt(
            Request.methodPath, request.encoded(), timeout: .seconds(Self.pollSeconds), cancelledAfter: lifetime)
        return try? Request.Answer(decoding: result.get())
    }

    func end() { machine.loop.crash(endWork: { _ in }, lastRites: caller.close) }

    /// Each task comes with the era of its call: a frozen worker may wake up with a task that a restore has undone.
    private func poll<Request: MethodRequest>(
        _ request: Request, _ take: @escaping (Request.Answer, _ era: Int) async -> Void
    ) {
        let keepPolling: () async -> Void = { [self] in
            var pause: UInt64 = 0
            while machine.loop.isAlive {
                let era = outside.era
                if let task = await send(poll: request) {
                    machine.loop.run { await take(task, era) }
                    pause = 1
                } else {
                    pause = outside.now < cancelsPollsUntil ? 30 : min(2 * pause + 50, 1_000)
                }
                await caller.sleep(milliseconds: random.draw(pause / 2...pause))
            }
        }
        for _ in 0..<settings.pollCount { machine.loop.run(keepPolling) }
    }

    /// Takes the time of the work. Returns nil if the task gets no answer.
    private func work() async -> (fails: Bool, answerCount: Int)? {
        let mishap = self.mishap.take()
        await caller.sleep(
            milliseconds: mishap == .late ? 4_500 : random.drawLogarithmic(1...settings.workMillisecondsMax))
        if outside.now < busyUntil { await caller.sleep(milliseconds: (busyUntil - outside.now) / 1_000_000) }
        return mishap == .drop ? nil : (mishap == .error, mishap == .twice ? 2 : 1)
    }

    // MARK: - Workflow tasks

    func take(_ task: WorkflowTask, of era: Int) async {
        guard !task.taskToken.isEmpty, let execution = task.workflowExecution else { return }
        guard var code = await replay(task, of: execution) else { return await fail(task) }
        if era == outside.era { outside.hear(of: execution.runID, of: execution.workflowID) }
        guard task.query.isEmpty else {
            if mishap != nil, await work() == nil { return }
            let result = code.answer(task.query, in: execution.runID)
            await caller.send(
                Temporal.RespondQueryTaskCompletedRequest(
                    taskToken: task.taskToken, completedType: result.resultType, queryResult: result.answer,
                    errorMessage: result.errorMessage, namespace: defaultNamespace)
            )
            return
        }
        // An SDK gives a run its next task only after the answer to this one, and evicts it unless that has succeeded.
        cache[execution.runID] = nil
        let (replayed, failureCount) = (code, self.failureCount)
        guard let (fails, answerCount) = await work() else { return }
        if code.stumbles, random.chance(perMille: 500) { return }
        if fails || code.stumbles { return await fail(task) }
        if code.isSlow { await caller.sleep(milliseconds: random.draw(150...400)) }
        // After a finding, the run has to come to rest for the report.
        if let order = WorkflowCode.breakingOrder(in: task.messages), outside.auditor.findings.isEmpty {
            return await spoil(task, by: order)
        }
        let tag = outside.nextTag()
        let messages = code.accept(task.messages)
        var request = decide(code, of: execution, tag: tag, messages: messages)
        request.taskToken = task.taskToken
        request.queryResults = task.queries.mapValues { code.answer($0, in: execution.runID) }
        let call = outside.auditor.call(.decision, tag, on: execution.workflowID)
        // A task that leaves no event need not be stored.
        call.mustAct = !request.commands.isEmpty
        var eagerTokens: Set<[UInt8]> = []
        for _ in 0..<answerCount {
            guard let answer = try? await caller.send(request, noting: [call]).get() else { continue }
            // A repeated completion brings the same attempts.
            let tokens = answer.activityTasks.map(\.taskToken)
            if !tokens.isEmpty, answer.workflowTask == nil, eagerTokens.isSuperset(of: tokens) { continue }
            eagerTokens.formUnion(tokens)
            if answer.resetHistoryEventID == 0, failureCount == self.failureCount { cache[execution.runID] = replayed }
            assume(request, after: replayed, in: execution.runID)
            begin(answer, of: era)
        }
    }

    private func begin(_ tasks: Temporal.RespondWorkflowTaskCompletedResponse, of era: Int) {
        for activity in tasks.activityTasks { machine.loop.run { [self] in await execute(activity, of: era) } }
        if let next = tasks.workflowTask { machine.loop.run { [self] in await take(next, of: era) } }
    }

    private func decide(
        _ code: WorkflowCode, of execution: Temporal.WorkflowExecution, tag: String, messages: [Temporal.Message] = []
    ) -> Completion {
        let commands = code.commands(
            of: execution.workflowID, repeatsCron: !outside.isWindingDown, tag: outside.nextTag)
        let isPinned = !settings.build.isEmpty && ["a", "c", "e"].contains(execution.workflowID.first)
        outside.auditor.note(
            Decision(digest: code.digest, commands: commands, build: settings.build, pins: isPinned), tag: tag)
        let answers: [WorkflowCode.Command] = messages.filter { !$0.id.hasSuffix("Rejection") }.map {
            .protocolMessageCommandAttributes(.init(messageID: $0.id))
        }
        return Completion(
            commands: (answers + commands).map { .init($0, summary: tag) }, identity: tag,
            stickyAttributes: code.neglectsStickyQueue
                ? WorkflowCode.neglectedQueue(of: execution.workflowID)
                : .init(workerTaskQueue: stickyQueue, scheduleToStartTimeout: .init(seconds: 2)),
            returnNewWorkflowTask: random.chance(perMille: 700), forceCreateNewWorkflowTask: code.forcesTask,
            namespace: defaultNamespace, messages: messages, sdkMetadata: Self.sdkMetadata,
            versioningBehavior: settings.build.isEmpty ? .unspecified : isPinned ? .pinned : .autoUpgrade,
            deploymentOptions: settings.deploymentOptions)
    }

    /// A cached run takes only the events that are new to it. Returns nil if the task does not fit the cache or the history.
    private func replay(_ task: WorkflowTask, of execution: Temporal.WorkflowExecution) async -> WorkflowCode? {
        let isStale = staleRunIDs.remove(execution.runID) != nil
        guard !task.isEviction else { return nil }
        if isStale { outside.auditor.report(.restoresEvictRuns, "\(identity) still has run \(execution.runID)") }
        var events = Temporal.events(of: task.history)
        if task.query.isEmpty, task.nextPageToken.isEmpty, let last = events.last, last.eventID != task.startedEventID {
            outside.auditor.report(
                .decisionsFollowHistory, of: execution.workflowID,
                "task \(task.startedEventID) of run \(execution.runID) has the events up to \(last.eventID)")
        }
        if !task.nextPageToken.isEmpty {
            guard let rest = await caller.history(of: execution, from: task.nextPageToken) else { return nil }
            events += rest
        }
        var code = cache[execution.runID] ?? WorkflowCode()
        let lastID = task.query.isEmpty ? task.startedEventID : .max
        guard code.eventCount <= lastID else { return nil }
        if events.first?.eventID ?? .max > code.eventCount + 1 {
            guard let whole = await caller.history(of: execution) else { return nil }
            // A task's own events may not be stored yet.
            events = whole.prefix { $0.eventID < events.first?.eventID ?? .max } + events
            code = WorkflowCode()
        }
        for event in events where event.eventID > code.eventCount && event.eventID <= lastID { code.apply(event) }
        return code
    }

    private func fail(_ task: WorkflowTask) async {
        cache[task.workflowExecution?.runID ?? ""] = nil
        failureCount += 1
        guard task.query.isEmpty else { return }
        await caller.send(
            Temporal.RespondWorkflowTaskFailedRequest(
                taskToken: task.taskToken, cause: .workflowWorkerUnhandledFailure,
                failure: Temporal.Failure(message: "of \(identity)").encoded(), identity: identity,
                namespace: defaultNamespace))
    }

    private func spoil(_ task: WorkflowTask, by order: [String]) async {
        outside.auditor.noteBrokenTask(of: task.workflowExecution?.workflowID ?? "")
        // After a new event, the next attempt counts as a first one.
        if order.contains("signalling") {
            let tag = outside.nextTag()
            await caller.send(
                Temporal.SignalWorkflowExecutionRequest(
                    namespace: defaultNamespace, workflowExecution: task.workflowExecution, signalName: tag,
                    requestID: tag))
        }
        guard order.contains("invalid") else { return await fail(task) }
        await caller.send(
            Temporal.RespondWorkflowTaskCompletedRequest(
                taskToken: task.taskToken, commands: [.init(attributes: .startTimerCommandAttributes(.init()))],
                namespace: defaultNamespace))
    }

    // MARK: - Nexus tasks

    /// A mishap follows the handler's effect, so that the request comes again.
    private func handle(_ task: Temporal.PollNexusTaskQueueResponse) async {
        guard let request = task.request?.variant else { return }
        let result = await Handler(caller: caller, auditor: outside.auditor).answer(request)
        guard let (fails, answerCount) = await work() else { return }
        for _ in 0..<answerCount {
            switch fails ? .failure(Handler.Refusal()) : result {
            case .success(let answer):
                await caller.send(
                    Temporal.RespondNexusTaskCompletedRequest(
                        namespace: defaultNamespace, taskToken: task.taskToken, response: .init(variant: answer)))
            case .failure(let refusal):
                await caller.send(
                    Temporal.RespondNexusTaskFailedRequest(
                        namespace: defaultNamespace, taskToken: task.taskToken, failure: refusal.failure))
            }
        }
    }

    // MARK: - Activities

    /// The second report comes when another worker may have the attempt.
    private func returnUnbegun(_ task: ActivityTask) async {
        let failure = Temporal.Failure(message: "other code", source: ActivityPart.unbegunSource)
        for _ in 0..<2 {
            await caller.send(
                Temporal.RespondActivityTaskFailedRequest(
                    taskToken: task.taskToken, failure: failure.encoded(), namespace: defaultNamespace))
            await caller.sleep(milliseconds: random.drawLogarithmic(1...300))
        }
    }

    private func execute(_ task: ActivityTask, of era: Int) async {
        guard !task.taskToken.isEmpty else { return }
        let (type, execution) = (task.activityType?.name, task.workflowExecution ?? .init())
        let pauses = WorkflowCode.pausingTypes[type ?? ""] != nil
        if pauses, random.chance(perMille: 250) { return await returnUnbegun(task) }
        if !execution.workflowID.isEmpty, era == outside.era {
            outside.auditor.note(Attempt(task))
            outside.auditor.checkHold(of: task)
            outside.attempts[execution.workflowID] = (task.activityID, execution.runID)
        }
        if type == Predictions.samplePrefix {
            return await SampleAttempt(task, caller, seed: random.next()).execute { await finish(task, $0, of: era) }
        }
        let isShaky = type == "shaky" && task.attempt < 3
        guard var (fails, answerCount) = await work() else { return }
        for _ in 0..<(type == "slow" ? 3 : isShaky ? 1 : 0) where !fails {
            await caller.sleep(milliseconds: isShaky ? 200 : 500)
            let beat = Temporal.RecordActivityTaskHeartbeatRequest(
                taskToken: task.taskToken, details: Temporal.payloads(text: "beat"), namespace: defaultNamespace)
            if !isShaky {
                let label = Temporal.Payload(metadata: ["encoding": Array(SDKName.streamSignal.utf8)])
                var batch = beat
                batch.details = Temporal.Payloads(payloads: [label]).encoded() + beat.details
                await caller.send(batch)
            }
            guard let answer = try? await caller.send(beat).get() else { continue }
            if era == outside.era { outside.auditor.noteHeartbeat(of: Attempt(task)) }
            if answer.cancelRequested, !isShaky {
                await caller.send(
                    Temporal.RespondActivityTaskCanceledRequest(taskToken: task.taskToken, namespace: defaultNamespace))
                return
            }
            fails = isShaky || answer.activityPaused || answer.activityReset
        }
        let isDoomed = type == "doomed" && outside.failedActivityIDs.insert(task.activityID).inserted
        let failure = Temporal.Failure(
            message: "no luck", failureInfo: .applicationFailureInfo(.init(nonRetryable: isDoomed)))
        if fails || isDoomed || pauses && task.attempt <= 2 {
            await caller.send(
                Temporal.RespondActivityTaskFailedRequest(
                    taskToken: task.taskToken, failure: failure.encoded(), namespace: defaultNamespace))
            return
        }
        let tag = outside.nextTag()
        let calls = execution.workflowID.isEmpty ? [] : [outside.auditor.call(.result, tag, on: execution.workflowID)]
        calls.first?.attempt = Attempt(task)
        let request = Temporal.RespondActivityTaskCompletedRequest(
            taskToken: task.taskToken, result: Temporal.payloads(text: tag), namespace: defaultNamespace)
        if await finish(task, request.result, noting: calls, of: era) { answerCount -= 1 }
        for _ in 0..<answerCount { await caller.send(request, noting: calls) }
    }

    // MARK: - FinishStep

    private func assume(_ completion: Completion, after code: WorkflowCode, in runID: String) {
        guard outside.finishesSteps, completion.messages.isEmpty else { return }
        let history = AssumedHistory(after: code.eventCount, completion.commands.compactMap(\.attributes))
        if let history { assumptions[runID] = (code, history) }
    }

    /// Returns false if the result is left to Temporal's call.
    private func finish(_ task: ActivityTask, _ result: [UInt8], noting calls: [Call] = [], of era: Int) async -> Bool {
        guard outside.finishesSteps, random.chance(perMille: 800) else { return false }
        let run = task.workflowExecution ?? .init()
        var request = FinishStepRequest(
            taskToken: task.taskToken, result: result,
            identity: "\(task.activityID) \(outside.nextTag()) \(task.attempt)", namespace: defaultNamespace,
            stickyQueue: stickyQueue.name)
        var decided: (code: WorkflowCode, completion: Completion)?
        var calls = calls
        if let known = assumptions[run.runID], let history = known.history.adding(result, of: task.activityID),
            random.chance(perMille: 800)
        {
            var code = known.code
            for event in history.events { code.apply(event) }
            if !outside.isWindingDown, random.chance(perMille: 500) { code.addNextStep() }
            let completion = decide(code, of: run, tag: request.identity)
            decided = (code, completion)
            request.decisions = completion.encoded()
            request.lastEventID = history.lastEventID
            calls.append(outside.auditor.call(.decision, request.identity, on: run.workflowID))
            calls.last?.mustAct = false
        }
        let response = await finisher.finish(request, in: run.runID) { [caller, calls] in
            await caller.send($0, noting: calls)
        }
        guard let response else { return true }
        if response.isDecided, let decided { assume(decided.completion, after: decided.code, in: run.runID) }
        begin(response.tasks, of: era)
        return true
    }
}
