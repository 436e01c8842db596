import RaftoralBase
import RaftoralClusterClient
import RaftoralCoreMessages
import RaftoralModel
import RaftoralTelemetry
import RaftoralTransport

/// A worker's calls to the leader of one shard, by the rules of proto/owners.proto. Confined to the loop.
///
/// All that a turn has produced goes into one call, which then waits for news. After any failure the session opens a new stream.
final class WorkerSession {
    /// One call waits at the node, and the next one ends that wait. What comes meanwhile joins a larger batch.
    private static let pendingCallCount = 2
    private static let firstRetryMilliseconds: UInt64 = 25
    /// The pauses between attempts to open a stream double so often.
    private static let retryDoublingCount = 5
    /// An election fails a call or two, which is not worth a warning.
    private static let quietFailureCount = 2

    private final class Stream {
        let id: UInt64
        var callCount = 0
        var lastSequence: UInt64 = 0
        /// Answers that have overtaken an earlier one, by their sequence.
        var early: [UInt64: (answer: ExchangeRunsResponse, sentAt: Nanoseconds)] = [:]
        /// What the last request has said of the worker.
        var told = (isStopping: false, slotlessRunCount: 0, isYielding: false, exclusiveTrial: UInt64(0))

        init(id: UInt64) { self.id = id }
    }

    enum Event {
        case opened(nextShard: UInt64)
        case failed(GRPCStatus)
        /// A turn has ended in which runs may have left.
        case turned
    }

    let shard: UInt64
    private(set) var registration: Registration?
    private let context: WorkerContext
    private let report: (WorkerSession, Event) -> Void
    private var stream: Stream?
    private var nextShard: UInt64?
    private var turn: (any TurnRequest)?
    private var retry: (any ScheduledTimer)?
    /// Since the last answer of a stream.
    private var failureCount = 0
    /// The registration whose runs were not what the cluster has. It has to end, so that they execute again only in a new epoch.
    private var discardedOwner: NodeID?
    private var exclusiveTrial: UInt64 = 0
    private var isEnded = false

    init(shard: UInt64, _ context: WorkerContext, report: @escaping (WorkerSession, Event) -> Void) {
        self.shard = shard
        self.context = context
        self.report = report
        turn = context.environment.turns.register { [weak self] in self?.flush() }
        open()
    }

    func beginStop() {
        registration?.beginStop()
        turn?.request()
    }

    /// Says what the trials of all shards mean for this one.
    func share(isYielding: Bool, isExclusive: Bool) {
        guard let registration else { return }
        let trial = isExclusive ? registration.trial : 0
        if registration.isYielding != isYielding || exclusiveTrial != trial { turn?.request() }
        registration.isYielding = isYielding
        exclusiveTrial = trial
    }

    /// Ends every execution, and makes no further call.
    func end() {
        isEnded = true
        stream = nil
        retry.take()?.cancel()
        turn.take()?.unregister()
        registration.take()?.end()
    }

    // MARK: - Opening

    private func open() {
        context.channel.call(
            OwnerServicePath.openSession, context.opening(of: shard, holding: registration?.heldIDs ?? []),
            OpenSessionResponse.self, kind: .write, timeout: context.callTimeout
        ) { [weak self] result in
            guard let self, !isEnded else { return }
            switch result {
            case .success(let answer): didOpen(answer)
            case .failure(let status): fail(status)
            }
        }
    }

    private func didOpen(_ answer: OpenSessionResponse) {
        guard answer.ownerNodeID != discardedOwner else {
            return close(within: context.callTimeout) { [weak self] in
                if self?.isEnded == false { self?.fail(GRPCStatus(.aborted, "the worker has given up its runs")) }
            }
        }
        if let former = registration, former.owner != answer.ownerNodeID {
            context.log(
                .warning, "this worker has lost its runs: its lease has lapsed, or the cluster was restored",
                ["namespace": "\(context.namespace)", "runs": "\(former.runCount)"])
            registration.take()?.end()
        }
        if registration == nil {
            registration = Registration(answer.ownerNodeID, context)
            registration?.onChange = { [weak self] in self?.turn?.request() }
        }
        if let nextShard, nextShard != answer.nextShard { context.hasSeenHalving = true }
        nextShard = answer.nextShard
        registration?.beginStream(answer.limits)
        registration?.runtime.replaysSteps = answer.findsMistakes
        stream = Stream(id: answer.stream)
        turn?.request()
        report(self, .opened(nextShard: answer.nextShard))
    }

    private func fail(_ status: GRPCStatus) {
        stream = nil
        registration?.endStream()
        let pause = Nanoseconds.milliseconds(Self.firstRetryMilliseconds) << min(failureCount, Self.retryDoublingCount)
        failureCount += 1
        context.log(
            failureCount > Self.quietFailureCount ? .warning : .debug,
            "this worker has no session with the cluster, and tries again",
            ["namespace": "\(context.namespace)", "reason": "\(status)"])
        retry = context.clock.schedule(after: pause - context.random.next() % (pause / 2)) { [weak self] in self?.open()
        }
        report(self, .failed(status))
    }

    // MARK: - The stream

    private func flush() {
        guard let registration else { return }
        registration.releaseWhatIsDue()
        while let stream, stream.callCount + stream.early.count < Self.pendingCallCount {
            let state = (
                context.isStopping, registration.runtime.slotlessRunCount, registration.isYielding, exclusiveTrial
            )
            guard stream.callCount == 0 || registration.outbox.hasNews || stream.told != state else { break }
            stream.told = state
            exchange(in: stream, registration)
        }
        report(self, .turned)
    }

    private func exchange(in stream: Stream, _ registration: Registration) {
        var request = ExchangeRunsRequest(
            namespace: context.namespace, key: context.key(of: shard), stream: stream.id,
            isStopping: stream.told.isStopping, slotlessRunCount: UInt32(clamping: stream.told.slotlessRunCount),
            exclusiveTrial: stream.told.exclusiveTrial, isYielding: stream.told.isYielding)
        registration.outbox.fill(&request)
        stream.callCount += 1
        let sentAt = context.clock.continuousNow
        context.channel.callOnceAtLeader(OwnerServicePath.exchangeRuns, request, timeout: context.callTimeout) {
            [weak self] (result: Result<ExchangeRunsResponse, GRPCStatus>) in
            guard let self, self.stream === stream else { return }
            stream.callCount -= 1
            turn?.request()
            switch result {
            case .success(let answer): take(answer, sentAt: sentAt, in: stream, registration)
            case .failure(let status): fail(status)
            }
        }
    }

    private func take(
        _ answer: ExchangeRunsResponse, sentAt: Nanoseconds, in stream: Stream, _ registration: Registration
    ) {
        if answer.sequence == 0 {
            registration.lease.extend(by: answer.leaseMilliseconds, from: sentAt)
        } else {
            stream.early[answer.sequence] = (answer, sentAt)
        }
        while let next = stream.early.removeValue(forKey: stream.lastSequence + 1) {
            stream.lastSequence += 1
            registration.lease.extend(by: next.answer.leaseMilliseconds, from: next.sentAt)
            do { try registration.take(next.answer) } catch { return discardRuns(because: error) }
        }
        guard stream.early.isEmpty || stream.callCount > 0 else {
            return fail(GRPCStatus(.aborted, "answer \(stream.lastSequence + 1) of the stream is missing"))
        }
        if failureCount > Self.quietFailureCount {
            context.log(
                .info, "this worker has a session with the cluster again", ["namespace": "\(context.namespace)"])
        }
        failureCount = 0
    }

    private func discardRuns(because mismatch: RunMirror.Mismatch) {
        context.log(.error, "this worker gives up its runs", ["reason": "\(mismatch)"])
        discardedOwner = registration?.owner
        registration.take()?.end()
        fail(GRPCStatus(.dataLoss, mismatch.description))
    }

    /// Ends the registration, so that others get its runs at once.
    func close(within timeout: Nanoseconds, _ completion: @escaping () -> Void) {
        let request = CloseSessionRequest(namespace: context.namespace, key: context.key(of: shard))
        context.channel.call(
            OwnerServicePath.closeSession, request, CloseSessionResponse.self, kind: .write,
            timeout: timeout
        ) { _ in completion() }
    }
}
