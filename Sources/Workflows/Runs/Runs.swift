import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralRouter
import RaftoralStorage
import RaftoralTemporalMessages
import RaftoralTransport

/// Finds runs, lists them and waits for them, for both APIs. A run is in memory, or it has ended and only the state store has it.
package final class Runs {
    /// How a call names a run.
    enum Name: Sendable {
        case index(LogIndex)
        /// Without a run id: the newest run.
        case workflow(id: String, runID: String)
    }

    /// Runs that a list visits before other work has its turn on the loop.
    private static let visitCountPerTurnMax = 5_000
    /// Runs that a list takes from memory or from the store at a time.
    private static let pageRunCount = 500

    private let group: any Group
    private let machine: EngineMachine
    let waiters = RunWaiters()
    /// The store has every evicted run once it has this entry.
    var evictedAt: LogIndex = 0
    /// Of the histories that this node has read from its store for resets in progress.
    var resetByteCount = 0
    private var storeReadCount = 0

    init(_ group: any Group, _ machine: EngineMachine) {
        self.group = group
        self.machine = machine
    }

    private var engine: ExecutionMachine { machine.engine }
    private var hasEvictedRuns: Bool { engine.newestForgotten > 0 || engine.hasOlderRunsInStore }

    // MARK: - Finding

    /// Gives `body` the run; nil when there is none. The call fails when the store cannot be read.
    func lookUp(_ name: Name, for call: any ServiceCall, _ body: @escaping (Execution?) -> Void) {
        let inMemory =
            switch name {
            case .index(let index): engine.run(index)
            case .workflow(let id, let runID): engine.run(workflowID: id, runID: runID)
            }
        if let inMemory { return body(inMemory) }
        whenConverted(call) { [self] in
            readEvicted(name) { result in
                switch result {
                case .success(let run): body(run)
                case .failure(let error): call.fail(Self.status("the workflow cannot be read", error))
                }
            }
        }
    }

    /// As `lookUp`, but the call fails when there is no such run.
    func find(_ name: Name, for call: any ServiceCall, _ body: @escaping (Execution) -> Void) {
        lookUp(name, for: call) { run in
            if let run { return body(run) }
            let id = if case .workflow(let id, _) = name { id } else { "" }
            call.fail(.notFound, "workflow not found for ID: \(id)")
        }
    }

    func find(
        _ execution: Temporal.WorkflowExecution?, for call: any ServiceCall, _ body: @escaping (Execution) -> Void
    ) {
        find(.workflow(id: execution?.workflowID ?? "", runID: execution?.runID ?? ""), for: call, body)
    }

    /// The last run of a workflow id that has none in memory.
    func formerRun(
        _ id: String, for start: ExecutionCommand.Start? = nil,
        completion: @escaping (Result<FormerRun, any Error>) -> Void
    ) {
        let (known, rules) = (group.appliedIndex, engine.rules)
        readEvicted(.workflow(id: id, runID: "")) { result in
            completion(
                result.map { run in
                    FormerRun(
                        knownIndex: known, run: run?.id.index ?? 0, status: run?.state.status ?? .unspecified,
                        runID: run?.state.runID ?? "", requestID: run?.request.requestID ?? "", workflowID: id,
                        isJoined: start.flatMap { run?.wasJoined(by: $0, rules) } ?? false)
                })
        }
    }

    private func readEvicted(_ name: Name, completion: @escaping (Result<Execution?, any Error>) -> Void) {
        guard hasEvictedRuns else { return completion(.success(nil)) }
        let (condition, values): (String, [StateValue]) =
            switch name {
            case .index(let index): ("run = ?", [.number(index.rawValue)])
            case .workflow(let id, runID: ""): ("workflow_id = ? ORDER BY run DESC LIMIT 1", [.text(id)])
            case .workflow(let id, let runID): ("workflow_id = ? AND run_id = ?", [.text(id), .text(runID)])
            }
        readStore { database throws(StorageError) -> Result<StoredExecution?, any Error> in
            let row = try EngineTables.runs(where: condition, values, in: database).first
            do { return .success(try row?.decoded(withEventsIn: database)) } catch let error as StorageError {
                throw error
            } catch {
                return .failure(error)
            }
        } completion: { [id = group.id] result in
            completion(Result { try result.get().get().map { try Execution($0, group: id) } })
        }
    }

    /// A read stays queued when its caller leaves, so the number of open calls does not bound the reads.
    private func readStore<Output: Sendable>(
        _ query: @escaping @Sendable (StateDatabase) throws(StorageError) -> Output,
        completion: @escaping (Result<Output, any Error>) -> Void
    ) {
        guard storeReadCount < group.node.limits.node.pendingReadCountMax else {
            let reason = "node \(group.node.id) has \(storeReadCount) reads of its disk waiting: try again later"
            return completion(.failure(CommandError.overloaded(reason)))
        }
        storeReadCount += 1
        group.readStore(after: evictedAt, query) { [self] result in
            storeReadCount -= 1
            completion(result.mapError { $0 })
        }
    }

    private static func status(_ what: String, _ error: any Error) -> GRPCStatus {
        (error as? CommandError)?.status ?? GRPCStatus(.unavailable, "\(what): \(error)")
    }

    /// Until the store has converted the ended runs of release 0.1.0, it would deny that they exist.
    private func whenConverted(_ call: any ServiceCall, _ body: @escaping () -> Void) {
        let node = group.node
        call.hold(
            while: { [self] in
                let count = node.phase == .stopped ? 0 : engine.unconvertedRunCount
                return count == 0
                    ? nil : "\(count) ended workflows of release 0.1.0 are still being converted: try again later"
            }, until: node.clock.now + .milliseconds(node.limits.node.proposalTimeoutMilliseconds), node.clock,
            then: body)
    }

    // MARK: - Listing

    /// Shows `body` the runs that began before `index`, newest first, until it returns false. Evicted runs have no history.
    /// - Parameter end: called when there are no more runs.
    package func visit(
        before index: LogIndex?, onlyInMemory: Bool = false, for call: any ServiceCall,
        _ body: @escaping (Execution) -> Bool, end: @escaping () -> Void
    ) {
        let cursor = Cursor(
            memory: .init(next: index), store: .init(next: index, isOver: onlyInMemory || !hasEvictedRuns))
        if onlyInMemory { return visit(cursor, call, body, end) }
        whenConverted(call) { [self] in visit(cursor, call, body, end) }
    }

    private struct Cursor {
        struct Source {
            /// Read, and not yet visited.
            var page: ArraySlice<Execution> = []
            /// The next page has the runs that began before this one.
            var next: LogIndex?
            var isOver = false

            var needsPage: Bool { page.isEmpty && !isOver }
        }

        var memory: Source
        var store: Source

        /// A run that is evicted during a list is in both sources.
        mutating func takeNewest() -> Execution? {
            let (inMemory, inStore) = (memory.page.first?.id.index ?? 0, store.page.first?.id.index ?? 0)
            let stored = inStore >= inMemory ? store.page.popFirst() : nil
            return inMemory >= inStore ? memory.page.popFirst() : stored
        }
    }

    private func visit(
        _ cursor: Cursor, _ call: any ServiceCall, _ body: @escaping (Execution) -> Bool, _ end: @escaping () -> Void
    ) {
        guard !call.isCancelled else { return }
        var cursor = cursor
        for _ in 0..<Self.visitCountPerTurnMax {
            if cursor.memory.needsPage {
                var page: [Execution] = []
                engine.descending(below: cursor.memory.next) { run in
                    page.append(run)
                    return page.count < Self.pageRunCount
                }
                cursor.memory = .init(
                    page: page[...], next: page.last?.id.index, isOver: page.count < Self.pageRunCount)
            }
            guard !cursor.store.needsPage else {
                return readPage(cursor, call) { [self] in visit($0, call, body, end) }
            }
            guard let run = cursor.takeNewest() else { return end() }
            guard body(run) else { return }
        }
        _ = group.node.clock.schedule(after: 0) { [self, cursor] in visit(cursor, call, body, end) }
    }

    private func readPage(_ cursor: Cursor, _ call: any ServiceCall, completion: @escaping (Cursor) -> Void) {
        let before = cursor.store.next.map { Int64(clamping: $0.rawValue) } ?? .max
        readStore { database throws(StorageError) in
            try EngineTables.runs(
                where: "remembered = 0 AND run < ? ORDER BY run DESC LIMIT \(Self.pageRunCount)", [.integer(before)],
                in: database
            ).map { (index: $0.index, run: try? $0.decoded(withEventsIn: nil)) }
        } completion: { [id = group.id] result in
            switch result {
            case .success(let page):
                var cursor = cursor
                let runs = page.compactMap(\.run).map { Execution(of: $0.state, index: $0.index, group: id) }
                // A row that cannot be decoded is left out, and does not end the list.
                cursor.store = .init(page: runs[...], next: page.last?.index, isOver: page.count < Self.pageRunCount)
                completion(cursor)
            case .failure(let error): call.fail(Self.status("ended workflows cannot be listed", error))
            }
        }
    }

    // MARK: - Waiting

    /// Calls `answer` whenever the run may have changed, until it returns true.
    /// - Parameter followsChanges: false when only the end of the run concerns the caller.
    /// - Parameter timeout: after how long `action` answers the call instead.
    func wait(
        for run: Execution, followsChanges: Bool, _ call: any ServiceCall,
        timeout: (after: Nanoseconds, action: () -> Void)? = nil,
        answer: @escaping (Execution, RunWaiters.Rejection?) -> Bool
    ) {
        guard !call.isCancelled else { return }
        guard group.node.phase == .running else { return call.fail(CommandError.shuttingDown) }
        if let status = call.obstacle(toWaitingBeside: waiters.count, on: group.node) { return call.fail(status) }
        let index = run.id.index
        let waiter = RunWaiters.Waiter(call, followsChanges: followsChanges) { [self] rejection in
            // A full cluster evicts a run as it ends. After a snapshot, only the store knows of its end.
            if let current = engine.run(index) ?? (run.isRunning ? nil : run) { return answer(current, rejection) }
            find(.index(index), for: call) { stored in
                if stored.isRunning || !answer(stored, nil) {
                    call.fail(.unavailable, "the run cannot be read now: try again")
                }
            }
            return true
        }
        waiters.add(waiter, for: index)
        let remove = { [weak waiters, weak waiter] in if let waiter { waiters?.remove(waiter, for: index) } }
        call.onCancel = remove
        guard let timeout else { return }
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
            "too many calls wait for workflows on node \(node.id): at most \(node.limits.node.pendingResultCountMax) "
                + "(node.pendingResultCountMax). Try again later, or at another node")
    }
}
