import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralRouter
import RaftoralWorkflows

/// On the leader of a shard, for one term and range: reports to the home, and proposes the ceilings that it answers.
///
/// It takes one step at a time. After any doubt it begins a new series of reports with an entry that voids all earlier answers.
final class UsageReporter {
    /// Queues and keys for which a group asks the home of a namespace for slots at once. Further ones take turns.
    private static let wantCountMax = 2_048
    /// Unchanged keys whose counts a group reports to the home of a namespace at once. Further ones follow in the next reports.
    private static let reportedKeyCountMax = 20_000
    private static let pauseMilliseconds: UInt64 = 10
    /// A new leader of the home learns of an idle shard only by these reports.
    private static let heartbeatMilliseconds: UInt64 = 1_000
    private static let retryMilliseconds: UInt64 = 200
    private static let timeoutMilliseconds: UInt64 = 5_000
    /// A call that has not tried again for so long wants no slot any more.
    private static let callMemoryMilliseconds: UInt64 = 1_500

    private let namespace: Namespace
    private let dispatcher: TaskDispatcher
    private let group: any Group
    private weak var router: Router?
    /// At the end of its term it ends this reporter.
    private let job: LeaderJob
    private let range: HashRange
    private let notes = UsageNotes()
    /// The ledger, the series and the number of the next report. The ledger 0 only asks for the id of the present one.
    private var header = ShardUsage()
    private var last = ShardUsage()
    private var unreported: [SlotCounts.Name] = []
    private var isBusy = false
    private var reportAt: Nanoseconds = 0
    private var releaseCount: UInt64 = 0

    init(_ namespace: Namespace, _ dispatcher: TaskDispatcher, _ router: Router?, _ job: LeaderJob) {
        (self.namespace, self.dispatcher, self.router, group) = (namespace, dispatcher, router, dispatcher.group)
        (self.job, range, namespace.usageNotes) = (job, namespace.range, notes)
    }

    var isCurrent: Bool {
        job.leads && namespace.usageNotes === notes && namespace.range == range
            && dispatcher.engine.namespaces[number: namespace.number] === namespace
    }

    func end() { namespace.usageNotes = nil }

    func prompt() {
        reportAt = 0
        report()
    }

    /// The changes of the next moment join the same report.
    func reportSoon() { if !isBusy { pause(Self.pauseMilliseconds) } }

    func report() {
        guard !isBusy, isCurrent else { return }
        if notes.changedKeys == nil { (header, notes.changedKeys) = (ShardUsage(), []) }
        let usage = header.ledger == 0 ? header : survey()
        guard usage.sequence == 0 || dispatcher.now >= reportAt || hasNews(usage) else { return }
        (isBusy, last, reportAt) = (true, usage, dispatcher.now + .milliseconds(Self.heartbeatMilliseconds))
        for place in last.limits.indices { (last.limits[place].keys, last.limits[place].keyCounts) = ([], []) }
        router?.callGroup(
            .shardOfNumber(namespace.number, hash: 0),
            ReportUsageRequest(namespaceNumber: namespace.number, usage: usage.encoded()),
            timeout: .milliseconds(Self.timeoutMilliseconds), keepsTime: false
        ) { [self] result in
            guard isCurrent, let grant = try? ShardGrant(decoding: result.get().grant) else { return fail() }
            if grant.isAccepted { take(grant) } else { beginSeries(for: grant.ledger) }
        }
    }

    private func hasNews(_ usage: ShardUsage) -> Bool {
        usage.limits != last.limits || usage.ceilings != last.ceilings || usage.handovers != last.handovers
            || isNews(byteCount: usage.storedByteCount)
    }

    /// Nearly every entry adds bytes, so reports become frequent only near the ceiling.
    private func isNews(byteCount: Int64) -> Bool {
        guard namespace.record[.storedBytes] > 0 else { return false }
        let growth = byteCount - last.storedByteCount
        return namespace.isFull ? growth < 0 : abs(growth) > max(0, namespace.byteCeiling - byteCount) / 4
    }

    private func pause(_ milliseconds: UInt64) {
        // A split that is aborted at once makes this reporter current again.
        isBusy = isCurrent
        guard isBusy else { return }
        _ = group.node.clock.schedule(after: .milliseconds(milliseconds)) { [weak self] in
            self?.isBusy = false
            self?.report()
        }
    }

    private func fail() {
        header = ShardUsage()
        pause(Self.retryMilliseconds)
    }

    private func propose(_ command: ExecutionCommand.Allot, then body: @escaping () -> Void) {
        group.propose(.allot(command), in: namespace.name) { [self] result in
            guard case .success(.done) = result else { return fail() }
            body()
            pause(Self.pauseMilliseconds)
        }
    }

    private var changedIndex: LogIndex { namespace.record.allotment?.changedIndex ?? 0 }

    private func beginSeries(for ledger: UInt64) {
        propose(.init(hashRange: range)) { [self] in
            (header, last) = (ShardUsage(ledger: ledger, startedIndex: changedIndex, hashRange: range), ShardUsage())
        }
    }

    private func take(_ grant: ShardGrant) {
        header.sequence += 1
        let full = Dictionary(grouping: grant.fullKeys, by: \.limit)
        for limit in namespace.sharedLimits where limit.countPerKey != nil {
            QueueWants(of: limit, in: namespace, dispatcher).follow(
                fullKeys: Set(full[limit.id]?.map(\.key) ?? []),
                hasReleases: grant.releaseCount != releaseCount)
        }
        releaseCount = grant.releaseCount
        guard grant.ceilings != namespace.ceilings || !grant.endedHandovers.isEmpty
        else { return pause(Self.pauseMilliseconds) }
        let command = ExecutionCommand.Allot(
            changedIndex: changedIndex, hashRange: range, ceilings: grant.ceilings,
            endedHandovers: grant.endedHandovers, storedByteCount: namespace.ownByteCount)
        // A restore must not find a slot here that another shard has released only later.
        guard group.logMilliseconds < grant.logMilliseconds else { return propose(command) {} }
        group.reach(grant.logMilliseconds) { [self] result in
            if case .success = result { propose(command) {} } else { fail() }
        }
    }

    // MARK: - Reports

    private func survey() -> ShardUsage {
        var usage = header
        (usage.knownIndex, usage.logMilliseconds) = (group.appliedIndex, group.newestMilliseconds)
        (usage.ceilings, usage.handovers) = (namespace.ceilings, namespace.handovers)
        usage.storedByteCount = namespace.ownByteCount
        let limits = namespace.sharedLimits.filter { $0.settings?.countingIndex ?? 0 == 0 }
        let (keys, wants) = (takeKeys(of: limits), wants(of: limits))
        usage.limits = limits.map { limit in
            let count = limit.countsBytes ? 0 : namespace.runningCount
            var use = LimitUse(limit: limit.id, count: Int64(count), wants: wants[limit.id] ?? [])
            guard let settings = limit.settings else { return use }
            let whole = SlotCounts.Name(isOfRuns: settings.kind == .admission, queue: settings.name)
            use.count = Int64(namespace.slotCounts[whole])
            if limit.countPerKey != nil, !unreported.isEmpty { use.count = UsageLedger.partialCount }
            for key in limit.countPerKey == nil ? [] : keys[whole]?.ordered() ?? [] {
                let name = SlotCounts.Name(isOfRuns: whole.isOfRuns, queue: settings.name, key: key.text)
                use.keys.append(SharedLimit.hash(of: key.text))
                use.keyCounts.append(UInt64(clamping: namespace.slotCounts[name]))
            }
            return use
        }
        return usage
    }

    /// The keys whose counts the home may not know, by their queues.
    private func takeKeys(of limits: [SharedLimit]) -> [SlotCounts.Name: [UTF8Key]] {
        var (names, known) = (notes.changedKeys ?? [], Set(last.limits.map(\.limit)))
        notes.changedKeys = []
        if limits.contains(where: { $0.countPerKey != nil && known.insert($0.id).inserted }) {
            unreported = namespace.slotCounts.names
        }
        names.formUnion(unreported.suffix(Self.reportedKeyCountMax))
        if unreported.count > Self.reportedKeyCountMax {
            unreported.removeLast(Self.reportedKeyCountMax)
        } else {
            unreported = []
        }
        var keys: [SlotCounts.Name: [UTF8Key]] = [:]
        for name in names {
            if let key = name.key {
                keys[.init(isOfRuns: name.isOfRuns, queue: name.queue.text), default: []].append(key)
            }
        }
        return keys
    }

    private func wants(of limits: [SharedLimit]) -> [UInt64: [SlotWant]] {
        let now = dispatcher.now
        var all = limits.flatMap { limit in QueueWants(of: limit, in: namespace, dispatcher).all.map { (limit.id, $0) }
        }
        if all.count > Self.wantCountMax {
            // They change slowly enough for a slot to come from another shard.
            let first = Int(now / .milliseconds(Self.heartbeatMilliseconds)) * Self.wantCountMax % all.count
            all = Array((all[first...] + all[..<first]).prefix(Self.wantCountMax))
        }
        notes.wants.removeAll { now > ($0.last ?? now) + .milliseconds(Self.callMemoryMilliseconds) }
        notes.wants = notes.wants.map { ($0.limit, $0.key, $0.first ?? group.milliseconds, $0.last ?? now) }
        all += notes.wants.map { ($0.limit, SlotWant(key: $0.key, count: 1, waitingMilliseconds: $0.first ?? 0)) }
        // The home compares the ages of all shards, so they go by the logs. Whole seconds make no news with each entry.
        for place in all.indices where all[place].1.waitingMilliseconds > 0 {
            all[place].1.waitingMilliseconds += group.leadMilliseconds / 1_000 * 1_000
        }
        return Dictionary(grouping: all, by: \.0).mapValues { $0.map(\.1) }
    }
}
