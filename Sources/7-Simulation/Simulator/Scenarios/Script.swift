import RaftoralBase
import RaftoralEngine
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport

/// A scenario that is a list of steps. Each step begins when the one before it has ended, and only then builds its request.
///
/// The client repeats a call whose outcome is unknown, and the lost call may still take effect after later steps. A script must
/// therefore check only what no such late copy can change.
final class Script: Scenario {
    typealias Step = (_ next: @escaping () -> Void) -> Void

    let client: ScenarioClient
    /// The namespace that later steps read and poll.
    var namespace = "default"
    private let rule: String
    private var steps: Deque<Step> = []
    private var workers: [ScenarioWorker] = []

    /// This is longer than any simulation, whatever its clocks do.
    static let forever = Temporal.Duration(seconds: 3_650 * 86_400)
    private static let calmSeconds: UInt64 = 8

    /// - Parameter rule: is broken when a check fails, or when something that the script awaits does not happen.
    init(_ client: ScenarioClient, rule: String, write: (Script) -> Void) {
        (self.client, self.rule) = (client, rule)
        write(self)
        // Steps and workers refer to the script.
        client.onClose = { [unowned self] in (steps, workers) = ([], []) }
    }

    var name: String { client.name }

    func begin() {
        guard let step = steps.popFirst() else { return client.finish() }
        step { [unowned self] in begin() }
    }

    func require(_ condition: Bool, _ problem: @autoclosure () -> String) {
        if !condition { client.fail(rule, problem()) }
    }

    // MARK: - Steps

    func add(_ step: @escaping Step) { steps.append(step) }

    func run(_ action: @escaping () -> Void) {
        add { next in
            action()
            next()
        }
    }

    func sleep(milliseconds: UInt64) { add { [client] in client.after(milliseconds, $0) } }

    /// - Parameter repeated: the status with which the server may refuse the call because an earlier copy has succeeded.
    func call<Request: MethodRequest>(
        _ request: @autoclosure @escaping () -> Request, repeated: GRPCCode? = nil,
        then check: @escaping (Request.Answer) -> Void = { _ in }
    ) {
        add { [self] next in
            client.expect(rule, "the answer to \(Request.methodPath)")
            client.send(request(), tolerating: repeated) { answer in
                answer.map(check)
                next()
            }
        }
    }

    func expectRefusal<Request: MethodRequest>(
        of request: @autoclosure @escaping () -> Request, with code: GRPCCode
    ) {
        call(request(), repeated: code) { [self] _ in require(false, "\(Request.methodPath) succeeds: no \(code)") }
    }

    /// Repeats the call until `isReached` accepts its answer. A status of `NOT_FOUND` means that it is too early.
    func wait<Request: MethodRequest>(
        for goal: String, asking request: @autoclosure @escaping () -> Request, waitSeconds: UInt64? = nil,
        until isReached: @escaping (Request.Answer) -> Bool
    ) {
        wait(for: goal) { [client] report in
            client.send(request(), tolerating: .notFound, waitSeconds: waitSeconds) {
                report($0.map(isReached) ?? false)
            }
        }
    }

    func wait(for goal: String, until isReached: @escaping () -> Bool) { wait(for: goal) { $0(isReached()) } }

    /// Repeats `look` until it reports that the goal is reached.
    func wait(for goal: String, look: @escaping (_ report: @escaping (Bool) -> Void) -> Void) {
        add { [self] next in
            client.expect(rule, goal, calmSeconds: Self.calmSeconds)
            keepLooking(look, next)
        }
    }

    private func keepLooking(_ look: @escaping (@escaping (Bool) -> Void) -> Void, _ next: @escaping () -> Void) {
        look { [self] isReached in
            if isReached { next() } else { client.after(200) { [self] in keepLooking(look, next) } }
        }
    }

    // MARK: - Workflows

    func describe(_ id: String, runID: String = "") -> Temporal.DescribeWorkflowExecutionRequest {
        .init(namespace: namespace, execution: .init(workflowID: id, runID: runID))
    }

    func wait(for id: String, toBe status: Temporal.WorkflowExecutionStatus) {
        wait(for: "\(id) to be \(status)", asking: self.describe(id)) { $0.workflowExecutionInfo?.status == status }
    }

    func readHistory(
        of id: String, runID: @autoclosure @escaping () -> String = "",
        then check: @escaping ([Temporal.HistoryEvent]) -> Void
    ) {
        add { [self] next in
            client.expect(rule, "the history of \(id)")
            readPages(.init(namespace: namespace, execution: .init(workflowID: id, runID: runID())), []) {
                check(Temporal.events(of: $0))
                next()
            }
        }
    }

    private func readPages(
        _ request: Temporal.GetWorkflowExecutionHistoryRequest, _ earlier: [UInt8],
        completion: @escaping ([UInt8]) -> Void
    ) {
        client.send(request) { [self] page in
            guard let page else { return }
            guard !page.nextPageToken.isEmpty else { return completion(earlier + page.history) }
            var request = request
            request.nextPageToken = page.nextPageToken
            readPages(request, earlier + page.history, completion: completion)
        }
    }

    func terminate(_ id: @autoclosure @escaping () -> String) {
        call(
            Temporal.TerminateWorkflowExecutionRequest(
                namespace: "default", workflowExecution: .init(workflowID: id())),
            repeated: .notFound)
    }

    /// Creates an endpoint whose operations go to the scenario's task queue. Both have the name of the scenario.
    func createEndpoint() {
        call(Temporal.CreateNexusEndpointRequest(spec: self.endpoint(queue: self.name)), repeated: .alreadyExists)
        add(client.awaitEndpoints)
    }

    func endpoint(queue: String) -> Temporal.EndpointSpec {
        .init(name: name, target: .init(variant: .worker(.init(namespace: "default", taskQueue: queue))))
    }

    // MARK: - Workers

    /// Starts a worker that answers each workflow task with these commands.
    func serveWorkflows(_ decide: @escaping (ScenarioWorker.WorkflowTask) -> [Temporal.Command.Attributes]) {
        run { [self] in
            let worker = ScenarioWorker(client, namespace: namespace)
            workers.append(worker)
            worker.begin { [unowned worker, namespace = namespace] task in
                var completion = task.completion(decide(task))
                completion.namespace = namespace
                worker.complete(completion)
            }
        }
    }

    func serveActivities(on queue: String, _ work: @escaping (Temporal.PollActivityTaskQueueResponse) -> Void) {
        run { [self] in
            let request = Temporal.PollActivityTaskQueueRequest(namespace: namespace, taskQueue: .init(name: queue))
            client.keepPolling(request, over: client.connect()) { if !$0.taskToken.isEmpty { work($0) } }
        }
    }

    /// Starts a handler whose operations begin and never end. It accepts each request to cancel one.
    func serveOperations(
        on queue: String, onStart: @escaping (_ callbackToken: String) -> Void = { _ in }
    ) {
        let request = Temporal.PollNexusTaskQueueRequest(namespace: "default", taskQueue: .init(name: queue))
        run { [client] in
            client.keepPolling(request, over: client.connect()) { task in
                var response = Temporal.NexusResponse()
                switch task.request?.variant {
                case .startOperation(let start):
                    onStart(start.callbackHeader[NexusEndpoints.callbackTokenHeader] ?? "")
                    response.variant = .startOperation(.init(variant: .asyncSuccess(.init(operationToken: queue))))
                case .cancelOperation: response.variant = .cancelOperation(.init())
                case nil: return
                }
                client.send(
                    Temporal.RespondNexusTaskCompletedRequest(
                        namespace: "default", taskToken: task.taskToken, response: response), tolerating: .notFound)
            }
        }
    }
}

extension ScenarioClient {
    /// Repeats the call until it has an answer. The answer is nil if the server refuses the call with the tolerated status.
    func send<Request: MethodRequest>(
        _ request: Request, tolerating code: GRPCCode? = nil, waitSeconds: UInt64? = nil,
        completion: @escaping (Request.Answer?) -> Void = { _ in }
    ) {
        call(
            Request.methodPath, request, Request.Answer.self, waitSeconds: waitSeconds, expects: { $0.code == code },
            completion: { completion(try? $0.get()) })
    }

    fileprivate func keepPolling<Request: MethodRequest>(
        _ request: Request, over connection: NodeConnection, onAnswer: @escaping (Request.Answer) -> Void
    ) {
        call(Request.methodPath, request, Request.Answer.self, over: connection, waitSeconds: 5) { [unowned self] in
            keepPolling(request, over: connection, onAnswer: onAnswer)
            if let answer = try? $0.get() { onAnswer(answer) }
        }
    }
}

extension [Temporal.HistoryEvent] {
    func count(of type: Temporal.EventType) -> Int { count { $0.eventType == type } }

    func has(_ type: Temporal.EventType) -> Bool { id(of: type) != nil }

    func id(of type: Temporal.EventType) -> Int64? { first { $0.eventType == type }?.eventID }

    var start: Temporal.WorkflowExecutionStartedEventAttributes {
        if case .workflowExecutionStartedEventAttributes(let start)? = first?.attributes { start } else { .init() }
    }
}

extension Temporal.ScheduleActivityTaskCommandAttributes {
    /// The activity is retried without end, so no fault makes it fail.
    init(retried id: String, queue: String) {
        self.init(
            activityID: id, activityType: .init(name: "work"), taskQueue: .init(name: queue),
            startToCloseTimeout: Script.forever,
            heartbeatTimeout: .init(milliseconds: ScenarioClient.taskTimeoutMilliseconds),
            retryPolicy: .init(initialInterval: .init(milliseconds: 100), maximumInterval: .init(milliseconds: 500)))
    }
}
