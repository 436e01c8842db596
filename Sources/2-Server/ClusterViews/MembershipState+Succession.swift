import RaftoralBase
import RaftoralMessages

extension MembershipState {
    /// Decides all plans for a cluster that continues with these groups. A group that is frozen then ends its split accordingly.
    package func continuing(with present: [GroupID]) -> MembershipState {
        var next = self
        for place in groups.indices {
            let isPresent = present.contains(groups[place].groupID)
            next.groups[place].removedMilliseconds = 0
            if !isPresent, groups[place].phase == .removed { continue }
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
        func halvings(_ plans: [GroupRecord]) -> [NamespacePlace] {
            plans.filter(\.hasServed).flatMap(\.namespaces).filter { !$0.keptHashRange.isWhole }
        }
        // Only a claim shows that a namespace still exists. That of a source may be older than its halving.
        let (claimed, halved) = (claims.flatMap(\.namespaces), Set(halvings(groups).map(\.id)))
        let spread = Set(claimed.filter { !$0.hashRange.isWhole || halved.contains($0.id) }.map(\.id))
        var known: [NamespacePlace] = claims(of: group)?.namespaces ?? []
        known += halvings(groups.filter { $0.sourceGroupID == group }).map { $0.shard($0.keptHashRange) }
        known += record(of: group)?.namespaces ?? []
        // A cluster that continues from an archive has no claim of a group that never ran in it.
        known += claimed.compactMap { place in
            place.shardGroupIDs.firstIndex(of: group).map {
                place.shard(HashRange.parts(place.shardGroupIDs.count)[$0])
            }
        }
        var seen: Set<UInt32> = []
        return known.filter { ($0.number == 0 || spread.contains($0.id)) && seen.insert($0.number).inserted }
    }

    /// Adds the record, or replaces that of its group.
    package mutating func setRecord(_ record: GroupRecord) {
        groups = (groups.filter { $0.groupID != record.groupID } + [record]).ordered { $0.groupID < $1.groupID }
    }
}

extension NamespacePlace {
    fileprivate func shard(_ range: HashRange) -> NamespacePlace {
        NamespacePlace(name: name, number: number, id: id, hashRange: range, shardGroupIDs: shardGroupIDs)
    }
}
