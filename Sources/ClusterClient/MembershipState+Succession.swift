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

    /// What the group is last known to have had of the namespaces that are spread now. Later splits may have taken some of it.
    package func lastShards(of group: GroupID) -> [NamespacePlace] {
        let spread = Set(claims.flatMap(\.namespaces).filter { !$0.hashRange.isWhole }.map(\.id))
        let halved = groups.filter { $0.sourceGroupID == group && $0.exists }.flatMap(\.namespaces).filter {
            !$0.keptHashRange.isWhole
        }
        var known: [NamespacePlace] = claims(of: group)?.namespaces ?? []
        known += halved.map { NamespacePlace(name: $0.name, number: $0.number, id: $0.id, hashRange: $0.keptHashRange) }
        known += record(of: group)?.namespaces ?? []
        var seen: Set<UInt32> = []
        return known.filter { ($0.number == 0 || spread.contains($0.id)) && seen.insert($0.number).inserted }
    }

    /// Adds the record, or replaces that of its group.
    package mutating func setRecord(_ record: GroupRecord) {
        groups = (groups.filter { $0.groupID != record.groupID } + [record]).ordered { $0.groupID < $1.groupID }
    }
}
