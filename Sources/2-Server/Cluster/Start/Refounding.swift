import RaftoralBase
import RaftoralClusterClient
import RaftoralClusterViews
import RaftoralMessages
import RaftoralProtobuf
import RaftoralRaft
import RaftoralStorage
import RaftoralTransport

/// Brings the data of one workflow group to a running cluster that has lost that group, or awaits it. Group 0 gives the node a new id as
/// the group's only member. A repetition replaces the node of the attempt before. Confined to one loop.
///
/// - A group that returns to a running cluster skips to a higher log index, a multiple of 2^36. So it repeats no run
///   id, and its archive continues after a gap.
/// - A returning group gets an empty shard for each one that its data lacks. An archive has no claims, so each shard
///   also names the groups in which its namespace was created. The other groups' claims and the splits then give every
///   range.
package final class Refounding {
    /// What a backup or a survivor has of a group.
    struct Replica {
        var group: GroupID
        var last: LogIndex
        var split: SplitState?
        /// As the data has it, with all nodes that may have proposed to the group.
        var membership: MembershipState
        /// Of a backup of several groups.
        var origin: String?
    }

    /// Asked before the cluster removes these members of the group, whose later writes are then lost.
    package var confirm: (GroupID, [MembershipRecord]) -> Bool = { _, _ in true }

    /// No group takes so many entries between two recoveries.
    private static let indexGapBitCount: UInt64 = 36

    private let channel: ClusterChannel
    private let timeout: Nanoseconds
    private let environment: Environment
    private let limits: Limits

    /// - Parameter environment: with the credentials of a node.
    package init(peers: [HostPort], environment: Environment, limits: Limits = Limits()) {
        (self.environment, self.limits) = (environment, limits)
        var limits = limits
        limits.client.retryMilliseconds = limits.node.proposalTimeoutMilliseconds
        // The cluster looks for a leader of the group for several seconds before it answers.
        limits.client.attemptMilliseconds = 3 * limits.node.proposalTimeoutMilliseconds / 2
        timeout = .milliseconds(3 * limits.node.proposalTimeoutMilliseconds)
        channel = ClusterChannel(peers: peers, environment: environment, limits: limits)
    }

    package func close() { channel.close() }

    /// Returns the node, the index after which its log begins, and the cluster with it.
    func join(with replica: Replica, at address: HostPort, _ random: inout SeededRandom) async throws(NodeError)
        -> (identity: NodeIdentity, index: LogIndex, membership: MembershipState)
    {
        let (before, group, old) = (try await membership(), replica.group, replica.membership)
        let origin = try Self.origin(of: replica, in: before)
        let former = before.members(of: group).filter { $0.protocolLevel > 0 }
        try await refuseLeader(of: group, among: former)
        guard former.isEmpty || confirm(group, former) else {
            throw .explained("Not confirmed: the cluster was not changed.", remedies: ["--yes confirms it."])
        }
        let unpublished = try await unpublishedClaims(in: before, beside: group)
        let answer = try await call(
            JoinRequest(
                address: address.description, requestID: makeClusterID(&random),
                highestKnownNodeID: old.removedNodeIDs.reduce(old.highestNodeID, max),
                protocolLevel: Version.protocolLevel, groupID: group, refoundsGroup: true, origin: origin), kind: .write
        )
        let identity = NodeIdentity(
            clusterID: answer.clusterID, nodeID: answer.nodeID, incarnation: 0, advertisedAddress: address.description,
            groups: [.membership, group])
        var after = try await membership()
        after.claims += unpublished
        // The archive and the ids of runs may have any index that the lost replicas had. Each recovery removes a node, so this rises.
        let floor =
            before.record(of: group)?.phase == .awaited && replica.last > 0
            ? 0 : UInt64(after.removedNodeIDs.count) << Self.indexGapBitCount
        return (identity, max(replica.last + 1, LogIndex(floor)), after)
    }

    /// The cluster makes this check, too, but may be cut off from a group that this machine reaches.
    private func refuseLeader(of group: GroupID, among members: [MembershipRecord]) async throws(NodeError) {
        let clusterID = try await call(DiscoveryRequest(), kind: .read).clusterID
        let discovery = Discovery(environment: environment, limits: limits)
        for member in members {
            guard let client = HostPort(member.address).map({ discovery.client($0) }) else { continue }
            defer { client.close() }
            // A leader that has just lost its majority has not stepped down yet.
            guard
                let status = try? await client.call(
                    ClusterServicePath.status, ClusterStatusRequest(), ClusterStatusResponse.self,
                    timeout: Discovery.attemptTimeout),
                status.clusterID == clusterID, status.nodeID == member.nodeID,
                let voters = status.groups.first(where: { $0.groupID == group && $0.role == .leader })?.replicas.filter(
                    \.isVoter),
                2 * voters.count(where: { $0.isConnected || $0.nodeID == member.nodeID }) > voters.count
            else { continue }
            throw .explained(
                "The cluster was not changed, because group \(group) works, with node \(member.nodeID) as its leader.",
                remedies: [
                    "If other nodes do not reach it, repair the network.",
                    "To replace the group's data, stop its nodes first.",
                ])
        }
    }

    /// An archive has no claims, and a group that was restored from it a moment ago may not have published its own yet.
    private func unpublishedClaims(in cluster: MembershipState, beside lost: GroupID) async throws(NodeError)
        -> [NamespaceClaims]
    {
        var found: [NamespaceClaims] = []
        for group in cluster.workflowGroups
        where group != lost && cluster.claims(of: group) == nil && !cluster.members(of: group).isEmpty {
            let summaries = try await call(ListGroupsRequest(groupID: group), kind: .read).groups
            found += summaries.filter(\.problem.isEmpty).map {
                NamespaceClaims(groupID: group, namespaces: $0.namespaces)
            }
        }
        return found
    }

    /// Makes the first node of a group of which nothing is left, so that backups and the archive can continue. The registry then
    /// forgets the group's whole namespaces, and its shards of others begin empty.
    package func foundEmpty(_ group: GroupID, in path: String, at address: HostPort, machines: StateMachines)
        async throws(NodeError) -> (identity: NodeIdentity, membership: MembershipState)
    {
        let directory = try onStorage { () throws(StorageError) in try DataDirectory.open(path, disk: environment.disk)
        }
        defer { directory.close() }
        if let identity = directory.identity, !identity.groups.isEmpty {
            throw .explained(
                "\(path) holds node \(identity.nodeID).",
                remedies: ["Give a new --data-dir, or leave --empty-group out."])
        }
        var random = SeededRandom(seed: environment.randomSeed)
        let known = try await membership()
        let replica = Replica(group: group, last: 0, membership: known, origin: known.record(of: group)?.origin)
        let (identity, index, cluster) = try await join(with: replica, at: address, &random)
        // Nobody can register `default`, so a group that got it by a split begins with the first state of group 1, which has it.
        let hadDefault = known.record(of: group)?.namespaces.contains { $0.number == 0 } == true
        let machine = machines.makeWithDefaults(hadDefault ? .firstWorkflows : group)
        machine.begin(level: known.protocolLevel, milliseconds: environment.clock.wallMilliseconds, random: &random)
        let new = NewCluster(
            identity: identity,
            groups: [.init(id: group, position: LogPoint(index: index, term: 1), digest: 0, machine: machine)],
            laterMembership: cluster)
        let next = try new.prepare(directory)
        try await new.write(
            to: next, schema: machines.schema, disk: environment.disk, work: environment.work, limits: limits)
        try onStorage { () throws(StorageError) in try directory.use(next, as: identity) }
        return (identity, cluster)
    }

    /// The name under which the cluster takes this data.
    static func origin(of replica: Replica, in cluster: MembershipState) throws(NodeError) -> String {
        let (group, names) = (replica.group, [replica.origin, replica.membership.clusterID].compactMap { $0 })
        let refusal = "The cluster cannot take this data of group \(group): "
        guard let origin = names.first(where: { cluster.obstacle(toRefounding: group, from: $0) == nil }) else {
            throw .explained(
                refusal + (cluster.obstacle(toRefounding: group, from: names[0]) ?? "") + ".",
                remedies: ["'raftoral group list' shows the groups of the cluster at --join."])
        }
        guard replica.membership.rules.hasGroups else {
            throw .explained(
                refusal + "it has protocol level \(replica.membership.protocolLevel), which knows no groups.",
                remedies: ["Use newer data, or make a new cluster of it without --join."])
        }
        guard let split = replica.split else { return origin }
        // Otherwise the namespaces of that split would have no owner, or two.
        guard let plan = cluster.record(of: split.plan),
            split.phase == .frozen || plan.hasServed == (split.phase == .committed)
        else {
            throw .explained(
                refusal + "it knows more of the split into group \(split.plan) than the cluster does.",
                remedies: ["Make the new cluster again, from the survivor with the newest entry of group 0."])
        }
        return origin
    }

    func membership() async throws(NodeError) -> MembershipState {
        let answer = try await call(ReadMembershipRequest(), kind: .read)
        do { return try MembershipState(decoding: answer.membership) } catch {
            throw .joinRefused(reason: "its membership cannot be read: \(error)")
        }
    }

    private func call<Request: MethodRequest>(_ request: Request, kind: CallKind) async throws(NodeError)
        -> Request.Answer
    {
        do throws(GRPCStatus) {
            return try await channel.call(
                Request.methodPath, request, Request.Answer.self, kind: kind, timeout: timeout)
        } catch {
            throw .explained(
                "The cluster at --join did not take the group: \(error.message)",
                remedies: error.code == .failedPrecondition
                    ? ["'raftoral group list' shows the state of each group."]
                    : [
                        "Give the TLS flags and the --cluster-token-file of a node, if the cluster has them.",
                        "Check with 'raftoral cluster status' that group 0 has a leader, then repeat the command.",
                    ])
        }
    }
}

extension Refounding.Replica {
    /// The membership from which a new cluster continues; nil if this is only a copy for a split that is not known to be committed.
    /// A node's workflow group may be ahead of its group 0.
    var decidedMembership: MembershipState? {
        var state = membership
        if let split {
            var plan =
                state.record(of: split.plan) ?? GroupRecord(groupID: split.plan, phase: .planned, sourceGroupID: group)
            if plan.phase == .planned, split.phase == .committed { plan.phase = .serving }
            state.setRecord(plan)
        }
        return group == .spare || state.workflowGroups.contains(group) ? state : nil
    }

    /// Makes the first node of a new cluster, or else of its group in the cluster of `refounding`.
    /// - Parameter refusal: makes the error of a reason.
    func found(
        at address: HostPort, through refounding: Refounding?, _ random: inout SeededRandom,
        refusal: (String) -> NodeError
    ) async throws(NodeError) -> (identity: NodeIdentity, index: LogIndex, membership: MembershipState) {
        if let refounding { return try await refounding.join(with: self, at: address, &random) }
        guard let old = decidedMembership else {
            throw refusal("it has only a copy for a split, and does not know that group \(group) came to exist")
        }
        var member = MembershipRecord(address: address.description)
        member.group = group
        guard let new = Succession.membership(after: old, of: [member], origin: origin, &random) else {
            throw refusal("all node ids are spent")
        }
        return (NodeIdentity(new.members[0], of: new), last + 1, new)
    }
}
