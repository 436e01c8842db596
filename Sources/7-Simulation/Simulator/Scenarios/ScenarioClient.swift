import RaftoralBase
import RaftoralEngine
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport

/// The calls, timers and rules of one scenario. After `finish` none of its callbacks runs.
final class ScenarioClient {
    typealias Path = TemporalWorkflowServicePath

    /// What a scenario waits for, and the rule that is broken if it never happens.
    struct Goal {
        let rule: String
        let detail: String
    }

    /// Also the id of its workflow and the name of its task queue, unless it says otherwise.
    let name: String
    unowned let simulation: Simulation
    var random: SeededRandom
    /// Nil: the scenario is over.
    private(set) var goal: Goal?
    private(set) lazy var connection = connect()
    var onClose: () -> Void = {}
    private let environment: Environment
    private let log: EventLog
    private let onFinish: () -> Void
    private let beganAt: Nanoseconds
    private var connections: [NodeConnection] = []
    private var goalTimer: (any ScheduledTimer)?
    /// A call has failed or was slow, or a worker has dropped a task.
    private var isDisturbed = false
    /// When the calls began that are under way and wait for no worker and no task.
    private var shortCallStarts: [Nanoseconds] = []

    /// Of workflow tasks and activities.
    static let taskTimeoutMilliseconds: Int64 = 4_000
    /// A cluster that takes longer for a write is too slow for rules with a time.
    private static let promptCallTime = Nanoseconds.milliseconds(500)

    init(
        name: String, _ simulation: Simulation, _ environment: Environment, _ log: EventLog, random: SeededRandom,
        onFinish: @escaping () -> Void
    ) {
        self.name = name
        self.simulation = simulation
        self.environment = environment
        self.log = log
        self.random = random
        self.onFinish = onFinish
        beganAt = simulation.world.now
        goal = Goal(rule: "liveness", detail: "\(name) waits for its start")
    }

    var now: Nanoseconds { simulation.world.now }

    func after(_ milliseconds: UInt64, _ action: @escaping () -> Void) {
        _ = environment.clock.schedule(after: .milliseconds(milliseconds)) { [unowned self] in
            if goal != nil { action() }
        }
    }

    func finish() {
        log.record("\(name) has ended")
        simulation.statistics.scenarios += 1
        if isCalm { simulation.statistics.calmScenarios += 1 }
        close()
        onFinish()
    }

    func close() {
        goal = nil
        goalTimer?.cancel()
        for connection in connections { connection.close() }
        onClose()
        onClose = {}
    }

    // MARK: - Rules

    /// Nothing has gone wrong since the scenario began. Only then do rules with a time apply.
    var isCalm: Bool {
        !isDisturbed && shortCallStarts.allSatisfy { now - $0 <= Self.promptCallTime }
            && simulation.isCalm(since: beganAt)
    }

    func disturb() { isDisturbed = true }

    func fail(_ rule: String, _ detail: String) { simulation.checker.fail(rule, "\(name): \(detail)") }

    /// The next goal has to follow before the time for recovery is over, and within `calmSeconds` if all is calm.
    func expect(_ rule: String, _ detail: String, calmSeconds: UInt64? = nil) {
        log.record("\(name) waits for \(detail)")
        goal = Goal(rule: rule, detail: "\(name) waits for \(detail)")
        goalTimer?.cancel()
        goalTimer = calmSeconds.map { seconds in
            environment.clock.schedule(after: .seconds(seconds)) { [unowned self] in
                if isCalm { fail(rule, "it has waited \(seconds) s in a calm cluster for \(detail)") }
            }
        }
    }

    // MARK: - Calls

    /// To a node of its own choice.
    func connect() -> NodeConnection {
        let connection = NodeConnection(simulation, environment, random: SeededRandom(seed: random.next()))
        connections.append(connection)
        return connection
    }

    /// - Parameter waitSeconds: the deadline of a call that waits for a worker or a task.
    func callOnce<Request: WireMessage, Response: WireMessage>(
        _ path: String, _ request: Request, _ type: Response.Type, over other: NodeConnection? = nil,
        waitSeconds: UInt64? = nil, completion: @escaping (Result<Response, GRPCStatus>) -> Void
    ) {
        guard goal != nil else { return }
        let start = now
        if waitSeconds == nil { shortCallStarts.append(start) }
        let timeout = waitSeconds.map { Nanoseconds.seconds($0) } ?? NodeConnection.callTimeout
        (other ?? connection).call(path, request, type, timeout: timeout) { [unowned self] result in
            guard goal != nil else { return }
            if waitSeconds == nil, let place = shortCallStarts.firstIndex(of: start) {
                shortCallStarts.remove(at: place)
                if now - start > Self.promptCallTime { disturb() }
            }
            completion(result)
            if case .failure(let status) = result, status.isPassing { disturb() }
        }
    }

    /// Repeats the call until it succeeds, or fails with a status that `expects` accepts. Any other lasting failure breaks a rule.
    func call<Request: WireMessage, Response: WireMessage>(
        _ path: String, _ request: Request, _ type: Response.Type, over other: NodeConnection? = nil,
        waitSeconds: UInt64? = nil, expects: @escaping (GRPCStatus) -> Bool = { _ in false },
        completion: @escaping (Result<Response, GRPCStatus>) -> Void
    ) {
        callOnce(path, request, type, over: other, waitSeconds: waitSeconds) { [unowned self] result in
            guard case .failure(let status) = result, !expects(status) else { return completion(result) }
            var request = request
            if var again = request as? Temporal.RegisterNamespaceRequest, status.code == .failedPrecondition,
                simulation.groups?.hasAskedForRemovals == true
            {
                again.data = [:]
                request = again as? Request ?? request
            } else if !status.isPassing {
                return fail("the calls of a scenario are accepted", "\(path): \(status)")
            }
            after(random.draw(10...500)) { [unowned self] in
                call(
                    path, request, type, over: other, waitSeconds: waitSeconds, expects: expects,
                    completion: completion)
            }
        }
    }

    /// Sends a request over HTTP to any node. The status is nil if the request has to be sent again.
    func post(_ path: String, fields: [String], json: String, completion: @escaping (_ status: Int?) -> Void) {
        guard let target = random.pick(simulation.active)?.address else { return completion(nil) }
        HTTPPost.send(to: target, path, fields: fields, json: json, environment) { [weak self] status in
            guard let self, goal != nil else { return }
            if let status, status != 429, status <= 500 { return completion(status) }
            disturb()
            completion(nil)
        }
    }

    /// The data with which a new namespace goes to any group, or to several.
    var placement: [String: String] { simulation.groups.map { [namespaceGroupKey: $0.anyPlacement()] } ?? [:] }

    func declareLimit(_ count: Int, of subject: LimitChecker.Subject) {
        simulation.checker.groups.limits.limits[subject] = count
    }

    /// A change of an endpoint waits only a few seconds for a group that cannot take its copy.
    func awaitEndpoints(_ next: @escaping () -> Void) {
        guard simulation.groups != nil, !isCalm, !simulation.checker.groups.hasAllEndpoints(for: defaultNamespace)
        else {
            return next()
        }
        expect("all groups get the Nexus endpoints", "the copy of its endpoint")
        after(100) { [unowned self] in awaitEndpoints(next) }
    }

    /// Creates the endpoint that has the scenario's name.
    func createEndpoint(_ target: Temporal.EndpointTarget, completion: @escaping () -> Void) {
        let request = Temporal.CreateNexusEndpointRequest(spec: .init(name: name, target: target))
        send(request, tolerating: .alreadyExists) { [unowned self] _ in awaitEndpoints(completion) }
    }

    // MARK: - Workflows

    func startRequest(_ id: String, queue: String? = nil, input: String = "") -> Temporal.StartWorkflowExecutionRequest
    {
        Temporal.StartWorkflowExecutionRequest(
            namespace: "default", workflowID: id, workflowType: .init(name: "scenario"),
            taskQueue: .init(name: queue ?? name, kind: .normal), input: Temporal.payloads(text: input),
            workflowTaskTimeout: .init(milliseconds: Self.taskTimeoutMilliseconds), requestID: "start-\(id)")
    }

    func start(_ id: String, queue: String? = nil, input: String = "", completion: @escaping (_ runID: String) -> Void)
    {
        let request = startRequest(id, queue: queue, input: input)
        call(Path.startWorkflowExecution, request, Temporal.StartWorkflowExecutionResponse.self) { result in
            if case .success(let response) = result { completion(response.runID) }
        }
    }

    /// To the newest run of the scenario's workflow. The text is the signal's name and its request id.
    func signal(_ text: String, completion: @escaping (_ isAcknowledged: Bool) -> Void = { _ in }) {
        let request = Temporal.SignalWorkflowExecutionRequest(
            namespace: "default", workflowExecution: .init(workflowID: name), signalName: text, requestID: text)
        call(
            Path.signalWorkflowExecution, request, Temporal.SignalWorkflowExecutionResponse.self,
            expects: { $0.code == .notFound }, completion: { completion((try? $0.get()) != nil) })
    }

    /// Completes also when there is no open run.
    func terminate(_ id: String, completion: @escaping () -> Void) {
        let request = Temporal.TerminateWorkflowExecutionRequest(
            namespace: "default", workflowExecution: .init(workflowID: id))
        call(
            Path.terminateWorkflowExecution, request, Temporal.TerminateWorkflowExecutionResponse.self,
            expects: { $0.code == .notFound }, completion: { _ in completion() })
    }

    func terminateAndFinish(_ id: String) {
        expect("liveness", "the termination of \(id)")
        terminate(id) { [unowned self] in finish() }
    }
}
