import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralRouter
import RaftoralTemporalMessages
import RaftoralTransport

/// Questions of clients about the state of runs, which workers answer. They live on the leader.
///
/// A worker must have seen every event from before the query. So a query to an idle run is a task of its own, and one to a run with a
/// workflow task travels with the next task that is handed out (`CarriedQueries`).
final class PendingQueries {
    private final class Query {
        /// As it was when it last changed. It does not change while it is not in the cache.
        var run: Execution
        let query: [UInt8]
        let call: any ServiceCall
        /// A worker has it as a task of its own.
        var isOut = false
        var isAnnounced = false
        /// Until it is tried again, and the timer for that.
        var patience = Nanoseconds.seconds(4)
        var retry: (any ScheduledTimer)?
        var lastCheck: (any ScheduledTimer)?

        init(run: Execution, query: [UInt8], call: any ServiceCall) {
            self.run = run
            self.query = query
            self.call = call
        }
    }

    private let node: NodeContext
    private unowned let dispatcher: TaskDispatcher
    private var queries: [UInt64: Query] = [:]
    private var byRun: [LogIndex: [UInt64]] = [:]
    private var byteCount = 0
    private var lastNumber: UInt64 = 0
    /// A queue that nobody has polled for this long has no worker.
    private static let workerSilence = Nanoseconds.seconds(20)
    /// The failure in the error of a query. With a larger one, the caller gets only the message.
    fileprivate static let queryFailureByteCountMax = 40 << 10

    init(node: NodeContext, dispatcher: TaskDispatcher) {
        self.node = node
        self.dispatcher = dispatcher
        // Answers to questions of an earlier life of this node, or of another node, belong to none of this one.
        lastNumber = node.random.next() >> 2
    }

    var isEmpty: Bool { queries.isEmpty }

    private func run(of query: Query) -> Execution { dispatcher.engine.cache[query.run.id.index] ?? query.run }

    // MARK: - Asking

    func ask(_ call: any ServiceCall, _ asked: Temporal.WorkflowQuery, of run: Execution) {
        guard !call.isCancelled else { return }
        if let obstacle = call.obstacle(toWaitingBeside: queries.count, on: node) {
            return call.fail(obstacle, details: nil)
        }
        let (query, limits) = (Query(run: run, query: asked.encoded(), call: call), node.limits.node)
        guard byteCount + query.query.count <= limits.pendingQueryByteCountMax,
            byRun[run.id.index]?.count ?? 0 < limits.pendingQueryCountPerRunMax
        else {
            let reason =
                "\(byRun[run.id.index]?.count ?? 0) queries wait for this workflow, and \(queries.count) with \(byteCount) bytes "
                + "for all: try again later"
            return ExecutionRejection.exhausted(reason).fail(call)
        }
        lastNumber += 1
        let number = lastNumber
        queries[number] = query
        byteCount += query.query.count
        byRun[run.id.index, default: []].append(number)
        call.onCancel = { [weak self] in _ = self?.remove(number) }
        if let patience = call.patience(now: dispatcher.now) {
            query.lastCheck = node.clock.schedule(after: patience) { [weak self] in self?.failWithoutWorker(number) }
        }
        dispatch(number)
    }

    private func remove(_ number: UInt64) -> Query? {
        guard let query = queries.removeValue(forKey: number) else { return nil }
        let index = query.run.id.index
        byRun[index]?.removeAll { $0 == number }
        if byRun[index]?.isEmpty == true { byRun[index] = nil }
        byteCount -= query.query.count
        query.retry?.cancel()
        query.lastCheck?.cancel()
        dispatcher.remove(.query(number))
        return query
    }

    func runChanged(_ index: LogIndex) {
        guard !byRun.isEmpty else { return }
        for number in byRun[index] ?? [] {
            if let query = queries[number] { query.run = run(of: query) }
            dispatch(number)
        }
    }

    /// Sends the query on its way, unless it is under way.
    func dispatch(_ number: UInt64, mayStick: Bool = true) {
        guard let query = queries[number], !query.isOut else { return }
        let run = run(of: query)
        if run.isHeld {
            reached("a waiting query meets a held run")
            remove(number)?.call.failAsUnavailableEverywhere(run.hold.refusal)
        } else if run.isPaused {
            reached("a waiting query meets a paused run")
            remove(number)?.call.respond(run.queryRejection(.paused))
        } else if let reason = obstacle(to: query, run) {
            if let call = remove(number)?.call { ExecutionRejection.notReady(reason).fail(call) }
        } else if run.workflowTask.phase != .idle {
            dispatcher.remove(.query(number))
            announce(number, query)
        } else if run.workflowTask.previousStartedEventID > 0,
            dispatcher.entries[.query(number)]?.stored.route != run.version.route
        {
            let position = TaskPosition(
                dueMilliseconds: dispatcher.group.milliseconds, run: run.id.index, scheduledEventID: 0)
            let task = StoredTask(
                queue: run.workflowQueue, position: position, attempt: 1, priority: run.priority(),
                route: run.version.route)
            dispatcher.enqueue(.query(number), task, of: run, mayStick: mayStick)
        }
    }

    private func announce(_ number: UInt64, _ query: Query) {
        let index = query.run.id.index
        guard !query.isAnnounced, !dispatcher.injectedBugs.contains(.queriesWaitForIdleness),
            byRun[index]?.prefix(CarriedQueries.countPerRunMax).contains(number) == true
        else { return }
        query.isAnnounced = true
        retryLater(number, query, after: CarriedQueries.lifetime / 4 * 3)
        let command = ExecutionCommand.AnnounceQuery(run: index, queryID: "\(number)", query: query.query)
        dispatcher.group.propose(.announceQuery(command)) { _ in }
    }

    /// The worker may be gone, or the node that was to send the task.
    private func retryLater(_ number: UInt64, _ query: Query, after span: Nanoseconds) {
        query.retry?.cancel()
        query.retry = node.clock.schedule(after: span) { [weak self] in
            guard let self, let query = queries[number] else { return }
            reached("a query without an answer is sent again")
            let wasOut = query.isOut
            (query.isOut, query.isAnnounced) = (false, false)
            dispatch(number, mayStick: !wasOut)
        }
    }

    /// Why no worker can answer in time, in Temporal's words.
    private func obstacle(to query: Query, _ run: Execution) -> String? {
        if run.workflowTask.isFailing { return "Unable to query workflow due to Workflow Task in failed state." }
        guard run.workflowTask.previousStartedEventID == 0 else { return nil }
        guard run.isRunning else { return "Workflow execution closed before WorkflowTaskStarted event" }
        guard let deadline = query.call.deadline, run.workflowTask.phase == .idle else { return nil }
        let leftMilliseconds = Int64((deadline - min(deadline, dispatcher.now)) / 1_000_000)
        return run.state.firstTaskMilliseconds > dispatcher.group.milliseconds + leftMilliseconds
            ? "Workflow task is not scheduled yet." : nil
    }

    /// Shortly before its deadline the caller hears why nobody answers.
    private func failWithoutWorker(_ number: UInt64) {
        guard let query = queries[number], !query.isOut else { return }
        let run = run(of: query)
        guard run.workflowTask.previousStartedEventID > 0, run.workflowTask.phase != .started,
            dispatcher.stickyQueue(of: run) == nil,
            !dispatcher.isPolled(run.routedWorkflowQueue, within: Self.workerSilence)
        else { return }
        remove(number)?.call.fail(.failedPrecondition, "no poller seen for task queue recently, worker may be down")
    }

    /// False: nobody waits for an answer any more, or not now.
    func handOut(_ number: UInt64, to poller: Poller) -> Bool {
        guard let query = queries[number], !query.isOut else { return false }
        let run = run(of: query)
        guard run.workflowTask.phase == .idle else { return false }
        guard run.version.ofNextTask == poller.version else {
            dispatch(number, mayStick: false)
            return false
        }
        guard run.sdk.admits(poller.sdkFormat) else {
            retryLater(number, query, after: .milliseconds(100))
            return false
        }
        query.isOut = true
        let resume: () -> Void = { [weak self] in
            query.isOut = false
            self?.dispatch(number)
        }
        if dispatcher.staleCaches.evicts(run, from: poller, resume: resume) { return true }
        if query.isAnnounced { dispatcher.carriedQueries.drop("\(number)", of: run.id.index) }
        retryLater(number, query, after: query.patience)
        // A long replay takes its time.
        query.patience = min(2 * query.patience, .seconds(60))
        // The token has no run. It names the node, the query, the namespace and the shard instead.
        let token = TaskToken(
            scheduledEventID: Int64(bitPattern: node.id.rawValue), startedIndex: LogIndex(rawValue: number),
            workflowHash: UInt64(run.state.namespace), check: run.namespace?.range.first ?? 0)
        var task = run.workflowTask.queryTaskAnswer(
            token: token.encoded(), query: query.query, hasCache: poller.isSticky)
        task.pollerScalingDecision = dispatcher.advice(for: poller, in: dispatcher.queues[poller.key])
        poller.end().respond(task)
        return true
    }

    // MARK: - Results

    /// False: nobody waits for it any more.
    @discardableResult
    func answer(_ number: UInt64, _ result: Temporal.WorkflowQueryResult) -> Bool {
        guard let query = remove(number) else { return false }
        if result.resultType == .failed {
            query.call.failQuery(String(decoding: result.errorMessage, as: UTF8.self), result.failure)
        } else if let reason = Validation.payload(result.answer.count, within: query.run.limits) {
            query.call.failQuery(reason)
        } else {
            query.call.respond(query.run.queryResponse(result.answer, for: query.call))
        }
        return true
    }

    /// Numbers can be guessed, so a number alone gives no right to answer.
    func isAsked(_ number: UInt64, in namespace: Namespace.Number) -> Bool {
        queries[number]?.run.state.namespace == namespace
    }

    /// Those that came with a workflow task. It can answer only the queries of its own run.
    func answer(_ results: [String: Temporal.WorkflowQueryResult], of run: LogIndex) {
        for (id, result) in results.ordered(by: { $0.key < $1.key }) {
            if let number = UInt64(id), queries[number]?.run.id.index == run { answer(number, result) }
        }
    }

    func failCarried(of index: LogIndex) {
        for number in byRun[index] ?? [] where queries[number]?.isAnnounced == true {
            remove(number)?.call.failQuery("Blob data size exceeds limit.")
        }
    }

    func failMoved() {
        let moved = queries.filter { dispatcher.engine.mayHaveMoved($0.value.run) }
        for number in moved.keys.ordered() { remove(number)?.call.failAsMoved() }
        // The others have lost their queue if its range has narrowed.
        for number in queries.keys.ordered() { dispatch(number) }
    }

    func failAll() {
        for number in queries.keys.ordered() { remove(number)?.call.sendToLeader() }
    }
}

extension ServiceCall {
    /// - Parameter failure: `temporal.api.failure.v1.Failure`
    func failQuery(_ reason: String, _ failure: [UInt8] = []) {
        // The trailers have the reason twice, and the failure repeats it. A client that finds them too large reports neither.
        let isLong = reason.utf8.count > GRPCStatus.messageByteCountMax / 2
        let fits = failure.count <= (isLong ? GRPCStatus.messageByteCountMax : PendingQueries.queryFailureByteCountMax)
        let details = StatusDetails(Temporal.QueryFailedFailure(failure: fits ? failure : []))
        fail(GRPCStatus(.invalidArgument, reason), details: details)
    }
}
