import RaftoralBase
@_spi(Simulation) import RaftoralCluster
import RaftoralClusterClient
import RaftoralClusterViews
import RaftoralMessages
import RaftoralProtobuf

/// The operator who starts spare nodes, adds groups, splits them and aborts splits, and the faults that aim at the steps of a split.
package final class SimulatedGroups {
    static let endRule = "every split ends"
    /// The namespace of the second ledger.
    static let tenant = "tenant"

    let profile: GroupProfile
    let disasters: GroupDisasters
    private(set) var ledgers: [Ledger] = []
    private(set) var families: Families?
    /// A story hears of each step just after the turn in which a node has taken it.
    var onStep: (GroupChecker.Step, GroupRecord) -> Void = { _, _ in }
    /// It hears of a message between shards in the middle of the turn in which that acts.
    var onCrossing: (_ sender: GroupID, _ receiver: GroupID) -> Void = { _, _ in }
    private unowned let simulation: Simulation
    private var random: SeededRandom
    private var requestCount = 0

    private static let aimedFaults: [Fault.Kind] = [
        .kill, .powerLoss, .shutDown, .pause, .isolate, .split, .slowDisk, .diskFull, .diskError, .allLosePower,
        .loseMajority,
    ]

    /// Returns nil if the cluster keeps its one group.
    init?(_ simulation: Simulation) {
        guard simulation.options.hasGroups else { return nil }
        var random = simulation.world.random("groups")
        var profile = simulation.options.groupProfile ?? GroupProfile(drawnFrom: &random)
        if simulation.options.usesShards, simulation.options.groupProfile == nil { profile.drawShards(&random) }
        self.profile = profile
        (self.simulation, self.random, disasters) = (simulation, random, GroupDisasters(simulation))
    }

    private var truth: GroupChecker { simulation.checker.groups }
    var membership: MembershipState { truth.membership }

    func begin() {
        truth.onStep = { [unowned self] step, plan, node in
            simulation.disturb()
            simulation.operators.log.record("sees plan \(plan) \(step) on node \(node)")
            simulation.world.schedule(after: 0) { [unowned self] in follow(step, of: plan, on: node) }
        }
        truth.messages.onCrossing = { [unowned self] in followMessage(from: $0, to: $1) }
        for _ in 1..<profile.firstShardCount {
            addSpares(profile.nodeCount)
            halve(anyOwner())
            settle()
        }
        if profile.familyPauseMilliseconds != nil, simulation.options.usesWorkers {
            families = Families(profile, simulation.operators)
            families?.begin()
        }
        if profile.groupCountMax > 1 {
            addSpares(profile.nodeCount)
            growLater()
        }
        guard let pause = profile.ledgerPauseMilliseconds else { return }
        ledgers = [defaultNamespace, Self.tenant].map { Ledger(in: $0, pauseMilliseconds: pause, simulation.operators) }
        for ledger in ledgers { ledger.begin() }
    }

    func stopAsking() {
        for ledger in ledgers { ledger.isAsking = false }
        families?.isAsking = false
    }

    /// No split is open, and each node runs the group that the membership gives it.
    var isSettled: Bool {
        membership.groups.allSatisfy(\.isSettled) && !truth.isAnyFrozen && !disasters.isUnderWay
            && simulation.active.allSatisfy { $0.node != nil && ($0.workflowGroup?.id ?? .spare) == group(of: $0) }
    }

    /// What has to happen before the seed can end.
    var goal: Scenario.Goal? {
        guard !isSettled else { return ledgers.compactMap(\.scenario.goal).first ?? families?.goal }
        let plans = membership.groups.map { "\($0.groupID) is \($0.phase)\($0.isSettled ? "" : " and open")" }
        return .init(rule: Self.endRule, detail: "of the groups, \(plans.joined(separator: ", "))")
    }

    func count(into statistics: inout SimulationStatistics) {
        let aborted = membership.groups.filter { $0.phase == .aborted }
        statistics.addedGroups = membership.groups.count { !$0.isSplit }
        statistics.splits = membership.groups.count { $0.isSplit && $0.hasServed }
        statistics.halvings = membership.groups.count {
            $0.hasServed && $0.namespaces.first?.keptHashRange.isWhole == false
        }
        statistics.families = families?.endedCount ?? 0
        statistics.abortedSplits = aborted.count
        statistics.thawedSplits = aborted.count { truth.hasFrozen($0.groupID) }
    }

    // MARK: - Machines

    func group(of member: SimulatedMember) -> GroupID? { member.nodeID.flatMap { membership.group(ofNode: $0) } }

    func machines(of nodes: [NodeID]) -> [SimulatedMember] {
        simulation.active.filter { $0.nodeID.map(nodes.contains) == true }
    }

    func anyGroup() -> GroupID { random.pick(membership.workflowGroups) ?? .firstWorkflows }

    /// Returns the groups of a new namespace, as `--groups` takes them.
    func anyPlacement() -> String {
        guard drawsSpread() else { return "\(anyGroup())" }
        return membership.workflowGroups.shuffled(using: &random).prefix(3).map { "\($0)" }.joined(separator: ",")
    }

    private func drawsSpread() -> Bool { profile.spreadPerMille > 0 && random.chance(perMille: profile.spreadPerMille) }

    /// Returns a group with a shard of `default`, unless all are frozen.
    private func anyOwner() -> GroupID {
        let owners = truth.owners(of: defaultNamespace)
        return (owners.count == 1 ? owners.first : random.pick(owners)) ?? anyGroup()
    }

    /// A group keeps three nodes. A spare node may leave at any step of a split that takes three.
    func mayLeave(_ member: SimulatedMember) -> Bool {
        group(of: member).map { $0 == .spare ? profile.nodeCount > 1 : membership.members(of: $0).count > 3 } ?? false
    }

    private var freeSpares: [NodeID] {
        let leaver = simulation.leaving?.member.nodeID
        return membership.members(of: .spare).map(\.nodeID).filter {
            $0 != leaver && membership.plan(ofNode: $0) == nil && !machines(of: [$0]).isEmpty
        }
    }

    // MARK: - The operator of a seed

    private func growLater() {
        simulation.world.schedule(after: .milliseconds(random.draw(1...2 * profile.pauseMilliseconds))) {
            [unowned self] in
            if simulation.isRough, !simulation.isCalmed, random.chance(perMille: 200) { removeGroups() }
            guard simulation.isRough, membership.workflowGroups.count < profile.groupCountMax else { return }
            if !simulation.isCalmed { grow() }
            growLater()
        }
    }

    private func grow() {
        let spares = simulation.active.count { (group(of: $0) ?? $0.joinedGroup) == .spare }
        // Groups of one node are cheap enough for two splits at a time.
        for _ in 0..<max(0, max(2, profile.nodeCount) - spares) { simulation.addMember(to: .spare).start() }
        guard freeSpares.count >= profile.nodeCount else { return }
        if random.chance(perMille: profile.addPerMille) { return ask(addition()) }
        let source = random.chance(perMille: 700) ? anyOwner() : anyGroup()
        let names = truth.namespaces(of: source).filter { random.chance(perMille: $0 == defaultNamespace ? 800 : 500) }
        let halves = drawsSpread()
        if !names.isEmpty { ask(splitting(names, of: source, halves: halves)) }
    }

    /// A group that a client has chosen may be gone by now.
    private(set) var hasAskedForRemovals = false

    /// The cluster has to refuse those that have namespaces.
    func removeGroups() {
        hasAskedForRemovals = true
        for group in membership.workflowGroups { ask(RemoveGroupRequest(groupID: group)) }
    }

    private func addition() -> AddGroupRequest {
        requestCount += 1
        return AddGroupRequest(nodeIDs: Array(freeSpares.prefix(profile.nodeCount)), requestID: "g-\(requestCount)")
    }

    private func splitting(_ names: [String], of source: GroupID, halves: Bool = false) -> SplitGroupRequest {
        let new = addition()
        return SplitGroupRequest(
            groupID: source, namespaces: names, nodeIDs: new.nodeIDs, requestID: new.requestID, halves: halves)
    }

    /// Asks once to move or to halve a shard of `default`, and those of objects and errands. Returns false if the cluster has planned no split.
    func splitDefault(halves: Bool) -> Bool {
        guard freeSpares.count >= profile.nodeCount else { return false }
        let count = membership.groups.count
        let source = anyOwner()
        let others = truth.namespaces(of: source).filter { [ObjectCode.namespace, Errand.namespace].contains($0) }
        ask(splitting([defaultNamespace] + others, of: source, halves: halves))
        return simulation.pass(.seconds(1)) { membership.groups.count > count }
    }

    /// Asks any node once. The membership shows what has come of it.
    func ask<Request: MethodRequest>(_ request: Request) {
        guard let asked = random.pick(simulation.active.filter { $0.node != nil }) else { return }
        let log = simulation.operators.log
        simulation.operators.connect(to: asked.address) { client in
            client.call(Request.methodPath, request, Request.Answer.self, timeout: .seconds(5)) { result in
                if case .failure(let status) = result { log.record("\(Request.methodPath): \(status)") }
                client.close()
            }
        }
    }

    // MARK: - What follows a step

    private func follow(_ step: GroupChecker.Step, of plan: GroupID, on node: NodeID) {
        guard let record = membership.record(of: plan) else { return }
        onStep(step, record)
        simulation.world.schedule(after: random.drawLogarithmic(10_000...50_000_000)) { [unowned self] in
            guard simulation.isRough, !simulation.isCalmed else { return }
            // Each founder takes these steps.
            let repeats = step == .regrouping || step == .founded ? profile.nodeCount : 1
            if random.chance(perMille: profile.abortPerMille / repeats) { ask(AbortSplitRequest(groupID: plan)) }
            if random.chance(perMille: profile.faultPerMille / repeats) { strike(record, node) }
            if step == .frozen || step == .decided, simulation.profile.weights[.backUp, default: 0] > 0 {
                disasters.backUp()
            }
            if random.chance(perMille: profile.echoPerMille), let earlier = random.pick(membership.groups) {
                echo(earlier, isEnd: random.chance(perMille: 500))
            }
        }
    }

    private func strike(_ plan: GroupRecord, _ actor: NodeID) {
        let leaders = [.membership, plan.sourceGroupID, plan.groupID].compactMap { simulation.leader(of: $0) }
        strike(oneOf: random.chance(perMille: 400) ? machines(of: [actor]) : leaders + machines(of: plan.founders))
    }

    /// The message has just acted, and its answer has not left yet.
    private func followMessage(from sender: GroupID, to receiver: GroupID) {
        simulation.statistics.crossings += 1
        onCrossing(sender, receiver)
        simulation.world.schedule(after: 0) { [unowned self] in
            guard simulation.isRough, !simulation.isCalmed, random.chance(perMille: profile.lostAnswerPerMille) else {
                return
            }
            strike(oneOf: [sender, receiver].compactMap { simulation.leader(of: $0) })
        }
    }

    private func strike(oneOf victims: [SimulatedMember]) {
        let kinds = Self.aimedFaults.filter { simulation.profile.weights[$0, default: 0] > 0 }
        guard let kind = random.pick(kinds), let victim = random.pick(victims), victim.isUp else { return }
        let duration = Nanoseconds.milliseconds(random.drawLogarithmic(20...10_000))
        simulation.operators.log.record("sees \(kind) hit \(victim.host) for \(duration / 1_000_000) ms")
        simulation.statistics.faults += 1
        simulation.inflict(Fault(kind: kind, at: 0, duration: duration, choice: random.next()), on: victim)
    }

    /// Proposes an entry of a decided split again, as a former leader whose proposal was held up does.
    func echo(_ plan: GroupRecord, isEnd: Bool) {
        guard plan.isSplit, plan.phase != .planned, let leader = simulation.leader(of: plan.sourceGroupID) else {
            return
        }
        let places = truth.moving[plan.groupID] ?? []
        let entry: SplitEntry =
            isEnd
            ? .end(plan: plan.groupID, isCommitted: plan.hasServed, namespaces: places)
            : .split(plan: plan.groupID, founders: plan.founders, namespaces: places)
        leader.loop?.deliver {
            guard let cluster = leader.cluster else { return }
            cluster.group.replicate(cluster.machine.payload(for: entry), nil, byteCountMax: .max) { _ in }
        }
    }

    // MARK: - Steps of stories, which let time pass

    func wait(for what: String, rule: String = "liveness", until isReached: () -> Bool) {
        guard !simulation.pass(.seconds(simulation.options.recoverySeconds), until: isReached) else { return }
        simulation.checker.fail(rule, "waited in vain for \(what); \(simulation.whatIsMissing)")
    }

    func settle() { wait(for: "the groups to settle", rule: Self.endRule) { isSettled } }

    func addSpares(_ count: Int) {
        let machines = (0..<count).map { _ in simulation.addMember(to: .spare) }
        for machine in machines { machine.start() }
        wait(for: "the spare nodes") { machines.allSatisfy { $0.node != nil } }
    }

    /// Returns when the group is recorded.
    @discardableResult
    func add() -> GroupID? { insist(on: addition()) }

    /// Returns when the split is planned.
    @discardableResult
    func split(_ names: [String]) -> GroupID? {
        wait(for: "the namespaces") { names.allSatisfy { truth.owner(of: $0) != nil } }
        return names.first.flatMap { truth.owner(of: $0) }.flatMap { insist(on: splitting(names, of: $0)) }
    }

    /// Returns when the halving of this group's shard of `default` is planned.
    @discardableResult
    func halve(_ source: GroupID) -> GroupID? { insist(on: splitting([defaultNamespace], of: source, halves: true)) }

    private func insist(on request: some MethodRequest) -> GroupID? {
        let count = membership.groups.count
        var dueAt = simulation.world.now
        wait(for: "a new group") {
            guard membership.groups.count == count else { return true }
            guard simulation.world.now >= dueAt else { return false }
            dueAt += .milliseconds(500)
            ask(request)
            return false
        }
        return membership.groups.dropFirst(count).first?.groupID
    }
}
