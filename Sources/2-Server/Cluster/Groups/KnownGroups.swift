import RaftoralBase
import RaftoralMessages
import RaftoralRouter

/// Tells the router what the membership and this node's own replica know about the workflow groups.
final class KnownGroups: GroupDirectory {
    private let local: LocalGroup
    private let membershipGroup: RaftGroup
    private let peers: PeerTable
    private weak var readiness: Readiness?
    private lazy var coverage = CoverageWatch(clock: local.node.clock)
    private var cachedIndex: LogIndex?
    private var cachedReplicas = FlatMap<GroupID, [Replica]>()
    private(set) var groups: [GroupID] = []

    init(_ local: LocalGroup, membershipGroup: RaftGroup, peers: PeerTable) {
        (self.local, self.membershipGroup, self.peers) = (local, membershipGroup, peers)
    }

    func serve(_ router: Router, _ readiness: Readiness) {
        self.readiness = readiness
        router.injectedBugs = local.node.configuration.injectedBugs
        router.serveGroups(by: self)
        update(router)
    }

    /// Call it when the membership may have changed.
    func update(_ router: Router) {
        if cachedIndex != membershipGroup.appliedIndex {
            let state = peers.membership.state
            (cachedIndex, cachedReplicas, groups) = (membershipGroup.appliedIndex, FlatMap(), state.workflowGroups)
            if local.id == .firstWorkflows { coverage.follow(state) }
        }
        // This node's group may be ahead of its membership.
        if !router.isAmongGroups,
            !peers.membership.isUndivided || local.id != .firstWorkflows || local.raft.machine.split != nil
        {
            router.isAmongGroups = true
            local.node.problems.add("shards") { [weak self] in
                self.flatMap { $0.isLeader ? $0.coverage.problems : nil } ?? []
            }
        }
    }

    /// Each node prefers its own zone, and begins at another place in the list, so that the replicas share the calls.
    func replicas(of group: GroupID) -> [Replica] {
        if let known = cachedReplicas[group] { return known }
        let (state, own) = (peers.membership.state, local.node.id)
        let others = state.members(of: group).filter { $0.nodeID != own }
        guard !others.isEmpty else { return [] }
        let (start, zone) = (Int(own.rawValue % UInt64(others.count)), state.members.first { $0.nodeID == own }?.zone)
        let rotated = Array(others[start...] + others[..<start])
        let preferred = rotated.filter { $0.zone == zone } + rotated.filter { $0.zone != zone }
        let replicas = preferred.compactMap { member -> Replica? in
            peers.membership.address(of: member.nodeID).map { (member.nodeID, $0) }
        }
        cachedReplicas[group] = replicas
        return replicas
    }

    func group(ofNamespace name: String, hash: UInt64) -> GroupID {
        peers.membership.namespaceMap.group(ofNamespace: name, hash: hash)
    }

    func group(ofNamespaceNumber number: UInt32, hash: UInt64) -> GroupID {
        peers.membership.namespaceMap.group(ofNamespace: number, hash: hash)
    }

    func shards(ofNamespace name: String) -> [(range: HashRange, group: GroupID)] {
        peers.membership.namespaceMap.shards(ofNamespace: name)
    }

    var clusterID: String { local.node.clusterID }
    var ownGroup: GroupID? { local.servesOwnGroup ? local.id : nil }
    var leader: NodeID { local.leader }
    var isLeader: Bool { local.isLeader }
    var logMilliseconds: Int64 { local.knowsTime && local.servesOwnGroup ? local.logMilliseconds : 0 }
    var newestMilliseconds: Int64 { local.newestMilliseconds }

    var obstacle: String? {
        guard let readiness, local.isRunning else { return "node \(local.node.id) is shutting down" }
        return readiness.obstacleToOwnGroup
    }

    var lastSplit: (group: GroupID, isFrozen: Bool)? {
        guard let split = local.raft.machine.split, split.phase != .aborted,
            peers.membership.state.record(of: split.plan)?.phase != .removed
        else { return nil }
        return (split.plan, split.phase == .frozen)
    }

    func follow(logMilliseconds other: Int64) {
        guard local.isInCharge, other > local.logMilliseconds + ClusterTime.raiseMillisecondsMax
        else { return }
        local.reach(other) { _ in }
    }

    func reach(_ milliseconds: Int64, completion: @escaping (Result<Void, CommandError>) -> Void) {
        local.reach(milliseconds, completion: completion)
    }
}
