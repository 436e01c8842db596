import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralRouter
import RaftoralTemporalMessages

/// A worker that waits for a task.
package final class Poller {
    package let call: any ServiceCall
    package let key: TaskQueueKey
    package let identity: String
    /// The name by which the worker's process announces its shutdown. It may be empty.
    package let workerKey: String
    /// The worker polls its own queue, for runs that it has in its cache.
    package let isSticky: Bool
    package let version: WorkerVersion
    /// The newest format of durable functions that the worker reads.
    let sdkFormat: UInt32
    fileprivate(set) var state = PollState.arrived
    fileprivate var timer: (any ScheduledTimer)?
    /// The time at which the poll entered its queue, or its lobby.
    fileprivate(set) var arrival: Nanoseconds?
    /// The time at which the poll gets an empty answer.
    fileprivate var expiry = Nanoseconds.max
    /// An SDK polls for workflow tasks, so the worker may have runs in a cache.
    var mayCache = false
    /// Of a sticky poll: the queue that its worker shares with others.
    var normalQueue = ""
    /// The poll's task has waited for it.
    var isLate = false
    /// The poll comes from a lobby, and returns there without a task.
    let isVisit: Bool
    /// The encoded `worker_version_capabilities` of the request.
    package var capabilities: [UInt8] = []

    init(
        call: any ServiceCall, key: TaskQueueKey, identity: String, workerKey: String, isSticky: Bool,
        version: WorkerVersion = .unversioned
    ) {
        self.call = call
        isVisit = call.visit != nil
        self.key = isSticky ? key : key.of(version)
        self.version = version
        self.identity = identity
        self.workerKey = workerKey
        sdkFormat = SDKPart.format(ofWorker: workerKey)
        self.isSticky = isSticky
    }

    /// Ends a poll that is in no queue, and returns the call to answer.
    package func end() -> any ServiceCall {
        state.answer()
        timer?.cancel()
        return call
    }
}

/// Carries out the transitions of `PollState` for a set of queues: it bounds, times, queues and ends their polls.
package final class Polls {
    private let node: NodeContext
    private let refusal: String
    private let queue: (TaskQueueKey) -> TaskQueue
    private var queuedCount = 0
    private var advisor: PollerAdvice
    private lazy var weakTarget = WeakTarget(self)

    /// A poll gets its timer only after up to this time, because most polls of a busy queue end earlier.
    private static let untimedMilliseconds: UInt64 = 5_000
    /// For this long after a sticky queue has reported a backlog, a poll that finds others waiting there waits only this long.
    private static let hintedMilliseconds: UInt64 = 1_000

    /// - Parameter refusal: follows the number of polls in the message for a poll that exceeds the limit.
    package init(on node: NodeContext, refusal: String, queue: @escaping (TaskQueueKey) -> TaskQueue) {
        (self.refusal, self.node, self.queue) = (refusal, node, queue)
        advisor = PollerAdvice(pollCountMax: node.limits.node.pollCountMax)
    }

    /// Returns the queue in which the poll waits now, or nil if the poll has been answered.
    /// - Parameter onCancel: has to call `remove`.
    package func add(_ poller: Poller, onCancel: @escaping () -> Void) -> TaskQueue? {
        guard queuedCount < node.limits.node.pollCountMax else {
            poller.end().fail(.resourceExhausted, "\(queuedCount) \(refusal)")
            return nil
        }
        let (queue, now) = (queue(poller.key), node.clock.now)
        // An empty answer makes the worker close a poll. One that ignores advice gets no more of these than it had invitations.
        if queuedCount >= advisor.budget, queue.pollers.count >= PollerAdvice.sparePollCount, !poller.isVisit,
            advisor.takeBack(from: poller)
        {
            poller.end().respond([])
            return nil
        }
        var patience = min(.milliseconds(node.limits.node.pollMilliseconds), poller.call.patience(now: now) ?? .max)
        // A Go worker without autoscaling sends all its polls here until an answer reports no backlog. If it reads two answers out of
        // order, or the backlog is withdrawn, only an empty answer makes it poll its other queue again.
        if let hintedAt = queue.hintedAt, !queue.pollers.isEmpty,
            now < hintedAt + .milliseconds(Self.hintedMilliseconds)
        {
            patience = min(patience, .milliseconds(Self.hintedMilliseconds))
        }
        poller.state.enqueue()
        poller.arrival = now
        if poller.isVisit, let visit = poller.call.visit {
            patience = min(patience, .milliseconds(min(visit.stayMilliseconds, Lobby.parkedMillisecondsMax)))
            poller.arrival = now - .milliseconds(min(visit.waitedMilliseconds, now / 1_000_000))
            queue.watches?.didHear(from: visit.lobby, now: now)
        }
        poller.expiry = now + patience
        watchExpiry(of: poller, in: queue, now: now)
        poller.call.onCancel = onCancel
        queue.add(poller, now: now)
        queuedCount += 1
        return queue
    }

    /// Reserves the poll whose turn it is. The caller has to end or release it.
    package func reserve(in queue: TaskQueue, for delivery: PollState.Delivery) -> Poller? {
        guard let poller = queue.takePoller() else { return nil }
        poller.state.reserve(for: delivery)
        poller.isLate = false
        queuedCount -= 1
        return poller
    }

    /// Returns what the poll's task tells a worker with poller autoscaling.
    /// - Parameter reservedCount: the polls whose tasks are on their way. If these are many, the node is behind and not the workers.
    package func advice(for poller: Poller, in queue: TaskQueue, hasBacklog: Bool, reservedCount: Int) -> Temporal
        .PollerScalingDecision?
    {
        let isBehind = poller.isBehind(in: queue, hasBacklog: hasBacklog) && reservedCount <= advisor.budget
        let change = advisor.change(for: poller, isBehind: isBehind, now: node.clock.now)
        return change == 0 ? nil : .init(pollRequestDeltaSuggestion: change)
    }

    /// Reserves the newest poll of the same worker and queue, for which the entry of a hand-out would be the same.
    func reserve(succeeding ended: Poller) -> Poller? {
        let next = queue(ended.key).pollers.last { $0.workerKey == ended.workerKey && $0.identity == ended.identity }
        guard let next, !next.workerKey.isEmpty, next.version == ended.version else { return nil }
        dequeue(next)
        next.state.reserve(for: .backlog)
        return next
    }

    func reserveForReclaim(_ poller: Poller) {
        if poller.state == .queued { dequeue(poller) }
        poller.state.reserve(for: .reclaim)
    }

    /// Queues or answers a reserved poll that has got no task. After `arriveAgain` the caller still holds it.
    package func release(_ poller: Poller) -> PollState.Fallback {
        let now = node.clock.now
        if now >= poller.expiry { expire(poller) }
        let fallback = poller.state.release()
        switch fallback {
        case .arriveAgain: break
        case .answerEmpty: poller.call.respond([])
        case .requeue:
            let queue = queue(poller.key)
            queue.addFirst(poller)
            if poller.timer == nil { watchExpiry(of: poller, in: queue, now: now) }
            queuedCount += 1
        }
        return fallback
    }

    /// Ends a queued poll without an answer. Returns false if the poll is not queued.
    package func remove(_ poller: Poller) -> Bool {
        poller.timer?.cancel()
        guard poller.state.leave() else { return false }
        dequeue(poller)
        return true
    }

    /// Ends the polls of queues that are about to be dropped, and returns the calls to answer.
    package func removeAll(from queues: [TaskQueue]) -> [any ServiceCall] {
        queues.flatMap(\.pollers).filter(remove).map(\.call)
    }

    /// A worker that shuts down waits for the answers to its polls instead of cancelling them. Its queued polls are answered now,
    /// and its reserved polls when their reservations end.
    package func end(of workerKey: String, identity: String, in queues: [TaskQueue], reserved: [Poller]) {
        guard !workerKey.isEmpty else { return }
        for poller in reserved + queues.flatMap(\.pollers) where poller.workerKey == workerKey { expire(poller) }
        for queue in queues where !queue.pollers.contains(where: { $0.identity == identity }) {
            queue.forgetPoller(identity)
        }
    }

    private func watchExpiry(of poller: Poller, in queue: TaskQueue, now: Nanoseconds) {
        let delay = Nanoseconds.milliseconds(Self.untimedMilliseconds)
        guard poller.expiry > now + delay else { return startTimer(of: poller, now: now) }
        guard !queue.hasUntimedPolls else { return }
        queue.hasUntimedPolls = true
        _ = node.clock.schedule(after: delay) { [weak weakTarget] in weakTarget?.object.startTimers(in: queue) }
    }

    private func startTimers(in queue: TaskQueue) {
        queue.hasUntimedPolls = false
        let now = node.clock.now
        for poller in queue.pollers where poller.timer == nil { startTimer(of: poller, now: now) }
    }

    private func startTimer(of poller: Poller, now: Nanoseconds) {
        poller.timer = node.clock.schedule(after: poller.expiry - min(poller.expiry, now)) { [weak weakTarget] in
            weakTarget?.object.expire(poller)
        }
    }

    private func expire(_ poller: Poller) {
        poller.timer?.cancel()
        guard poller.state.expire() else { return }
        if !poller.isVisit { _ = advisor.takeBack(from: poller) }
        dequeue(poller)
        poller.call.respond([])
    }

    private func dequeue(_ poller: Poller) {
        queue(poller.key).remove(poller)
        queuedCount -= 1
    }
}

extension ServiceCall {
    package func sendToLeader() { fail(.unavailable, "another node leads: ask again") }

    /// Returns how long the call may wait so that its answer arrives before its deadline, if it has one.
    func patience(now: Nanoseconds) -> Nanoseconds? {
        guard let deadline else { return nil }
        let left = deadline - min(deadline, now)
        return max(left - min(left, .seconds(1)), left / 2)
    }
}
