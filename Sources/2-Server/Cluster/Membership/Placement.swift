import RaftoralBase
import RaftoralClusterClient
import RaftoralMessages

/// Which nodes are likely to be lost together: first those of a zone, then those of a workflow group.
struct Placement {
    /// With fewer zones, one of them always has half of the voters or more.
    private static let zoneCountMin = 3

    /// Zones are numbered in the order of their names.
    private var places = FlatMap<NodeID, (zone: Int, group: GroupID)>()

    /// Without members it prefers no node to another.
    init(_ members: [MembershipRecord] = []) {
        let zones = members.map(\.zone)
        let names = Set(zones).ordered()
        for (member, zone) in zip(members, zones) {
            places[member.nodeID] = (names.firstIndex(of: zone) ?? 0, member.group)
        }
    }

    var isEmpty: Bool { places.isEmpty }

    /// Rises with the number of `others` in the node's zone, and among equals with the number in its group.
    func crowding(of node: NodeID, among others: [NodeID]) -> Int {
        guard let own = places[node] else { return 0 }
        var sum = 0
        for other in others where other != node {
            guard let place = places[other] else { continue }
            if place.zone == own.zone { sum += places.count }
            if place.group == own.group { sum += 1 }
        }
        return sum
    }

    /// The first of the candidates that are least crowded.
    func best(of candidates: [NodeID], beside others: [NodeID]) -> NodeID? {
        candidates.min { crowding(of: $0, among: others) < crowding(of: $1, among: others) }
    }

    /// Up to `count` of the candidates, in as many zones as possible. Zones with more candidates go first, which leaves a
    /// choice for the next group.
    func pick(_ count: Int, of candidates: [NodeID]) -> [NodeID] {
        var left = candidates.ordered {
            (crowding(of: $1, among: candidates), $0) < (crowding(of: $0, among: candidates), $1)
        }
        var picked: [NodeID] = []
        while picked.count < count, let next = best(of: left, beside: picked) {
            picked.append(next)
            left.removeAll { $0 == next }
        }
        return picked.ordered()
    }

    private func zones(of nodes: [NodeID]) -> [Int] { Set(nodes.compactMap { places[$0]?.zone }).ordered() }

    func hasEnoughZones(_ nodes: [NodeID]) -> Bool { zones(of: nodes).count >= Self.zoneCountMin }

    /// The most voters among the candidates that keep their majority without any one zone; `limit` if no number does.
    func voterCount(among candidates: [NodeID], limit: Int) -> Int {
        let sizes = zones(of: candidates).map { zone in candidates.count { places[$0]?.zone == zone } }
        for count in stride(from: limit, through: Self.zoneCountMin, by: -1) {
            let minority = (count - 1) / 2
            if sizes.reduce(0, { $0 + min($1, minority) }) >= count { return count }
        }
        return limit
    }

    /// The groups take the zones in turn, so no leader has to know the others. Nil if all voters are in one zone.
    func leader(among voters: [NodeID], ofGroupAt rank: Int) -> NodeID? {
        let zones = zones(of: voters)
        guard zones.count > 1 else { return nil }
        return voters.filter { places[$0]?.zone == zones[rank % zones.count] }.min()
    }
}
