import RaftoralBase
import RaftoralEngineMessages
import RaftoralModel
import RaftoralTemporalMessages

/// The replicated state of a group of workflows: runs, variables and settings.
///
/// Pure: the same commands give the same state, results and effects on every node. It reads no clock and no disk. Its runs are in the state
/// store, and some of them in `cache`: whoever applies an entry has fetched its `Needs` first.
public final class ExecutionMachine {
    public let group: GroupID
    /// The limits that decide what a command does come from `settings`; the others come from the node's configuration.
    public internal(set) var limits: WorkflowLimits { didSet { conditions = nil } }
    /// Nil in a group that began below protocol level 3, until a command gives them.
    public internal(set) var settings: MachineSettings?
    /// The newest time that a command came with, once there are settings.
    public internal(set) var newestMilliseconds: Int64 = 0
    public var proposals = AppliedProposals()
    public let variables = Variables()
    /// The state of features. Each applies the commands that it knows.
    public var components: [any Component] = []
    /// The component that applies schedule commands.
    package var scheduler: (any Scheduler)?
    package private(set) lazy var weakTarget = WeakTarget(self)
    package var zones = TimeZones() { didSet { conditions = nil } }
    package let endpoints: NexusEndpoints
    package let answers = StoredAnswers()
    package var deploymentChanges = DeploymentChanges()
    /// Nil once the log has converted them, and the group has settings.
    public var formerRuns: (any FormerRuns)?
    public let namespaces: Namespaces
    /// The last split in which the group has taken part.
    package internal(set) var split: SplitRecord?
    /// The groups whose logs this one continues, the oldest first.
    var origins: [GroupOrigin] = []
    var droppedRows = DroppedRows()
    /// The namespace of the entry that is being applied. Only the end of a Nexus operation reaches into another one.
    var scope: Namespace
    /// The index of the entry that a feature is applying.
    package internal(set) var entryIndex: LogIndex = 0
    /// The caller of that entry.
    package internal(set) var entryPrincipal: [UInt8] = []
    package let cache = RunCache()
    var remembered = RememberedRuns()
    private var deadlines = DeadlineQueue()
    /// No run that is only in the store has an earlier one.
    package var firstUncachedDeadline: Deadline?
    public internal(set) var runningCount = 0
    /// The number of ended runs that this node has not deleted yet.
    var endedCounts: [WorkflowStatus: Int] = [:]
    /// The last entry that has changed a run or a namespace: a list needs the store to have it.
    package var changedIndex: LogIndex = 0
    /// Where the last restore or recovery has continued; 0: there was none. Workers may know more of the runs from before.
    package var rewoundIndex: LogIndex = 0 { didSet { conditions = nil } }
    var skippedIndexCount: UInt64 = 0 { didSet { conditions = nil } }
    /// The last rewind whose attempts are marked, or that has lost nothing.
    var doubtedIndex: LogIndex = 0
    /// Not 0: the work from before this rewind waits for its release.
    package internal(set) var restoredIndex: LogIndex = 0 { didSet { conditions = nil } }
    /// Not 0: the leader has yet to resume the attempts that this entry has released.
    package internal(set) var releasedIndex: LogIndex = 0
    package internal(set) var catalog = CodeCatalog()
    package internal(set) var workers = WorkerRegistry()
    var stoppedMilliseconds: Int64 = 0
    public internal(set) var rules = Rules.oldest
    public internal(set) var resetPieces = ResetPieces()
    /// Runs of functions inside nodes that need their owners.
    var owners = RunOwners()
    /// The effects that wait for the runtime of this node.
    var functionEffects: [Effect] = []
    /// Cached for `makeChange`.
    var conditions: Change.Conditions?

    package var injectedBugs: InjectedBugs = [] { didSet { conditions = nil } }

    package struct Deadline: Comparable, Sendable {
        package let milliseconds: Int64
        package let run: LogIndex

        package init(milliseconds: Int64, run: LogIndex) { (self.milliseconds, self.run) = (milliseconds, run) }

        package static func < (one: Self, other: Self) -> Bool {
            (one.milliseconds, one.run) < (other.milliseconds, other.run)
        }
    }

    public init(group: GroupID, limits: WorkflowLimits = WorkflowLimits()) {
        self.group = group
        self.limits = limits
        namespaces = Namespaces(hasDefault: group == .firstWorkflows)
        endpoints = NexusEndpoints(namespaces, isCopy: group != .firstWorkflows)
        scope = namespaces.standard
    }

    // MARK: - Changing runs

    /// Returns the effects for the runtime since the last call.
    public func takeFunctionEffects() -> [Effect] {
        var taken: [Effect] = []
        swap(&taken, &functionEffects)
        return taken
    }

    /// The same, without a new array for each entry.
    package func moveFunctionEffects(to effects: inout [Effect]) {
        guard !functionEffects.isEmpty else { return }
        effects.append(contentsOf: functionEffects)
        functionEffects.removeAll(keepingCapacity: true)
    }

    /// Changes a run, and what this machine keeps about it.
    @discardableResult
    func update<Value, Failure: Error>(
        _ run: Execution, _ change: inout Change, _ body: (Execution, inout Change) throws(Failure) -> Value
    ) throws(Failure) -> Value {
        let before = run.byteCount
        defer {
            run.refreshByteCount()
            remembered.byteCount += run.byteCount - before
            if run.isCountedAsClosed {
                remembered.endedByteCount += run.byteCount - before
                namespaces.didChange(ended: run)
            } else if !run.isRunning {
                didClose(run, &change)
            }
            didChange(run, &change)
            if let successor = run.successor {
                run.successor = nil
                starts.begin(successor, after: run, &change)
            }
            run.unread.passStarts(in: self, &change)
        }
        run.keepLimits()
        if restoredIndex > 0 { run.restored.holdAttempts(change) }
        let result = try body(run, &change)
        if rewoundIndex > 0 { run.restored.follow(in: self, change) }
        if rules.numbersChanges { run.state.transitionCount += 1 }
        if run.isRunning { run.endIfTooLong(&change) }
        if run.isRunning { run.ending.endIfBlocked(&change) }
        return result
    }

    func didChange(_ run: Execution, _ change: inout Change) {
        run.visitParts(Parts.DidChange(engine: self), &change)
        cache.didChange(run)
        run.namespace?.storedByteCount += Int64(run.history.byteCount - run.countedHistoryByteCount)
        run.countedHistoryByteCount = run.history.byteCount
        (changedIndex, run.changedIndex) = (change.index, change.index)
        change.effects.append(.changed(run.id.index))
        noteDeadline(of: run)
    }

    func noteDeadline(of run: Execution) {
        let next = run.wakeMilliseconds
        guard next != run.knownDeadline else { return }
        run.knownDeadline = next
        if let next { deadlines.insert(Deadline(milliseconds: next, run: run.id.index)) }
        if deadlines.count > 2 * cache.count + 1_000 { renewDeadlines() }
    }

    func renewDeadlines() {
        deadlines = DeadlineQueue(
            cache.unorderedRuns.compactMap { run in
                run.knownDeadline.map { Deadline(milliseconds: $0, run: run.id.index) }
            })
    }

    private func didClose(_ run: Execution, _ change: inout Change) {
        runningCount -= 1
        scope.runningCount -= 1
        countAsClosed(run)
        // An import that discards a run leaves its id free, and `Delete` leaves its mark itself.
        if !run.state.isDeleted { marks.leave(for: run, at: change.now) }
        change.effects.append(.closed(run.id.index))
        if run.successor == nil, run.kind == .workflow { scheduler?.didEnd(run, at: change.now) }
        if change.evicts { forgetEndedRuns(&change) }
    }

    func countAsClosed(_ run: Execution) {
        run.isCountedAsClosed = true
        run.function?.dropRecords()
        countAsEnded(run)
        if !rules.readsStore { remembered.didEnd(run) }
    }

    func countAsEnded(_ run: Execution) {
        endedCounts[run.state.status.workflowStatus, default: 0] += 1
        namespaces.didEnd(in: run.namespace ?? namespaces.standard, at: run.state.closedMilliseconds)
    }

    /// A new run, in the namespace of the entry.
    func insert(_ run: Execution, isNewest: Bool = true) {
        (run.namespace, run.state.namespace) = (scope, scope.number)
        run.state.firstGroup = run.id.group
        cache.insert(run, isNewest: isNewest)
        remembered.byteCount += run.byteCount
        guard run.isRunning else { return }
        runningCount += 1
        scope.runningCount += 1
    }

    /// The number of all runs, also of those that are not in memory.
    public var runCount: Int { endedCounts.values.reduce(runningCount, +) }

    public func count(of status: WorkflowStatus) -> Int { status == .running ? runningCount : endedCounts[status] ?? 0 }

    // MARK: - Runs in memory

    /// Nil also when the run is only in the store.
    public func run(_ index: LogIndex) -> Execution? { cache[index].flatMap(findable) }

    /// The newest run of a workflow id, when no run id is given. Nil also when the run is only in the store.
    public func run(workflowID: String, runID: String = "", in namespace: Namespace.Number = 0) -> Execution? {
        cache[RunName(workflowID: workflowID, runID: runID, in: namespace)].flatMap(findable).flatMap {
            isRun($0, of: workflowID, in: namespace) ? $0 : nil
        }
    }

    private func findable(_ run: Execution) -> Execution? {
        !run.isForgotten && exists(run, at: newestMilliseconds) ? run : nil
    }

    /// An empty id stands for any workflow.
    package func isRun(_ run: Execution, of workflowID: String, in section: RunSection) -> Bool {
        run.kind.section(of: run.state.namespace) == section
            && (workflowID.isEmpty || rules.isSame(run.state.request.workflowID, workflowID))
    }

    // MARK: - Runs that an entry looks for

    func lookUp(_ name: RunName) -> Execution? {
        if let run = cache[name] { return findable(run) }
        invariant(!rules.readsStore || cache.isAbsent(name), "what an entry looks up is among its needs")
        return nil
    }

    func lookUp(workflowID: String, runID: String = "") -> Execution? {
        lookUp(RunName(workflowID: workflowID, runID: runID, in: scope.number)).flatMap {
            runID.isEmpty || isRun($0, of: workflowID, in: scope.number) ? $0 : nil
        }
    }

    /// - Parameter chain: the first run of the chain in which it has to be, unless empty.
    func find(
        _ execution: Temporal.WorkflowExecution?, chain: String = ""
    ) throws(ExecutionRejection) -> Execution {
        guard let execution, let run = lookUp(workflowID: execution.workflowID, runID: execution.runID) else {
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
        guard let run = self.run(index) ?? lookUp(.index(index)) else {
            throw .notFound("the run of this task is not known")
        }
        guard run.namespace === scope else {
            throw .invalid("Operation requested with a token from a different namespace.")
        }
        guard run.isRunning else { throw .notFound("\(run.kind.noun) execution already completed") }
        return run
    }

    /// Whether the other machine has the same state, apart from the runs: which of them it has in memory is its own matter.
    public func hasSameState(as other: ExecutionMachine) -> Bool {
        runningCount == other.runningCount && byteCount == other.byteCount && resetPieces == other.resetPieces
            && namespaces.held.map(\.slotCounts) == other.namespaces.held.map(\.slotCounts)
            && namespaces.held.elementsEqual(other.namespaces.held, by: { $0.keyLines == $1.keyLines })
            && namespaces.stubs.all == other.namespaces.stubs.all
            && namespaces.held.map(\.record) == other.namespaces.held.map(\.record) && storedState == other.storedState
            && namespaces.held.elementsEqual(other.namespaces.held, by: { $0.hasSameDeployments(as: $1) })
            && storedSettings == other.storedSettings && proposals == other.proposals
            && variables.hasSameState(as: other.variables) && zones == other.zones
            && endpoints.hasSameState(as: other.endpoints) && answers.all == other.answers.all
            && components.elementsEqual(other.components, by: { $0.hasSameState(as: $1) })
    }

    // MARK: - Time

    /// When the leader has to propose that a run advances.
    public var nextDeadlineMilliseconds: Int64? {
        let cached = firstCachedDeadline
        guard let uncached = firstUncachedDeadline else { return cached?.milliseconds }
        return min(uncached, cached ?? uncached).milliseconds
    }

    var firstCachedDeadline: Deadline? { deadlines.first(namespace(awaiting:)) }

    /// Runs in memory with something that is due. They stay due until a command has advanced them.
    public func dueRuns(at milliseconds: Int64, limit: Int) -> [LogIndex] {
        deadlines.due(at: milliseconds, limit: limit, namespace(awaiting:)).map(\.run)
    }

    private func namespace(awaiting deadline: Deadline) -> Namespace.Number? {
        guard let run = run(deadline.run), run.knownDeadline == deadline.milliseconds else { return nil }
        return run.state.namespace
    }

    /// The run that the entry of the log begins.
    func insert(_ state: consuming ExecutionState, _ change: borrowing Change) -> Execution {
        let run = Execution(id: RunID(group: group, index: change.index), state: state)
        let timeout = run.request.workflowRunTimeout.milliseconds
        run.state.expiresMilliseconds = shorter(
            run.state.chainExpiresMilliseconds, timeout == 0 ? 0 : run.state.firstTaskMilliseconds + timeout)
        run.state.limitsBox = scope.runLimits.map { .limits($0) }
        if run.isSwiftWorkflow {
            run.swift.takeRules(rules)
            run.swift.enterQueue(workers, in: scope.number)
        }
        insert(run)
        return run
    }

    /// How the server calls itself in histories, as workers know it.
    static let identity = "history-service"
}
