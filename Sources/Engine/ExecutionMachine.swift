import DequeModule
import HeapModule
import RaftoralBase
import RaftoralModel
import RaftoralTemporalMessages

/// The replicated state of a group of workflows: runs, variables and settings.
///
/// Pure: the same commands give the same state, results and effects on every node. It reads no clock and no disk.
public final class ExecutionMachine {
    public let group: GroupID
    /// Those that decide what a command does come from `settings`; the others from the node's configuration.
    public internal(set) var limits: WorkflowLimits
    /// Nil in data of release 0.1.0, until a command gives them.
    public internal(set) var settings: MachineSettings?
    /// The newest time that a command came with, once there are settings.
    public internal(set) var newestMilliseconds: Int64 = 0
    public var proposals = AppliedProposals()
    public let variables = Variables()
    /// The state of features. Each applies the commands that it knows.
    public var components: [any Component] = []
    /// Nil once the group has nothing of release 0.1.0 in memory.
    public var formerRuns: (any FormerRuns)?
    var runs: [LogIndex: Execution] = [:]
    private var newest: [UTF8Key: Execution] = [:]
    private var runsByID: [String: Execution] = [:]
    /// In order of their starts. Forgotten runs stay until there are as many of them as of others.
    private var order: [LogIndex] = []
    /// In order of their ends.
    private(set) var closed: Deque<LogIndex> = []
    /// Entries whose run has another deadline by now are passed over.
    private var deadlines = Heap<Deadline>()
    public private(set) var runningCount = 0
    private var endedCounts: [WorkflowStatus: Int] = [:]
    public private(set) var byteCount = 0
    private(set) var closedByteCount = 0
    var changes: ExecutionChanges?
    public internal(set) var rules = Rules(level: 0)
    /// The registered types, which the attributes of runs must have.
    public var searchAttributes: SearchAttributeTypes = [:]
    public internal(set) var resetPieces = ResetPieces()
    /// Runs of functions inside nodes that are not over, by their owners.
    var owners = RunOwners()
    /// Runs of functions that were started with a request id.
    var functionsByRequest: [UTF8Key: LogIndex] = [:]
    /// What the runtimes of nodes have to hear of.
    private var functionEffects: [Effect] = []

    /// The run that began last of those that were forgotten; 0: none was.
    public internal(set) var newestForgotten: LogIndex = 0
    /// Until this time a client may repeat the start of a run that has left memory early; 0: none may.
    var earlyEvictionMilliseconds: Int64 = 0
    /// Ended runs of release 0.1.0 that this node's store has not converted yet. Not replicated.
    public var unconvertedRunCount = 0
    /// The store has such runs, converted or not. Not replicated.
    public var hasOlderRunsInStore = false

    @_spi(Injected) public var injectedBugs = EngineInjectedBugs()

    struct Deadline: Comparable {
        let milliseconds: Int64
        let run: LogIndex

        static func < (one: Self, other: Self) -> Bool {
            (one.milliseconds, one.run) < (other.milliseconds, other.run)
        }
    }

    public init(group: GroupID, limits: WorkflowLimits = WorkflowLimits()) {
        self.group = group
        self.limits = limits
    }

    // MARK: - Changing runs

    /// What applied commands ask of the runtimes of nodes, since the last time.
    public func takeFunctionEffects() -> [Effect] {
        var taken: [Effect] = []
        swap(&taken, &functionEffects)
        return taken
    }

    /// Changes a run, and what this machine keeps about it.
    @discardableResult
    func update<Failure: Error>(
        _ run: Execution, _ change: inout Change,
        _ body: (Execution, inout Change) throws(Failure) -> ExecutionResult
    ) throws(Failure) -> ExecutionResult {
        let before = run.byteCount
        defer {
            run.refreshByteCount()
            byteCount += run.byteCount - before
            if run.isCountedAsClosed {
                closedByteCount += run.byteCount - before
            } else if !run.isRunning {
                didClose(run, &change)
            }
            didChange(run, &change)
            if let successor = run.successor {
                run.successor = nil
                begin(successor, &change)
            }
        }
        let result = try body(run, &change)
        if run.isRunning { run.endIfTooLong(&change) }
        return result
    }

    func didChange(_ run: Execution, _ change: inout Change) {
        if !run.functionEffects.isEmpty {
            functionEffects.append(contentsOf: run.functionEffects)
            run.functionEffects.removeAll(keepingCapacity: true)
        }
        noteOwner(of: run)
        if !run.withdrawnActivities.isEmpty {
            change.effects += run.withdrawnActivities.map { .activityWithdrawn(run.id.index, scheduledEventID: $0) }
            run.withdrawnActivities = []
        }
        changes?.runs.insert(run.id.index)
        change.effects.append(.changed(run.id.index))
        if !run.state.outbox.isEmpty, run.state.outboxMilliseconds <= change.now { change.senders.append(run.id.index) }
        let next = run.wakeMilliseconds
        guard next != run.knownDeadline else { return }
        run.knownDeadline = next
        if let next { deadlines.insert(Deadline(milliseconds: next, run: run.id.index)) }
        if deadlines.count > 2 * runs.count + 1_000 { deadlines = Heap(knownDeadlines) }
    }

    private func noteOwner(of run: Execution) {
        guard let function = run.function, function.currentOwner != run.knownOwner else { return }
        if let former = run.knownOwner { owners.remove(run.id.index, of: former) }
        if let owner = function.currentOwner { owners.insert(run.id.index, of: owner) }
        run.knownOwner = function.currentOwner
    }

    private func didClose(_ run: Execution, _ change: inout Change) {
        runningCount -= 1
        countAsClosed(run)
        change.effects.append(.closed(run.id.index))
        if change.evicts { evictEndedRuns(&change) }
    }

    /// Every node forgets the same runs first, also one that has read them from its store.
    func countAsClosed(_ run: Execution) {
        run.isCountedAsClosed = true
        endedCounts[run.state.status.workflowStatus, default: 0] += 1
        closedByteCount += run.byteCount
        run.function?.dropRecords()
        run.history.trim()
        var place = closed.count
        while place > 0, let other = runs[closed[place - 1]], other.endsAfter(run) { place -= 1 }
        closed.insert(run.id.index, at: place)
    }

    /// The ended run at this place of `closed` leaves memory. The state store has it.
    func evict(at place: Int, _ change: inout Change) {
        guard let run = runs.removeValue(forKey: closed.remove(at: place)) else { return }
        if newest[UTF8Key(run.request.workflowID)] === run { newest[UTF8Key(run.request.workflowID)] = nil }
        runsByID[run.state.runID] = nil
        if let key = run.requestKey { functionsByRequest[key] = nil }
        if run.function != nil { functionEffects.append(.forgotten(run.id)) }
        endedCounts[run.state.status.workflowStatus, default: 0] -= 1
        closedByteCount -= run.byteCount
        byteCount -= run.byteCount
        newestForgotten = max(newestForgotten, run.id.index)
        if run.hasEndedRecently(change) {
            earlyEvictionMilliseconds = max(earlyEvictionMilliseconds, run.rememberedUntil(change.limits))
        }
        changes?.forgotten.append(run)
        change.effects.append(.forgotten(run.id.index))
        if order.count > 2 * runs.count + 1_000 { order.removeAll { runs[$0] == nil } }
    }

    func insert(_ run: Execution) {
        runs[run.id.index] = run
        let workflow = UTF8Key(run.request.workflowID)
        if newest[workflow].map({ $0.id < run.id }) ?? true { newest[workflow] = run }
        runsByID[run.state.runID] = run
        if let key = run.requestKey { functionsByRequest[key] = run.id.index }
        // Nearly always at the end.
        let isLast = order.last.map { $0 < run.id.index } ?? true
        order.insert(run.id.index, at: isLast ? order.count : order.partitioningIndex { $0 > run.id.index })
        byteCount += run.byteCount
        if run.isRunning { runningCount += 1 }
    }

    /// Puts what follows from the runs in order, once all have been inserted.
    func finishRuns() {
        let over = runs.values.filter { !$0.isRunning }.sorted { $1.endsAfter($0) }
        closed = Deque(over.map(\.id.index))
        closedByteCount = over.reduce(0) { $0 + $1.byteCount }
        for run in over {
            run.isCountedAsClosed = true
            endedCounts[run.state.status.workflowStatus, default: 0] += 1
            run.function?.dropRecords()
        }
        for run in allRuns() { noteOwner(of: run) }
        for run in runs.values { run.knownDeadline = run.wakeMilliseconds }
        deadlines = Heap(knownDeadlines)
    }

    private var knownDeadlines: [Deadline] {
        runs.values.compactMap { run in
            run.knownDeadline.map { Deadline(milliseconds: $0, run: run.id.index) }
        }
    }

    public var runCount: Int { runs.count }

    public func count(of status: WorkflowStatus) -> Int { status == .running ? runningCount : endedCounts[status] ?? 0 }

    // MARK: - Finding runs

    /// The newest run of a workflow id, when no run id is given.
    public func run(workflowID: String, runID: String = "") -> Execution? {
        if runID.isEmpty { return newest[UTF8Key(workflowID)] }
        guard let run = runsByID[runID], workflowID.isEmpty || rules.isSame(run.request.workflowID, workflowID) else {
            return nil
        }
        return run
    }

    public func run(_ index: LogIndex) -> Execution? { runs[index] }

    /// - Parameter chain: the first run of the chain in which it has to be, unless empty.
    func find(
        _ execution: Temporal.WorkflowExecution?, chain: String = ""
    ) throws(ExecutionRejection) -> Execution {
        guard let execution, let run = run(workflowID: execution.workflowID, runID: execution.runID) else {
            throw .notFound("workflow not found for ID: \(execution?.workflowID ?? "")")
        }
        guard chain.isEmpty || run.state.firstRunID == chain else { throw .notFound("workflow execution not found") }
        return run
    }

    /// With the first run of a chain, a request is for the chain, whichever of its runs it names.
    func find(_ execution: Temporal.WorkflowExecution?, orNewestOf chain: String) throws(ExecutionRejection)
        -> Execution
    {
        try find(chain.isEmpty ? execution : execution.map { .init(workflowID: $0.workflowID) }, chain: chain)
    }

    func running(
        _ execution: Temporal.WorkflowExecution?, orNewestOf chain: String = ""
    ) throws(ExecutionRejection) -> Execution {
        let run = try find(execution, orNewestOf: chain)
        guard run.isRunning else { throw .notFound("workflow execution already completed") }
        return run
    }

    func task(_ index: LogIndex) throws(ExecutionRejection) -> Execution {
        guard let run = runs[index] else { throw .notFound("the run of this task is not known") }
        guard run.isRunning else { throw .notFound("workflow execution already completed") }
        return run
    }

    func activityRun(_ target: ActivityTarget) throws(ExecutionRejection) -> Execution {
        if let token = target.token { return try task(token.run) }
        return try running(Temporal.WorkflowExecution(workflowID: target.workflowID, runID: target.runID))
    }

    /// Newest first, from below `index` on, until `visit` returns false.
    public func descending(below index: LogIndex? = nil, _ visit: (Execution) -> Bool) {
        var end = order.count
        if let index { end = order.partitioningIndex { $0 >= index } }
        while end > 0 {
            end -= 1
            if let run = runs[order[end]], !visit(run) { return }
        }
    }

    /// Whether the other machine has the same state. Runs that ended at `compared` or before are not looked at again.
    public func hasSameState(as other: ExecutionMachine, compared: LogIndex = 0) -> Bool {
        guard runs.count == other.runs.count, newestForgotten == other.newestForgotten,
            searchAttributes == other.searchAttributes, resetPieces == other.resetPieces,
            storedState == other.storedState, storedSettings == other.storedSettings, proposals == other.proposals,
            variables.hasSameState(as: other.variables),
            components.elementsEqual(other.components, by: { $0.hasSameState(as: $1) })
        else { return false }
        return runs.allSatisfy { index, run in
            if !run.isRunning, run.state.closedIndex <= compared { return true }
            guard let theirs = other.runs[index] else { return false }
            return run.wholeState == theirs.wholeState && run.history == theirs.history
        }
    }

    /// All runs, by index.
    public func allRuns() -> [Execution] { order.compactMap { runs[$0] } }

    // MARK: - Time

    /// When the leader has to propose that a run advances.
    public var nextDeadlineMilliseconds: Int64? {
        dropOldDeadlines()
        return deadlines.min?.milliseconds
    }

    /// Runs with something that is due. They stay due until a command has advanced them.
    public func dueRuns(at milliseconds: Int64, limit: Int) -> [LogIndex] {
        var due: [Deadline] = []
        while due.count < limit {
            dropOldDeadlines()
            guard let next = deadlines.min, next.milliseconds <= milliseconds else { break }
            due.append(deadlines.removeMin())
        }
        for deadline in due { deadlines.insert(deadline) }
        return due.map(\.run)
    }

    private func dropOldDeadlines() {
        while let next = deadlines.min, runs[next.run]?.knownDeadline != next.milliseconds { deadlines.removeMin() }
    }
}

extension Temporal.WorkflowExecutionStatus {
    /// As functions have it.
    public var workflowStatus: WorkflowStatus {
        switch self {
        case .completed, .continuedAsNew: .completed
        case .failed: .failed
        case .canceled: .cancelled
        case .terminated: .terminated
        case .timedOut: .timedOut
        default: .running
        }
    }
}

extension Execution {
    /// Of a start by Raftoral's own API, which has no namespace. In Temporal's API several runs may share a request id.
    fileprivate var requestKey: UTF8Key? {
        let isOwn = isFunction && state.parent == nil && state.request.namespace.isEmpty
        return isOwn && !state.request.requestID.isEmpty ? UTF8Key(state.request.requestID) : nil
    }

    fileprivate func endsAfter(_ other: Execution) -> Bool {
        (state.closedIndex, id.index) > (other.state.closedIndex, other.id.index)
    }
}

extension Array {
    /// The index of the first element that `isBehind`, in an array in which those come last.
    func partitioningIndex(where isBehind: (Element) -> Bool) -> Int {
        var low = 0
        var high = count
        while low < high {
            let middle = (low + high) / 2
            if isBehind(self[middle]) { high = middle } else { low = middle + 1 }
        }
        return low
    }
}
