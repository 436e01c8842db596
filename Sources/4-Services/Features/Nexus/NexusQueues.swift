import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralTemporalMessages
import RaftoralWorkflows

/// Carries attempts to the workers that poll for Nexus tasks. It lives in the leader's memory.
final class NexusQueues: FeatureQueues {
    private final class Queue {
        /// This queue has the pollers and the rates, and never a task.
        let workers: TaskQueue
        let attempts = AttemptQueue()
        var isMatching = false

        init(_ key: TaskQueueKey) { workers = TaskQueue(key) }
    }

    /// A task that a worker has.
    struct HandedOut {
        let namespace: Namespace.Number
        let isCancellation: Bool
        let attempt: NexusAttempt
        fileprivate let timer: any ScheduledTimer
    }

    private let tasks: TaskDispatcher
    private var queues: [TaskQueueKey: Queue] = [:]
    /// The keys are task tokens, which cannot be guessed: an answer changes a run in the caller's namespace.
    private(set) var handedOut: [[UInt8]: HandedOut] = [:]
    private lazy var polls = Polls(
        on: node, refusal: "polls for Nexus tasks are waiting here: try again later"
    ) { [unowned self] in queue($0).workers }
    /// The polls whose attempts are being loaded.
    private var reserved: [ObjectIdentifier: Poller] = [:]
    private var sweepAt: Nanoseconds = 0

    init(_ tasks: TaskDispatcher) { self.tasks = tasks }

    private var node: NodeContext { tasks.node }

    func workers(of key: TaskQueueKey) -> TaskQueue? { queues[key]?.workers }

    func countTasks(of key: TaskQueueKey, into backlog: inout Backlog) {
        for attempt in queues[key]?.attempts.needed ?? [] {
            backlog.add(level: TaskPriority.standardLevel, dueMilliseconds: attempt.dueMilliseconds)
        }
    }

    private func queue(_ key: TaskQueueKey) -> Queue {
        let queue = queues[key] ?? Queue(key)
        queues[key] = queue
        return queue
    }

    // MARK: - Attempts

    func carry(_ attempt: NexusAttempt) {
        guard case .worker(let worker)? = attempt.target else { return }
        let namespace = tasks.engine.namespaces[worker.namespace]?.number ?? .max
        let queue = destination(TaskQueueKey(namespace, name: worker.taskQueue, type: .nexus))
        queue.workers.added.count(now: tasks.now)
        queue.attempts.append(attempt)
        match(queue)
    }

    private func routing(of key: TaskQueueKey) -> QueueRouting? {
        tasks.engine.namespaces[number: key.namespace]?.routing(of: key.name, .nexus)
    }

    /// Returns the queue of the version that gets the next attempt. An attempt belongs to no workflow id of this queue, so a ramp takes it by chance.
    private func destination(_ key: TaskQueueKey) -> Queue {
        queue(key.of(routing(of: key)?.target(of: TaskRoute(hash: node.random.next()).bucket) ?? .unversioned))
    }

    /// The attempts that wait follow a change of the routing.
    func followRouting(of names: [String], in namespace: Namespace.Number) {
        let names = Set(names.map(UTF8Key.init))
        func changed() -> [Queue] {
            queues.keys.filter { $0.namespace == namespace && names.contains(UTF8Key($0.name)) }.ordered()
                .compactMap { queues[$0] }
        }
        let waiting = changed().flatMap { queue in queue.attempts.needed.map { (attempt: $0, key: queue.workers.key) } }
        for queue in changed() { queue.attempts.removeAll() }
        for (attempt, key) in waiting.ordered(by: { $0.attempt.dueMilliseconds < $1.attempt.dueMilliseconds }) {
            destination(key).attempts.append(attempt)
        }
        for queue in changed() { match(queue) }
    }

    private func match(_ queue: Queue) {
        guard !queue.isMatching else { return }
        queue.isMatching = true
        while !queue.attempts.isEmpty, let poller = polls.reserve(in: queue.workers, for: .backlog) {
            reserved[ObjectIdentifier(poller)] = poller
            let attempt = queue.attempts.removeFirst()
            let age = tasks.group.milliseconds - attempt.dueMilliseconds
            poller.meetTask(ageMilliseconds: age, of: queue.workers, now: tasks.now)
            attempt.take { [self] task in
                reserved[ObjectIdentifier(poller)] = nil
                if let task { hand(task, of: attempt, to: poller, queue) } else { wait(poller) }
            }
        }
        queue.isMatching = false
    }

    private func hand(_ task: NexusTask, of attempt: NexusAttempt, to poller: Poller, _ queue: Queue) {
        guard !hasMoved(poller.key.namespace) else {
            wait(poller)
            return attempt.finish(Self.moved)
        }
        guard !poller.call.isCancelled else {
            reached("a Nexus task meets a poll that has died")
            attempt.putBack()
            let queue = destination(poller.key)
            queue.attempts.prepend(attempt)
            return match(queue)
        }
        let token = NexusTaskToken.make(in: poller.key.namespace, on: node)
        let timer = node.clock.schedule(after: .milliseconds(UInt64(task.timeoutMilliseconds))) { [weak self] in
            self?.finish(token, with: .upstreamTimeout)
        }
        handedOut[token] = HandedOut(
            namespace: poller.key.namespace, isCancellation: task.isCancellation, attempt: attempt, timer: timer)
        queue.workers.dispatched.count(now: tasks.now)
        var request = task.request
        // Older SDKs look only for this spelling.
        request.header["Request-Timeout"] = task.request.header["request-timeout"]
        let advice = polls.advice(
            for: poller, in: queue.workers, hasBacklog: !queue.attempts.isEmpty, reservedCount: reserved.count)
        poller.end().respond(
            Temporal.PollNexusTaskQueueResponse(
                taskToken: token, request: request, pollerScalingDecision: advice))
    }

    func finish(_ token: [UInt8], with outcome: NexusOutcome, completion: @escaping NexusAttempt.Completion = { _ in })
    {
        guard let task = handedOut.removeValue(forKey: token) else { return }
        task.timer.cancel()
        task.attempt.finish(outcome, completion: completion)
    }

    // MARK: - Polls

    func poll(_ poller: Poller) {
        guard !poller.call.isCancelled else { return }
        guard tasks.isLeading else { return poller.end().sendToLeader() }
        guard !hasMoved(poller.key.namespace) else { return poller.end().failAsMoved() }
        if polls.add(poller, onCancel: { [weak self] in _ = self?.polls.remove(poller) }) != nil {
            match(queue(poller.key))
        }
    }

    /// The attempt for which the poll was reserved is not needed any more.
    private func wait(_ poller: Poller) {
        guard !poller.call.isCancelled else { return }
        guard tasks.isLeading else { return poller.end().sendToLeader() }
        guard !hasMoved(poller.key.namespace) else { return poller.end().failAsMoved() }
        if polls.release(poller) == .requeue { match(queue(poller.key)) }
    }

    func endPolls(of workerKey: String, identity: String, in key: TaskQueueKey) {
        let versions = [.unversioned] + (routing(of: key)?.members ?? [])
        polls.end(
            of: workerKey, identity: identity, in: versions.compactMap { queues[key.of($0)]?.workers },
            reserved: reserved.values.filter { $0.key.of(.unversioned) == key })
    }

    // MARK: - Splits

    private static var moved: NexusOutcome {
        .handlerError(type: "UNAVAILABLE", message: "the namespace moves to another group")
    }

    private func hasMoved(_ namespace: Namespace.Number) -> Bool { tasks.engine.hasMoved(namespace) }

    /// Polls and attempts follow their namespaces. A task that a worker has stays while the split may be aborted.
    func leaveMovedNamespaces() {
        let keys = queues.keys.filter { hasMoved($0.namespace) }.ordered()
        let old = keys.compactMap { queues[$0] }
        let calls = polls.removeAll(from: old.map(\.workers))
        for key in keys { queues[key] = nil }
        let lost = handedOut.filter {
            hasMoved($1.namespace) && tasks.engine.namespaces.standing(of: $1.namespace) != .frozen
        }
        for token in lost.keys.ordered(by: { $0.lexicographicallyPrecedes($1) }) { finish(token, with: Self.moved) }
        for call in calls { call.failAsMoved() }
        for attempt in old.flatMap(\.attempts.needed) where !attempt.isWithdrawn { attempt.finish(Self.moved) }
    }

    // MARK: - Time

    /// The next leader repeats the attempts. The workers find it by themselves.
    func stepDown() {
        let old = queues.keys.ordered().compactMap { queues[$0] }
        let calls = polls.removeAll(from: old.map(\.workers))
        queues = [:]
        let lost = NexusOutcome.handlerError(type: "UNAVAILABLE", message: "another node leads")
        for token in handedOut.keys.ordered(by: { $0.lexicographicallyPrecedes($1) }) { finish(token, with: lost) }
        for call in calls { call.sendToLeader() }
        for attempt in old.flatMap(\.attempts.needed) where !attempt.isWithdrawn { attempt.finish(lost) }
    }

    /// Forgets queues that nobody uses.
    func sweep(now: Nanoseconds) {
        guard now >= sweepAt else { return }
        sweepAt = now + .seconds(30)
        queues = queues.filter { _, queue in
            !queue.attempts.isEmpty || !queue.workers.pollers.isEmpty
                || queue.workers.polledAt > 0 && now <= queue.workers.polledAt + TaskDispatcher.pollerMemory
        }
    }
}

/// The token of a Nexus task has the number of the worker's namespace, and 96 bits that cannot be guessed.
enum NexusTaskToken {
    static func make(in namespace: Namespace.Number, on node: NodeContext) -> [UInt8] {
        let words = [UInt64(namespace) << 32 | node.makeSecretWord() >> 32, node.makeSecretWord()]
        return words.map(\.bigEndian).withUnsafeBytes { Array($0) }
    }

    static func namespace(of token: [UInt8]) -> Namespace.Number? {
        guard token.count == 2 * MemoryLayout<UInt64>.size else { return nil }
        return token.prefix(4).reduce(0) { $0 << 8 | Namespace.Number($1) }
    }
}
