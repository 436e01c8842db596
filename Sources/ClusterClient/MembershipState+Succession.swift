import RaftoralBase
import RaftoralMessages

extension MembershipState {
    /// Decides all plans for a cluster that continues with these groups. A group that is frozen then ends its split accordingly.
    package func continuing(with present: [GroupID]) -> MembershipState {
        var next = self
        for place in groups.indices {
            let isPresent = present.contains(groups[place].groupID)
            if !isPresent, groups[place].phase != .aborted {
                next.groups[place].abortReason = "the cluster continues from an earlier time"
            }
            next.groups[place].phase = isPresent ? .serving : .aborted
            (next.groups[place].isSettled, next.groups[place].origin) = (true, "")
        }
        return next
    }

    /// Adds the record, or replaces that of its group.
    package mutating func setRecord(_ record: GroupRecord) {
        groups = (groups.filter { $0.groupID != record.groupID } + [record]).ordered { $0.groupID < $1.groupID }
    }
}
