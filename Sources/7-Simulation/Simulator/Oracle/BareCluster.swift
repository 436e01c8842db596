import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralModel
import RaftoralTemporalMessages

/// The shards of the default namespace as bare engines: no Raft, no store and no network. All runs stay in memory.
final class BareCluster {
    /// Names a run across splits. The order does not depend on the shards, because a new group continues the indexes of the old one.
    struct RunKey: Hashable, Comparable {
        let workflowID: String
        let index: LogIndex

        static func < (one: Self, other: Self) -> Bool { (one.workflowID, one.index) < (other.workflowID, other.index) }
    }

    private final class Shard {
        let engine: ExecutionMachine
        var index: LogIndex

        init(_ engine: ExecutionMachine, index: LogIndex) { (self.engine, self.index) = (engine, index) }

        var namespace: Namespace { engine.namespaces.standard }
    }

    let agenda = Agenda()
    let auditor = Auditor()
    var onEffect: (ExecutionEffect, _ key: (LogIndex) -> RunKey) -> Void = { _, _ in }
    /// The runs of each workflow id in the order of their starts, also the deleted ones.
    private(set) var keys: [String: [RunKey]] = [:]
    /// What clients and workers have heard, in order.
    private(set) var answers: [(time: Int64, call: String, result: ExecutionResult)] = []
    private var shards: [Shard]
    private var newestGroup = GroupID.firstWorkflows

    init(shardCount: Int, bugs: InjectedBugs) {
        let engine = ExecutionMachine(group: .firstWorkflows)
        engine.begin(level: Version.protocolLevel, requestKey: SipKey(low: 1, high: 2), at: agenda.now)
        engine.injectedBugs = bugs
        shards = [Shard(engine, index: 0)]
        while shards.count < shardCount { split(shards[0], halves: true, isCommitted: true) }
    }

    // MARK: - Runs

    var workflowIDs: [String] { keys.keys.sorted() }

    /// Also finds a deleted run.
    subscript(key: RunKey) -> Execution {
        guard let run = shard(of: key.workflowID).engine.cache[key.index] else { invariantBroken("no run is evicted") }
        return run
    }

    func engine(of workflowID: String) -> ExecutionMachine { shard(of: workflowID).engine }

    /// The runs that a client can find, the oldest first.
    func runs(of workflowID: String) -> [Execution] {
        let engine = engine(of: workflowID)
        return (keys[workflowID] ?? []).compactMap { engine.run($0.index) }
    }

    private func shard(of workflowID: String) -> Shard {
        let hash = StableHash.workflow(workflowID, in: defaultNamespace)
        guard let shard = shards.first(where: { $0.namespace.owns(hash) }) else {
            invariantBroken("the ranges cover all hashes")
        }
        return shard
    }

    var nextDeadline: Int64? { shards.compactMap(\.engine.nextDeadlineMilliseconds).min() }

    var dueRuns: [RunKey] {
        shards.flatMap { shard in shard.engine.dueRuns(at: agenda.now, limit: 1_000).map { key($0, in: shard) } }
            .sorted()
    }

    private func key(_ index: LogIndex, in shard: Shard) -> RunKey {
        RunKey(workflowID: shard.engine.cache[index]?.request.workflowID ?? "", index: index)
    }

    // MARK: - Commands

    /// Applies the command of a client or a worker, and notes its answer.
    @discardableResult
    func call(_ name: String, _ command: ExecutionCommand, for workflowID: String, noting calls: [Call] = [])
        -> ExecutionResult
    {
        for call in calls { call.willSend() }
        let result = apply(command, for: workflowID)
        answer(name, result, noting: calls)
        return result
    }

    func answer(_ name: String, _ result: ExecutionResult, noting calls: [Call] = []) {
        answers.append((agenda.now, name, result))
        switch result {
        case .refused(.notFound), .refused(.invalid), .refused(.precondition), .refused(.alreadyStarted),
            .refused(.alreadyEnded), .refused(.removedID):
            for call in calls { call.wasRefused() }
        // The server reports the other rejections as passing, which promises nothing.
        case .refused: break
        default: for call in calls { call.wasAcknowledged(at: .milliseconds(UInt64(agenda.now))) }
        }
    }

    @discardableResult
    func apply(_ command: ExecutionCommand, for workflowID: String) -> ExecutionResult {
        apply(command, in: shard(of: workflowID))
    }

    func advance(_ run: RunKey) { apply(.advance(.init(run: run.index)), for: run.workflowID) }

    @discardableResult
    private func apply(_ command: ExecutionCommand, in shard: Shard) -> ExecutionResult {
        let engine = shard.engine
        // The engine of a new group expects a store, which has no further runs.
        var needs = Needs()
        repeat {
            engine.take(fetched: [], answers: needs.names.map { ($0, nil) })
            needs = Needs()
            engine.collectNeeds(of: command, in: "", at: agenda.now, &needs)
        } while !needs.names.isEmpty
        shard.index = LogIndex(rawValue: shard.index.rawValue + 1)
        let context = ApplyContext(group: engine.group, index: shard.index, timeMilliseconds: agenda.now)
        let (result, effects) = engine.apply(command, context)
        if let run = engine.cache[shard.index] {
            keys[run.request.workflowID, default: []].append(key(shard.index, in: shard))
            auditor.note(runID: run.state.runID, of: run.request.workflowID)
        }
        for effect in effects { onEffect(effect) { key($0, in: shard) } }
        return result
    }

    // MARK: - Splits

    /// Splits the shard with the most workflow ids, where a halving most likely parts a family.
    func split(halves: Bool, isCommitted: Bool) {
        let counts = shards.map { shard in workflowIDs.count(where: shard.namespace.owns(id:)) }
        split(shards[counts.firstIndex { $0 == counts.max() } ?? 0], halves: halves, isCommitted: isCommitted)
    }

    private func split(_ old: Shard, halves: Bool, isCommitted: Bool) {
        newestGroup = GroupID(newestGroup.rawValue + 1)
        var moved = old.namespace.record
        if halves, let upper = moved.hashRange.halves?.upper { moved.hashRange = upper }
        let frozen = apply(.split(plan: newestGroup, namespaces: [moved]), in: old)
        invariant(frozen == .done, "nothing keeps a bare engine from a split")
        let sides = isCommitted ? [old, copy(old)] : [old]
        for side in sides { apply(.endSplit(plan: newestGroup, isCommitted: isCommitted), in: side) }
        shards = (shards.filter { $0 !== old } + sides).filter(\.namespace.isOwned)
        for shard in shards {
            shard.engine.firstUncachedDeadline = nil
            guard shard.namespace.hasStrays else { continue }
            let strays = shard.engine.cache.runs.filter(\.isStray).map(\.id.index)
            apply(.dropStrays(.init(hashRange: shard.namespace.range, countedRuns: strays, isLast: true)), in: shard)
        }
    }

    /// The new group loads what the store of the old one has at the freeze.
    private func copy(_ old: Shard) -> Shard {
        let (source, engine) = (old.engine, ExecutionMachine(group: newestGroup))
        engine.injectedBugs = source.injectedBugs
        engine.restore(source.storedState, namespaces: source.namespaces.held.map(\.record))
        if let settings = source.settings { engine.use(settings, at: source.newestMilliseconds) }
        for answer in source.answers.all.values { engine.answers.restore(answer) }
        let runs = source.cache.runs.filter { !$0.isStray }.map { run in
            guard let loaded = try? Execution(of: run.wholeState, id: run.id, history: run.history.bytes) else {
                invariantBroken("a stored run can be loaded")
            }
            return loaded
        }
        var totals = StoredTotals()
        totals.runningCounts[old.namespace.number] = runs.count(where: \.isRunning)
        engine.restore(totals, remembering: runs)
        return Shard(engine, index: old.index)
    }
}

extension Run {
    init(_ run: Execution) {
        self.init(
            workflowID: run.request.workflowID, runID: run.state.runID, events: Temporal.events(of: run.history.bytes))
    }
}
