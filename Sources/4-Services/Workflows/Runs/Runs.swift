import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralRouter
import RaftoralStorage
import RaftoralTemporalMessages
import RaftoralTransport

/// Finds runs, reads their events and waits for them, for both APIs. A run is in memory, or only the state store has it.
package final class Runs {
    /// How a call names a run.
    package enum Name: Sendable {
        case index(LogIndex)
        /// Without a run id: the newest run.
        case workflow(id: String, runID: String)
        case standalone(RunKind, id: String, runID: String)
    }

    private let group: any Group
    private let machine: EngineMachine
    package let loader: RunLoader
    let waiters = RunWaiters()
    package var exported: (any ExportedRuns)?
    /// The size of the histories that this node has read for resets in progress.
    package var resetByteCount = 0
    private var storeReadCount = 0

    init(_ group: any Group, _ machine: EngineMachine) {
        self.group = group
        self.machine = machine
        loader = RunLoader(group, machine)
    }

    private var engine: ExecutionMachine { machine.engine }

    // MARK: - Finding

    /// Gives `body` the run; nil when there is none. The call fails when the store cannot be read, the namespace has moved, or an
    /// import may yet bring the run.
    package func lookUp(
        _ name: Name, in namespace: String, for call: any ServiceCall, _ body: @escaping (Execution?) -> Void
    ) {
        lookUp(name, in: namespace, while: { !call.isCancelled }) { [self] result in
            switch result {
            case .success(let run):
                // The source of an import may have a newer run than the newest one here.
                if case .workflow(let id, let runID) = name, run.map({ runID.isEmpty && !$0.isRunning }) ?? true,
                    let scope = run?.namespace ?? engine.namespaces[namespace],
                    scope.isClosed(for: run?.request.workflowKind)
                {
                    return call.failAsUnavailableEverywhere(scope.closedRefusal(of: id))
                }
                body(run)
            case .failure(let status): call.fail(status)
            }
        }
    }

    private func lookUp(
        _ name: Name, in namespace: String, while isWanted: @escaping () -> Bool,
        completion: @escaping (Result<Execution?, GRPCStatus>) -> Void
    ) {
        guard let scope = engine.namespaces[namespace] else {
            let hasMoved =
                engine.hasMoved(namespace) && !group.node.configuration.injectedBugs.contains(.readsMovedRuns)
            return completion(hasMoved ? .failure(.moved) : .success(nil))
        }
        let section =
            if case .standalone(let kind, _, _) = name { kind.section(of: scope.number) } else { scope.number }
        let (key, workflowID): (RunName, String) =
            switch name {
            case .index(let index): (.index(index), "")
            case .workflow(let id, let runID), .standalone(_, let id, let runID):
                (RunName(workflowID: id, runID: runID, in: section), id)
            }
        if !workflowID.isEmpty, !scope.owns(id: workflowID),
            !group.node.configuration.injectedBugs.contains(.findsStrays)
        {
            return completion(.failure(.moved))
        }
        if let run = engine.cache[key] {
            let isFound =
                engine.exists(run, at: engine.newestMilliseconds) && engine.isRun(run, of: workflowID, in: section)
            return completion(.success(isFound ? run : nil))
        }
        guard !engine.cache.isAbsent(key) else { return completion(.success(nil)) }
        if let status = obstacleToReading { return completion(.failure(status)) }
        loader.fetch([key]) { [self] failure in
            if let failure {
                return completion(.failure(GRPCStatus(.unavailable, "the workflow cannot be read: \(failure)")))
            }
            if isWanted() { lookUp(name, in: namespace, while: isWanted, completion: completion) }
        }
    }

    /// As `lookUp`, but the call fails when there is no such run.
    package func find(
        _ name: Name, in namespace: String, for call: any ServiceCall, _ body: @escaping (Execution) -> Void
    ) {
        lookUp(name, in: namespace, for: call) { run in
            if let run { return body(run) }
            let id = if case .workflow(let id, _) = name { id } else { "" }
            call.fail(.notFound, "workflow not found for ID: \(id)")
        }
    }

    package func find(
        _ execution: Temporal.WorkflowExecution?, in namespace: String, for call: any ServiceCall,
        _ body: @escaping (Execution) -> Void
    ) {
        find(.workflow(id: execution?.workflowID ?? "", runID: execution?.runID ?? ""), in: namespace, for: call, body)
    }

    // MARK: - Reading the store

    /// A read stays queued when its caller leaves, so the number of open calls does not bound the reads.
    var obstacleToReading: GRPCStatus? {
        let count = storeReadCount + loader.waiterCount
        guard count >= group.node.limits.node.pendingReadCountMax else { return nil }
        return CommandError.overloaded("node \(group.node.id) has \(count) reads of its disk waiting: try again later")
            .status
    }

    /// Runs `body` while the run has the event in memory, and about a page of those after it, or before it.
    package func withEvents(
        of run: Execution, from id: Int64, byteCountMax: Int = Execution.pageByteCountMax, isBackwards: Bool = false,
        for call: any ServiceCall, _ body: @escaping () -> Void
    ) {
        let name = run.id
        read(after: 0, until: nil, for: call) { database throws(StorageError) in
            let reader = RunReader(database, group: name.group)
            do {
                return try reader.events(of: name.index, from: id, byteCountMax: byteCountMax, isBackwards: isBackwards)
            } catch {
                throw error as? StorageError ?? .damaged(file: database.path, offset: 0, reason: "\(error)")
            }
        } completion: { [self] events in
            run.with(events) {
                if run.history.has(id) { return body() }
                if engine.mayHaveMoved(run) { return call.failAsMoved() }
                if run.namespace?.exportsRuns == true {
                    return call.fail(.unavailable, "the workflow has left the nodes while it was read: try again")
                }
                call.fail(.notFound, "workflow '\(run.request.workflowID)' has been deleted")
            }
        }
    }

    /// Runs `body` while the run has its whole history in memory.
    package func withHistory(of run: Execution, for call: any ServiceCall, _ body: @escaping () -> Void) {
        guard !run.history.isWhole else { return body() }
        withEvents(of: run, from: 1, byteCountMax: .max, for: call) {
            run.history.isWhole
                ? body() : call.fail(.unavailable, "the workflow has changed while it was read: try again")
        }
    }

    /// Runs a query that may take long, on another thread. It sees every run as this node has applied it, and ends when the caller
    /// has gone.
    /// - Parameter mayBeStale: while this node's disk has a problem, what the store has already will do.
    /// - Parameter namespace: whose turn the query takes; nil for the work of admins.
    package func scan<Output: Sendable>(
        for call: any ServiceCall, of namespace: Namespace.Number? = nil, mayBeStale: Bool = false,
        _ query: @escaping @Sendable (StateDatabase) throws(StorageError) -> Output,
        completion: @escaping (Output) -> Void
    ) {
        guard !call.isCancelled else { return }
        let (cancellation, milliseconds) = (Cancellation(tenant: namespace), group.node.limits.node.listMillisecondsMax)
        let timer = group.node.clock.schedule(after: .milliseconds(milliseconds)) {
            cancellation.set()
            call.fail(
                .deadlineExceeded,
                "the query has not ended within \(milliseconds) ms: narrow its filter")
        }
        call.onCancel = { cancellation.set() }
        let range = namespace.flatMap { engine.namespaces[number: $0]?.range }
        read(
            after: mayBeStale && group.diskProblem != nil ? 0 : engine.changedIndex, until: cancellation, for: call,
            query, always: timer.cancel
        ) { [self] output in
            // The store may have deleted a part of what has moved.
            if let namespace,
                engine.mayHaveMoved(namespace) || engine.namespaces[number: namespace]?.range ?? range != range
            {
                return call.failAsMoved()
            }
            completion(output)
        }
    }

    private func read<Output: Sendable>(
        after index: LogIndex, until cancellation: Cancellation?, for call: any ServiceCall,
        _ query: @escaping @Sendable (StateDatabase) throws(StorageError) -> Output, always: @escaping () -> Void = {},
        completion: @escaping (Output) -> Void
    ) {
        if let status = obstacleToReading {
            always()
            return call.fail(status)
        }
        storeReadCount += 1
        group.readStore(after: index, until: cancellation, query) { [self] result in
            storeReadCount -= 1
            always()
            switch result {
            case .success(let output): completion(output)
            case .failure(let error):
                call.fail(.unavailable, "the workflows cannot be read now: \(error)")
                if case .damaged = error { group.node.stop(ifFatal: error) }
            }
        }
    }

    // MARK: - Waiting

    /// After this time a reader who waits gets an empty page and asks again.
    private static let longPoll = Nanoseconds.seconds(20)

    /// For how long the call may wait, so that an empty answer still reaches the caller.
    func longPoll(for call: any ServiceCall) -> Nanoseconds {
        let now = group.node.clock.now
        let left = call.deadline.map { $0 - min($0, now) } ?? .max
        return min(Self.longPoll, left / 4 * 3)
    }

    /// Calls `answer` whenever the run may have changed, until it returns true.
    /// - Parameter followsChanges: false when only the end of the run concerns the caller.
    /// - Parameter timeout: after how long `action` answers the call instead.
    /// - Parameter namesRun: the request finds this run also after another one has taken its workflow id.
    /// - Parameter endsAtMove: no router would take the call to another group, so a split ends it as its timeout does.
    package func wait(
        for run: Execution, followsChanges: Bool, namesRun: Bool = false, endsAtMove: Bool = false,
        _ call: any ServiceCall,
        timeout: (after: Nanoseconds, action: () -> Void)? = nil,
        answer: @escaping (Execution, RunWaiters.Rejection?) -> Bool
    ) {
        guard !call.isCancelled else { return }
        guard group.node.phase == .running else { return call.fail(CommandError.shuttingDown) }
        if let status = call.obstacle(toWaitingBeside: waiters.count, on: group.node) { return call.fail(status) }
        if !namesRun { call.forbidRepetition() }
        let (index, namespace, hash) = (run.id.index, run.state.namespace, run.workflowHash)
        // The answer after a timeout names the run, which a repetition in another group might not find again.
        let earlyAnswer = namesRun && !endsAtMove ? nil : timeout?.action
        if engine.mayHaveMoved(namespace, hash: hash) { return earlyAnswer?() ?? call.failAsMoved() }
        let waiter = RunWaiters.Waiter(call, followsChanges: followsChanges) { [self] rejection in
            if let current = engine.cache[index], current.namespace?.isOwned == true, !current.isStray {
                return answer(current, rejection)
            }
            if engine.mayHaveMoved(namespace, hash: hash) {
                earlyAnswer?() ?? call.failAsMoved()
                return true
            }
            guard engine.cache[index] == nil, !engine.cache.isAbsent(.index(index)) else {
                call.fail(.notFound, "the workflow has been deleted")
                return true
            }
            // After a snapshot, only the store knows what has become of it.
            loader.fetch([.index(index)]) { [waiters] failure in
                if let failure {
                    waiters.fail(index, "the workflow cannot be read: \(failure)")
                } else {
                    waiters.recheck(index)
                }
            }
            return false
        }
        waiters.add(waiter, for: index)
        let remove = { [weak waiters, weak waiter] in if let waiter { waiters?.remove(waiter, for: index) } }
        call.onCancel = remove
        guard let timeout else { return }
        waiter.answerEmpty = timeout.action
        waiter.timer = group.node.clock.schedule(after: timeout.after) {
            remove()
            timeout.action()
        }
    }
}

extension ServiceCall {
    /// Why the call may not wait for a workflow beside `count` others of its kind; nil when it may.
    func obstacle(toWaitingBeside count: Int, on node: NodeContext) -> GRPCStatus? {
        guard count >= node.limits.node.pendingResultCountMax else { return obstacleToWaiting }
        return GRPCStatus(
            .resourceExhausted,
            "too many calls wait for workflows on node \(node.id): at most \(node.limits.node.pendingResultCountMax). "
                + "Try again later, or at another node")
    }
}
