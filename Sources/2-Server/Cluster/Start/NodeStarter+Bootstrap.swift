import RaftoralBase
import RaftoralMessages
import RaftoralRaft
import RaftoralStorage
import RaftoralTransport

// The first nodes of a new cluster.
extension NodeStarter {
    private static let groups: [GroupID] = [.membership, .firstWorkflows]

    func bootstrap(_ advertised: HostPort) async throws(NodeError) -> Cluster {
        let id = configuration.nodeID ?? 1
        guard id != .none, id <= MembershipMachine.highestAssignableID else {
            throw .joinRefused(reason: "node ids are from 1 to \(MembershipMachine.highestAssignableID)")
        }
        try await BootstrapGuard.listen(self, at: advertised)
        let membership = MembershipMachine(
            clusterID: makeToken(), firstNode: id, address: advertised.description, groups: Self.groups)
        let first = Self.groups.map { makeMachine(of: $0, membership) }
        for machine in first {
            machine.begin(
                level: configuration.protocolLevel, milliseconds: environment.clock.wallMilliseconds, random: &random)
        }
        return try await begin(membership.state, with: first, as: id, advertised)
    }

    /// Each founder derives the same first state from the roster, so all vote from the beginning, and none is needed more than another.
    func found(_ roster: Roster, as token: String, _ advertised: HostPort) async throws(NodeError) -> Cluster {
        let members = roster.founders.enumerated().map {
            MembershipRecord(
                nodeID: NodeID(UInt64($0 + 1)), address: $1.address, requestID: $1.token,
                protocolLevel: $1.protocolLevel)
        }
        guard let own = members.first(where: { $0.requestID == token }) else {
            invariantBroken("a founder is in its roster")
        }
        // The cluster's id is public, and must not reveal the keys of the state.
        let digest = Digest.sha256(roster.encoded())
        var randoms = [digest.prefix(8), digest.suffix(8)].map { bytes in
            SeededRandom(seed: bytes.reduce(UInt64(0)) { $0 << 8 | UInt64($1) })
        }
        let state = MembershipState(
            clusterID: makeClusterID(&randoms[0]), highestNodeID: NodeID(UInt64(members.count)), members: members,
            groupIDs: Self.groups, protocolLevel: own.protocolLevel, roster: roster.encoded())
        // Another release may derive another state, so a founder that was upgraded meanwhile fetches it from the leader.
        guard own.protocolLevel == configuration.protocolLevel else {
            return try await begin(state, with: [], as: own.nodeID, advertised)
        }
        let workflows = machines.makeWithDefaults(.firstWorkflows)
        workflows.begin(
            level: own.protocolLevel, milliseconds: roster.founders.map(\.startedMilliseconds).min() ?? 0,
            random: &randoms[1])
        return try await begin(state, with: [MembershipMachine(state), workflows], as: own.nodeID, advertised)
    }

    private func begin(
        _ state: MembershipState, with first: [any StateMachine], as id: NodeID, _ advertised: HostPort
    ) async throws(NodeError) -> Cluster {
        report(.starting(address: listener.address, mode: .bootstrap))
        report(.nodeID(id, assigned: .bootstrap))
        // Without groups until they have all begun: a crash in between leads here again.
        var identity = NodeIdentity(
            clusterID: state.clusterID, nodeID: id, incarnation: 0, advertisedAddress: advertised.description,
            groups: [])
        try save(identity)
        var opened = try openStorage()
        let voters = state.members.map(\.nodeID)
        for (group, machine) in zip(Self.groups, first) { try await begin(group, machine, voters: voters, &opened) }
        identity.groups = Self.groups
        try save(identity)
        return try await serve(identity, advertised, opened, members: voters.count)
    }

    /// Every group begins with a state at index 1 that names its first voters.
    private func begin(
        _ group: GroupID, _ machine: any StateMachine, voters: [NodeID], _ opened: inout OpenedStorage
    ) async throws(NodeError) {
        let metadata = SnapshotMetadata(index: 1, term: 1, confState: ConfState(voters: voters))
        let batch = machine.firstBatch(StateHead(metadata: metadata, digest: 0))
        try onStorage { () throws(StorageError) in try openStore(of: group).begin(with: batch) }
        let hardState = HardState(term: 1, vote: .none, commit: 1)
        // An earlier bootstrap may have come as far as this before it was interrupted: a log begins only once.
        if opened.recovered[group] == nil { try await opened.log.restart(group, after: metadata, hardState) }
        opened.recovered[group] = RecoveredGroup(
            hardState: hardState, snapshot: metadata, start: LogPoint(index: metadata.index, term: metadata.term))
    }

    func makeToken() -> String { makeClusterID(&random) }
}
