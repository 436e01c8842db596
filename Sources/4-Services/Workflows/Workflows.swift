import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel
import RaftoralProtobuf
import RaftoralRouter
import RaftoralRuntime
import RaftoralTelemetry
import RaftoralTemporalMessages

/// The workflows of one group on this node: passes what the engine has applied to the task queues, the waiting calls and the Swift
/// runtime, and gives the handlers of both APIs and of the features their way to the log. Confined to the loop.
package final class Workflows: GroupService {
    package let group: any Group
    package let node: NodeContext
    package let machine: EngineMachine
    package let runs: Runs
    package let zones: ZoneLoader
    package internal(set) var lobbies: Lobbies?
    package var nexusQueues: (any FeatureQueues)?
    /// For workflows that clients start without one. Only the test server sets it.
    package var defaultExecutionTimeout: Temporal.Duration?
    package let dispatcher: TaskDispatcher
    /// On the leader: the queues of which any shard has running activities.
    package var foreignBusyQueues: [PolledQueue] = []
    private var timeGaps = TimeGaps()
    let ownership: RunOwnership
    private let workers: WorkerKeeper
    /// Nil unless this node's workflows belong to an app.
    package let declarers: NodeDeclarers?
    let deadlines: RunDeadlines
    private var jobs: [any GroupService]
    private var effectJobs: [any EffectJob] = []
    package private(set) weak var router: Router?
    package private(set) lazy var weakTarget = WeakTarget(self)
    /// Decides by the worker's deployment options whether a poll may enter its queue, and calls `poll` when it may.
    package var joinVersion:
        (Poller, Temporal.TaskQueueType, _ options: [UInt8], _ namespace: String, _ poll: @escaping () -> Void) -> Void =
            { $4() }

    package init(_ group: any Group, _ machine: EngineMachine, registry: WorkflowRegistry) {
        (self.group, node, self.machine) = (group, group.node, machine)
        runs = Runs(group, machine)
        dispatcher = TaskDispatcher(group, machine)
        ownership = RunOwnership(group, machine, registry: registry)
        workers = WorkerKeeper(group, machine, ownership.moves)
        deadlines = RunDeadlines(group, machine, runs, dispatcher)
        zones = ZoneLoader(group, machine)
        declarers = NodeDeclarers(node, machine, registry)
        jobs = [SettingsReconciler(group, machine), zones]
        add(StrayDropper(group, machine))
        add(workers)
        ownership.runtime.queuesSteps = { machine.engine.rules.queuesSwiftSteps }
        if let declarers {
            add(declarers)
            let runtime = ownership.runtime
            runtime.isBarred = { [isBarred = runtime.isBarred] in declarers.bars($0) || isBarred($0) }
            declarers.onRelease = { [weak runtime] in runtime?.resumePassedOver() }
        }
        runs.loader.release = { [weak runtime = ownership.runtime] in runtime?.release($0) ?? true }
        machine.onFetch = { [weak loader = runs.loader, clock = node.clock] names, completion in
            loader?.fetch(names) { failure in
                if failure == nil { completion() } else { _ = clock.schedule(after: .seconds(1), completion) }
            }
        }
    }

    package var engine: ExecutionMachine { machine.engine }

    /// Serves both APIs.
    package func register(on router: Router) {
        self.router = router
        declarers?.router = router
        ownership.runtime.objects = ObjectAccess(node.environment) { [weak router, machine] run, object in
            guard let router, let name = machine.engine.run(run.index)?.namespaceName else {
                throw UnreadState("the run has left this node")
            }
            return try await router.call(ReadObjectRequest(object, in: name), timeout: ObjectAccess.readTimeout).payload
        }
        router.serve { [self] (call, request: GetPollersRequest) in
            let name = request.detailedNamespace
            var response = dispatcher.pollers(detailing: name.isEmpty ? nil : engine.namespaces[name]?.number)
            response.busyQueues = foreignBusyQueues
            call.respond(response)
        }
        router.hasNamespace = { [machine] in machine.engine.namespaces[$0] != nil }
        router.lacksObjects = { [machine] in machine.engine.namespaces[$0]?.hasObjects == false }
        router.rangeOfName = { [machine] in machine.engine.namespaces[$0]?.range }
        router.rangeOfNumber = { [machine] in machine.engine.namespaces[number: $0]?.range }
        router.standingOfName = { [machine] in machine.engine.namespaces.standing(of: $0) }
        router.standingOfNumber = { [machine] in machine.engine.namespaces.standing(of: $0) }
        router.admission.tenants.callsPerSecond = { [weak weakTarget] in
            weakTarget?.object.engine.namespaces[$0]?.callsPerSecondMax
        }
        router.admission.tenants.fraction = { [weak weakTarget] in
            weakTarget?.object.engine.namespaces[$0]?.range.fraction ?? 1
        }
        machine.admission = router.admission
        router.catchUp = { [self] call, body in read(for: call) { _ in body() } }
        router.requestCheck = { path in
            let isResult = path == FinishStepRequest.methodPath
            let checked = isResult ? Temporal.RespondActivityTaskCompletedRequest.methodPath : path
            return PublicCall.checks[checked].map { check in { check.refusal(of: $0) } }
        }
        WorkflowService(workflows: self).register(on: router)
        OwnerService(workflows: self, keeper: workers).register(on: router)
        VariableService(workflows: self).register(on: router)
        TemporalService(workflows: self).register(on: router)
    }

    /// Adds the job of a feature. It gets `tick`, `reconcile`, `didInstallSnapshot`, `collect`, `drain` and `stop`.
    package func add(_ job: any GroupService) {
        jobs.append(job)
        if let job = job as? any EffectJob { effectJobs.append(job) }
    }

    // MARK: - For handlers

    /// Reads once this node has everything that was acknowledged before the call, or at once if a stale answer will do.
    package func read(stale: Bool = false, for call: any ServiceCall, _ body: @escaping (ExecutionMachine) -> Void) {
        if stale { return body(engine) }
        group.readBarrier { [machine] result in
            switch result {
            case .success: body(machine.engine)
            case .failure(let error): call.fail(error)
            }
        }
    }

    /// Returns nil after it has failed the call.
    package func namespace(_ name: String, for call: any ServiceCall) -> Namespace? {
        if engine.namespaces[name] == nil { call.failForUnknownNamespace(name) }
        return engine.namespaces[name]
    }

    /// Reads a namespace in the same way. The call fails if there is none.
    package func read(_ name: String, for call: any ServiceCall, _ body: @escaping (Namespace) -> Void) {
        read(for: call) { $0.namespaces[name].map(body) ?? call.failForUnknownNamespace(name) }
    }

    /// Reads a run in the same way. The call fails if there is none.
    package func read(
        _ execution: Temporal.WorkflowExecution?, in namespace: String, for call: any ServiceCall,
        _ body: @escaping (Execution) -> Void
    ) {
        guard call.accept(execution) else { return }
        read(for: call) { [runs] _ in runs.find(execution, in: namespace, for: call, body) }
    }

    /// Proposes the command, and answers the call with what `response` makes of its result, or else with an empty message.
    package func execute(
        _ command: ExecutionCommand, in namespace: String, for call: any ServiceCall,
        response: ((ExecutionResult) -> (any WireMessage)?)? = nil
    ) {
        dispatcher.propose(command, in: namespace, by: call.principal) { result in
            if let response { return call.respond(to: result, with: response) }
            if call.succeeded(result) != nil { call.respond([]) }
        }
    }

    /// Serves a method that proposes one command and has an empty answer.
    /// - Parameter problem: says why a request is invalid.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    package func serve<Request: MethodRequest>(
        _: Request.Type, unless problem: @escaping (Request) -> String? = { _ in nil },
        command: @escaping (Request) -> ExecutionCommand
    ) {
        router?.serve { [self] (call, request: Request) in
            if call.accept(unless: problem(request)) { execute(command(request), in: request.namespaceName, for: call) }
        }
    }

    /// As the other `execute`, for the commands of Raftoral's own API.
    func execute(_ command: Command, for call: any ServiceCall, response: @escaping (CommandResult) -> [UInt8]?) {
        group.propose(command) { outcome in
            switch outcome {
            case .success(let result):
                if let bytes = response(result) { call.respond(bytes) } else { call.fail(result.status) }
            case .failure(let failure): call.fail(failure)
            }
        }
    }

    /// Answers `SendMessage` with a command, once that is applied.
    package func serveCommand(_ call: any ServiceCall, _ envelope: RaftEnvelope) {
        guard let command = envelope.command, envelope.groupID == .membership || envelope.groupID == group.id else {
            return call.respond(
                MessageResponse(success: false, error: "there is no workflow group \(envelope.groupID) here"))
        }
        execute(command, for: router?.answers.guarding(call, acknowledges: true) ?? call) { result in
            guard case .refused(let refusal) = result else { return MessageResponse(success: true).encoded() }
            return MessageResponse(success: false, error: refusal.description).encoded()
        }
    }

    package var followsTimeGap: Bool { timeGaps.follow(group) }

    /// Gives `completion` nil when no leader answers within `node.surveyMilliseconds`.
    package func askForPollers(detailing namespace: String = "", completion: @escaping (GetPollersResponse?) -> Void) {
        guard group.leader != .none, let router else { return completion(nil) }
        let timeout = Nanoseconds.milliseconds(node.limits.node.surveyMilliseconds)
        router.call(GetPollersRequest(detailedNamespace: namespace), timeout: timeout) { completion(try? $0.get()) }
    }

    /// Each poll of a worker enters here. Calls `poll` when it may go to its queue.
    package func admitPoll(
        _ poller: Poller, _ type: Temporal.TaskQueueType, _ options: [UInt8], _ namespace: String,
        poll: @escaping () -> Void
    ) {
        // The end of a write can win an election between two turns, and the router sees that at once.
        dispatcher.followLeader()
        joinVersion(poller, type, options, namespace, poll)
    }

    /// Answers the poll and returns true if its worker has shut down.
    package func endsPoll(_ call: any ServiceCall, of workerKey: String, in namespace: String) -> Bool {
        guard dispatcher.endedWorkers.contains(workerKey, in: namespace, now: node.clock.now) else { return false }
        call.respond([])
        return true
    }

    package var hosts: CodeHosts { ownership.hosts }

    // MARK: - Following the group

    package func didApply() {
        if !machine.runtimeEffects.isEmpty {
            var effects: [Effect] = []
            swap(&effects, &machine.runtimeEffects)
            ownership.handle(effects)
        }
        dispatcher.followLeader()
        guard !machine.effects.isEmpty else { return }
        var effects = machine.effects.take()
        dispatcher.handle(effects)
        for job in effectJobs { job.handle(effects) }
        if group.isLeader { for case .closed(let index) in effects { logFailure(of: index) } }
        runs.waiters.handle(effects)
        if engine.split != nil, case .ownershipChanged? = effects.last {
            ownership.didChangeOwnership()
            deadlines.followSplit()
        }
        deadlines.advanceDueRuns()
        machine.effects.release(&effects)
    }

    /// The owner of a Swift run logs its failure.
    private func logFailure(of index: LogIndex) {
        guard let run = engine.cache[index], run.state.status != .completed else { return }
        let limit = run.state.status == .terminated ? run.history.limitTermination : nil
        guard limit != nil || (run.state.status == .failed || run.state.status == .timedOut) && !run.isSwiftWorkflow,
            run.kind == .workflow,
            group.milliseconds &- run.state.closedMilliseconds < RunOwnership.recentFailureMilliseconds
        else { return }
        node.log(
            .warning, limit == nil ? "a workflow has failed" : "the cluster has terminated a workflow",
            [
                "namespace": "\(run.namespaceName)", "workflow": "\(run.request.workflowID)",
                "run": "\(run.state.runID)", "type": "\(run.request.workflowType.name)",
                "status": "\(run.state.status.workflowStatus)",
                "reason": "\((limit ?? run.outline?.failure ?? "").prefix(500))",
            ])
    }

    package func didTurn() {
        workers.didTurn()
        runs.loader.didTurn()
    }

    package func didInstallSnapshot() {
        dispatcher.takeHandOuts()
        ownership.didInstallSnapshot()
        deadlines.followSplit()
        runs.waiters.recheckAll()
        for job in jobs { job.didInstallSnapshot() }
    }

    package func tick() {
        deadlines.advanceDueRuns()
        dispatcher.tick()
        for job in jobs { job.tick() }
    }

    package func reconcile(now: Nanoseconds) {
        ownership.reconcile(now: now)
        timeGaps.follow(group)
        deadlines.tellTime(now: now)
        for job in jobs { job.reconcile(now: now) }
    }

    /// Without a leader, no result could be recorded.
    package func finishWork() -> Bool { ownership.runtime.finishSteps() || group.leader == .none }

    package func endLongPolls() {
        runs.waiters.endLongPolls()
        workers.endLongPolls()
    }

    package func drain() {
        endLongPolls()
        runs.waiters.failAll()
        for job in jobs { job.drain() }
    }

    package func stop() {
        ownership.runtime.stop()
        dispatcher.batcher.flush()
        runs.waiters.failAll()
        for job in jobs { job.stop() }
    }

    package func collect(into exposition: inout Exposition) {
        let (labels, runtime) = ([("group", "\(group.id)")], ownership.runtime)
        func gauge(_ name: String, _ help: String, _ value: Int) { exposition.gauge(name, help, value, labels) }
        exposition.gauge("raftoral_waiting_results", "Calls that wait for a run.", runs.waiters.count)
        for status in WorkflowStatus.allCases {
            exposition.gauge(
                "raftoral_workflow_runs", "Runs that are stored, by status.",
                engine.count(of: status),
                labels + [("status", "\(status)")])
        }
        gauge(
            "raftoral_workflow_state_bytes", "What counts for the limit of the state: the variables.",
            engine.byteCount + engine.otherByteCount)
        gauge("raftoral_workflow_state_bytes_max", "The limit of the state.", node.limits.workflow.stateByteCountMax)
        gauge("raftoral_cached_runs", "Runs in memory.", engine.cache.count)
        gauge("raftoral_cache_bytes", "Memory of these runs.", engine.cache.byteCount)
        gauge("raftoral_cache_bytes_max", "The limit of this memory.", engine.limits.cacheByteCountMax)
        exposition.counter(
            "raftoral_cache_fetches_total", "Reads of runs from the state store.", runs.loader.fetchCount, labels)
        gauge("raftoral_variables", "Variables.", engine.variables.count)
        gauge("raftoral_workflow_executing", "Runs that this node executes.", runtime.executingRunCount)
        gauge("raftoral_workflow_queued", "Runs of this node that wait for their turn.", runtime.queuedRunCount)
        gauge("raftoral_workflow_parked", "Runs of this node that only wait.", runtime.parkedRunCount)
        for job in jobs { job.collect(into: &exposition) }
    }

    // MARK: - For watchdogs, and for tests that let time pass

    /// Workflow code that has the loop at the moment, as any thread may ask.
    package var loopOccupant: @Sendable () -> LoopOccupant? { ownership.runtime.loopOccupant }

    /// True when no Swift workflow does anything until time passes, or a call comes.
    package var isAtRest: Bool {
        group.isLeader && group.proposalCount == 0 && deadlines.inFlightCount == 0 && runs.loader.isIdle
            && ownership.runtime.isAtRest && timedJobs.allSatisfy { $0.inFlightCount == 0 }
            && (millisecondsToNextDeadline ?? 1) > 0 && dispatcher.timeToNextStep != 0 && !isAdmittingRuns
            && !engine.namespaces.mayBeCounting
    }

    /// Until time brings something to a workflow; 0: it has. Nil: time alone brings nothing.
    package var millisecondsToNextDeadline: Int64? { millisecondsToNextJob(or: engine.nextDeadlineMilliseconds) }

    private func millisecondsToNextJob(or deadline: Int64?) -> Int64? {
        let times = [deadline] + timedJobs.map { $0.nextDueMilliseconds }
        return times.compactMap { $0 }.min().map { max(0, $0 - group.milliseconds) }
    }

    private var timedJobs: [any TimedJob] { jobs.compactMap { $0 as? any TimedJob } }

    /// Whether a call waits for the result, or the next events, of a run.
    package var isRunAwaited: Bool { runs.waiters.count > 0 }

    package var hasPendingQueries: Bool { !dispatcher.queries.isEmpty }

    /// Whether a run or a step that waits for a slot will get one without any deadline, because its queue is being read.
    package var isAdmittingRuns: Bool {
        dispatcher.queues.values.contains {
            $0.key.kind.isAdmitted && $0.arrivals != nil || $0.key.kind == .admission && $0.timer != nil
        }
    }

    /// Includes the waits of Swift workflows between attempts. Nil: time alone brings nothing.
    package func timeToNextDeadline(by clock: WorkflowClock) -> Nanoseconds? {
        let next = millisecondsToNextJob(or: engine.objects.nextAwaitedMilliseconds).map {
            Nanoseconds.milliseconds(min(UInt64($0), UInt64.max / 1_000_000))
        }
        return [next, clock.timeToNextDeadline, dispatcher.timeToNextStep].compactMap { $0 }.min()
    }

    /// Advances the clock and looks for what is due, without waiting for the next tick.
    package func leap(_ duration: Nanoseconds, on clock: WorkflowClock) {
        clock.leap(duration)
        dispatcher.leap(duration)
        deadlines.advanceDueRuns()
        for job in timedJobs { job.tick() }
    }
}
