import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralModel
import RaftoralRouter
import RaftoralRuntime
import RaftoralStorage

/// The engine and its features as the state machine of a group: decodes entries, collects their effects, and stores the state.
package final class EngineMachine: StateMachine {
    /// A snapshot replaces it.
    package private(set) var engine: ExecutionMachine
    package private(set) var fence = FenceState()
    private var features: [any Feature] = []
    private let featureTypes: [any Feature.Type]
    private let limits: WorkflowLimits
    private let injectedBugs: InjectedBugs
    private let fatalEntries: FatalEntries
    private var tables = EngineTables()
    private var batches: RunBatches
    /// Committed entries that wait for runs of the store, or behind one that does.
    private var waiting: Deque<WaitingEntry> = []
    /// What this node's proposals will need.
    private var anticipated = Needs()
    /// The first waiting entry has been found lacking, and nothing has been fetched since.
    private var awaitsFetch = false
    /// Of the store that was loaded last, until the dispatcher takes them.
    var handOuts: [HandOut] = []
    /// Reads runs for the Swift runtime.
    var onFetch: ([RunName], @escaping () -> Void) -> Void = { _, _ in }
    /// What applied entries have led to, until `Workflows` takes it.
    var effects = DoubleBuffer<ExecutionEffect>()
    var runtimeEffects: [Effect] = []
    /// It hears of each applied command, and has no influence on the state.
    var admission: Admission?
    /// Only the simulator sets a probe.
    package var probe: CommandProbe?
    private var newestEffectCount = 0
    /// An older program that finds the newest entry in the log, but not in the store, would misread the state.
    private var hasUrgentChange = false
    /// What the store holds is not what the machine's changes build on.
    private var mustReplaceStored = true

    private var turn = Turn.empty

    /// An entry that changes what the group owns has a turn to itself. Effects and answers are made at the end of a turn, and would
    /// not find the runs of earlier entries: a task that was handed out would never reach its worker.
    private enum Turn { case empty, used, closed }

    private struct WaitingEntry {
        let entry: AppliedEntry
        let content: ProposedCommand.Content
        /// It lacked nothing when it was last looked at.
        var isReady = false
    }

    /// Sendable as the content of a `PreparedState`.
    private struct Loaded {
        let engine: ExecutionMachine
        var handOuts: [HandOut] = []
        var hasDeletedNamespaces = false
        var fence = FenceState()
    }

    /// Runs that one fetch from the state store asks for.
    static let fetchedCountMax = 512

    /// - Parameter report: hears how far the migration of a store has come, on any thread.
    package static func machines(
        features: [any Feature.Type], _ configuration: NodeConfiguration,
        report: @escaping @Sendable (String) -> Void = { _ in }
    ) -> StateMachines {
        let (limits, injectedBugs) = (configuration.limits.workflow, configuration.injectedBugs)
        let indexes = features.compactMap { $0.runIndex }
        let tables =
            [EngineTables.tables, FenceTable.tables, RunTables.tables(indexes: indexes), SwiftRunRows.backupViews]
            + features.map { $0.tables }
        var schema = StateSchema(version: EngineTables.schemaVersion, tables: tables)
        schema.migratedVersion = EngineTables.schemaVersionOfLevel7
        schema.migrate = { database throws(StorageError) in
            for feature in features { try feature.migrate(database, indexes: indexes, report: report) }
        }
        var machines = StateMachines(schema: schema) { [skipped = configuration.skippedEntries] in
            EngineMachine(group: $0, features: features, limits: limits, injectedBugs: injectedBugs, skipping: skipped)
        }
        machines.makeWithDefaults = { EngineMachine(group: $0, features: features, limits: Limits().workflow) }
        return machines
    }

    init(
        group: GroupID, features: [any Feature.Type], limits: WorkflowLimits, injectedBugs: InjectedBugs = [],
        skipping skipped: Set<SkippedEntry> = []
    ) {
        fatalEntries = FatalEntries(of: group, skipping: skipped)
        featureTypes = features
        self.limits = limits
        self.injectedBugs = injectedBugs
        batches = RunBatches(indexes: features.compactMap { $0.runIndex })
        guard let empty = try? Self.load(nil, group, features, limits) else { invariantBroken("an empty state loads") }
        engine = empty.engine
        didReplaceEngine()
    }

    // MARK: - Applying

    package func apply(_ payload: ArraySlice<UInt8>, _ entry: AppliedEntry, proposal: AnyObject?) -> Bool {
        if applyToFence(payload, entry) { return true }
        guard !awaitsFetch, turn != .closed, !batches.isFull(engine) else { return false }
        let proposed = proposal.map { unsafeDowncast($0, to: ProposedCommand.self) }
        let hasWaited = waiting.first?.entry.index == entry.index
        guard let content = hasWaited ? waiting.first?.content : content(payload, proposed) else {
            skip(entry)
            return true
        }
        var needs = Needs()
        collectNeeds(of: content, entry, &needs)
        guard needs.count == 0 else {
            if !hasWaited { waiting.prepend(WaitingEntry(entry: entry, content: content)) }
            awaitsFetch = true
            return false
        }
        if case .execution(let command, _, _, _) = content, command.traits.contains(.changesOwnership) {
            defer { turn = .closed }
            guard turn == .empty else { return false }
        } else {
            turn = .used
        }
        if hasWaited { waiting.removeFirst() }
        apply(content, entry, proposed)
        return true
    }

    package func skip(_ entry: AppliedEntry) {
        guard engine.rules.timesAllEntries, !applyToFence([], entry) else { return }
        recordTime(of: entry)
        engine.skip(
            ApplyContext(
                group: engine.group, index: entry.index, timeMilliseconds: entry.timeMilliseconds, origin: entry.origin)
        )
    }

    /// Returns whether entries may have waited for the next turn.
    func endTurn() -> Bool {
        defer { turn = .empty }
        return turn == .closed
    }

    private func mayJump(to entry: AppliedEntry) -> Bool {
        entry.timeMilliseconds &- newestMilliseconds >= TimeJumps.jumpMillisecondsMin
    }

    private func recordTime(of entry: AppliedEntry) {
        if mayJump(to: entry) {
            TimeJumps.note(in: engine, from: newestMilliseconds, to: entry.timeMilliseconds, by: entry.origin)
        }
        engine.rewinds.resume(at: entry.timeMilliseconds)
        if entry.leadMilliseconds > 0 { engine.answers.aheadMilliseconds = entry.logMilliseconds }
    }

    /// Returns false if the entry is for the engine. A command after the stop has no effect, and its proposer gets no result.
    private func applyToFence(_ payload: ArraySlice<UInt8>, _ entry: AppliedEntry) -> Bool {
        var content = FenceEntry(payload)
        let isStopped = fence.stop != nil && !injectedBugs.contains(.stopsOnlyOneNode)
        guard content != nil || isStopped else { return false }
        if isStopped { waiting = [] }
        recordTime(of: entry)
        // The later incarnation may serve without a lease, and has had no reason to record that.
        if case .renewal? = content, engine.proposals.isSuperseded(entry.origin) { content = nil }
        if fence.apply(content, entry) { hasUrgentChange = true }
        return true
    }

    private func content(_ payload: ArraySlice<UInt8>, _ proposed: ProposedCommand?) -> ProposedCommand.Content? {
        assert(
            proposed?.content.map { $0 == ProposedCommand.Content(payload) } ?? true,
            "a command is read as it was written")
        return proposed?.content ?? ProposedCommand.Content(payload)
    }

    private func apply(_ content: ProposedCommand.Content, _ entry: AppliedEntry, _ proposed: ProposedCommand?) {
        recordTime(of: entry)
        fatalEntries.willApply(content, entry, to: engine)
        defer { fatalEntries.didApply() }
        guard fatalEntries.skips(entry) else { return perform(content, entry, proposed) }
        var fetched = Needs()
        perform(fatalEntries.substitute(for: content, entry, in: engine, &fetched), entry, nil)
    }

    private func perform(_ content: ProposedCommand.Content, _ entry: AppliedEntry, _ proposed: ProposedCommand?) {
        var context = ApplyContext(
            group: engine.group, index: entry.index, timeMilliseconds: entry.timeMilliseconds,
            origin: injectedBugs.contains(.appliesRepetitions) ? nil : entry.origin)
        switch content {
        case .own(let command):
            var (result, more) = engine.apply(command, context)
            proposed?.commandResult = result
            admission?.observe(command)
            probe?.didApply(command, result)
            collect(&more)
            if case .settings = command { hasUrgentChange = true }
        case .execution(let command, let offers, let namespace, let principal):
            context.namespace = namespace
            var (result, more) = engine.apply(
                probe?.distort(command) ?? command, context, offers: offers, by: principal)
            probe?.didApplyExecution(command, result)
            proposed?.executionResult = result
            admission?.observe(command, in: namespace)
            for place in offers.indices where offers[place].run > 0 { admission?.noteBacklog() }
            admission?.noteOpenRuns(count: engine.runningCount)
            collect(&more)
            if command.traits.contains(.isStoredAtOnce) { hasUrgentChange = true }
        }
    }

    package func replay(_ payload: ArraySlice<UInt8>, _ entry: AppliedEntry, from database: StateDatabase?)
        throws(StorageError)
    {
        try Self.check(level: engine.rules.level, at: entry.index)
        if applyToFence(payload, entry) { return }
        // At a level that this program knows, running nodes skip the same unreadable entries.
        guard let content = ProposedCommand.Content(payload) else { return skip(entry) }
        if case .execution(.raiseLevel(let raise), _, _, _) = content {
            try Self.check(level: raise.level, at: entry.index)
        }
        while let database {
            var fetch = Fetch(group: engine.group, limits: limits)
            collectNeeds(of: content, entry, &fetch.needs)
            guard fetch.needs.count > 0 else { break }
            let result = try fetch.perform(in: database)
            if let reason = result.failures.values.min() {
                throw .damaged(file: database.path, offset: 0, reason: reason)
            }
            result.give(to: engine)
        }
        apply(content, entry, nil)
        (effects, runtimeEffects) = (DoubleBuffer(), [])
    }

    private static func check(level: UInt32, at index: LogIndex) throws(StorageError) {
        guard !Rules(level: level).areKnown else { return }
        throw .newerVersion(
            file: "log entry \(index) (protocol level \(level))", found: level, known: Version.protocolLevel)
    }

    private func collect(_ more: inout [ExecutionEffect]) {
        guard !more.isEmpty else { return }
        effects.append(moving: &more)
        let count = runtimeEffects.count
        engine.moveFunctionEffects(to: &runtimeEffects)
        newestEffectCount = runtimeEffects.count - count
    }

    // MARK: - What entries need

    package func lookAhead(_ payload: ArraySlice<UInt8>, _ entry: AppliedEntry, proposal: AnyObject?) {
        guard FenceEntry(payload) == nil,
            let content = content(payload, proposal.map { unsafeDowncast($0, to: ProposedCommand.self) })
        else {
            return
        }
        waiting.append(WaitingEntry(entry: entry, content: content))
    }

    package func anticipate(_ proposal: AnyObject) {
        guard !engine.cache.isComplete, anticipated.count < Self.fetchedCountMax,
            let content = unsafeDowncast(proposal, to: ProposedCommand.self).content
        else { return }
        switch content {
        // A reset reads whole histories, which need not be read twice. A run that executes is in memory.
        case .execution(.reset, _, _, _), .own(.checkpoint): return
        default: collectNeeds(of: content, at: 0, &anticipated)
        }
    }

    private func collectNeeds(of content: ProposedCommand.Content, _ entry: AppliedEntry, _ needs: inout Needs) {
        let applied =
            fatalEntries.skips(entry) ? fatalEntries.substitute(for: content, entry, in: engine, &needs) : content
        collectNeeds(of: applied, at: entry.timeMilliseconds, &needs)
        // A jump expires no run.
        if mayJump(to: entry) { collectNeeds(of: applied, at: newestMilliseconds, &needs) }
    }

    private func collectNeeds(of content: ProposedCommand.Content, at milliseconds: Int64, _ needs: inout Needs) {
        switch content {
        case .own(let command): engine.collectNeeds(of: command, at: milliseconds, &needs)
        case .execution(let command, let offers, let namespace, _):
            engine.collectNeeds(of: command, in: namespace, at: milliseconds, &needs)
            if !offers.isEmpty { engine.collectNeeds(of: offers, at: milliseconds, &needs) }
        }
    }

    /// The entry that cannot be applied before runs are fetched.
    var blockedIndex: LogIndex? { awaitsFetch ? waiting.first?.entry.index : nil }

    /// What the blocked entry lacks.
    func blockedNeeds() -> Needs {
        var needs = Needs()
        if awaitsFetch, let first = waiting.first {
            collectNeeds(of: first.content, first.entry, &needs)
        }
        return needs
    }

    /// What entries lack, the most urgent first.
    func takeNeeds() -> Needs {
        guard awaitsFetch || anticipated.count > 0 else { return Needs() }
        var needs = blockedNeeds()
        if awaitsFetch, needs.count == 0 { awaitsFetch = false }
        if awaitsFetch, case .execution(.advance(let advance), _, _, _)? = waiting.first?.content {
            // A small cache remembers few absent names.
            let countMax = min(Self.fetchedCountMax, limits.cachedRunCountMax / 32)
            engine.anticipateChildren(of: advance.run, countMax: countMax, &needs)
        }
        for place in waiting.indices.dropFirst() where awaitsFetch && !waiting[place].isReady {
            guard needs.count < Self.fetchedCountMax else { break }
            let before = needs.count
            collectNeeds(of: waiting[place].content, waiting[place].entry, &needs)
            waiting[place].isReady = needs.count == before
        }
        needs.names += anticipated.names.filter { engine.cache[$0] == nil && !engine.cache.isAbsent($0) }
        anticipated = Needs()
        return needs
    }

    func didFetch() { awaitsFetch = false }

    /// For the simulator, which asks after each entry.
    package func takeNewestRuntimeEffects() -> [Effect] {
        defer { newestEffectCount = 0 }
        return runtimeEffects.suffix(newestEffectCount)
    }

    /// The runs and the variables.
    package var counts: (runs: Int, variables: Int) {
        (engine.runCount + (engine.formerRuns?.runCount ?? 0), engine.variables.count)
    }

    package var newestMilliseconds: Int64 { max(engine.newestMilliseconds, fence.newestMilliseconds) }
    package var logMilliseconds: Int64 { max(newestMilliseconds, engine.answers.aheadMilliseconds) }
    package var isBelowFloor: Bool { engine.rules.isBelowFloor }
    package func time(_ span: Int64, before now: Int64) -> Int64 { engine.namespaces.jumps.time(span, before: now) }
    package var recognisedProposalCount: UInt64 { engine.recognisedProposalCount }

    package func begin(level: UInt32, milliseconds: Int64, random: inout SeededRandom) {
        engine.begin(level: level, requestKey: SipKey(low: random.next(), high: random.next()), at: milliseconds)
        if engine.rules.hasObjects { engine.namespaces.decide(.enabled, for: engine.namespaces.standard) }
    }

    package func didRewind(to index: LogIndex) {
        engine.rewinds.record(at: index, stoppedAt: fence.stop?.successor == "" ? fence.newestMilliseconds : nil)
        // Only a batch that replaces the machine drops the table.
        if !fence.isEmpty { (fence, mustReplaceStored) = (FenceState(), true) }
    }

    package func didSkip(indexCount: UInt64) { engine.rewinds.didSkip(indexCount: indexCount) }
    package func holdWork(before index: LogIndex) { engine.holdWork(before: index) }

    // MARK: - Storing

    package var wantsStoring: Bool { hasUrgentChange || batches.wantsStoring(engine) }
    package var isNearlyFull: Bool { batches.isNearlyFull(engine) }

    package func fill(_ batch: inout StateBatch) {
        if mustReplaceStored { batch.replacesMachine = true }
        (hasUrgentChange, mustReplaceStored) = (false, false)
        tables.fill(&batch, from: engine)
        FenceTable.fill(&batch, from: fence)
        batches.fill(&batch, from: engine)
        for feature in features { feature.fill(&batch, from: engine) }
    }

    package func didStore() { batches.didStore(engine) }

    package var preparation: @Sendable (StoredState) throws -> PreparedState {
        { [group = engine.group, featureTypes, limits] in PreparedState(try Self.load($0, group, featureTypes, limits))
        }
    }

    private static func load(
        _ stored: StoredState?, _ group: GroupID, _ features: [any Feature.Type], _ limits: WorkflowLimits
    ) throws -> Loaded {
        let engine = ExecutionMachine(group: group, limits: limits)
        var loaded = Loaded(engine: engine)
        if let stored {
            try EngineTables.load(stored, into: engine)
            loaded.fence = try FenceTable.load(from: stored.database)
            loaded.handOuts = try HandOut.read(
                since: engine.newestMilliseconds &- RecentTasks.keptMilliseconds,
                of: engine.namespaces.held.map(\.number), in: stored.database)
            loaded.hasDeletedNamespaces =
                try stored.database.number("SELECT count(*) FROM namespaces WHERE record IS NULL") > 0
        }
        engine.components = try features.map { try $0.init(stored, in: engine) }
        // The other groups begin by a split, which waits for the conversion.
        if group != .firstWorkflows { engine.formerRuns = nil }
        return loaded
    }

    package func take(_ prepared: PreparedState) {
        guard let loaded = prepared.content as? Loaded else { invariantBroken("it was prepared for this group") }
        (engine, handOuts, batches.hasMore) = (loaded.engine, loaded.handOuts, loaded.hasDeletedNamespaces)
        fence = loaded.fence
        (waiting, awaitsFetch, anticipated, mustReplaceStored) = ([], false, Needs(), false)
        didReplaceEngine()
    }

    package func restore(snapshotFile: [UInt8]) throws(MalformedBytes) {
        guard let former = engine.formerRuns else { throw MalformedBytes(offset: 0, expected: "no snapshot file") }
        try former.restore(snapshotFile: snapshotFile, in: engine)
    }

    private func didReplaceEngine() {
        features = engine.components.compactMap { $0 as? any Feature }
        tables = EngineTables(storing: engine)
        engine.injectedBugs = injectedBugs
    }
}

extension EngineMachine: FunctionRuns {
    package func run(_ id: RunID) -> WorkflowRun? { engine.function(id) }

    package func needsFetch(_ id: RunID) -> Bool {
        engine.cache[id.index] == nil && !engine.cache.isAbsent(.index(id.index))
    }

    package func fetch(_ ids: [RunID], completion: @escaping () -> Void) {
        onFetch(ids.filter(needsFetch).map { .index($0.index) }, completion)
    }

    package func runs(ownedBy node: NodeID, _ incarnation: Incarnation) -> [RunID] {
        engine.functions(ownedBy: node) { $0 == incarnation }
    }

    package var replicatedLimits: WorkflowLimits? { engine.settings == nil ? nil : engine.limits }
}
