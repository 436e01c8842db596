import RaftoralBase
import RaftoralCluster
import RaftoralClusterClient
import RaftoralMessages

/// A group that a link of another group's chain announces. A split group is a branch of its source, and an added one of group 1.
///
/// A chain begins only after it is announced. So whoever follows the branches from group 1 finds every group that may have a lease,
/// and every group on which an archived entry depends.
package struct Branch: Equatable, Sendable {
    package var group: GroupID
    /// No entry before this time depends on the group.
    package var sinceMilliseconds: Int64
}

extension GroupRecord {
    /// The group whose chain announces this one. Group 1 takes that over from a source that is removed.
    func parent(in members: MembershipState) -> GroupID {
        isSplit && members.record(of: sourceGroupID)?.phase != .removed ? sourceGroupID : .firstWorkflows
    }
}

extension ObjectHeader {
    /// Derives the branches of a new link of `group` from its `members`. A plan counts only from its `split` on, because the copy
    /// before that may take hours.
    /// - Parameter split: of a state at or after the link's last entry.
    mutating func announceBranches(of group: GroupID, split: SplitState?, since milliseconds: Int64) {
        let known = branches
        branches = members.groups.compactMap { record in
            let id = record.groupID
            guard id > group, record.parent(in: members) == group || known.contains(where: { $0.group == id }),
                record.phase != .aborted
            else { return nil }
            if split?.plan == id, split?.phase == .aborted { return nil }
            if let branch = known.first(where: { $0.group == id }) { return branch }
            guard record.exists || record.phase == .planned && split?.plan ?? 0 >= id else { return nil }
            return Branch(group: id, sinceMilliseconds: max(milliseconds, record.firstMilliseconds))
        }
    }
}

extension MembershipState {
    /// Adds the spent ids, the groups and the outcomes that another copy knows. Either may lag behind group 0.
    mutating func learn(from other: MembershipState) {
        highestNodeID = max(highestNodeID, other.highestNodeID)
        for record in other.groups {
            let place = groups.firstIndex { $0.groupID >= record.groupID } ?? groups.count
            if place == groups.count || groups[place].groupID != record.groupID {
                groups.insert(record, at: place)
            } else if groups[place].phase == .planned || record.phase == .removed {
                groups[place] = record
            }
        }
    }
}
