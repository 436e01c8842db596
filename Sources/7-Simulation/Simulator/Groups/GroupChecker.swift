import RaftoralBase
@_spi(Simulation) import RaftoralCluster
import RaftoralClusterViews
import RaftoralEngine
import RaftoralMessages
import RaftoralWorkflows

/// Checks the rules between workflow groups. It sees each entry when the first node applies it, so it knows the newest state of all.
final class GroupChecker {
    static let ownerRule = "no hash has two owners"
    static let outcomeRule = "a namespace moves exactly when its split is committed"
    static let freezeRule = "a group changes only the runs that it owns"
    static let planRule = "a split freezes once"
    static let foundingRule = "a new group begins with the state at its split"
    static let copiesRule = "a split commits only when a majority has the new group"
    static let cutRule = "the entries up to any time are a consistent cut"

    enum Step { case planned, frozen, regrouping, founded, decided, ended }

    private struct Shard: Equatable {
        let name: String
        let range: HashRange
    }

    private unowned let checker: InvariantChecker
    let messages: MessageChecker
    let limits: LimitChecker
    /// The namespaces that have had more than one shard.
    private(set) var spread: Set<String> = []
    private(set) var membership = MembershipState()
    private var owned: [GroupID: [Namespace.Number: Shard]] = [:]
    /// What each plan moves. The membership forgets that after an abort.
    private(set) var moving: [GroupID: [NamespacePlace]] = [:]
    private var splits: [GroupID: SplitState] = [:]
    /// The entry at which each plan froze its namespaces.
    private var freezes: [GroupID: (index: LogIndex, digest: UInt64)] = [:]
    private var endpointDigests: [GroupID: UInt64] = [:]
    private var newestMilliseconds: [GroupID: Int64] = [:]
    /// Hears of each step of a split and of the node that takes it, in the middle of that node's turn.
    var onStep: (Step, _ plan: GroupID, NodeID) -> Void = { _, _, _ in }

    init(_ checker: InvariantChecker) {
        (self.checker, messages, limits) = (checker, MessageChecker(checker), LimitChecker(checker))
    }

    /// Returns nil while the shard is frozen. The default hash is that of the home.
    func owner(of name: String, hash: UInt64 = 0) -> GroupID? {
        owned.filter { $0.value.values.contains { $0.name == name && $0.range.contains(hash) } }.keys.max()
    }

    func range(of name: String, hash: UInt64) -> HashRange? {
        owned.values.flatMap(\.values).first { $0.name == name && $0.range.contains(hash) }?.range
    }

    /// The times in the log of the entries that can have given a workflow this timestamp; nil while its shard is frozen.
    func logTimes(of timestamp: Int64, workflowID: String, in namespace: String) -> ClosedRange<Int64>? {
        guard let group = owner(of: namespace, hash: StableHash.workflow(workflowID, in: namespace)) else { return nil }
        let times: [Int64] = checker.entries(of: group).compactMap {
            guard $0.kind == .normal, let time = try? ProposalEnvelope(decoding: $0.data).time else { return nil }
            return time.workflows == timestamp ? time.log : nil
        }
        // A recovery applies entries that nothing observes.
        return (times.min() ?? timestamp)...(times.max() ?? timestamp)
    }

    func owners(of name: String) -> [GroupID] {
        owned.filter { $0.value.values.contains { $0.name == name } }.keys.sorted()
    }

    func namespaces(of group: GroupID) -> [String] { owned[group]?.values.map(\.name).sorted() ?? [] }

    func hasAllEndpoints(for namespace: String) -> Bool {
        owner(of: namespace) != nil && !(isAnyFrozen && spread.contains(namespace))
            && owners(of: namespace).allSatisfy { endpointDigests[$0] == endpointDigests[.firstWorkflows] }
    }

    func hasFrozen(_ plan: GroupID) -> Bool { freezes[plan] != nil }

    /// Whether a group that serves has not recorded the outcome of its last split.
    var isAnyFrozen: Bool { membership.workflowGroups.contains { splits[$0]?.phase == .frozen } }

    func appliedFirst(_ entry: AppliedObservation) {
        if let state = entry.membership { return observe(state, on: entry.node) }
        guard let machine = entry.machine as? EngineMachine else { return }
        let before = owned[entry.group] ?? [:]
        var now = Dictionary(
            uniqueKeysWithValues: machine.engine.namespaces.all.map {
                ($0.number, Shard(name: $0.name, range: $0.range))
            })
        if let split = machine.split, split.phase == .frozen {
            for place in moving[split.plan] ?? [] { now[place.number] = nil }
        }
        (owned[entry.group], endpointDigests[entry.group]) = (now, machine.engine.endpoints.digest)
        if now != before { checkOwners(entry.group) }
        if let split = machine.split, split != splits[entry.group] { observe(split, entry) }
        checkTime(entry)
        let index = entry.entry.index
        var changed: [Execution] = []
        for run in machine.engine.cache.runs where run.changedIndex == index {
            let shard = now[run.state.namespace] ?? before[run.state.namespace]
            if shard?.range.contains(run.workflowHash) == true {
                changed.append(run)
            } else {
                checker.fail(
                    Self.freezeRule, "group \(entry.group), index \(index): \(run.request.workflowID), run \(run.id)")
            }
        }
        messages.observe(changed, in: entry.group, index: index, milliseconds: newestMilliseconds[entry.group] ?? 0)
        limits.observe(changed, index: index)
    }

    /// The times of the entries that a restore has lost do not bind the new ones.
    func forgetTime(of group: GroupID) { newestMilliseconds[group] = nil }

    /// A recovery applies the uncommitted end of a log where nothing observes it.
    func didMissEntries() {
        messages.forgetRuns()
        limits.forgetRuns()
    }

    func founds(_ group: GroupID, node: NodeID, index: LogIndex, digest: UInt64) {
        if freezes[group]?.index != index || freezes[group]?.digest != digest {
            checker.fail(
                Self.foundingRule,
                "node \(node) founds group \(group) at index \(index), and it split at \(freezes[group]?.index ?? 0)")
        }
        onStep(.founded, group, node)
    }

    private func observe(_ state: MembershipState, on node: NodeID) {
        let before = membership
        membership = state
        for record in state.groups where record.isSplit && !record.isSettled {
            let former = before.record(of: record.groupID)?.phase
            guard record.phase != former else { continue }
            if record.phase == .removed {
                if former != nil, let name = namespaces(of: record.groupID).first {
                    checker.fail(Self.outcomeRule, "group \(record.groupID) is removed with the namespace \(name)")
                }
                continue
            }
            moving[record.groupID] = record.namespaces
            if former == .planned, record.phase == .serving, owned[record.groupID] == nil {
                checker.fail(Self.copiesRule, "group \(record.groupID) has committed no entry")
            }
            onStep(record.phase == .planned ? .planned : .decided, record.groupID, node)
        }
    }

    private func checkOwners(_ group: GroupID) {
        let shards = owned[group] ?? [:]
        spread.formUnion(shards.values.filter { !$0.range.isWhole }.map(\.name))
        for other in owned.keys.sorted() where other != group {
            let shared = shards.filter { owned[other]?[$0.key]?.range.overlaps($0.value.range) == true }
            guard let name = shared.values.map(\.name).min() else { continue }
            checker.fail(Self.ownerRule, "groups \(group) and \(other) own '\(name)'")
        }
    }

    private func observe(_ split: SplitState, _ entry: AppliedObservation) {
        let (group, plan) = (entry.group, split.plan)
        let before = splits.updateValue(split, forKey: group)
        guard split.phase != .frozen else {
            guard plan != group, split.index == entry.entry.index else { return }
            if let before, plan <= before.plan {
                checker.fail(Self.planRule, "group \(group) freezes for plan \(plan) after plan \(before.plan)")
            }
            freezes[plan] = (split.index, entry.digest)
            newestMilliseconds[plan] = ProposalEnvelope.milliseconds(of: entry.entry.data)
            return onStep(.frozen, plan, entry.node)
        }
        guard before?.phase == .frozen, let record = membership.record(of: plan) else { return }
        let shouldOwn = record.hasServed == (plan == group)
        let isRight = record.namespaces.allSatisfy {
            (owned[group]?[$0.number]?.range.contains($0.hashRange.last) == true) == shouldOwn
        }
        if record.phase == .planned || !isRight {
            checker.fail(
                Self.outcomeRule, "plan \(plan) is \(record.phase), and leaves group \(group) \(namespaces(of: group))")
        }
        onStep(.ended, plan, entry.node)
    }

    /// A cut is a prefix of each log only if times never fall, also from a split to the first entry of its new group.
    private func checkTime(_ entry: AppliedObservation) {
        guard entry.entry.kind == .normal, let time = ProposalEnvelope.milliseconds(of: entry.entry.data),
            let before = newestMilliseconds.updateValue(time, forKey: entry.group), time < before
        else { return }
        checker.fail(
            Self.cutRule, "group \(entry.group), index \(entry.entry.index): the time falls by \(before - time) ms")
    }
}
