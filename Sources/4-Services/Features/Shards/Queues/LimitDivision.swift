import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages

/// What the home knows of one limit in one shard. The key 0 stands for the whole limit.
struct Holding {
    var range = HashRange.whole
    /// A silent shard keeps what it has, and gets no more.
    var isSilent = false
    /// The shard has yet to report some of its keys.
    var isPartial = false
    var counts: [UInt64: Int] = [:]
    /// Slots that loans have moved to other shards, which may not have reported them yet.
    var handovers: [UInt64: Int] = [:]
    var ceilings: [UInt64: Int] = [:]
    /// The ceilings of the last answer, which the shard may or may not have applied.
    var offers: [UInt64: Int] = [:]
    var wants: [SlotWant] = []

    func used(_ key: UInt64) -> Int { counts[key, default: 0] + handovers[key, default: 0] }

    /// The most that the shard can have until its next report.
    func bound(_ key: UInt64) -> Int { max(used(key), ceilings[key] ?? 0, offers[key] ?? 0) }
}

/// Divides one limit among all shards. Its safety rests on `ceiling` alone, and all else decides whose turn it is.
struct LimitDivision {
    private typealias Want = (shard: Int, key: UInt64, count: Int, priority: Int32, milliseconds: Int64)

    private let count: Int?
    private let countPerKey: Int?
    private let holdings: [Holding]
    /// The sums over all shards for the whole limit and the wanted keys. `free` is what no shard has or is about to get.
    private var sums: [UInt64: (used: Int, bound: Int, free: Int)] = [:]
    private var granted: [[UInt64: Int]]
    /// The ceilings of the whole limit that the shards should come to.
    private var targets: [Int] = []

    /// - Parameter takesTurns: work waits in queues, so a shard must not keep reusing slots that others wait for.
    init(count: Int?, countPerKey: Int?, takesTurns: Bool, among holdings: [Holding]) {
        (self.count, self.countPerKey, self.holdings) = (count, countPerKey, holdings)
        granted = holdings.map { _ in [:] }
        var wants: [Want] = []
        for (shard, holding) in holdings.enumerated() where !holding.isSilent {
            wants += holding.wants.map {
                (shard, countPerKey == nil ? 0 : $0.key, Int(max(0, $0.count)), $0.priority, $0.waitingMilliseconds)
            }
        }
        wants = wants.ordered { ($0.priority, $0.milliseconds, $0.shard) < ($1.priority, $1.milliseconds, $1.shard) }
        for key in [0] + wants.map(\.key) where sums[key] == nil {
            let taken = holdings.reduce(0) { $0 + ($1.isSilent ? $1.bound(key) : $1.used(key)) }
            sums[key] = (
                holdings.reduce(0) { $0 + $1.used(key) }, holdings.reduce(0) { $0 + $1.bound(key) },
                max(0, limit(key) - taken)
            )
        }
        for priority in Set(wants.map(\.priority)).ordered() {
            let places = wants.indices.filter { wants[$0].priority == priority }
            // Only the head of a backlog has a time, so the oldest one does not take everything at first.
            let portion = max(1, free(0) / Set(places.map { wants[$0].shard }).count)
            for most in [portion, .max] { for place in places { grant(&wants[place], atMost: most) } }
        }
        guard count != nil else { return }
        let unmet = wants.filter { takesTurns && $0.count > 0 && ($0.key == 0 || free($0.key) > 0) }
        targets = unmet.isEmpty ? targetsWithSpare(slack: takesTurns ? 0 : 1) : targets(whileWaiting: unmet)
    }

    private func limit(_ key: UInt64) -> Int { (key == 0 ? count : countPerKey) ?? .max }
    private func free(_ key: UInt64) -> Int { sums[key]?.free ?? 0 }
    private func need(_ shard: Int, _ key: UInt64) -> Int {
        holdings[shard].used(key) + granted[shard][key, default: 0]
    }
    private func isReached(_ key: UInt64) -> Bool { sums[key]?.used ?? 0 >= limit(key) }

    private mutating func grant(_ want: inout Want, atMost most: Int) {
        let count = min(want.count, most, free(0), free(want.key))
        guard count > 0 else { return }
        want.count -= count
        for key in want.key == 0 ? [0] : [0, want.key] {
            sums[key]?.free -= count
            granted[want.shard][key, default: 0] += count
        }
    }

    /// Shards get the free slots ahead of their needs. Nothing moves until one has less than half of its share, or more than twice
    /// as much. Shares are rounded down, so the loss of an idle shard does not take the only slot of a limit along.
    /// - Parameter slack: further slots that a shard keeps, for a caller that returns late.
    private func targetsWithSpare(slack: Int) -> [Int] {
        let spare = holdings.map { Int($0.range.fraction * Double(free(0))) }
        let current = holdings.map { $0.ceilings[0] ?? 0 }
        let isEven = holdings.indices.allSatisfy {
            holdings[$0].isSilent || (spare[$0] / 2...2 * spare[$0] + slack).contains(current[$0] - need($0, 0))
        }
        return isEven ? current : holdings.indices.map { need($0, 0) + spare[$0] }
    }

    /// A shard reuses all its slots if it is next anyway, and an equal part if it has equally urgent work.
    private func targets(whileWaiting unmet: [Want]) -> [Int] {
        let rivals = Set(unmet.prefix { $0.priority == unmet[0].priority }.map(\.shard))
        let pool = holdings.reduce(limit(0)) { $0 - ($1.isSilent ? $1.bound(0) : 0) }
        return holdings.indices.map { shard in
            if granted[shard][0] != nil || shard == unmet[0].shard { return need(shard, 0) }
            return rivals.contains(shard) ? min(need(shard, 0), pool / rivals.count) : 0
        }
    }

    /// A shard gets only what no other one can have, so a slot moves after its holder has reported a lower ceiling.
    private func ceiling(_ target: Int, of shard: Int, _ key: UInt64) -> Int64 {
        let others = (sums[key]?.bound ?? .max) - holdings[shard].bound(key)
        return Int64(max(0, min(target, limit(key) - others)))
    }

    func ceilings(of shard: Int, limit: SharedLimit) -> [SlotCeiling] {
        // Calls need to know whether a quota is reached, even if none waits now.
        let (id, isAsked) = (limit.id, limit.settings == nil)
        let asked = Set(holdings[shard].wants.filter { $0.priority == 0 }.map(\.key))
        var all: [SlotCeiling] = []
        if count != nil {
            var count = ceiling(targets[shard], of: shard, 0)
            // Histories keep growing at the quota. A ceiling that followed them would take an entry for each report.
            if limit.countsBytes, count <= holdings[shard].used(0) { count = 0 }
            all.append(.init(limit: id, count: count, isReached: (isAsked || !asked.isEmpty) && isReached(0)))
        }
        for key in asked.union(granted[shard].keys).ordered() where key != 0 && countPerKey != nil {
            let count = granted[shard][key] == nil ? 0 : ceiling(need(shard, key), of: shard, key)
            all.append(.init(limit: id, key: key, count: count, isReached: isReached(key)))
        }
        return all.filter { $0.count > 0 || $0.isReached }
    }

    /// The wanted keys that their own limits hold back.
    func fullKeys(of shard: Int) -> [UInt64] {
        holdings[shard].wants.map(\.key).filter { $0 != 0 && free($0) == 0 && granted[shard][$0] == nil }
    }
}
