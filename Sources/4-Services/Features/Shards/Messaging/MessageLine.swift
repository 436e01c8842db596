import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralRouter
import RaftoralStorage
import RaftoralTransport
import RaftoralWorkflows

/// Carries the messages for one range of hashes, one batch at a time: it sends them, and proposes their answers. While the other
/// shard is down, it adds nothing to the log.
final class MessageLine {
    /// Messages of workflows in one call to another group.
    static let carriedMessageCountMax = 256
    /// The size of such a call, unless its first message is larger.
    static let carriedByteCountMax = 1 << 20
    /// Rows that one search for undelivered messages reads.
    static let searchedRowCountMax = 1_000
    private static let callTimeouts = Nanoseconds.seconds(5)...Nanoseconds.seconds(60)
    /// Follows the time of the last call, because the receiver answers after a write.
    private var callTimeout = MessageLine.callTimeouts.lowerBound
    private static let retryInterval = Nanoseconds.milliseconds(250)
    private static let searchInterval = Nanoseconds.seconds(1)
    /// No run has this index. It stands for all features that send in their own name.
    private static let features: LogIndex = 0

    private struct Batch {
        var request: DeliverMessagesRequest
        var senders: [(run: LogIndex, messageCount: Int)] = []
        var firstHash: UInt64?
        var byteCount = 0
    }

    let range: HashRange
    private let namespace: Namespace
    /// Nil once the line is closed.
    private weak var workflows: Workflows?
    private weak var router: Router?
    private let counts: MessageCarrier.Counts
    private var queue = SenderQueue()
    private var isBusy = false
    private var senderCountInFlight = 0
    private var nextCall: Nanoseconds = 0
    /// The id of the message at which a full batch has ended, so that messages that wait do not starve those behind them.
    private var resumptions: [LogIndex: Int64] = [:]
    /// Where the search of the store continues; nil between searches.
    private var cursor: MessageRow?
    private var isSearching = false
    private var nextSearch: Nanoseconds = 0

    init(
        to range: HashRange, of namespace: Namespace, _ workflows: Workflows, _ router: Router,
        _ counts: MessageCarrier.Counts
    ) {
        (self.range, self.namespace, self.counts) = (range, namespace, counts)
        (self.workflows, self.router, cursor) = (workflows, router, .before(range))
    }

    var senderCount: Int { queue.count + senderCountInFlight }

    func offer(_ run: LogIndex) { queue.add(run) }
    func offerFeatures() { if !queue.isPaused(Self.features) { queue.add(Self.features, isExempt: true) } }
    func close() { workflows = nil }

    func advance() {
        guard let workflows, namespace.isOwned else { return }
        let now = workflows.node.clock.now
        search(workflows, at: now)
        guard !isBusy, now >= nextCall else { return }
        queue.endPauses(at: now)
        guard queue.readyCount > 0 else { return }
        let batch = takeBatch(from: workflows.engine)
        if let hash = batch.firstHash { return send(batch, to: hash) }
        let missing = queue.first(Self.carriedMessageCountMax / 4).filter { needsFetch($0, workflows.engine) }
        if !missing.isEmpty { fetch(missing, workflows) }
    }

    // MARK: - Finding messages

    /// Reads the senders that an earlier leader has left, or for which the queue had no room.
    private func search(_ workflows: Workflows, at now: Nanoseconds) {
        guard !isSearching, now >= nextSearch, queue.readyCount <= SenderQueue.queuedSenderCountMax else { return }
        if cursor == nil, queue.hasOverflowed { (cursor, queue.hasOverflowed) = (.before(range), false) }
        guard let cursor else { return }
        isSearching = true
        let (range, number, clock) = (range, namespace.number, workflows.node.clock)
        workflows.group.readStore(after: workflows.engine.changedIndex, until: nil) { database throws(StorageError) in
            try cursor.following(count: Self.searchedRowCountMax, in: range, of: number, database)
        } completion: { [self] result in
            isSearching = false
            let rows = try? result.get()
            if rows?.count != Self.searchedRowCountMax { nextSearch = clock.now + Self.searchInterval }
            guard let rows else { return }
            self.cursor = rows.count == Self.searchedRowCountMax ? rows.last : nil
            for row in rows where !queue.isPaused(row.run) { queue.add(row.run, isExempt: true) }
            advance()
        }
    }

    private func needsFetch(_ run: LogIndex, _ engine: ExecutionMachine) -> Bool {
        run != Self.features && engine.cache[run] == nil && !engine.cache.isAbsent(.index(run))
    }

    private func fetch(_ runs: [LogIndex], _ workflows: Workflows) {
        isBusy = true
        // The first run is asked for alone, so that a failure is known to be its own.
        workflows.runs.loader.fetch([.index(runs[0])]) { [self, clock = workflows.node.clock] failure in
            isBusy = false
            if failure != nil {
                queue.removeFirst()
                queue.pause(runs[0], at: clock.now)
            }
            advance()
        }
        if runs.count > 1 { workflows.runs.loader.fetch(runs.dropFirst().map { .index($0) }) { _ in } }
    }

    private func takeBatch(from engine: ExecutionMachine) -> Batch {
        var batch = Batch(
            request: .init(namespaceNumber: namespace.number, sentMilliseconds: workflows?.machine.logMilliseconds ?? 0)
        )
        while let run = queue.first(1).first, !needsFetch(run, engine) {
            let messages = messages(of: run, in: engine)
            let count = messages.prefix { add($0, to: &batch) }.count
            if count == 0, !messages.isEmpty { break }
            queue.removeFirst()
            resumptions[run] = count < messages.count ? messages[count].key.id : nil
            if count > 0 { batch.senders.append((run, count)) } else { queue.didSucceed(run) }
        }
        return batch
    }

    private func messages(of run: LogIndex, in engine: ExecutionMachine) -> [RemoteMessage] {
        let all =
            run == Self.features
            ? (workflows?.messageSources ?? []).flatMap { $0.openMessages(in: namespace) }
            : engine.run(run)?.outbox.batches(engine.rules) ?? []
        let own = all.filter { range.contains($0.key.receiverHash) }
        guard let id = resumptions[run], let place = own.firstIndex(where: { $0.key.id == id }) else { return own }
        return Array(own[place...] + own[..<place])
    }

    /// Returns false if the batch is full.
    private func add(_ message: RemoteMessage, to batch: inout Batch) -> Bool {
        guard batch.request.messages.count < Self.carriedMessageCountMax else { return false }
        let bytes = message.encoded()
        guard batch.firstHash == nil || batch.byteCount + bytes.count <= Self.carriedByteCountMax else { return false }
        batch.request.messages.append(bytes)
        (batch.firstHash, batch.byteCount) = (
            batch.firstHash ?? message.key.receiverHash, batch.byteCount + bytes.count
        )
        return true
    }

    // MARK: - Sending

    private func send(_ batch: Batch, to hash: UInt64) {
        let (senders, count) = (batch.senders, batch.request.messages.count)
        (isBusy, senderCountInFlight) = (true, senders.count)
        router?.callGroup(.shardOfNumber(namespace.number, hash: hash), batch.request, timeout: callTimeout) {
            [self, start = workflows?.node.clock.now ?? 0] result in
            guard let workflows else { return }
            callTimeout = min(
                max(3 * (workflows.node.clock.now - start), Self.callTimeouts.lowerBound), Self.callTimeouts.upperBound)
            switch result {
            case .success(let response): propose(response.answers[...], for: senders, workflows)
            case .failure(let status):
                reached("messages to another shard get no answer")
                workflows.node.log(
                    .info, "messages to another group have no answer, and are sent again",
                    ["namespace": "\(namespace.name)", "range": "\(range)", "reason": "\(status.message)"])
                counts.unanswered += UInt64(count)
                for sender in senders { queue.add(sender.run, isExempt: true) }
                (isBusy, senderCountInFlight, nextCall) = (false, 0, workflows.node.clock.now + Self.retryInterval)
            }
        }
    }

    private func propose(
        _ encoded: ArraySlice<[UInt8]>, for senders: [(run: LogIndex, messageCount: Int)], _ workflows: Workflows
    ) {
        var rest = encoded
        for (run, count) in senders {
            let answers = rest.prefix(count).compactMap { $0.isEmpty ? nil : try? MessageAnswer(decoding: $0) }
            rest = rest.dropFirst(count)
            counts.answered += UInt64(answers.reduce(0) { $0 + 1 + $1.followers.count })
            counts.unanswered += UInt64(count - answers.count)
            guard !answers.isEmpty else {
                reached("another shard puts off all messages of a sender")
                finish(run, hasAdvanced: false)
                continue
            }
            let name = run == Self.features ? namespace.name : ""
            workflows.dispatcher.propose(.answerMessages(run: run, answers: answers), in: name) { [self] result in
                finish(run, hasAdvanced: (try? result.get()) == .done)
            }
        }
    }

    /// The entry with the answers offers a run again that has further messages.
    private func finish(_ run: LogIndex, hasAdvanced: Bool) {
        guard let now = workflows?.node.clock.now else { return }
        if hasAdvanced { queue.didSucceed(run) } else { queue.pause(run, at: now) }
        if hasAdvanced, resumptions[run] != nil { queue.add(run, isExempt: true) }
        senderCountInFlight -= 1
        guard senderCountInFlight == 0 else { return }
        isBusy = false
        advance()
    }
}
