import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages

/// What the leader of a home knows of the use of its namespace's limits. It is not replicated: a new leader begins with another id,
/// and changes no ceiling until all shards have reported.
///
/// The rules (Tests/Models/ceilings.pml):
///
/// - A shard gets only what no other one uses, has or was offered, because a lost answer may have been applied.
/// - A series of reports begins with an entry that voids earlier answers, after the shard has heard the ledger's id,
///   because a new leader on either side knows nothing of them.
/// - The home confirms its leadership for each report, and divides nothing before all ranges have reported all their
///   keys, because its ledger may be old or incomplete.
/// - A halving or a tightened limit voids the ceilings, because both halves would have them, or their sum would be too
///   high.
/// - A recovery voids the ceilings, and the shard starts nothing until it has compared its settings, because the lost
///   entries may have given up a ceiling, or added a limit.
/// - A slot that a loan moves counts at its sender until the receiver has reported it, because reports of different
///   shards have no order.
/// - The entry with new ceilings is no earlier than any report, because a restore must not find one slot in two shards.
///
/// The wait of a recovered shard is bounded. Otherwise a second group that is down would stop namespaces that never had
/// a limit. Ceilings stand still while the home is down, and while a new leader of the home has not heard from every
/// shard.
final class UsageLedger {
    /// After so long without a report, the home of a namespace divides the free slots of its limits without that group.
    private static let silenceMillisecondsMax: UInt64 = 3_000
    /// Replaces the count of a limit in a report if further keys follow.
    static let partialCount: Int64 = -1
    /// No quota is higher, and the sum over all shards cannot overflow.
    private static let largestCount = 1 << 50

    private final class Account {
        /// The last report, without its limits.
        var usage = ShardUsage()
        var holdings: [UInt64: Holding] = [:]
        var heardAt: Nanoseconds = 0
        var isPrompted = false
    }

    let id: UInt64
    /// In the order of their ranges, which never overlap.
    private var accounts: [Account] = []
    private var logMilliseconds: Int64 = 0
    private var releaseCount: UInt64 = 0

    init(id: UInt64) { self.id = max(1, id) }

    /// Returns the answer, and the first hashes of the other shards for which there is news.
    func take(_ usage: ShardUsage, limits: [SharedLimit], now: Nanoseconds) -> (
        grant: ShardGrant, prompts: [UInt64]
    ) {
        guard let own = place(for: usage) else { return (ShardGrant(ledger: id), []) }
        record(usage, in: accounts[own], limits)
        (accounts[own].heardAt, accounts[own].isPrompted) = (now, false)
        logMilliseconds = max(logMilliseconds, usage.logMilliseconds)
        var grant = ShardGrant(
            ledger: id, isAccepted: true, logMilliseconds: logMilliseconds, ceilings: usage.ceilings,
            releaseCount: releaseCount)
        guard hasAllShards else { return (grant, []) }
        var (ceilings, undivided): ([[SlotCeiling]], Set<UInt64>) = (accounts.map { _ in [] }, [])
        for limit in limits.ordered(by: { $0.id < $1.id }) {
            guard let division = divide(limit, now: now) else {
                if let type = limit.type { undivided.insert(type) }
                for shard in accounts.indices {
                    ceilings[shard] += accounts[shard].usage.ceilings.filter { $0.limit == limit.id }
                }
                continue
            }
            for shard in accounts.indices {
                ceilings[shard] += division.ceilings(of: shard, limit: limit)
            }
            grant.fullKeys += division.fullKeys(of: own).map { SlotCeiling(limit: limit.id, key: $0) }
        }
        // The entry that frees the slot of a handover must bring ceilings that count it at its receiver.
        let ended = accounts.map { $0.usage.handovers.filter { !undivided.contains($0.type) && hasHeard(of: $0) } }
        (grant.ceilings, grant.endedHandovers) = (ceilings[own], ended[own])
        for offer in grant.ceilings { accounts[own].holdings[offer.limit]?.offers[offer.key] = Int(offer.count) }
        let prompted = accounts.indices.filter {
            $0 != own && !accounts[$0].isPrompted
                && (ceilings[$0] != accounts[$0].usage.ceilings || !ended[$0].isEmpty)
        }
        for shard in prompted { accounts[shard].isPrompted = true }
        return (grant, prompted.map { accounts[$0].usage.hashRange.first })
    }

    /// Nil: the report is late or repeated, or follows one that this ledger lacks.
    private func place(for usage: ShardUsage) -> Int? {
        let range = usage.hashRange
        guard usage.ledger == id, range.first <= range.last else { return nil }
        guard usage.sequence == 0 else {
            return accounts.firstIndex {
                $0.usage.hashRange == range && $0.usage.startedIndex == usage.startedIndex
                    && $0.usage.sequence == usage.sequence - 1
            }
        }
        // Both halves of a range continue the log of the whole.
        let former = accounts.filter { $0.usage.hashRange.overlaps(range) }
        guard former.allSatisfy({ $0.usage.startedIndex < usage.startedIndex }) else { return nil }
        accounts.removeAll { $0.usage.hashRange.overlaps(range) }
        let place = accounts.count { $0.usage.hashRange < range }
        accounts.insert(Account(), at: place)
        releaseCount += 1
        return place
    }

    private func record(_ usage: ShardUsage, in account: Account, _ limits: [SharedLimit]) {
        func count(_ value: some BinaryInteger) -> Int { max(0, min(Int(clamping: value), Self.largestCount)) }
        var holdings: [UInt64: Holding] = [:]
        for use in usage.limits {
            var counts = account.holdings.removeValue(forKey: use.limit)?.counts ?? [:]
            for (key, value) in zip(use.keys, use.keyCounts) {
                if value == 0 || value < counts[key] ?? 0 { releaseCount += 1 }
                counts[key] = value == 0 ? nil : count(value)
            }
            counts[0] = count(use.count)
            holdings[use.limit] = Holding(range: usage.hashRange, counts: counts, wants: use.wants)
            holdings[use.limit]?.isPartial = use.count == Self.partialCount
        }
        for limit in limits where limit.countsBytes { holdings[limit.id]?.counts[0] = count(usage.storedByteCount) }
        for ceiling in usage.ceilings { holdings[ceiling.limit]?.ceilings[ceiling.key] = count(ceiling.count) }
        let handovers = Dictionary(grouping: usage.handovers, by: \.type)
        for limit in limits where !handovers.isEmpty {
            for handover in limit.type.flatMap({ handovers[$0] }) ?? [] {
                for key in [0, handover.key] { holdings[limit.id]?.handovers.add(1, to: key) }
            }
        }
        (account.usage, account.holdings) = (usage, holdings)
        account.usage.limits = []
    }

    private var hasAllShards: Bool {
        let ranges = accounts.map(\.usage.hashRange)
        return ranges.first?.isHome == true && ranges.last?.next == nil
            && zip(ranges, ranges.dropFirst()).allSatisfy { $0.next == $1.first }
    }

    /// Nil: a shard does not have the limit yet, still counts its runs, or has more keys to report.
    private func divide(_ limit: SharedLimit, now: Nanoseconds) -> LimitDivision? {
        var holdings: [Holding] = []
        for account in accounts {
            guard var holding = account.holdings[limit.id], !holding.isPartial else { return nil }
            holding.isSilent = now > account.heardAt + .milliseconds(Self.silenceMillisecondsMax)
            holdings.append(holding)
        }
        return LimitDivision(
            count: limit.count, countPerKey: limit.countPerKey, takesTurns: limit.settings != nil, among: holdings)
    }

    private func hasHeard(of handover: SlotHandover) -> Bool {
        accounts.contains {
            $0.usage.hashRange.contains(handover.receiverHash) && $0.usage.knownIndex >= handover.knownIndex
        }
    }
}

extension SharedLimit {
    /// The workflow type, as handovers name it.
    fileprivate var type: UInt64? { settings.flatMap { $0.kind == .admission ? Self.hash(of: $0.name) : nil } }
}
