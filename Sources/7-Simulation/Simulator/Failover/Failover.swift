import RaftoralArchive
import RaftoralBase
@_spi(Simulation) import RaftoralCluster
import RaftoralEngine
import RaftoralMessages
@_spi(Simulation) import RaftoralNode
import RaftoralProtobuf
import RaftoralStorage
import RaftoralStorageTesting

/// A cluster under a light load, whose standbys are promoted while it lives. Each cluster is a `Simulation` with all its checks of
/// Raft and of states. A `FailoverStory` decides what happens before the promotion. After a violation, no step lets time pass.
final class Failover {
    static let promotionRule = "a standby is promoted without the old cluster's help"
    static let successorRule = "all promoted standbys form the cluster that the seal names"
    static let stateRule = "a promoted standby has the state before the seal"
    static let stopRule = "a cluster that reaches its seal stops"
    /// No worker gives up its report within this time, so such a switch must leave no attempt in doubt.
    private static let quickSwitch = Nanoseconds.seconds(4)
    static let leaseRule = "nodes have their leases while the bucket works"
    static let workRule = "the new cluster finishes the work"
    /// The common time of working groups is behind each of them by an idle second, an upload and the skew of their clocks.
    private static let cutLagMilliseconds: UInt64 = 2_500

    let old: Simulation
    let new: Simulation
    let archive: SimulatedArchive
    let client: FenceClient
    let setup: FailoverSetup
    private(set) lazy var groups = GroupFailover(self)
    private let story: FailoverStory
    private let standbys: Standbys
    private let fence = FenceChecker()
    private var promotionBeganAt = Nanoseconds.zero
    private var reports: [StandbyReport] = []
    private var waitingRuns: [RunID] = []
    /// The disks of the first node at the beginning, and of the first standby at its promotion.
    private var firstDisk = FaultDisk()
    private var areLeasesOver = false
    private var promotedDisk: FaultDisk?
    private var promotedState: ExecutionMachine?

    init(_ story: FailoverStory, _ base: SimulationOptions) {
        (self.story, setup) = (story, FailoverSetup(story, base))
        var options = setup.options
        options.register = { [fence] registry, _ in fence.register(in: &registry) }
        old = Simulation(options)
        options.weights = setup.standbyWeights
        new = Simulation(options, beside: old)
        guard let archive = old.archive else { invariantBroken("a failover has an archive") }
        (self.archive, standbys, client) = (archive, Standbys(new, archive), FenceClient(old, fence))
        (new.standbys, fence.old) = (standbys, old)
        // A promotion takes the cluster's time from the time of day.
        old.effects.onWaited = { _, _, _ in }
        old.checker.onViolation = { [unowned new] in new.checker.fail($0, $1) }
        new.checker.onViolation = { [unowned old] in old.checker.fail($0, "in the new cluster: \($1)") }
        old.checker.onLeaseCheckPassed = { [fence] in fence.didAct("node \($0) passes it") }
        standbys.onPromoted = { [unowned self] in didPromote($0, to: $1) }
    }

    var chain: ChainChecker { archive.chain(of: standbys.clusterID) }
    /// The header that names the new cluster.
    var successor: ObjectHeader? {
        chain.seal.flatMap { $0.branches.isEmpty ? $0 : archive.cut(of: standbys.clusterID)?.header }
    }
    var leader: SimulatedMember? { old.active.first { $0.workflowGroup?.role == .leader } }
    var haveAllLeases: Bool { old.active.allSatisfy { $0.node != nil && $0.cluster?.fence.problem == nil } }

    func chain(of group: GroupID) -> ChainChecker { archive.chain(of: standbys.clusterID, group) }

    func run() -> SimulationOutcome {
        begin()
        story.play(in: self)
        promote()
        stopOldCluster()
        let lostCount = checkLoss()
        finishWork()
        old.statistics.failover =
            "\(setup.isPlanned ? "planned" : "unplanned") wait \(successor?.fenceMilliseconds ?? 0) ms standbys "
            + "\(new.active.count)/\(new.members.count) lost \(lostCount)"
        if old.options.recordsCommands { old.recordFenceEntries() }
        standbys.end()
        var outcome = old.finish()
        outcome.tails += new.finish().tails.filter { !$0.lines.isEmpty }
        return outcome
    }

    // MARK: - For the stories

    func wait(for goal: String, rule: String = "liveness", until condition: () -> Bool) {
        let isReached = old.pass(.seconds(old.options.recoverySeconds)) {
            old.switchOffRemoved()
            if !reports.isEmpty { groups?.addStandbys() }
            return condition()
        }
        if !isReached { old.checker.fail(rule, "waited in vain for \(goal); \(old.whatIsMissing)") }
    }

    /// Repeats the call at any node until one answers.
    @discardableResult
    func ask<Request: MethodRequest>(_ cluster: Simulation, _ request: Request, rule: String = "liveness")
        -> Request.Answer?
    {
        var (answer, dueAt) = (nil as Request.Answer?, old.world.now)
        wait(for: "an answer to \(Request.methodPath)", rule: rule) {
            guard answer == nil, old.world.now >= dueAt, let member = old.random.pick(cluster.active) else {
                return answer != nil
            }
            dueAt = old.world.now + .milliseconds(700)
            old.operators.connect(to: member.address) { client in
                client.call(Request.methodPath, request, Request.Answer.self, timeout: .seconds(5)) {
                    answer = (try? $0.get()) ?? answer
                    client.close()
                }
            }
            return false
        }
        return answer
    }

    func startStandbys() {
        for _ in setup.teams.joined() { new.addMember().start() }
        let first = new.members
        wait(for: "the standbys to follow", rule: Self.promotionRule) {
            reports = first.compactMap(standbys.report).filter { $0.phase == .following }
            return reports.count == first.count
        }
    }

    func cutOldClusterFromBucket() {
        let before = archive.bucket.isReachable
        archive.bucket.isReachable = { [unowned old] host in before(host) && !old.members.contains { $0.host == host } }
    }

    func endFaults() {
        for cluster in [old, new] {
            cluster.isRough = false
            cluster.endFaults()
        }
        client.valueByteCount = 1
    }

    func healBucket() {
        archive.bucket.isReachable = { _ in true }
        archive.bucket.release()
    }

    func awaitArchive() {
        wait(for: "the archive", rule: SimulatedArchive.catchUpRule) { archive.hasCaughtUp(with: old) }
    }

    // MARK: - The course of every failover

    private func begin() {
        old.begin()
        standbys.clusterID = old.members[0].node?.clusterID ?? ""
        firstDisk = old.members[0].disk.copy()
        for id in ["waiting-1", "waiting-2"] {
            let start = StartWorkflowRequest(
                workflowID: id, type: FenceChecker.waitingType, input: Payload(data: Array("1".utf8)), requestID: id)
            if let run = ask(old, start)?.runID { waitingRuns.append(run) }
        }
        wait(for: "the first entries in the archive", rule: SimulatedArchive.catchUpRule) {
            waitingRuns.allSatisfy { $0.index <= chain.lastIndex }
                && (archive.boundMillisecondsMax == nil || chain.links.last?.boundMilliseconds != nil)
        }
        client.begin()
    }

    private func promote() {
        if new.members.isEmpty { startStandbys() }
        promotionBeganAt = old.world.now
        let proof: Promotion.Proof = setup.isPlanned ? .stopEntries(stopGroups()) : .archivedBound
        guard old.checker.violation == nil else { return }
        if case .stopEntries(let indexes) = proof { areLeasesOver = isConfirmed(by: indexes.keys.sorted()) }
        for team in setup.teams {
            standbys.promote(
                team.map { reports[$0] }, team: team, proof, areLeasesOver: areLeasesOver, log: old.operators.log)
        }
        wait(for: "a promotion", rule: Self.promotionRule) { promotedDisk != nil }
        guard old.checker.violation == nil, let promotedDisk else { return }
        do {
            let store = try OfflineStore(on: promotedDisk, limits: new.limits(of: 0))
            let cut = archive.cut(of: standbys.clusterID)
            if let cut { groups?.check(cut) }
            let index = cut?[.firstWorkflows]?.point.index ?? chain.lastIndex
            let expected = ExpectedState(index: index, earlierDisk: firstDisk, entries: old.checker.entries)
            if let problem = try expected.difference(from: store) { old.checker.fail(Self.stateRule, problem) }
            promotedState = try store.engine()
        } catch {
            old.checker.fail(Self.stateRule, "\(error)")
        }
        checkLoss()
        // Nothing is lost, so the clients and workers continue with all their checks.
        if setup.isPlanned { old.successor = new }
    }

    private func isConfirmed(by groups: [GroupID]) -> Bool {
        old.pass(.milliseconds(old.random.draw(0...1_500)))
        let answers = groups.compactMap { ask(old, StopClusterRequest(clusterID: standbys.clusterID, groupID: $0)) }
        return answers.count == groups.count && answers.unconfirmedNodeIDs.isEmpty
    }

    private func stopGroups() -> [GroupID: LogIndex] {
        if let groups { return groups.stopAll(standbys.clusterID) }
        return [.firstWorkflows: ask(old, StopClusterRequest(clusterID: standbys.clusterID))?.index ?? 0]
    }

    private func didPromote(_ member: SimulatedMember, to identity: NodeIdentity) {
        guard let seal = successor, seal.members.clusterID == identity.clusterID,
            seal.members.members.contains(where: { $0.nodeID == identity.nodeID && $0.address == "\(member.address)" })
        else { return old.checker.fail(Self.successorRule, "\(member.host) is in cluster \(identity.clusterID)") }
        // A group that the archive does not know can serve only on nodes without a bound.
        let isBounded = seal.boundMilliseconds != nil && (groups == nil || archive.boundMillisecondsMax != nil)
        let areAllBounded = groups?.sealedGroups.allSatisfy {
            chain(of: $0).lastIndex == 0 || chain(of: $0).seal?.boundMilliseconds != nil
        }
        let isFenced = isBounded && areAllBounded != false || areLeasesOver && archive.boundMillisecondsMax != nil
        if fence.fencedAt == nil, isFenced { fence.fencedAt = old.world.now }
        guard promotedDisk == nil, member.joinedGroup == nil else { return }
        member.log.record("is promoted")
        if old.world.now > promotionBeganAt + Self.quickSwitch { old.statistics.slowlyPromotedAt = old.world.now }
        promotedDisk = member.disk.copy()
    }

    /// The old machines come back before their bucket does, so for a while only their leases hold them back.
    private func stopOldCluster() {
        old.pass(.seconds(1))
        endFaults()
        old.pass(.seconds(2))
        healBucket()
        wait(for: "a stop entry on all voters", rule: Self.stopRule) {
            let leaders = groups?.sealedGroups.map { old.leader(of: $0) } ?? [leader]
            guard leaders.allSatisfy({ $0 != nil }) else { return false }
            let voters = leaders.flatMap { $0?.workflowGroup?.configuration.voters ?? [] }
            return old.active.filter { $0.nodeID.map(voters.contains) == true }.allSatisfy {
                $0.node != nil && $0.cluster?.fence.stopIndex != nil && $0.cluster?.fence.problem != nil
            }
        }
        old.stopAsking()
        client.close()
        for member in old.members {
            member.end(silently: false, losesUnsynced: false)
            member.forgetCluster()
        }
    }

    @discardableResult
    private func checkLoss() -> Int {
        // A group that is down holds the cut back for all, so only the rule of the cut bounds that loss.
        let bound: UInt64? =
            setup.isPlanned
            ? 0
            : story == .randomGroups
                ? nil : archive.boundMillisecondsMax.map { $0 + (groups == nil ? 0 : Self.cutLagMilliseconds) }
        return promotedState.map { fence.checkLoss(in: $0, boundMilliseconds: bound) } ?? 0
    }

    private func finishWork() {
        wait(for: "the standbys that the seal names, and no others", rule: Self.promotionRule) {
            new.active.allSatisfy { $0.node != nil } && new.active.count == successor?.members.members.count
        }
        ask(new, PutRequest(key: "promoted", value: []), rule: Self.workRule)
        for run in waitingRuns {
            let result = ask(new, GetWorkflowResultRequest(workflowID: "", runID: run), rule: Self.workRule)
            if result?.status != .completed { old.checker.fail(Self.workRule, "run \(run): \(result?.failure ?? "")") }
        }
        if setup.isPlanned {
            wait(for: "the clients", rule: Self.workRule) { old.areClientsIdle && old.groups?.families?.goal == nil }
        }
        new.recover()
        new.endTogether()
        guard setup.isPlanned, old.checker.violation == nil,
            let shards = DefaultShards(new.active)
        else { return }
        old.checkWorkloads(on: shards)
        old.checkVariables()
    }
}
