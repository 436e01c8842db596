import RaftoralBase
import RaftoralEngine
import RaftoralTemporalMessages
import RaftoralTransport

/// Questions of clients about the state of runs, which workers answer. They live on the leader and are stored nowhere.
///
/// A question waits until the first workflow task is done and none is pending, so that the worker has seen every event before it.
final class PendingQueries {
    private final class Query {
        let run: Execution
        let query: [UInt8]
        let call: any ServiceCall
        /// When it was handed to a worker; 0: it waits.
        var askedAt: Nanoseconds = 0
        var isQueued = false

        init(run: Execution, query: [UInt8], call: any ServiceCall) {
            self.run = run
            self.query = query
            self.call = call
        }
    }

    private unowned let node: Node
    private unowned let dispatcher: TaskDispatcher
    private var queries: [UInt64: Query] = [:]
    private var byRun: [LogIndex: [UInt64]] = [:]
    private var lastNumber: UInt64 = 0
    /// A worker that has not answered for this long is taken for gone.
    private static let patience = Nanoseconds.seconds(10)

    init(node: Node, dispatcher: TaskDispatcher) {
        self.node = node
        self.dispatcher = dispatcher
        // Answers to questions of an earlier life of this node belong to none of this one.
        lastNumber = node.random.next() >> 2
    }

    /// As the machine has it now. One that it has forgotten does not change any more.
    private func run(of query: Query) -> Execution {
        node.groups[.firstWorkflows]?.executions?.run(query.run.id.index) ?? query.run
    }

    func ask(_ call: any ServiceCall, _ query: Temporal.WorkflowQuery, of run: Execution) {
        guard queries.count < node.limits.node.pendingResultCountMax else {
            return call.fail(.resourceExhausted, "\(queries.count) queries wait for workers: try again later")
        }
        lastNumber += 1
        let number = lastNumber
        queries[number] = Query(run: run, query: query.encoded(), call: call)
        byRun[run.id.index, default: []].append(number)
        call.onCancel = { [weak self] in _ = self?.remove(number) }
        dispatch(number)
    }

    private func remove(_ number: UInt64) -> Query? {
        guard let query = queries.removeValue(forKey: number) else { return nil }
        let index = query.run.id.index
        byRun[index]?.removeAll { $0 == number }
        if byRun[index]?.isEmpty == true { byRun[index] = nil }
        return query
    }

    func runChanged(_ index: LogIndex) { for number in byRun[index] ?? [] { dispatch(number) } }

    /// Puts the question into a queue, once the run stands still.
    func dispatch(_ number: UInt64) {
        guard let query = queries[number], query.askedAt == 0 else { return }
        let run = run(of: query)
        if let reason = obstacle(to: query, run) {
            remove(number)?.call.fail(.failedPrecondition, reason)
            return
        }
        guard run.state.workflowTask == nil, run.state.previousStartedEventID > 0 else { return }
        dispatcher.add(.query(number), to: dispatcher.workflowQueue(of: run))
    }

    /// Why no worker can answer in time, in Temporal's words.
    private func obstacle(to query: Query, _ run: Execution) -> String? {
        if run.isTaskFailing { return "Unable to query workflow due to Workflow Task in failed state." }
        guard run.state.previousStartedEventID == 0 else { return nil }
        guard run.isRunning else { return "Workflow execution closed before WorkflowTaskStarted event" }
        let clock = node.environment.clock
        guard let deadline = query.call.deadline else { return nil }
        let leftMilliseconds = Int64((deadline - min(deadline, clock.now)) / 1_000_000)
        return run.state.firstTaskMilliseconds > clock.wallMilliseconds + leftMilliseconds
            ? "Workflow task is not scheduled yet." : nil
    }

    /// False: nobody waits for an answer any more, or not now.
    func handOut(_ number: UInt64, to poller: Poller) -> Bool {
        guard let query = queries[number], query.askedAt == 0 else { return false }
        let run = run(of: query)
        guard run.state.workflowTask == nil else { return false }
        query.askedAt = node.environment.clock.now
        poller.timer?.cancel()
        let token = TaskToken(
            scheduledEventID: Int64(bitPattern: node.id.rawValue), startedIndex: LogIndex(rawValue: number))
        let answer = run.queryTaskAnswer(token: token.encoded(), query: query.query, hasCache: poller.isSticky)
        poller.call.respond(answer)
        return true
    }

    func answer(_ call: any ServiceCall, _ number: UInt64, _ request: Temporal.RespondQueryTaskCompletedRequest) {
        guard let query = remove(number) else { return call.fail(.notFound, "nobody waits for the answer any more") }
        call.respond(Temporal.RespondQueryTaskCompletedResponse())
        guard request.completedType == .failed else {
            return query.call.respond(Temporal.QueryWorkflowResponse(queryResult: request.queryResult))
        }
        let details = Temporal.QueryFailedFailure(failure: request.failure)
        query.call.fail(
            GRPCStatus(.invalidArgument, String(decoding: request.errorMessage, as: UTF8.self)),
            details: StatusDetails("temporal.api.errordetails.v1.QueryFailedFailure", details.encoded()))
    }

    /// Asks another worker what one has not answered.
    func tick() {
        let now = node.environment.clock.now
        for (number, query) in queries.ordered(by: { $0.key < $1.key })
        where query.askedAt > 0 && now > query.askedAt + Self.patience {
            query.askedAt = 0
            dispatch(number)
        }
    }

    func release() {
        let all = queries.ordered { $0.key < $1.key }
        queries = [:]
        byRun = [:]
        for (_, query) in all { query.call.fail(.unavailable, "another node leads: ask again") }
    }
}
