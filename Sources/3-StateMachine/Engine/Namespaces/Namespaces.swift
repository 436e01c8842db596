import RaftoralBase
import RaftoralEngineMessages

/// Workflows with ids, task queues, search attributes and a retention of their own.
public final class Namespace {
    public typealias Number = UInt32

    /// The replicated part.
    public internal(set) var record: NamespaceRecord
    /// It was deleted, or has moved to another group.
    public internal(set) var isDeleted = false
    /// False once it is deleted, and while a split has frozen it. The group leaves its runs alone then.
    package fileprivate(set) var isOwned = true
    public internal(set) var runningCount = 0
    /// No ended run of this node's store or cache has ended earlier, unless it has work left; nil when there is none.
    var oldestEndMilliseconds: Int64?
    /// The oldest end that the last batch with deletions has not seen. That of an imported run may be older than all others.
    var oldestUnseenEndMilliseconds = Int64.max

    package internal(set) var slotCounts = SlotCounts()
    package internal(set) var keyLines = KeyLines()
    /// Only the leader of a shard with limits has them. They are not replicated.
    package var usageNotes: UsageNotes?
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
    /// Cached from `Namespaces.jumps`.
    package fileprivate(set) var jumps = TimeJumps()

    init(_ record: NamespaceRecord) {
        self.record = record
        exportsRuns = record.coldStorage?.isOn == true
    }

    public var number: Number { record.number }
    public var name: String { record.name }
    package var isFrozen: Bool { !isOwned && !isDeleted }

    /// Runs that ended before this time count as absent, whether or not the store has deleted them yet.
    public func expiry(at milliseconds: Int64) -> Int64 {
        let retention = exportsRuns ? 0 : record.retentionMilliseconds
        return max(record.expiredMilliseconds, retention > 0 ? jumps.time(retention, before: milliseconds) : 0)
    }

    /// When the store has a reason to delete runs. Those that expire meanwhile go with the first one.
    fileprivate var purgeMilliseconds: Int64? {
        guard let oldest = oldestEndMilliseconds else { return nil }
        if oldest < record.expiredMilliseconds { return 0 }
        let retention = record.retentionMilliseconds
        return retention > 0 && !exportsRuns
            ? jumps.end(of: retention &+ min(retention / 20 + 1, 60_000), since: oldest) : nil
    }
}

/// The namespaces of a group. Lookups and lists have only those that it owns, unless they say otherwise.
public final class Namespaces {
    /// Namespaces of a cluster.
    static let countMax = 10_000
    /// The description, the address and the data of one namespace.
    static let textByteCountMax = 8 << 10

    /// The namespace `default`. In a group that does not have it, it is empty and counts as deleted.
    public let standard = Namespace(NamespaceRecord(name: defaultNamespace))
    private var byName: [UTF8Key: Namespace] = [:]
    private var byNumber: [Namespace.Number: Namespace] = [:]
    private var frozen: [Namespace.Number: Namespace] = [:]
    private var frozenNames: Set<UTF8Key> = []
    package internal(set) var stubs = NamespaceStubs()
    package internal(set) var highestNumber: Namespace.Number = 0
    /// The namespaces that have changed since the last batch.
    var changed: Set<Namespace.Number> = []
    /// Grows when the settings of a spread namespace change at its home. Not replicated.
    package internal(set) var settingsChangeCount = 0
    /// False saves the leader from looking for limits whose runs are being counted. Not replicated.
    package var mayBeCounting = true
    /// No other namespace has a free key that a call waits for. Not replicated.
    var withFreeKeys: Set<Namespace.Number> = []
    /// The earliest time at which a namespace has runs to delete.
    package private(set) var purgeMilliseconds: Int64?
    /// The time by which a batch is to delete the calls that have expired since the last one.
    private var callPurgeMilliseconds: Int64?
    /// The namespaces for which an admin has set a quota or a limit, in the order of their numbers.
    package private(set) var limited: [Namespace] = []
    package internal(set) var jumps = TimeJumps() {
        didSet {
            for namespace in held { namespace.jumps = jumps }
            schedulePurge()
        }
    }

    init(hasDefault: Bool = true) { if hasDefault { insert(standard) } else { discard(standard) } }

    /// The empty name is that of the default namespace.
    public subscript(name: String) -> Namespace? {
        name.isEmpty || name.isExactly(defaultNamespace) ? self[number: 0] : byName[UTF8Key(name)]
    }

    public subscript(number number: Namespace.Number) -> Namespace? {
        number != 0 ? byNumber[number] : standard.isOwned ? standard : nil
    }

    /// Also finds a frozen namespace, whose state the group has to keep.
    package subscript(held number: Namespace.Number) -> Namespace? { self[number: number] ?? frozen[number] }

    /// The owned and the frozen ones, in the order of their numbers.
    package var held: [Namespace] { (Array(byNumber.values) + frozen.values).ordered { $0.number < $1.number } }

    /// The stubs, and the records of those without one, in the order of their numbers. In group 1 these are all namespaces of the cluster.
    package var registered: [NamespaceRecord] {
        (held.map(\.record).filter { stubs[number: $0.number] == nil } + stubs.all).ordered { $0.number < $1.number }
    }

    /// Only in group 1 does `unknown` mean that the cluster has no such namespace.
    package func standing(of name: String) -> NamespaceStanding {
        if self[name] != nil { return .owned }
        if frozenNames.contains(UTF8Key(name.isEmpty ? defaultNamespace : name)) { return .frozen }
        return name.isEmpty || name.isExactly(defaultNamespace) || stubs[name] != nil ? .elsewhere : .unknown
    }

    package func standing(of number: Namespace.Number) -> NamespaceStanding {
        if let namespace = self[held: number] { return namespace.isOwned ? .owned : .frozen }
        return number == 0 || stubs[number: number] != nil ? .elsewhere : .unknown
    }

    /// In the order of their numbers.
    public var all: [Namespace] { byNumber.values.ordered { $0.number < $1.number } }

    /// Those with cold storage, in the order of their numbers.
    package var exporting: [Namespace] { byNumber.values.filter(\.exportsRuns).ordered { $0.number < $1.number } }

    /// Those with an unfinished import, in the order of their numbers.
    package var importing: [Namespace] {
        byNumber.values.filter { $0.record.journal?.isUnfinished == true }.ordered { $0.number < $1.number }
    }

    private func insert(_ namespace: Namespace) {
        (namespace.isOwned, namespace.isDeleted) = (true, false)
        namespace.jumps = jumps
        byName[UTF8Key(namespace.name)] = namespace
        byNumber[namespace.number] = namespace
    }

    func restore(_ records: [NamespaceRecord], highestNumber: Namespace.Number, hasDefault: Bool = true) {
        self.highestNumber = highestNumber
        if hasDefault { insert(standard) } else { discard(standard) }
        for record in records where !record.isStub {
            if record.number == 0 { standard.record = record } else { insert(Namespace(record)) }
        }
        for record in records where record.isStub { stubs.put(record) }
        stubs.changed = []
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

    /// - Parameter groups: those that get a shard; none if this group gets the whole namespace.
    func register(_ record: NamespaceRecord, in groups: [GroupID] = [], above known: Namespace.Number = 0)
        throws(ExecutionRejection)
    {
        guard standing(of: record.name) == .unknown else { throw .namespaceExists(record.name) }
        let count = byNumber.count + frozen.count + stubs.count { self[held: $0] == nil }
        guard count < Self.countMax, max(highestNumber, known) < RunSection.highestNamespace else {
            throw .precondition(
                "the cluster has \(count) namespaces, which is all that it may have: delete one")
        }
        var record = try Self.checked(record)
        highestNumber = max(highestNumber, known) + 1
        (record.number, record.queues, record.limits) = (highestNumber, [], [:])
        (record.groupID, record.stubTask) = (groups.first ?? 0, groups.isEmpty ? .nothing : .creation)
        if groups.count > 1 {
            (record.shardGroupIDs, record.awaitedGroupIDs) = (groups, groups.filter { $0 != .firstWorkflows })
        }
        if record.isStub { stubs.put(record) }
        if groups.isEmpty || groups.contains(.firstWorkflows) { create(record, in: .firstWorkflows) }
    }

    private func create(_ stub: NamespaceRecord, in group: GroupID) {
        var record = stub
        (record.groupID, record.stubTask, record.awaitedGroupIDs) = (0, .nothing, [])
        record.hashRange = stub.firstShards.first { $0.group == group }?.range ?? stub.hashRange
        insert(Namespace(record))
        changed.insert(record.number)
    }

    /// Creates a namespace that group 1 has registered. A repetition must not bring back one that has been deleted or has moved.
    func adopt(_ stub: NamespaceRecord, in group: GroupID) {
        guard stub.number > highestNumber, stub.number <= RunSection.highestNamespace else { return }
        highestNumber = stub.number
        if standing(of: stub.name) == .unknown { create(stub, in: group) }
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
        replaceRecord(of: namespace, by: try Self.checked(record))
    }

    func replaceRecord(of namespace: Namespace, by record: NamespaceRecord) {
        namespace.record = record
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
        discard(namespace)
        limited.removeAll { $0 === namespace }
        changed.insert(namespace.number)
    }

    private func discard(_ namespace: Namespace) {
        disown(namespace)
        (namespace.isDeleted, frozen[namespace.number]) = (true, nil)
        frozenNames.remove(UTF8Key(namespace.name))
        // It stays the scope of entries without a namespace, and has to be the same after a restart.
        if namespace === standard { standard.record = NamespaceRecord(name: defaultNamespace) }
    }

    private func disown(_ namespace: Namespace) {
        namespace.isOwned = false
        (byName[UTF8Key(namespace.name)], byNumber[namespace.number]) = (nil, nil)
    }

    /// The id of `default`; nil if this group neither owns it nor has its stub.
    package var defaultID: String? { (self[number: 0]?.record ?? stubs[number: 0])?.id }

    func setDefaultID(_ id: String) {
        if standard.isOwned {
            standard.record.id = id
            changed.insert(standard.number)
        }
        if var stub = stubs[number: 0] {
            stub.id = id
            stubs.put(stub)
        }
    }

    // MARK: - Splits

    func freeze(_ numbers: [Namespace.Number]) {
        for namespace in numbers.compactMap({ byNumber[$0] }) {
            disown(namespace)
            frozen[namespace.number] = namespace
            frozenNames.insert(UTF8Key(namespace.name))
        }
        limited.removeAll { !$0.isOwned }
        schedulePurge()
    }

    func thaw() {
        for namespace in frozen.values { insert(namespace) }
        (frozen, frozenNames, mayBeCounting) = ([:], [], true)
        limited = all.filter { !$0.record.limits.isEmpty }
        schedulePurge()
    }

    // MARK: - Retention

    func didEnd(in namespace: Namespace, at milliseconds: Int64) {
        namespace.oldestUnseenEndMilliseconds = min(namespace.oldestUnseenEndMilliseconds, milliseconds)
        guard milliseconds < namespace.oldestEndMilliseconds ?? .max else { return }
        namespace.oldestEndMilliseconds = milliseconds
        if let time = namespace.purgeMilliseconds { purgeMilliseconds = min(time, purgeMilliseconds ?? .max) }
    }

    /// The store's search for expired runs may have passed this one while it had work.
    func didChange(ended run: Execution) {
        guard !run.state.hasWorkAfterEnd, !run.state.isDeleted, run.kind != .object, let namespace = run.namespace
        else { return }
        didEnd(in: namespace, at: run.state.closedMilliseconds)
    }

    func purgeCalls(by milliseconds: Int64) {
        callPurgeMilliseconds = min(milliseconds, callPurgeMilliseconds ?? .max)
        purgeMilliseconds = min(milliseconds, purgeMilliseconds ?? .max)
    }

    /// - Parameter oldestEnds: of the ended runs that the store has left; nil where it has none.
    package func didPurge(leaving oldestEnds: [Namespace.Number: Int64?]) {
        guard !oldestEnds.isEmpty else { return }
        for (number, oldest) in oldestEnds {
            guard let namespace = self[held: number] else { continue }
            let end = min(oldest ?? .max, namespace.oldestUnseenEndMilliseconds)
            namespace.oldestEndMilliseconds = end == .max ? nil : end
        }
        schedulePurge()
    }

    /// For a batch that has all changed runs: the namespaces that have expired runs, and the times at which these ended.
    package func expiries(at milliseconds: Int64) -> [(namespace: Namespace.Number, ends: Range<Int64>)] {
        if callPurgeMilliseconds.take() != nil { schedulePurge() }
        guard purgeMilliseconds != nil else { return [] }
        return all.filter { $0.oldestEndMilliseconds ?? .max < $0.expiry(at: milliseconds) }.map {
            $0.oldestUnseenEndMilliseconds = .max
            return ($0.number, ($0.oldestEndMilliseconds ?? 0)..<$0.expiry(at: milliseconds))
        }
    }

    func schedulePurge() {
        purgeMilliseconds = byNumber.values.compactMap(\.purgeMilliseconds).min()
        if let time = callPurgeMilliseconds { purgeCalls(by: time) }
    }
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
        namespace !== namespaces.standard && (try? endpoints.requireNoTarget(in: namespace.name)) != nil
    }

    /// Whether the caller has to ask again, or another group. Only group 1 can tell that the cluster has no such namespace.
    package func hasMoved(_ name: String) -> Bool { hasMoved(namespaces.standing(of: name)) }
    package func hasMoved(_ number: Namespace.Number) -> Bool { hasMoved(namespaces.standing(of: number)) }

    private func hasMoved(_ standing: NamespaceStanding) -> Bool {
        standing != .owned && (standing != .unknown || group != .firstWorkflows)
    }

    /// Whether entries and callers can find the run at this time. One that has messages for others stays until they are delivered.
    package func exists(_ run: Execution, at milliseconds: Int64) -> Bool {
        exists(run, in: run.namespace, at: milliseconds)
    }

    package func exists(_ run: Execution, in namespace: Namespace?, at milliseconds: Int64) -> Bool {
        guard let namespace, namespace.isOwned else { return false }
        return keeps(run, in: namespace, at: milliseconds)
    }

    /// Whether entries would find the run if a split had not frozen it.
    package func isFrozen(_ run: Execution) -> Bool {
        run.namespace.map { $0.isFrozen && keeps(run, in: $0, at: newestMilliseconds) } ?? false
    }

    @inline(__always)
    private func keeps(_ run: Execution, in namespace: Namespace, at milliseconds: Int64) -> Bool {
        if !namespace.owns(run.namespace == nil ? namespace.hash(of: run.request.workflowID) : run.workflowHash),
            !injectedBugs.contains(.findsStrays)
        {
            return false
        }
        if run.isRunning { return true }
        if run.kind == .object { return !run.state.isDeleted }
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
