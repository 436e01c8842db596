import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralRouter
import RaftoralTemporalMessages
import RaftoralTransport

/// Carries attempts of operations and callbacks to the leaders of other groups. Only the leader gets attempts.
///
/// An attempt ends only with an answer. While its group is out of reach or no worker polls there, it waits and logs nothing, as it
/// would in a queue of this group.
///
/// - A callback whose caller the group does not own becomes remote, and stays so after an aborted split. The leader
///   repeats it until the caller's group answers. `moved` and silence are not answers, and are not logged.
/// - The caller keeps the ids of its last 128 deliveries, also through continue-as-new and resets. An operation ends
///   once anyway. The ids give a repetition the same answer, and keep it from ending an operation that a reset has
///   opened again.
/// - Starts and cancellations are attempts, as for URLs. They wait in the memory of the target's leader, and only their
///   outcome is logged.
/// - A repetition that no longer finds its id marks the callback as failed, although the caller has the result.
final class GroupCarrier {
    /// Nexus requests and results that are on their way to other groups.
    static let groupCallCountMax = 1_000
    /// The memory of these requests and results. One destination gets a quarter.
    static let groupCallByteCountMax = 64 << 20
    /// Nexus requests on their way to one task queue of another group, or results to one of its namespaces.
    static let destinationCallCountMax = 200
    /// The same, from a call without an answer until the next answer.
    static let silentCallCountMax = 4
    /// A Nexus request waits so long for a worker in another group. Then it makes room for others, and is sent again.
    private static let workerWaitMilliseconds: Int64 = 5_000
    private static let retryMilliseconds: UInt64 = 250

    enum Destination: Hashable {
        case workers(namespace: UTF8Key, queue: UTF8Key)
        case callers(lane: UTF8Key)
    }

    enum Reply {
        case answered(NexusOutcome)
        /// No worker has polled.
        case untaken
        case lost
    }

    /// Makes one call, and returns what cancels it.
    typealias Send = (NexusTask, Destination, @escaping (Reply) -> Void) -> () -> Void

    private final class Line {
        let destination: Destination
        let waiting = AttemptQueue()
        var openCount = 0
        var byteCount = 0
        var isSilent = false
        var hasTurn = false

        init(_ destination: Destination) { self.destination = destination }

        var hasMemory: Bool { byteCount < GroupCarrier.groupCallByteCountMax / 4 }
        var canSend: Bool {
            !waiting.isEmpty && hasMemory
                && openCount < (isSilent ? GroupCarrier.silentCallCountMax : GroupCarrier.destinationCallCountMax)
        }
    }

    private let node: NodeContext
    private let send: Send
    private var lines: [Destination: Line] = [:]
    /// The lines that can send, in the order in which they will.
    private var turns: Deque<Line> = []
    private var openCount = 0
    private var byteCount = 0
    private var lastPlace = 0
    private var wake: (any ScheduledTimer)?

    init(_ node: NodeContext, send: @escaping Send) { (self.node, self.send) = (node, send) }

    func carry(_ attempt: NexusAttempt, to destination: Destination) {
        let line = lines[destination] ?? Line(destination)
        lines[destination] = line
        enqueue(attempt, in: line, keepsPlace: false)
        didChange(line)
    }

    private func enqueue(_ attempt: NexusAttempt, in line: Line, keepsPlace: Bool) {
        guard !attempt.isWithdrawn else { return }
        attempt.putBack()
        if keepsPlace {
            line.waiting.insert(attempt) { $0.place > attempt.place }
        } else {
            lastPlace += 1
            attempt.place = lastPlace
            line.waiting.append(attempt)
        }
    }

    private func didChange(_ line: Line) {
        if !line.hasTurn, line.canSend {
            line.hasTurn = true
            turns.append(line)
        }
        if !line.hasTurn, line.openCount == 0 { lines[line.destination] = nil }
        guard wake == nil, !turns.isEmpty else { return }
        wake = node.clock.schedule(after: 0) { [weak self] in
            self?.sendNext()
            self?.wake = nil
        }
    }

    private var hasMemory: Bool { byteCount < Self.groupCallByteCountMax }

    private func sendNext() {
        while node.phase != .stopped, openCount < Self.groupCallCountMax, hasMemory, let line = turns.popFirst() {
            if line.canSend, let attempt = line.waiting.popFirst() {
                count(1, byteCount: 0, in: line)
                attempt.take { [self] task in
                    // Other attempts may have taken the memory while this one was loaded.
                    if let task, hasMemory, line.hasMemory { return begin(task, of: attempt, in: line) }
                    if task != nil { enqueue(attempt, in: line, keepsPlace: true) }
                    count(-1, byteCount: 0, in: line)
                }
            }
            line.hasTurn = false
            didChange(line)
        }
    }

    private func count(_ calls: Int, byteCount bytes: Int, in line: Line) {
        (openCount, byteCount) = (openCount + calls, byteCount + bytes)
        (line.openCount, line.byteCount) = (line.openCount + calls, line.byteCount + bytes)
        if calls < 0 { didChange(line) }
    }

    /// The call counts until its outcome is in the log, or until its attempt waits again.
    private func begin(_ task: NexusTask, of attempt: NexusAttempt, in line: Line) {
        let size = task.payloadByteCount
        count(0, byteCount: size, in: line)
        let release = { [self] in count(-1, byteCount: -size, in: line) }
        var isOver = false
        let cancel = send(task, line.destination) { [self] reply in
            guard !isOver else { return }
            (isOver, attempt.onWithdrawal) = (true, nil)
            if case .answered(let outcome) = reply {
                line.isSilent = false
                return attempt.finish(outcome) { _ in release() }
            }
            line.isSilent = true
            // A request that is refused again and again must not hold back those behind it.
            let isUntaken = if case .untaken = reply { true } else { false }
            _ = node.clock.schedule(after: .milliseconds(isUntaken ? 1 : Self.retryMilliseconds)) { [self] in
                enqueue(attempt, in: line, keepsPlace: isUntaken)
                release()
            }
        }
        guard !isOver else { return }
        attempt.onWithdrawal = {
            reached("a Nexus attempt is withdrawn on its way to another group")
            isOver = true
            cancel()
            release()
        }
    }
}

extension NexusTask {
    fileprivate var payloadByteCount: Int {
        if case .startOperation(let start)? = request.variant { return start.payload.count }
        return callback?.outcome.content.count ?? 0
    }
}

// MARK: - The calls

extension GroupCarrier {
    convenience init(_ node: NodeContext, _ router: Router) {
        self.init(node) { [weak router] task, destination, reply in
            guard let router else { return {} }
            switch destination {
            case .workers(let namespace, let queue):
                return GroupCarrier.run(task, in: namespace.text, queue: queue.text, router, node, reply)
            case .callers: return GroupCarrier.complete(task, router, node, reply)
            }
        }
    }

    private static func run(
        _ task: NexusTask, in namespace: String, queue: String, _ router: Router, _ node: NodeContext,
        _ reply: @escaping (Reply) -> Void
    ) -> () -> Void {
        let request = RunNexusTaskRequest(
            targetNamespace: namespace, taskQueue: queue, request: task.request.encoded(),
            timeoutMilliseconds: task.timeoutMilliseconds, waitMilliseconds: workerWaitMilliseconds)
        // The second wait is for the way there, which a split may hold up.
        let timeout = Nanoseconds.milliseconds(UInt64(clamping: 2 * workerWaitMilliseconds + task.timeoutMilliseconds))
        return router.callGroup(.namespace(namespace), request, timeout: timeout) { result in
            switch result {
            case .success(let answer) where answer.isUntaken: reply(.untaken)
            case .success(let answer):
                reply(.answered((try? NexusOutcome(decoding: answer.outcome)) ?? .upstreamTimeout))
            // The copy of the endpoint is outdated. The next attempt finds its new target.
            case .failure(let status) where status.code == .notFound:
                reply(.answered(.handlerError(type: "UNAVAILABLE", message: status.message)))
            case .failure(let status): reply(loss(status, in: namespace, node))
            }
        }
    }

    private static func complete(
        _ task: NexusTask, _ router: Router, _ node: NodeContext,
        _ reply: @escaping (Reply) -> Void
    ) -> () -> Void {
        guard let sent = task.callback else { invariantBroken("only callbacks go to callers") }
        let request = CompleteNexusOperationRequest(
            token: sent.callback.token, outcome: sent.outcome.bounded.encoded(), deliveryID: sent.deliveryID)
        let (name, timeout) = (sent.namespace, Nanoseconds.milliseconds(UInt64(clamping: task.timeoutMilliseconds)))
        let isLossy = node.configuration.injectedBugs.contains(.dropsUnansweredCompletions)
        return router.complete(request, timeout: timeout, keepsTime: true) { result in
            guard case .failure(let status) = result, !isLossy else { return reply(.answered(NexusOutcome())) }
            guard status.code == .notFound || status.code == .invalidArgument else {
                return reply(loss(status, in: name, node))
            }
            reply(.answered(NexusOutcome(kind: .failed, content: Temporal.Failure.ofServer(status.message).encoded())))
        }
    }

    private static func loss(_ status: GRPCStatus, in namespace: String, _ node: NodeContext) -> Reply {
        guard status.code != .cancelled else { return .lost }
        reached("a Nexus call to another group gets no answer")
        node.log(
            .info, "a Nexus call to another group has no answer, and is sent again",
            ["namespace": "\(namespace)", "reason": "\(status.message)"])
        return .lost
    }
}
