import RaftoralBase
import RaftoralMessages

extension ListGroupsResponse {
    /// Describes the hashes of each namespace that no group has, or that two have. Empty during a split, and unless all groups have
    /// answered. Groups answer at different moments, so only a finding that lasts is a fault.
    package var coverageFaults: [String] {
        guard groups.allSatisfy({ $0.phase == .serving && $0.problem.isEmpty && $0.split?.isSettled != false }) else {
            return []
        }
        var shards: [UTF8Key: [NamespaceMap.Shard]] = [:]
        for group in groups {
            for place in group.namespaces {
                shards[UTF8Key(place.name), default: []].append((place.hashRange, group.groupID))
            }
        }
        return shards.flatMap { Self.faults(of: $0.key.text, $0.value) }.ordered()
    }

    private static func faults(of name: String, _ shards: [NamespaceMap.Shard]) -> [String] {
        var faults: [String] = []
        for start in Set([0] + shards.compactMap(\.range.next))
        where !shards.contains(where: { $0.range.contains(start) }) {
            let last = shards.map(\.range.first).filter { $0 > start }.min().map { $0 - 1 } ?? .max
            faults.append("no group has \(HashRange(first: start, last: last)) of namespace '\(name)'")
        }
        for one in shards {
            for other in shards where one.group < other.group && one.range.overlaps(other.range) {
                let both = HashRange(
                    first: max(one.range.first, other.range.first), last: min(one.range.last, other.range.last))
                faults.append("groups \(one.group) and \(other.group) both have \(both) of namespace '\(name)'")
            }
        }
        return faults
    }
}
