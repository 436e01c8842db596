import RaftoralBase
import RaftoralClusterViews
import RaftoralClusterViews
import RaftoralMessages
import RaftoralRaft
import RaftoralStorage

/// The step from the last state of one cluster to the first state of its successor. It depends only on that state and on the new
/// membership, so standbys and readers of an archive each take it alone, with equal results.
package enum Succession {
    /// Draws the id of a new cluster, and gives its members their ids. Returns nil when all node ids are spent.
    ///
    /// Ids of the old cluster stay spent: by them the state remembers who proposed what. Plans that are still open count as
    /// aborted. A group without a new member is awaited.
    /// - Parameter origin: names the data that awaited groups must bring. Nil: any replica or backup of the old cluster.
    package static func membership(
        after old: MembershipState, of members: [MembershipRecord], origin: String? = nil, _ random: inout SeededRandom
    ) -> MembershipState? {
        let spent = Set(old.removedNodeIDs + old.members.map(\.nodeID)).ordered()
        var (highest, members) = (max(old.highestNodeID, spent.last ?? .none), members)
        for place in members.indices {
            guard highest < MembershipMachine.highestAssignableID else { return nil }
            highest = NodeID(highest.rawValue + 1)
            members[place].nodeID = highest
        }
        var new = MembershipState(
            clusterID: makeClusterID(&random), highestNodeID: highest, members: members, groupIDs: old.groupIDs,
            removedNodeIDs: spent, protocolLevel: old.protocolLevel, holdsRestoredWork: true)
        let groups = old.workflowGroups
        new.groups = old.continuing(with: groups).groups
        // The claims may be of later entries than the groups have.
        new.claims = old.claims.filter { groups.contains($0.groupID) }.map {
            NamespaceClaims(groupID: $0.groupID, namespaces: $0.namespaces)
        }
        for group in groups where new.members(of: group).isEmpty {
            var record = old.record(of: group) ?? GroupRecord(groupID: group)
            if record.phase != .awaited { record.origin = origin ?? old.clusterID }
            (record.phase, record.isSettled) = (.awaited, true)
            new.setRecord(record)
        }
        return new
    }

    /// The voters with which a group of a promoted cluster begins. All standbys must agree on it, so it is no setting.
    package static let firstVoterCountMax = 5

    /// Group 0 takes its voters from the workflow groups in turn.
    private static func configuration(of group: GroupID, _ members: MembershipState) -> ConfState {
        let teams = (group == .membership ? members.workflowGroups : [group]).map { members.members(of: $0) }
        let nodes = members.members.indices.flatMap { place in teams.compactMap { $0.dropFirst(place).first?.nodeID } }
        var configuration = ConfState(voters: Array(nodes.prefix(firstVoterCountMax)).ordered())
        configuration.learners = Array(nodes.dropFirst(firstVoterCountMax)).ordered()
        return configuration
    }

    /// Takes the step in `machine`, which is at `head`. The batch takes it in the machine's store, and touches no run.
    package static func batch(
        of machine: any StateMachine, in group: GroupID, after head: StateHead, members: MembershipState
    )
        -> StateBatch
    {
        let metadata = SnapshotMetadata(
            index: head.metadata.index + 1, term: head.metadata.term + 1,
            confState: configuration(of: group, members))
        // A planned switch has lost nothing.
        if members.canHoldWork, machine.fence.stop?.successor != "" { machine.holdWork(before: metadata.index) }
        machine.didRewind(to: metadata.index)
        return machine.firstBatch(StateHead(metadata: metadata, digest: head.digest))
    }

    /// Makes a directory whose store of workflows is at `last` that of `member`, in place. The identity comes last, so this can be
    /// repeated after a failure or a crash. The node's first start begins the log after the stores. Blocks.
    package static func convert(
        _ directory: DataDirectory, at last: LogIndex, into member: MembershipRecord, of members: MembershipState,
        machines: StateMachines, environment: Environment, limits: Limits
    ) throws(NodeError) -> NodeIdentity {
        invariant(directory.identity == nil, "the data of a node is never converted")
        for group in [member.group, .membership] {
            let store = try onStorage { () throws(StorageError) in
                try StateStore(
                    group, directory: directory.statePath, schema: machines.schema, disk: environment.disk,
                    work: environment.work, limits: limits.state)
            }
            defer { store.close() }
            let first: StateBatch
            if group == .membership {
                let empty = StateHead(metadata: SnapshotMetadata(index: 0, term: 0, confState: ConfState()), digest: 0)
                first = batch(of: MembershipMachine(members), in: group, after: empty, members: members)
            } else {
                let stored = try onStorage(store.load)
                if let found = stored?.head.metadata, found.index == last + 1,
                    found.confState.voters.contains(member.nodeID)
                {
                    continue
                }
                guard let stored, stored.head.metadata.index == last else {
                    throw .cannotRestore(group: group, reason: "\(store.path) is not at index \(last) of the seal")
                }
                let machine = machines.make(group)
                try machine.restore(stored, of: group)
                first = batch(of: machine, in: group, after: stored.head, members: members)
            }
            try onStorage { () throws(StorageError) in try store.begin(with: first) }
        }
        let identity = NodeIdentity(member, of: members)
        try onStorage { () throws(StorageError) in try directory.saveIdentity(identity) }
        return identity
    }
}

extension MembershipState {
    /// A node of protocol level 10 would let held work continue, and so differ from the others.
    var canHoldWork: Bool { holdsRestoredWork || protocolLevel >= Version.contractLevel }
}

extension NodeIdentity {
    init(_ member: MembershipRecord, of members: MembershipState) {
        self.init(
            clusterID: members.clusterID, nodeID: member.nodeID, incarnation: 0, advertisedAddress: member.address,
            groups: member.groupIDs)
    }
}
