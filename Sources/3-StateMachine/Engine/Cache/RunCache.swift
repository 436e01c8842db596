import RaftoralBase
import RaftoralEngineMessages

/// How a run is looked up, in the cache and in the state store.
package enum RunName: Hashable, Sendable {
    case index(LogIndex)
    /// The newest run of an id.
    case newest(RunSection, UTF8Key)
    case runID(UTF8Key)
    /// The Swift run that a request of Raftoral's own API has started.
    case request(Namespace.Number, UTF8Key)

    /// Callers choose only the texts, so the numbers need no keyed hash. `NumericIdentifier` explains this requirement.
    package func _rawHashValue(seed: Int) -> Int {
        switch self {
        case .index(let index): index.rawValue.mixed(seed: seed)
        case .runID(let id): id.mixed(seed: seed)
        case .newest(let number, let id), .request(let number, let id):
            UInt64(number).mixed(seed: id.mixed(seed: seed))
        }
    }
}

/// The runs that this node has in memory. Not replicated: cache and store together are the state at the applied index, because a
/// changed run stays until the store has it.
///
/// - Receivers are known beforehand. An entry delivers messages only to runs that follow from its command and from the
///   state of its own run. A receiver that `apply` discovered could be in one node's cache and not in another's.
///   Further hops take further entries.
/// - Expiry follows from the cluster's time. An ended run is absent as soon as the time of the newest entry has passed
///   its end plus the retention. A mark that the leader moves would need an entry for each namespace, again and again,
///   and would add nothing: all replicas agree on the time already. Each node deletes the rows when it suits it. An
///   idle leader proposes an entry only to advance the time.
/// - Swift runs that only wait are parked. The entry `park` records that a run needs no owner until its history grows.
///   Otherwise each start of a node, and each loss of one, would replay all its waiting runs.
/// - Each new command must name the runs that it reads (`Needs`). A miss inside `apply` breaks an invariant.
/// - The stores of two replicas differ in the expired rows that they still have. Every read must leave these out.
package final class RunCache {
    /// What the cache notes on each run.
    struct Entry {
        /// It has changed since the last batch was taken.
        fileprivate(set) var isChanged = false
        /// It was used since eviction last passed it.
        fileprivate var isUsed = true
        fileprivate var isQueued = false
        /// It was stored while all its steps waited for an operator, and has not changed since.
        fileprivate var isDormant = false
        /// The number of the last batch that has it.
        fileprivate var batch: UInt64 = 0
        fileprivate var byteCount = 0
    }

    private var byIndex: [LogIndex: Execution] = [:]
    private var byName: [RunName: Execution] = [:]
    /// Names that the store does not have either.
    private var absent: Set<RunName> = []
    /// The marks of workflow ids, as far as they are known. An absent name without an entry has none.
    private var marks: [RunName: IDMark] = [:]
    /// The marks that a fetch may miss, each with the number of the batch that writes it.
    private var recentMarks: [RunName: (mark: IDMark, batch: UInt64)] = [:]
    /// The runs that may leave, in the order in which eviction passes them.
    private var queue: Deque<Execution> = []
    private var changed: [Execution] = []
    /// The runs of the batch that is being written.
    private var written: [Execution] = []
    private var dormantCount = 0
    private var takenBatch: UInt64 = 0
    private var durableBatch: UInt64 = 0
    /// `durableBatch` when the fetch began that is under way. Its result may lack later batches, so their runs stay.
    private var fetchedBatch: UInt64?

    /// The store has nothing that is not here: no lookup needs it.
    package internal(set) var isComplete = true
    package private(set) var byteCount = 0
    /// Of the changed runs. A large one counts in part: a batch after each of its changes would free nothing.
    package private(set) var changedByteCount = 0
    /// Of the changed runs in full.
    package private(set) var pinnedByteCount = 0
    package private(set) var evictedCount: UInt64 = 0

    /// Runs that eviction passes in one turn.
    private static let passedCountMax = 2_048
    private static let smallCount = 1_024
    /// An outage may pause any number of steps, for hours. Their runs get 1 of so many places, even if the cache has room.
    private static let placesPerDormantRun = 64

    package var count: Int { byIndex.count }
    package var changedCount: Int { changed.count }
    package var isWriting: Bool { takenBatch > durableBatch }
    /// In the order of their starts.
    package var runs: [Execution] { byIndex.values.ordered { $0.id.index < $1.id.index } }
    var unorderedRuns: some Sequence<Execution> { byIndex.values }

    // MARK: - Finding

    package subscript(index: LogIndex) -> Execution? {
        let run = byIndex[index]
        run?.cached.isUsed = true
        return run
    }

    package subscript(name: RunName) -> Execution? {
        if case .index(let index) = name { return self[index] }
        let run = byName[name]
        run?.cached.isUsed = true
        return run
    }

    /// Does not count as a use.
    package func peek(_ name: RunName) -> Execution? {
        if case .index(let index) = name { byIndex[index] } else { byName[name] }
    }

    /// For a name that has no run here: whether the store has none either.
    package func isAbsent(_ name: RunName) -> Bool { isComplete || name == .index(0) || absent.contains(name) }

    // MARK: - Marks of ids

    /// Nil: only the store can tell.
    func mark(for name: RunName) -> IDMark? { marks[name] ?? (isAbsent(name) ? IDMark.absent : nil) }

    func leave(_ new: IDMark, for name: RunName) {
        if let known = mark(for: name) { marks[name] = max(known, new) }
        recentMarks[name] = (max(new, recentMarks[name]?.mark ?? .absent), takenBatch + 1)
    }

    /// Takes the store's answer, which follows that about the run of the name.
    func learn(mark stored: IDMark, for name: RunName) {
        let latest = max(stored, recentMarks[name]?.mark ?? .absent, marks[name] ?? .absent)
        if latest != .absent || !absent.contains(name) { marks[name] = latest }
    }

    /// The marks that the next batch has to write, in the order of their names.
    var unwrittenMarks: [StoredIDMark] {
        var unwritten: [StoredIDMark] = []
        for (name, recent) in recentMarks where recent.batch > takenBatch {
            guard case .newest(let namespace, let id) = name else { continue }
            unwritten.append(StoredIDMark(namespace: namespace, workflowID: id.text, mark: recent.mark))
        }
        return unwritten.ordered { ($0.namespace, UTF8Key($0.workflowID)) < ($1.namespace, UTF8Key($1.workflowID)) }
    }

    // MARK: - Changing

    /// - Parameter isNewest: no later run has its workflow id, and none has its request id.
    /// - Parameter isGone: entries no longer find the run, so an import may have brought its run id again.
    func insert(_ run: Execution, isNewest: Bool, isGone: Bool = false) {
        byIndex[run.id.index] = run
        if !isGone { name(run, .runID(UTF8Key(run.state.runID))) }
        if !absent.isEmpty { absent.remove(.index(run.id.index)) }
        if isNewest {
            name(run, run.newestName)
            nameByRequest(run)
        }
        measure(run)
        enqueue(run)
    }

    func nameByRequest(_ run: Execution) {
        if let request = run.requestName { name(run, request) }
    }

    private func name(_ run: Execution, _ name: RunName) {
        // `FormerRuns` are converted after later ones have begun.
        if let known = byName.updateValue(run, forKey: name), known.id.index > run.id.index { byName[name] = known }
        if !absent.isEmpty { absent.remove(name) }
    }

    private func unname(_ run: Execution, _ name: RunName) {
        if let place = byName.index(forKey: name), byName.values[place] === run { byName.remove(at: place) }
    }

    /// Takes the store's answer, unless an entry has given the name a run meanwhile.
    func learn(_ name: RunName, is index: LogIndex?) {
        guard self[name] == nil else { return }
        if let run = index.flatMap({ byIndex[$0] }) { byName[name] = run } else { absent.insert(name) }
    }

    func didChange(_ run: Execution) {
        mark(run, isDormant: false)
        if run.cached.isChanged {
            changedByteCount -= min(run.cached.byteCount, 1 << 20)
            pinnedByteCount -= run.cached.byteCount
        } else {
            run.cached.isChanged = true
            changed.append(run)
        }
        measure(run)
        changedByteCount += min(run.cached.byteCount, 1 << 20)
        pinnedByteCount += run.cached.byteCount
    }

    func measure(_ run: Execution) {
        let measured = run.memoryByteCount
        byteCount += measured - run.cached.byteCount
        run.cached.byteCount = measured
    }

    private func mark(_ run: Execution, isDormant: Bool) {
        guard run.cached.isDormant != isDormant else { return }
        run.cached.isDormant = isDormant
        dormantCount += isDormant ? 1 : -1
    }

    private func enqueue(_ run: Execution) {
        guard !run.cached.isQueued else { return }
        run.cached.isQueued = true
        queue.append(run)
    }

    // MARK: - Batches and fetches

    /// The changed runs, in the order of their starts.
    func takeBatch() -> [Execution] {
        takenBatch += 1
        let taken = changed.ordered { $0.id.index < $1.id.index }
        for run in taken { (run.cached.isChanged, run.cached.batch) = (false, takenBatch) }
        (changed, changedByteCount, pinnedByteCount) = ([], 0, 0)
        written += taken
        return taken
    }

    /// Returns the runs of the batch.
    func didStore() -> [Execution] {
        defer { (written, durableBatch) = ([], takenBatch) }
        let readBatch = fetchedBatch ?? takenBatch
        if !recentMarks.isEmpty { recentMarks = recentMarks.filter { $0.value.batch > readBatch } }
        for run in written {
            enqueue(run)
            mark(run, isDormant: !run.cached.isChanged && run.activities.areAllExhausted)
        }
        return written
    }

    package func willFetch() { fetchedBatch = durableBatch }
    package func didFetch() { fetchedBatch = nil }

    // MARK: - Evicting

    /// Evicts the runs that were not used for the longest time, about, as far as the store has them.
    /// - Parameter release: false keeps the run.
    func evict(byteCountMax: Int, countMax: Int, release: (Execution) -> Bool) {
        if absent.count + marks.count > countMax / 8 {
            if !marks.isEmpty { isComplete = false }
            (absent, marks) = ([], [:])
        }
        if count >= Self.smallCount { reserve(runCount: min(countMax, byteCountMax / Execution.memoryByteCountMin)) }
        for _ in 0..<min(queue.count, Self.passedCountMax) {
            let isFull = byteCount > byteCountMax || count > countMax
            guard isFull || dormantCount > countMax / Self.placesPerDormantRun, let run = queue.popFirst() else {
                return
            }
            if run.cached.isChanged || run.cached.batch > durableBatch {
                run.cached.isQueued = false
            } else if !isFull, !run.cached.isDormant {
                queue.append(run)
            } else if run.cached.isUsed || run.cached.batch > fetchedBatch ?? .max || !release(run) {
                run.cached.isUsed = false
                queue.append(run)
            } else {
                remove(run)
            }
        }
    }

    /// A dictionary that grows hashes all its keys in one turn, so it does that while it is small.
    private func reserve(runCount: Int) {
        // Changed runs stay, even beyond the limit.
        let count = min(runCount, 1 << 24) + 16_384
        if byIndex.capacity < count { byIndex.reserveCapacity(count) }
        if byName.capacity < 3 * count { byName.reserveCapacity(3 * count) }
    }

    private func remove(_ run: Execution) {
        mark(run, isDormant: false)
        byIndex[run.id.index] = nil
        unname(run, .runID(UTF8Key(run.state.runID)))
        unname(run, run.newestName)
        if let request = run.requestName { unname(run, request) }
        byteCount -= run.cached.byteCount
        evictedCount += 1
        isComplete = false
    }
}

extension RunName {
    /// Whether it names the newest run of a workflow id. Whoever fetches such a name also fetches the mark of that id.
    package var mayHaveMark: Bool {
        if case .newest(let section, _) = self { section.kind == .workflow } else { false }
    }
}

extension Execution {
    fileprivate var newestName: RunName {
        .newest(kind.section(of: state.namespace), UTF8Key(state.request.workflowID))
    }
    fileprivate var requestName: RunName? { state.ownRequestID.map { .request(state.namespace, UTF8Key($0)) } }
}

extension ExecutionState {
    /// Of a start by Raftoral's own API, which leaves the request's namespace empty. In Temporal's API several runs may share one.
    package var ownRequestID: String? {
        function != nil && parent == nil && request.namespace.isEmpty && !request.requestID.isEmpty
            ? request.requestID : nil
    }
}
