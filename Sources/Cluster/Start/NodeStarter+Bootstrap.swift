import RaftoralBase
import RaftoralRaft
import RaftoralStorage

// The first node of a new cluster.
extension NodeStarter {
    func bootstrap(_ advertised: HostPort) async throws(NodeError) -> Cluster {
        let id = configuration.nodeID ?? 1
        guard id != .none, id <= MembershipMachine.highestAssignableID else {
            throw .joinRefused(reason: "node ids are from 1 to \(MembershipMachine.highestAssignableID)")
        }
        report(.starting(address: listener.address, mode: .bootstrap))
        report(.nodeID(id, assigned: .bootstrap))
        // Without groups until they have all begun: a crash in between leads here again.
        var identity = NodeIdentity(
            clusterID: makeToken(), nodeID: id, incarnation: 0, advertisedAddress: advertised.description, groups: [])
        try save(identity)
        var opened = try openStorage()
        let groups: [GroupID] = [.membership, .firstWorkflows]
        let membership = MembershipMachine(
            clusterID: identity.clusterID, firstNode: id, address: advertised.description, groups: groups)
        for group in groups { try await begin(group, makeMachine(of: group, membership), voter: id, &opened) }
        identity.groups = groups
        try save(identity)
        return try await serve(identity, advertised, opened, members: 1)
    }

    /// Every group begins with a state at index 1 that names its first voter.
    private func begin(
        _ group: GroupID, _ machine: any StateMachine, voter: NodeID, _ opened: inout OpenedStorage
    ) async throws(NodeError) {
        machine.begin(
            level: configuration.protocolLevel, milliseconds: environment.clock.wallMilliseconds, random: &random)
        let metadata = SnapshotMetadata(index: 1, term: 1, confState: ConfState(voters: [voter]))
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
