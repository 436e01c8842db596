import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel
import RaftoralRouter
import RaftoralTransport

/// The leader's end of one worker's session: the runs that the worker holds, and what it has yet to hear. See proto/owners.proto.
///
/// It keeps no change, only which runs have one. So a slow worker costs no more memory than a fast one, and the runs may leave the cache.
final class WorkerSession {
    /// An answer to a Swift worker takes no further change once it has this size.
    private static let pageByteCount = 1 << 20
    /// Runs that one Swift worker holds of one shard.
    static let heldRunCountMax = 65_536

    struct HeldRun {
        let id: RunID
        let epoch: Epoch
        var byteCount: Int
        var lossCount: UInt32
        let since: Nanoseconds
        /// Nil until the stream has begun with the run.
        fileprivate var feed: RunFeed?
        fileprivate var isChanged = false
        fileprivate var isRecalled = false
        fileprivate var isReleased = false
    }

    /// What is forgotten when the worker opens its session again.
    private struct Stream {
        let number: UInt64
        var sequence: UInt64 = 0
        var changed: Deque<LogIndex> = []
        var gone: [RunID] = []
        var recalled: [RunID] = []
        var outcomes: [ProposalOutcome] = []
        var poll: (call: any ServiceCall, arrival: Nanoseconds)?
        /// When the lease ends that the worker has heard of, at the latest.
        var leaseEnd: Nanoseconds = 0
        /// That the worker has heard of. Nil: it may still follow one of a former stream.
        var trial: UInt64?
    }

    let worker: RegisteredWorker
    let secret: [UInt8]
    private let group: any Group
    private let machine: EngineMachine
    private var stream: Stream?
    private var isFetching = false
    /// This node still led after this moment, by the clock that counts suspends.
    private var confirmedAt: Nanoseconds?
    private var isConfirming = false

    private(set) var held: [LogIndex: HeldRun] = [:]
    private(set) var heldByteCount = 0
    /// The held runs that have lost a worker.
    private(set) var suspects: Set<LogIndex> = []
    /// False until `held` has all that the worker owns.
    var isLoaded = false
    /// The worker begins attempts without storing them.
    var isOfLevel11 = true
    var runCountMax = 0
    var byteCountMax = 0
    var slotlessRunCount = 0
    var isStopping = false
    var isYielding = false
    /// The last trial for which the worker has given up the runs of other shards.
    var exclusiveTrial: UInt64 = 0
    /// Of its commands, releases and reports.
    var proposalCount = 0
    /// Runs that it owns and does not hold, and that are to return to their queues.
    var retriedRuns: [RunID] = []
    var listedAt: Nanoseconds = 0
    var assignment = Assignment()

    init(_ worker: RegisteredWorker, secret: [UInt8], _ group: any Group, _ machine: EngineMachine) {
        self.worker = worker
        self.secret = secret
        self.group = group
        self.machine = machine
    }

    var id: NodeID { worker.owner }
    var streamNumber: UInt64? { stream?.number }
    var openCommandCount: Int { proposalCount + (stream?.outcomes.count ?? 0) }
    /// A worker that has died, or is frozen, soon has no call here.
    var isPolling: Bool { stream?.poll?.call.isCancelled == false }

    /// No other shard has a run in the worker's process.
    var isExclusive: Bool {
        assignment.trial?.number == exclusiveTrial
            || machine.engine.namespaces[held: worker.namespace]?.range.isWhole == true
    }

    private var clock: any Clock { group.node.clock }
    private var lease: Nanoseconds { .milliseconds(UInt64(worker.leaseMilliseconds)) }

    // MARK: - Following the runs

    /// Call it after each change of a run that the worker holds or owns, while that is in memory.
    func follow(_ index: LogIndex) {
        let owned = machine.engine.run(index).flatMap {
            $0.state.function?.owner == id && $0.swift.occupiesOwner ? $0 : nil
        }
        if let former = held[index], former.epoch != owned?.function?.epoch {
            held[index] = nil
            heldByteCount -= former.byteCount
            suspects.remove(index)
            stream?.gone.append(former.id)
        }
        guard let run = owned?.function, let lossCount = owned?.state.function?.lossCount else { return }
        var next = held[index] ?? HeldRun(id: run.id, epoch: run.epoch, byteCount: 0, lossCount: 0, since: clock.now)
        heldByteCount += run.byteCount - next.byteCount
        next.byteCount = run.byteCount
        if next.lossCount != lossCount {
            if lossCount > 0 { suspects.insert(index) } else { suspects.remove(index) }
        }
        next.lossCount = lossCount
        if !next.isChanged { stream?.changed.append(index) }
        next.isChanged = true
        held[index] = next
    }

    /// Something has changed for all runs.
    func followAll() {
        let unchanged = held.filter { !$0.value.isChanged }.keys.ordered()
        for index in unchanged { held[index]?.isChanged = true }
        for index in unchanged { stream?.changed.append(index) }
    }

    /// Whether the worker may act for the run. The engine checks the epoch again, and each new owner begins another one.
    func holds(_ run: RunID, _ epoch: Epoch) -> Bool {
        held[run.index].map { $0.id == run && $0.epoch == epoch } == true
    }

    /// Returns false if that is known already.
    func didRelease(_ run: RunID) -> Bool {
        guard held[run.index]?.isReleased == false else { return false }
        held[run.index]?.isReleased = true
        held[run.index]?.feed = nil
        return true
    }

    func recall(where isMeant: (HeldRun) -> Bool) {
        for index in held.filter({ !$0.value.isRecalled && isMeant($0.value) }).keys.ordered() {
            held[index]?.isRecalled = true
            // Otherwise it follows the run's first delta.
            if let run = held[index], !run.isChanged { stream?.recalled.append(run.id) }
        }
    }

    func add(_ outcome: ProposalOutcome, to number: UInt64) {
        if stream?.number == number { stream?.outcomes.append(outcome) }
    }

    // MARK: - The stream

    /// - Parameter known: the runs that the worker has from former streams.
    func beginStream(known: [RunID]) -> UInt64 {
        endStream()
        let number = group.node.random.next() | 1
        stream = Stream(number: number, gone: known.filter { held[$0.index]?.id != $0 })
        held = held.mapValues {
            HeldRun(id: $0.id, epoch: $0.epoch, byteCount: $0.byteCount, lossCount: $0.lossCount, since: $0.since)
        }
        isStopping = false
        followAll()
        return number
    }

    func endStream() { stream.take()?.poll?.call.fail(.aborted, Self.endedStream) }

    static let endedStream = "the worker's stream has ended: open the session again"

    /// The call waits for news, instead of the one before.
    func wait(_ call: any ServiceCall) {
        answer(ExchangeRunsResponse())
        let now = clock.continuousNow
        stream?.poll = (call, now)
        guard !isConfirming, confirmedAt.map({ now >= $0 + lease / 8 }) ?? true else { return }
        isConfirming = true
        group.readBarrier { [self] result in
            isConfirming = false
            if case .success = result { confirmedAt = now }
        }
    }

    /// Answers the waiting call if there is news, or its time is over.
    /// Precondition: this node has led since the session began, and has not decided that the lease has lapsed.
    func send() {
        guard let poll = stream?.poll else { return }
        var response = ExchangeRunsResponse()
        if !poll.call.isCancelled, !poll.call.isCongested, fill(&response) { return answer(response) }
        let now = clock.continuousNow
        // The cluster's own lease may allow far less than the worker's. So an answer is due when it doubles what the worker has left.
        let (granted, possible) = (max(now, stream?.leaseEnd ?? 0) - now, max(now, leaseEnd(of: poll.arrival)) - now)
        if granted < possible / 2 || now >= poll.arrival + lease / 4 { answer(response) }
    }

    /// The lease counts from when the worker sent its request, which was before that arrived. It must end a whole lease after this
    /// node was last known to lead, at the latest, and with the lease of the cluster itself.
    private func leaseEnd(of arrival: Nanoseconds) -> Nanoseconds {
        confirmedAt.map { min(min($0, arrival) + lease, group.attempts?.openUntil ?? .max) } ?? 0
    }

    private func answer(_ news: ExchangeRunsResponse) {
        guard let (call, arrival) = stream?.poll.take() else { return }
        var response = news
        // A node that forwards the call may repeat it, and drop the first answer. So those without news count, too, and show the gap.
        if let trial = stream?.trial {
            stream?.sequence += 1
            response.sequence = stream?.sequence ?? 0
            response.trial = trial
        }
        let end = leaseEnd(of: arrival)
        response.leaseMilliseconds = UInt32(clamping: (end - min(end, arrival)) / .milliseconds(1))
        stream?.leaseEnd = end
        call.respond(response)
    }

    /// Returns whether there is news.
    private func fill(_ response: inout ExchangeRunsResponse) -> Bool {
        guard var open = stream.take() else { return false }
        defer { stream = open }
        var budget = Self.pageByteCount
        // A run that is gone may have come again, so deltas wait for all of these.
        response.goneRunIDs = Array(open.gone.prefix(budget / 64))
        open.gone.removeFirst(response.goneRunIDs.count)
        for outcome in open.outcomes {
            guard budget > Self.pageByteCount / 2 else { break }
            budget -= 32 + outcome.reason.utf8.count
            response.outcomes.append(outcome)
        }
        open.outcomes.removeFirst(response.outcomes.count)
        if open.gone.isEmpty {
            response.deltas = takeDeltas(from: &open, budget: budget)
            response.recalledRunIDs = open.recalled.filter { held[$0.index]?.isRecalled == true }
            open.recalled = []
        }
        response.trial = assignment.trial?.number ?? 0
        defer { open.trial = response.trial }
        return open.trial != response.trial
            || response.goneRunIDs.count + response.outcomes.count + response.deltas.count
                + response.recalledRunIDs.count > 0
    }

    private func takeDeltas(from open: inout Stream, budget whole: Int) -> [RunDelta] {
        let engine = machine.engine
        var (deltas, budget): ([RunDelta], Int) = ([], max(1, whole))
        while budget > 0, let index = open.changed.first {
            guard let entry = held[index], entry.isChanged, !entry.isReleased else {
                open.changed.removeFirst()
                continue
            }
            guard let run = engine.run(index), let function = run.function else {
                fetch(open.changed.prefix(64).compactMap { held[$0]?.id })
                break
            }
            let feed = entry.feed ?? RunFeed()
            if entry.feed == nil { held[index]?.feed = feed }
            var conditions = RunConditions(
                eventCount: run.history.count, awaitsRelease: engine.awaitsRelease(index), isAlone: entry.lossCount > 0)
            conditions.executedIndex = run.state.function?.releasedIndex ?? 0
            deltas.append(feed.next(of: function, conditions, budget: &budget))
            guard deltas.last?.hasMore == false else { break }
            open.changed.removeFirst()
            held[index]?.isChanged = false
            if entry.isRecalled { open.recalled.append(entry.id) }
        }
        return deltas
    }

    private func fetch(_ ids: [RunID]) {
        guard !isFetching else { return }
        isFetching = true
        machine.fetch(ids) { [self] in
            isFetching = false
            for id in ids where !machine.needsFetch(id) { follow(id.index) }
            // The next turn may evict them again.
            send()
        }
    }
}
