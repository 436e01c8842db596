import RaftoralBase
import RaftoralMessages

/// Where calls for a namespace go first. Only a group's own state says what it owns.
package struct NamespaceMap {
    package typealias Shard = (range: HashRange, group: GroupID)

    private var numbers: [UTF8Key: UInt32] = [:]
    private var shards: [UInt32: [Shard]] = [:]

    /// A name that is registered again gets a higher number, and hashes move only to a higher group.
    package init(_ claims: [NamespaceClaims]) {
        for claim in claims.ordered(by: { $0.groupID > $1.groupID }) {
            for place in claim.namespaces {
                numbers[UTF8Key(place.name)] = max(numbers[UTF8Key(place.name)] ?? 0, place.number)
                Self.insert((place.hashRange, claim.groupID), into: &shards[place.number, default: []])
            }
        }
    }

    /// An old claim may include a half that has gone to a higher group since.
    private static func insert(_ shard: Shard, into known: inout [Shard]) {
        guard !known.contains(where: { $0.range.contains(shard.range.first) }) else { return }
        let place = known.firstIndex { $0.range.first > shard.range.first } ?? known.count
        let last = place < known.count ? min(shard.range.last, known[place].range.first - 1) : shard.range.last
        known.insert((HashRange(first: shard.range.first, last: last), shard.group), at: place)
    }

    /// In the order of their hashes. Those whose groups have not claimed them yet are missing.
    package func shards(ofNamespace name: String) -> [Shard] {
        numbers[UTF8Key(name.isEmpty ? defaultNamespace : name)].flatMap { shards[$0] } ?? []
    }

    package func group(ofNamespace name: String, hash: UInt64 = 0) -> GroupID {
        shards(ofNamespace: name).first { $0.range.contains(hash) }?.group ?? .firstWorkflows
    }

    package func group(ofNamespace number: UInt32, hash: UInt64 = 0) -> GroupID {
        shards[number]?.first { $0.range.contains(hash) }?.group ?? .firstWorkflows
    }
}
