import RaftoralBase
@_spi(Injected) import RaftoralCluster
@_spi(Injected) import RaftoralEngine
import RaftoralModel
import RaftoralRuntime
import RaftoralStorage

/// The engine and its features as the state machine of a group: decodes entries, collects their effects, and stores the state.
package final class EngineMachine: StateMachine {
    /// A snapshot replaces it.
    package private(set) var engine: ExecutionMachine
    private var features: [any Feature] = []
    private let featureTypes: [any Feature.Type]
    private let limits: WorkflowLimits
    private let injectedBugs: NodeInjectedBugs
    private var tables = EngineTables()
    /// What applied entries have led to, until `Workflows` takes it.
    var effects = DoubleBuffer<ExecutionEffect>()
    var runtimeEffects: [Effect] = []
    private var newestEffectCount = 0
    /// An older program that finds the newest entry in the log, but not in the store, would misread the state.
    private var hasUrgentChange = false
    /// What the store holds is not what the machine's changes build on.
    private var mustReplaceStored = true

    package static func machines(features: [any Feature.Type], _ configuration: NodeConfiguration) -> StateMachines {
        let (limits, injectedBugs) = (configuration.limits.workflow, configuration.injectedBugs)
        let tables = [EngineTables.tables, SwiftRunRows.backupViews] + features.map { $0.tables }
        return StateMachines(schema: StateSchema(version: EngineTables.schemaVersion, tables: tables)) {
            EngineMachine(group: $0, features: features, limits: limits, injectedBugs: injectedBugs)
        }
    }

    init(group: GroupID, features: [any Feature.Type], limits: WorkflowLimits, injectedBugs: NodeInjectedBugs = []) {
        featureTypes = features
        self.limits = limits
        self.injectedBugs = injectedBugs
        guard let empty = try? Self.load(nil, group, features, limits) else { invariantBroken("an empty state loads") }
        engine = empty
        didReplaceEngine()
    }

    // MARK: - Applying

    package func apply(_ payload: ArraySlice<UInt8>, _ entry: AppliedEntry, proposal: AnyObject?) {
        let proposed = proposal.map { unsafeDowncast($0, to: ProposedCommand.self) }
        assert(
            proposed?.content.map { $0 == ProposedCommand.Content(payload) } ?? true,
            "a command is read as it was written")
        let context = ApplyContext(
            group: engine.group, index: entry.index, timeMilliseconds: entry.timeMilliseconds,
            origin: injectedBugs.contains(.appliesRepetitions) ? nil : entry.origin)
        switch proposed?.content ?? ProposedCommand.Content(payload) {
        case .own(let command)?:
            let (result, more) = engine.apply(command, context)
            proposed?.commandResult = result
            collect(more)
            if case .settings = command { hasUrgentChange = true }
        case .execution(let command, let offers)?:
            let (result, more) = engine.apply(command, context, offers: offers)
            proposed?.executionResult = result
            collect(more)
            switch command {
            case .raiseLevel, .adoptFunctions: hasUrgentChange = true
            default: break
            }
        case nil: break
        }
    }

    private func collect(_ more: [ExecutionEffect]) {
        guard !more.isEmpty else { return }
        effects.append(contentsOf: more)
        let taken = engine.takeFunctionEffects()
        if runtimeEffects.isEmpty { runtimeEffects = taken } else { runtimeEffects += taken }
        newestEffectCount = taken.count
    }

    /// For the simulator, which asks after each entry.
    package func takeNewestRuntimeEffects() -> [Effect] {
        defer { newestEffectCount = 0 }
        return runtimeEffects.suffix(newestEffectCount)
    }

    /// The runs in memory, and the variables.
    package var counts: (runs: Int, variables: Int) {
        (engine.runCount + (engine.formerRuns?.runCount ?? 0), engine.variables.count)
    }

    package var newestMilliseconds: Int64 { engine.newestMilliseconds }
    package var recognisedProposalCount: UInt64 { engine.recognisedProposalCount }

    package func begin(level: UInt32, milliseconds: Int64, random: inout SeededRandom) {
        engine.begin(level: level, requestKey: SipKey(low: random.next(), high: random.next()), at: milliseconds)
    }

    // MARK: - Storing

    package var wantsStoring: Bool { hasUrgentChange || features.contains { $0.wantsStoring(engine) } }

    package func fill(_ batch: inout StateBatch) {
        if mustReplaceStored { batch.replacesMachine = true }
        (hasUrgentChange, mustReplaceStored) = (false, false)
        tables.fill(&batch, from: engine)
        for feature in features { feature.fill(&batch, from: engine) }
    }

    package var preparation: @Sendable (StoredState) throws -> PreparedState {
        { [group = engine.group, featureTypes, limits] in PreparedState(try Self.load($0, group, featureTypes, limits))
        }
    }

    private static func load(
        _ stored: StoredState?, _ group: GroupID, _ features: [any Feature.Type], _ limits: WorkflowLimits
    ) throws -> ExecutionMachine {
        let engine = ExecutionMachine(group: group, limits: limits)
        if let stored { try EngineTables.load(stored, into: engine) }
        engine.components = try features.map { try $0.init(stored, in: engine) }
        return engine
    }

    package func take(_ prepared: PreparedState) {
        guard let engine = prepared.content as? ExecutionMachine else {
            invariantBroken("it was prepared for this group")
        }
        self.engine = engine
        mustReplaceStored = false
        didReplaceEngine()
    }

    package func restore(snapshotFile: [UInt8]) throws(MalformedBytes) {
        guard let former = engine.formerRuns else { throw MalformedBytes(offset: 0, expected: "no snapshot file") }
        try former.restore(snapshotFile: snapshotFile, in: engine)
    }

    private func didReplaceEngine() {
        features = engine.components.compactMap { $0 as? any Feature }
        tables = EngineTables(storing: engine)
        engine.trackChanges()
        engine.injectedBugs.appendsDuringTasks = injectedBugs.contains(.appendsDuringTasks)
        engine.injectedBugs.closesOverUnseenEvents = injectedBugs.contains(.closesOverUnseenEvents)
        engine.injectedBugs.forgetsSignals = injectedBugs.contains(.forgetsSignals)
        engine.injectedBugs.forgetsRequests = injectedBugs.contains(.forgetsRequests)
        engine.injectedBugs.ignoresEpochs = injectedBugs.contains(.ignoresEpochs)
        engine.injectedBugs.neverProtectsTasks = injectedBugs.contains(.neverProtectsTasks)
        engine.injectedBugs.keepsBreakingUpdates = injectedBugs.contains(.keepsBreakingUpdates)
        engine.injectedBugs.forgetsSignalsOfEarlierRuns = injectedBugs.contains(.forgetsSignalsOfEarlierRuns)
    }
}

extension EngineMachine: FunctionRuns {
    package func run(_ id: RunID) -> WorkflowRun? { engine.function(id) }

    package func runs(ownedBy node: NodeID, limit: Int) -> [WorkflowRun] {
        engine.functions(ownedBy: node, limit: limit)
    }

    package var replicatedLimits: WorkflowLimits? { engine.settings == nil ? nil : engine.limits }
}
