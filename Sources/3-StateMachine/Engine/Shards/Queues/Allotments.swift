import RaftoralBase
import RaftoralEngineMessages

/// A limit of a spread namespace, or its quota of running workflows or of bytes. A shard uses it up to the ceilings that the home has granted.
package struct SharedLimit {
    /// A tightened limit has another id, which voids the old ceilings in each shard as soon as it has the setting.
    package let id: UInt64
    package let count: Int?
    package let countPerKey: Int?
    /// It is nil for a quota.
    package let settings: QueueSettings?
    package private(set) var countsBytes = false

    package init(_ settings: QueueSettings) {
        id = Self.hash(of: settings.name, seed: settings.limitEdition << 8 | UInt64(clamping: settings.kind.rawValue))
        (count, countPerKey, self.settings) = (settings.limit, settings.limitPerKey, settings)
    }

    init(quotaOf namespace: Namespace) {
        (id, count, countPerKey, settings) = (namespace.record.quotaEdition, namespace.runningCountMax, nil, nil)
    }

    init(bytesOf namespace: Namespace) {
        (id, count) = (~namespace.record.quotaEdition, Int(namespace.storedByteCountMax))
        (countPerKey, settings, countsBytes) = (nil, nil, true)
    }

    /// It is never 0, which stands for the whole limit.
    package static func hash(of name: String, seed: UInt64 = 0) -> UInt64 {
        var hash = StableHash()
        hash.add(seed)
        hash.add(name)
        return max(1, hash.mixed)
    }
}

/// What the leader of a shard has yet to tell the home. `apply` writes it, and never depends on it.
package final class UsageNotes {
    /// Limits and keys of a spread namespace for which refused calls ask the home for a slot, in one group.
    private static let wantCountMax = 256

    /// The keys whose counts have changed. It is nil when all have to be reported.
    package var changedKeys: Set<SlotCounts.Name>?
    /// The limits and keys for which calls wait. The leader fills in the times of their first and last attempts.
    package var wants: [(limit: UInt64, key: UInt64, first: Int64?, last: Nanoseconds?)] = []

    package init() {}

    func didChange(_ slot: Slot, isOfRuns: Bool) {
        changedKeys?.insert(.init(isOfRuns: isOfRuns, queue: slot.queue, key: slot.key))
        if changedKeys?.count ?? 0 > SlotCounts.nameCountMax { changedKeys = nil }
    }

    fileprivate func didAsk(for limit: UInt64, key: UInt64, waits: Bool) {
        let first = wants.first { $0.limit == limit && $0.key == key }?.first
        wants.removeAll { $0.limit == limit && $0.key == key }
        if waits, wants.count < Self.wantCountMax { wants.append((limit, key, first, nil)) }
    }
}

extension Namespace {
    package var sharedLimits: [SharedLimit] {
        (runningCountMax > 0 ? [SharedLimit(quotaOf: self)] : [])
            + (storedByteCountMax > 0 ? [SharedLimit(bytesOf: self)] : [])
            + record.queues.filter(\.isLimited).map { SharedLimit($0) }
    }

    /// Both sides of a halving begin without any.
    package var ceilings: [SlotCeiling] { record.allotment.flatMap { $0.hashRange == range ? $0.ceilings : nil } ?? [] }
    package var handovers: [SlotHandover] { record.allotment?.handovers ?? [] }

    /// The only shard has the whole limit, and can get no more.
    func ceiling(of limit: SharedLimit, key: UInt64 = 0) -> SlotCeiling {
        guard isSpread else { return SlotCeiling(count: Int64(limit.count ?? 0), isReached: true) }
        let all = ceilings
        let place = all.partitioningIndex { ($0.limit, $0.key) >= (limit.id, key) }
        return place < all.count && all[place].limit == limit.id && all[place].key == key ? all[place] : SlotCeiling()
    }

    /// After a change of the quotas, a call waits for the home's answer instead of being refused by the former one.
    func forgetReachedLimits() {
        for place in ceilings.indices { record.allotment?.ceilings[place].isReached = false }
    }

    /// Whether one more may run. The parameters are those of `SlotCounts.hasRoom`.
    package func hasRoom(_ settings: QueueSettings, key: String?, promised: Int = 0) -> Bool {
        guard slotCounts.hasRoom(settings, key: key, promised: promised) else { return false }
        guard isSpread, (key == nil ? settings.limit : settings.limitPerKey) != nil else { return true }
        let (isOfRuns, hash) = (settings.kind == .admission, key.map { SharedLimit.hash(of: $0) } ?? 0)
        var count = slotCounts[.init(isOfRuns: isOfRuns, queue: settings.name, key: key)] + promised
        if isOfRuns, !handovers.isEmpty {
            let type = SharedLimit.hash(of: settings.name)
            count += handovers.count { $0.type == type && (key == nil || $0.key == hash) }
        }
        return count < ceiling(of: SharedLimit(settings), key: hash).count
    }

    func hasRoom(_ settings: QueueSettings, for slot: Slot) -> Bool {
        hasRoom(settings, key: nil) && hasRoom(settings, key: slot.key)
    }

    /// For a call that cannot wait in a queue. Throws if this shard lacks a slot that the home may yet grant.
    func ask(for limit: SharedLimit, key: String = "", hasRoom: Bool) throws(ExecutionRejection) {
        let key = limit.countPerKey == nil ? 0 : SharedLimit.hash(of: key)
        let waits = !hasRoom && !ceiling(of: limit).isReached && !ceiling(of: limit, key: key).isReached
        usageNotes?.didAsk(for: limit.id, key: key, waits: waits)
        if waits { throw .awaitsRoom }
    }

    func count(_ count: Int, for slot: Slot, isOfRuns: Bool) {
        slotCounts.add(count, to: slot, isOfRuns: isOfRuns)
        usageNotes?.didChange(slot, isOfRuns: isOfRuns)
    }

    /// A tighter limit voids the ceilings of all shards.
    func renewEdition(of new: inout QueueSettings, after old: QueueSettings, _ change: borrowing Change) {
        if isSpread, new.isTighter(than: old) { new.limitEdition = change.index.rawValue }
    }

    /// Takes the reported size, or prepares the ceilings for the new quotas.
    func prepare(for command: ExecutionCommand.LimitNamespace, _ change: borrowing Change) {
        func tightens(_ quota: NamespaceLimit) -> Bool {
            guard let value = command.limits[quota.rawValue], value > 0 else { return false }
            return record[quota] == 0 || value < record[quota]
        }
        if !isSpread || command.limits.isEmpty {
            record.reportedByteCount = command.storedByteCount
        } else if tightens(.running) || tightens(.storedBytes) {
            record.quotaEdition = change.index.rawValue
        } else {
            forgetReachedLimits()
        }
    }
}

extension ExecutionRejection {
    /// The same command may succeed in a moment.
    package static var awaitsRoom: Self { .exhausted(awaitedRoom) }

    package static let awaitedRoom =
        "this group waits for its share of the namespace's quota or limit: try again, and see 'raftoral status' if it lasts"
}

extension ExecutionCommand.Allot: RunlessCommand {
    static var requiredLevel: UInt32 { Version.correctionsLevel }
    var traits: CommandTraits { .freesSpace }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        let namespace = engine.scope
        guard namespace.isSpread, hashRange == namespace.range,
            changedIndex == 0 || changedIndex == namespace.record.allotment?.changedIndex
        else { throw .outdated }
        let old = namespace.ceilings
        namespace.record.allotment = Allotment(
            changedIndex: change.index, hashRange: hashRange, ceilings: changedIndex == 0 ? old : ceilings,
            handovers: namespace.handovers.filter { !endedHandovers.contains($0) })
        engine.namespaces.changed.insert(namespace.number)
        guard changedIndex > 0 else { return .done }
        namespace.record.reportedByteCount = storedByteCount
        let (before, after) = (Dictionary(grouping: old, by: \.limit), Dictionary(grouping: ceilings, by: \.limit))
        for limit in namespace.sharedLimits where before[limit.id] != after[limit.id] || !endedHandovers.isEmpty {
            if let queue = limit.settings {
                change.effects.append(.queueChanged(namespace.number, queue.kind, queue.name))
            }
        }
        return .done
    }
}
