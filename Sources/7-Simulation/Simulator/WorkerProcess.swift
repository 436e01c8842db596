import RaftoralBase
import RaftoralEngine
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport

/// One life of a worker: it polls, and answers.
final class WorkerProcess {
    static let evictionRule = "after a restore a worker evicts a run before it gets a task of it"

    let loop: SimulatedLoop
    var onCrash: () -> Void = {}
    var log: EventLog?
    private let identity: String
    private let environment: Environment
    private unowned let simulation: Simulation
    private let profile: WorkerProfile
    private let checker: ExecutionChecker
    private var random: SeededRandom
    /// The first two are for answers; each poll has one of its own.
    private var connections: [NodeConnection] = []
    /// Runs as far as this worker has brought them, by their ids.
    private var cache: [String: WorkerWorkflow] = [:]
    /// The cached runs that may have events which a restore has undone.
    private var staleRunIDs: Set<String> = []
    /// A completion that is sent twice brings its attempts twice.
    private var eagerTokens: Set<[UInt8]> = []
    private var isOver = false

    private typealias Path = TemporalWorkflowServicePath

    init(
        identity: String, _ loop: SimulatedLoop, _ environment: Environment, _ simulation: Simulation,
        _ profile: WorkerProfile, _ checker: ExecutionChecker, random: SeededRandom
    ) {
        self.identity = identity
        self.loop = loop
        self.environment = environment
        self.simulation = simulation
        self.profile = profile
        self.checker = checker
        self.random = random
    }

    private var stickyQueue: Temporal.TaskQueue {
        Temporal.TaskQueue(name: "\(identity)-sticky", kind: .sticky, normalName: WorkerWorkflow.taskQueue)
    }

    // MARK: - Life

    func begin() {
        loop.deliver { [unowned self] in
            for _ in 0..<2 { connect() }
            let queue = Temporal.TaskQueue(name: WorkerWorkflow.taskQueue, kind: .normal)
            for queue in [queue, stickyQueue] {
                let request = Temporal.PollWorkflowTaskQueueRequest(
                    namespace: "default", taskQueue: queue, identity: identity, binaryChecksum: "simulator")
                poll(Path.pollWorkflowTaskQueue, request, over: connect()) { [unowned self] in take($0) }
            }
            for _ in 0..<2 {
                let request = Temporal.PollActivityTaskQueueRequest(
                    namespace: "default", taskQueue: queue, identity: identity)
                poll(Path.pollActivityTaskQueue, request, over: connect()) { [unowned self] in execute($0) }
            }
        }
    }

    @discardableResult
    private func connect() -> NodeConnection {
        let connection = NodeConnection(simulation, environment, random: SeededRandom(seed: random.next()))
        connections.append(connection)
        return connection
    }

    func end() {
        isOver = true
        loop.crash(endWork: { _ in }) { for connection in connections { connection.close() } }
    }

    func markCacheAsStale() { staleRunIDs = Set(cache.keys) }

    private func after(_ milliseconds: UInt64, _ action: @escaping () -> Void) {
        _ = environment.clock.schedule(after: .milliseconds(milliseconds), action)
    }

    // MARK: - Polls

    /// Asks for tasks, again and again.
    private func poll<Request: WireMessage, Task: WireMessage>(
        _ path: String, _ request: Request, over connection: NodeConnection, _ take: @escaping (Task) -> Void
    ) {
        // Less than an SDK gives it. A poll at a machine that has lost power waits for as long.
        let timeout = Nanoseconds.seconds(random.draw(2...12))
        let call = connection.call(path, request, Task.self, timeout: timeout) { [weak self] result in
            guard let self, !isOver else { return }
            if case .success(let task) = result { take(task) } else { check(result, of: path) }
            let pause: UInt64 = (try? result.get()) == nil ? random.draw(10...300) : 1
            after(pause) { [weak self] in self?.poll(path, request, over: connection, take) }
        }
        guard simulation.isRough, random.chance(perMille: profile.deadPollPerMille) else { return }
        after(random.drawLogarithmic(1...profile.deadPollMillisecondsMax)) { call?.cancel() }
    }

    /// What a worker may be told: that its task is gone, that events came meanwhile, or to ask again.
    private func check<Answer>(_ result: Result<Answer, GRPCStatus>, of path: String) {
        guard case .failure(let status) = result, !status.isPassing, status.code != .notFound,
            status != GRPCStatus(.invalidArgument, "UnhandledCommand")
        else { return }
        checker.fail("the calls of a worker are accepted", "\(identity), \(path): \(status)")
    }

    private func drawMishap() -> WorkerMishap? {
        guard simulation.isRough else { return nil }
        return profile.mishaps.first { random.chance(perMille: $0.perMille) }?.mishap
    }

    /// Does what the mishap leaves of the answer, which may be sent again over the other connection.
    private func answer(
        after milliseconds: UInt64, _ mishap: WorkerMishap?, _ send: @escaping (NodeConnection) -> Void
    ) {
        var pause = random.draw(1...milliseconds)
        switch mishap {
        case .drop: return
        case .late: pause = UInt64(profile.taskTimeoutMilliseconds) + random.draw(1...2_000)
        case .crash: after(random.draw(0...2 * milliseconds)) { [unowned self] in onCrash() }
        case .twice: after(pause + random.draw(0...200)) { [unowned self] in send(connections[1]) }
        case .fail, nil: break
        }
        after(pause) { [unowned self] in send(connections[0]) }
    }

    // MARK: - Workflow tasks

    private func take(_ task: Temporal.PollWorkflowTaskQueueResponse) {
        guard !task.taskToken.isEmpty, let execution = task.workflowExecution else { return }
        guard !task.isEviction else { return evict(execution.runID, task) }
        if staleRunIDs.contains(execution.runID) {
            checker.fail(Self.evictionRule, "\(identity), run \(execution.runID)")
        }
        let events = Temporal.events(of: task.history)
        guard task.nextPageToken.isEmpty, let first = events.first,
            var workflow = first.eventID == 1 ? WorkerWorkflow() : cache[execution.runID],
            workflow.eventCount + 1 == first.eventID
        else { return takeWithWholeHistory(task, execution) }
        for event in events { workflow.apply(event) }
        if workflow.eventCount != task.startedEventID {
            checker.fail(
                "a workflow task comes with the history up to its start",
                "run \(execution.runID): events \(first.eventID) to \(workflow.eventCount), start \(task.startedEventID)"
            )
        }
        answer(task, execution.runID, workflow)
    }

    private func evict(_ run: String, _ task: Temporal.PollWorkflowTaskQueueResponse) {
        cache[run] = nil
        staleRunIDs.remove(run)
        fail(task)
    }

    private func fail(_ task: Temporal.PollWorkflowTaskQueueResponse) {
        let request = Temporal.RespondWorkflowTaskFailedRequest(
            taskToken: task.taskToken, cause: .workflowWorkerUnhandledFailure, identity: identity, namespace: "default")
        connections[0].insist(
            Path.respondWorkflowTaskFailed, request, Temporal.RespondWorkflowTaskFailedResponse.self, attempts: 4
        ) { [unowned self] in check($0, of: Path.respondWorkflowTaskFailed) }
    }

    /// A worker that gets the newest events of a run that it does not have reads the others.
    private func takeWithWholeHistory(
        _ task: Temporal.PollWorkflowTaskQueueResponse, _ execution: Temporal.WorkflowExecution
    ) {
        connections[0].readHistory(of: execution) { [unowned self] result in
            guard !isOver else { return }
            check(result, of: Path.getWorkflowExecutionHistory)
            guard case .success(let history) = result else { return }
            var workflow = WorkerWorkflow()
            for event in Temporal.events(of: history) where event.eventID <= task.startedEventID {
                workflow.apply(event)
            }
            // The task may have timed out meanwhile: then its answer is refused.
            answer(task, execution.runID, workflow)
        }
    }

    private func answer(
        _ task: Temporal.PollWorkflowTaskQueueResponse, _ run: String, _ workflow: WorkerWorkflow
    ) {
        let mishap = drawMishap()
        if let mishap { log?.record("\(mishap) with a workflow task of run \(run)") }
        cache[run] = nil
        if mishap == .fail { return fail(task) }
        let request = Temporal.RespondWorkflowTaskCompletedRequest(
            taskToken: task.taskToken, commands: workflow.commands.map { Temporal.Command(attributes: $0) },
            identity: identity,
            stickyAttributes: Temporal.StickyExecutionAttributes(
                workerTaskQueue: stickyQueue, scheduleToStartTimeout: Temporal.Duration(seconds: 5)),
            returnNewWorkflowTask: random.chance(perMille: 700), namespace: "default")
        answer(after: 20, mishap) { [unowned self] in complete(request, run, workflow, over: $0) }
    }

    private func complete(
        _ request: Temporal.RespondWorkflowTaskCompletedRequest, _ run: String, _ workflow: WorkerWorkflow,
        over connection: NodeConnection
    ) {
        connection.insist(
            Path.respondWorkflowTaskCompleted, request, Temporal.RespondWorkflowTaskCompletedResponse.self, attempts: 4
        ) { [unowned self] result in
            guard !isOver else { return }
            check(result, of: Path.respondWorkflowTaskCompleted)
            guard case .success(let answer) = result else { return }
            cache[run] = workflow
            staleRunIDs.remove(run)
            if let next = answer.workflowTask { take(next) }
            for activity in answer.activityTasks where eagerTokens.insert(activity.taskToken).inserted {
                execute(activity)
            }
        }
    }

    // MARK: - Activities

    private func execute(_ task: Temporal.PollActivityTaskQueueResponse) {
        guard !task.taskToken.isEmpty else { return }
        let result = Temporal.payloads(text: checker.execute(task))
        let mishap = drawMishap()
        if let mishap {
            log?.record("\(mishap) with '\(task.activityID)' of run \(task.workflowExecution?.runID ?? "")")
        }
        answer(after: 50, mishap) { [unowned self] connection in
            if mishap == .fail {
                let failure = Temporal.Failure(message: "no luck", source: "simulator")
                let request = Temporal.RespondActivityTaskFailedRequest(
                    taskToken: task.taskToken, failure: failure.encoded(), identity: identity, namespace: "default")
                return connection.insist(
                    Path.respondActivityTaskFailed, request, Temporal.RespondActivityTaskFailedResponse.self,
                    attempts: 4
                ) { [unowned self] in check($0, of: Path.respondActivityTaskFailed) }
            }
            let request = Temporal.RespondActivityTaskCompletedRequest(
                taskToken: task.taskToken, result: result, identity: identity, namespace: "default")
            connection.insist(
                Path.respondActivityTaskCompleted, request, Temporal.RespondActivityTaskCompletedResponse.self,
                attempts: 4
            ) { [unowned self] in check($0, of: Path.respondActivityTaskCompleted) }
        }
    }
}
