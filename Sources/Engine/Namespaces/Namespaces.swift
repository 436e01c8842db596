import RaftoralBase
import RaftoralEngineMessages

/// Workflows with ids, task queues, search attributes and a retention of their own.
public final class Namespace {
    public typealias Number = UInt32

    /// The replicated part.
    public internal(set) var record: NamespaceRecord
    public internal(set) var isDeleted = false
    public internal(set) var runningCount = 0
    /// No ended run of this node's store or cache has ended earlier; nil when there is none.
    var oldestEndMilliseconds: Int64?
    /// The oldest end that the last batch with deletions has not seen. That of an imported run may be older than all others.
    var oldestUnseenEndMilliseconds = Int64.max

    package internal(set) var slotCounts = SlotCounts()
    /// Nil while the namespace has no deployments and no pinned runs.
    package internal(set) var deployments: Deployments?
    /// Cached size of `record.queues`.
    var settingsByteCount = 0
    /// The size of the histories in this node's store and cache. It is not replicated.
    package internal(set) var storedByteCount: Int64 = 0

    // These are cached from `record.limits`. A quota of 0 is none, and nil stands for the default limits.
    package fileprivate(set) var callsPerSecondMax = 0
    fileprivate(set) var runningCountMax = 0
    fileprivate(set) var storedByteCountMax: Int64 = 0
    package fileprivate(set) var runLimits: RunLimits?

    /// Cached from `record.coldStorage`. While it holds, time expires no run: only `ExpireRuns` does.
    package fileprivate(set) var exportsRuns: Bool

    init(_ record: NamespaceRecord) {
        self.record = record
        exportsRuns = record.coldStorage?.isOn == true
    }

    public var number: Number { record.number }
    public var name: String { record.name }

    /// Runs that ended before this time count as absent, whether or not the store has deleted them yet.
    public func expiry(at milliseconds: Int64) -> Int64 {
        let retention = exportsRuns ? 0 : record.retentionMilliseconds
        return max(record.expiredMilliseconds, retention > 0 ? milliseconds &- retention : 0)
    }

    /// When the store has a reason to delete runs. Those that expire meanwhile go with the first one.
    fileprivate var purgeMilliseconds: Int64? {
        guard let oldest = oldestEndMilliseconds else { return nil }
        if oldest < record.expiredMilliseconds { return 0 }
        let retention = record.retentionMilliseconds
        return retention > 0 && !exportsRuns ? oldest &+ retention &+ min(retention / 20 + 1, 60_000) : nil
    }
}

/// The namespaces of a group.
public final class Namespaces {
    /// Namespaces of a cluster.
    static let countMax = 10_000
    /// The description, the address and the data of one namespace.
    static let textByteCountMax = 8 << 10

    public let standard = Namespace(NamespaceRecord(name: defaultNamespace))
    private var byName: [UTF8Key: Namespace] = [:]
    private var byNumber: [Namespace.Number: Namespace] = [:]
    private(set) var highestNumber: Namespace.Number = 0
    /// The namespaces that have changed since the last batch.
    var changed: Set<Namespace.Number> = []
    /// False saves the leader from looking for limits whose runs are being counted. Not replicated.
    package var mayBeCounting = true
    /// The earliest time at which a namespace has runs to delete.
    package private(set) var purgeMilliseconds: Int64?
    /// The namespaces for which an admin has set a quota or a limit, in the order of their numbers.
    package private(set) var limited: [Namespace] = []

    init() { insert(standard) }

    /// The empty name is that of the default namespace.
    public subscript(name: String) -> Namespace? {
        name.isEmpty || name.isExactly(defaultNamespace) ? standard : byName[UTF8Key(name)]
    }

    public subscript(number number: Namespace.Number) -> Namespace? { number == 0 ? standard : byNumber[number] }

    /// In the order of their numbers.
    public var all: [Namespace] { byNumber.values.ordered { $0.number < $1.number } }

    /// Those with cold storage, in the order of their numbers.
    package var exporting: [Namespace] { byNumber.values.filter(\.exportsRuns).ordered { $0.number < $1.number } }

    /// Those with an unfinished import, in the order of their numbers.
    package var importing: [Namespace] {
        byNumber.values.filter { $0.record.journal?.isUnfinished == true }.ordered { $0.number < $1.number }
    }

    private func insert(_ namespace: Namespace) {
        byName[UTF8Key(namespace.name)] = namespace
        byNumber[namespace.number] = namespace
    }

    func restore(_ records: [NamespaceRecord], highestNumber: Namespace.Number) {
        self.highestNumber = highestNumber
        for record in records { if record.number == 0 { standard.record = record } else { insert(Namespace(record)) } }
        standard.exportsRuns = standard.record.coldStorage?.isOn == true
        for namespace in byNumber.values {
            namespace.settingsByteCount = namespace.record.queues.reduce(0) { $0 + $1.encoded().count }
        }
        for namespace in all where !namespace.record.limits.isEmpty { didSetLimits(of: namespace) }
    }

    func didSetLimits(of namespace: Namespace) {
        let (record, limits) = (namespace.record, RunLimits(of: namespace.record))
        namespace.callsPerSecondMax = Int(record[.callsPerSecond])
        namespace.runningCountMax = Int(record[.running])
        namespace.storedByteCountMax = record[.storedBytes]
        namespace.runLimits = limits == RunLimits.standard ? nil : limits
        let place = limited.partitioningIndex { $0.number >= record.number }
        if place < limited.count, limited[place] === namespace { limited.remove(at: place) }
        if !record.limits.isEmpty { limited.insert(namespace, at: place) }
    }

    func register(_ record: NamespaceRecord) throws(ExecutionRejection) {
        guard self[record.name] == nil else { throw .namespaceExists(record.name) }
        guard byNumber.count < Self.countMax, highestNumber < RunSection.highestNamespace else {
            throw .precondition(
                "the cluster has \(byNumber.count) namespaces, which is all that it may have: delete one")
        }
        var record = try Self.checked(record)
        highestNumber += 1
        (record.number, record.queues, record.limits) = (highestNumber, [], [:])
        insert(Namespace(record))
        changed.insert(record.number)
    }

    func update(_ namespace: Namespace, _ update: ExecutionCommand.UpdateNamespace, at milliseconds: Int64)
        throws(ExecutionRejection)
    {
        var record = namespace.record
        if !update.description.isEmpty { record.description = update.description }
        if !update.ownerEmail.isEmpty { record.ownerEmail = update.ownerEmail }
        record.data.merge(update.data) { $1 }
        if update.deprecates {
            guard namespace !== standard else { throw .precondition("the namespace 'default' cannot be deprecated") }
            record.isDeprecated = true
        }
        if update.retentionMilliseconds != 0 || update.coldStorage != nil {
            // Neither a longer retention nor cold storage brings anything back.
            record.expiredMilliseconds = namespace.expiry(at: milliseconds)
            try record.changeColdStorage(to: update.coldStorage)
        }
        if update.retentionMilliseconds != 0 { record.retentionMilliseconds = max(0, update.retentionMilliseconds) }
        namespace.record = try Self.checked(record)
        namespace.exportsRuns = record.coldStorage?.isOn == true
        changed.insert(record.number)
        schedulePurge()
    }

    private static func checked(_ record: NamespaceRecord) throws(ExecutionRejection) -> NamespaceRecord {
        let texts = [record.description, record.ownerEmail] + record.data.flatMap { [$0.key, $0.value] }
        guard texts.reduce(0, { $0 + 8 + $1.utf8.count }) <= textByteCountMax else {
            throw .invalid("the description, owner and data of a namespace may have \(textByteCountMax) bytes together")
        }
        return record
    }

    func remove(_ namespace: Namespace) {
        namespace.isDeleted = true
        limited.removeAll { $0 === namespace }
        (byName[UTF8Key(namespace.name)], byNumber[namespace.number]) = (nil, nil)
        changed.insert(namespace.number)
        schedulePurge()
    }

    // MARK: - Retention

    func didEnd(in namespace: Namespace, at milliseconds: Int64) {
        namespace.oldestUnseenEndMilliseconds = min(namespace.oldestUnseenEndMilliseconds, milliseconds)
        guard milliseconds < namespace.oldestEndMilliseconds ?? .max else { return }
        namespace.oldestEndMilliseconds = milliseconds
        if let time = namespace.purgeMilliseconds { purgeMilliseconds = min(time, purgeMilliseconds ?? .max) }
    }

    /// - Parameter oldestEnds: of the ended runs that the store has left; nil where it has none.
    package func didPurge(leaving oldestEnds: [Namespace.Number: Int64?]) {
        guard !oldestEnds.isEmpty else { return }
        for (number, oldest) in oldestEnds {
            guard let namespace = self[number: number] else { continue }
            let end = min(oldest ?? .max, namespace.oldestUnseenEndMilliseconds)
            namespace.oldestEndMilliseconds = end == .max ? nil : end
        }
        schedulePurge()
    }

    /// For a batch that has all changed runs: the namespaces that have expired runs, and the time before which these ended.
    package func expiries(at milliseconds: Int64) -> [(namespace: Namespace.Number, milliseconds: Int64)] {
        guard purgeMilliseconds != nil else { return [] }
        return all.filter { $0.oldestEndMilliseconds ?? .max < $0.expiry(at: milliseconds) }.map {
            $0.oldestUnseenEndMilliseconds = .max
            return ($0.number, $0.expiry(at: milliseconds))
        }
    }

    func schedulePurge() { purgeMilliseconds = byNumber.values.compactMap(\.purgeMilliseconds).min() }
}

extension ExecutionMachine {
    /// The search attributes of the namespace of the entry that is being applied.
    public var searchAttributes: SearchAttributeTypes {
        get { scope.record.searchAttributes }
        set {
            scope.record.searchAttributes = newValue
            namespaces.changed.insert(scope.number)
        }
    }

    package func mayDelete(_ namespace: Namespace) -> Bool {
        namespace !== namespaces.standard && (try? endpoints.requireNoTarget(in: namespace)) != nil
    }

    /// Whether entries and callers can find the run at this time. One that has messages for others stays until they are delivered.
    package func exists(_ run: Execution, at milliseconds: Int64) -> Bool {
        exists(run, in: run.namespace, at: milliseconds)
    }

    package func exists(_ run: Execution, in namespace: Namespace?, at milliseconds: Int64) -> Bool {
        guard let namespace, !namespace.isDeleted else { return false }
        if run.isRunning { return true }
        let isRetained = !run.state.isDeleted && run.state.closedMilliseconds >= namespace.expiry(at: milliseconds)
        return isRetained || run.state.hasWorkAfterEnd
    }

    /// When the leader has to propose an entry, if only to tell the time: on an idle cluster nothing else may come.
    public var housekeepingMilliseconds: Int64? {
        guard let purge = namespaces.purgeMilliseconds else { return resetPieces.expiresMilliseconds }
        return min(
            max(purge, newestMilliseconds &+ Self.purgeIntervalMilliseconds), resetPieces.expiresMilliseconds ?? .max)
    }

    /// The least time between two log entries, or two batches of the state store, whose only purpose is to delete expired runs.
    package static let purgeIntervalMilliseconds: Int64 = 500
}
