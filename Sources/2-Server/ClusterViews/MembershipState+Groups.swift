import RaftoralBase
import RaftoralMessages

extension MembershipRecord {
    /// The workflow group that the member serves. The new nodes of a split are spare until its commit.
    package var group: GroupID {
        get { GroupID(isSpare: isSpare, otherGroupID) }
        set { (isSpare, otherGroupID) = (newValue == .spare, newValue.asOtherGroupID) }
    }

    package var zone: String { givenZone.isEmpty ? HostPort(address)?.host ?? address : givenZone }

    /// The groups of the member's data directory.
    package var groupIDs: [GroupID] { isSpare ? [.membership] : [.membership, group] }
}

extension ClusterMember {
    /// As `MembershipRecord.group`.
    package var group: GroupID { GroupID(isSpare: isSpare, otherGroupID) }
    package var zone: String { givenZone.isEmpty ? HostPort(address)?.host ?? address : givenZone }
}

extension GroupID {
    /// Messages leave group 1 out, so that those of a cluster with one group are the same in all releases.
    package var asOtherGroupID: GroupID { self == .spare || self == .firstWorkflows ? 0 : self }

    fileprivate init(isSpare: Bool, _ otherGroupID: GroupID) {
        self = isSpare ? .spare : otherGroupID == 0 ? .firstWorkflows : otherGroupID
    }
}

extension GroupRecord {
    /// False for a group that was added empty.
    package var isSplit: Bool { sourceGroupID != 0 }
    /// Whether the group owns namespaces, or can be given some.
    package var exists: Bool { phase == .serving || phase == .awaited }
    /// Of a split: it is committed.
    package var hasServed: Bool { exists || phase == .removed }
}

extension MembershipState {
    /// Also true from the plan of the first split until its abort is settled.
    package var hasSeveralGroups: Bool { groups.contains { $0.phase != .aborted || !$0.isSettled } }

    /// All members are in group 1, and no other group is planned.
    package var isUndivided: Bool { !hasSeveralGroups && !members.contains { $0.isSpare } }

    /// Group 1 and those that are serving or awaited, in order.
    package var workflowGroups: [GroupID] {
        [.firstWorkflows] + groups.filter { $0.exists && $0.groupID != .firstWorkflows }.map(\.groupID)
    }

    /// Group 1 has a record only if it is or was awaited.
    package func record(of group: GroupID) -> GroupRecord? { groups.first { $0.groupID == group } }

    /// In the order of their ids. Group 0 has all members, and a planned group has none.
    package func members(of group: GroupID) -> [MembershipRecord] {
        group == .membership ? members : members.filter { $0.group == group }
    }

    /// Nil unless the node is a member.
    package func group(ofNode node: NodeID) -> GroupID? { members.first { $0.nodeID == node }?.group }

    /// The split that has this node among its founders and is not settled. It may be decided.
    package func plan(ofNode node: NodeID) -> GroupRecord? {
        groups.last { $0.isSplit && !$0.isSettled && $0.founders.contains(node) }
    }

    /// The split of this group that is not settled. It may be decided.
    package func plan(from source: GroupID) -> GroupRecord? {
        groups.last { $0.isSplit && !$0.isSettled && $0.sourceGroupID == source }
    }

    /// What the group has last published.
    package func claims(of group: GroupID) -> NamespaceClaims? { claims.first { $0.groupID == group } }

    /// A hint. Each call reads all claims: keep a `NamespaceMap` for many.
    package func group(ofNamespace name: String) -> GroupID { NamespaceMap(claims).group(ofNamespace: name) }
    package func group(ofNamespace number: UInt32) -> GroupID { NamespaceMap(claims).group(ofNamespace: number) }
}
