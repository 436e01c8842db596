import RaftoralBase
import RaftoralCluster
import RaftoralMessages
import RaftoralRouter
import RaftoralTransport

/// The polls that one worker has sent to this node for one queue of a spread namespace. They wait here, and visit the shards that
/// have tasks.
///
/// Only the worker cancels a visit. An overdue one continues without its poll, because the shard may have given it a task.
///
/// - Equal polls wait in a lobby, which keeps a *watch* at each leader. A watch is a copy of the poll that takes no
///   task. It passes the same router and handler, so it follows leaders and splits, registers versions, and lists its
///   worker in every shard.
/// - A task without a poll ends the oldest watch with a *notice*. The lobby sends a poll, which returns at once, and a
///   new watch. A lobby without polls keeps the notice, and watches only for more urgent tasks. Either answer lets the
///   leader tell the next lobby, and so do 100 ms of silence.
/// - Spare polls are parked at busy shards, one for each task that came from there, for 1 s. Their tasks need no
///   notice, and keep `TaskOffer`. The leader invites the lobbies that this passes over to park a poll, too.
/// - A lobby never recalls a visit. A poll whose answer is lost returns to the same shard, where `RecentTasks` has its
///   task. If a split has taken the run meanwhile, `TaskReturns` requeues the task in the new shard.
/// - After 2 s, or shortly before the poll's deadline, a visit continues without its poll, which is then free for other
///   shards. A task that still comes goes to any poll of the lobby, or returns to its shard after 1 s. For each such
///   visit, one poll stays away from that shard.
/// - Each notice says where its shard ends, so a lobby finds a new shard without the map.
///
/// Rejected: One call for all queues of a node needs fewer streams, but also its own protocol for workers, versions and
/// lost updates. A home node for each queue would limit a busy queue to one core.
final class Lobby {
    /// How long a poll waits at a busy shard for its next task. Meanwhile it takes no task of another shard.
    static let parkedMillisecondsMax: UInt64 = 1_000
    /// The polls of a worker and queue that are never parked at a shard.
    static let unparkedPollCountMin = 2
    /// A worker's node renews its watch at each shard after this time.
    static let watchMillisecondsMax: UInt64 = 30_000
    /// How long the first poll of a worker waits for the answers of all shards, so that the nearest one has no advantage.
    static let openingMillisecondsMax: UInt64 = 500
    /// How long a poll waits for a shard that does not answer. Then it is free for the tasks of the other shards.
    static let visitMillisecondsMax: UInt64 = 2_000
    /// How long a visit waits for a shard with slow disks, even if its poll has less time.
    private static let handOutMilliseconds: UInt64 = 30_000
    /// How long a task that has come too late for its poll waits for another poll of that worker. Then it returns to its shard.
    static let lateTaskMillisecondsMax: UInt64 = 1_000
    /// The pause before the next watch at a shard that has failed.
    private static let retryMilliseconds: UInt64 = 500

    private final class Poll {
        enum State {
            /// The poll is in `waiting`.
            case waiting
            /// - Parameter hasExpired: its time is up, so it ends with this visit.
            case visiting(VisitCall, overdue: any ScheduledTimer, hasExpired: Bool)
            case ended
        }

        let call: any ServiceCall
        let arrival: Nanoseconds
        let expiry: Nanoseconds
        var state = State.waiting
        var expiryTimer: (any ScheduledTimer)?

        init(_ call: any ServiceCall, arrival: Nanoseconds, expiry: Nanoseconds) {
            (self.call, self.arrival, self.expiry) = (call, arrival, expiry)
        }

        /// Halfway from its expiry to its deadline, at which its worker would cancel the visit.
        var lastAnswerAt: Nanoseconds { call.deadline.map { expiry + ($0 - min($0, expiry)) / 2 } ?? .max }
    }

    /// What the lobby knows about a shard.
    private final class Shard {
        let first: UInt64
        /// 0 until the shard has answered. No range ends there, so it answers the first watch at once.
        var last: UInt64 = 0
        var watch: VisitCall?
        /// Its `taskCount` is what is left of it.
        var notice = TaskNotice()
        var busyUntil: Nanoseconds = 0
        /// The polls to park while it is busy: one for each task that has come from it.
        var creditCount = 0
        /// The visits that continue without their polls. As many waiting polls stay away from this shard.
        var overdueCount = 0
        /// Not nil from a failed watch to the next answer.
        var retryAt: Nanoseconds?

        init(first: UInt64) { self.first = first }

        var knownPriority: Int32 { notice.taskCount > 0 ? notice.priority : 0 }
        var weight: UInt64 { (last &- first) >> 32 + 1 }
    }

    let key: Lobbies.Key
    private let lobbies: Lobbies
    private let id: UInt64
    private let send: (VisitCall, _ hash: UInt64) -> Void
    private let opensAt: Nanoseconds
    private var shards: [Shard]
    private var waiting: Deque<Poll> = []
    /// The answers of overdue visits, the oldest first.
    private var lateTasks: Deque<(answer: [UInt8], expiry: Nanoseconds)> = []
    /// With those that visit a shard.
    private var pollCount = 0
    private var usedAt: Nanoseconds
    private var wakeUp: (time: Nanoseconds, timer: any ScheduledTimer)?
    private var isClosed = false

    /// - Parameter hashes: where further shards may begin.
    init(_ key: Lobbies.Key, in lobbies: Lobbies, hashes: [UInt64], send: @escaping (VisitCall, UInt64) -> Void) {
        (self.key, self.lobbies, self.send) = (key, lobbies, send)
        (id, usedAt) = (lobbies.node.random.next(), lobbies.node.clock.now)
        opensAt = usedAt + .milliseconds(Self.openingMillisecondsMax)
        shards = Set([0] + hashes).ordered().map(Shard.init)
    }

    private var node: NodeContext { lobbies.node }
    private var now: Nanoseconds { node.clock.now }

    func isUnused(since time: Nanoseconds) -> Bool { pollCount == 0 && usedAt <= time }

    /// Ends the watches and the waiting polls. A poll that visits a shard ends with its visit.
    func close(with outcome: CallOutcome = .answer([])) {
        guard !isClosed else { return }
        isClosed = true
        lobbies.remove(self)
        wakeUp.take()?.timer.cancel()
        for shard in shards { shard.watch.take()?.cancel() }
        while let poll = waiting.popFirst() { end(poll, with: outcome) }
        while let task = lateTasks.popFirst() { lobbies.requeue(task.answer, in: key.namespace) }
    }

    // MARK: - Polls

    func add(_ call: any ServiceCall) {
        let now = now
        let patience = min(.milliseconds(node.limits.node.pollMilliseconds), call.patience(now: now) ?? .max)
        let poll = Poll(call, arrival: now, expiry: now + patience)
        pollCount += 1
        lobbies.pollCount += 1
        poll.expiryTimer = node.clock.schedule(after: patience) { [self] in expire(poll) }
        call.onCancel = { [self] in cancel(poll) }
        // A poll with an id was forwarded while the namespace was whole, and the answer with its task may have been lost.
        if call.callID.isEmpty { waiting.append(poll) } else { visit(shards[0], with: poll, keepsID: true) }
        advance()
    }

    private func withdraw(_ poll: Poll) {
        if let index = waiting.firstIndex(where: { $0 === poll }) { _ = waiting.remove(at: index) }
    }

    private func expire(_ poll: Poll) {
        switch poll.state {
        case .waiting:
            withdraw(poll)
            end(poll, with: .answer([]))
        case .visiting(let visit, let overdue, _): poll.state = .visiting(visit, overdue: overdue, hasExpired: true)
        case .ended: return
        }
    }

    private func cancel(_ poll: Poll) {
        switch poll.state {
        case .waiting: withdraw(poll)
        case .visiting(let visit, let overdue, _):
            overdue.cancel()
            visit.cancel()
        case .ended: return
        }
        end(poll, with: nil)
        // Without the watches, other workers get the tasks of a sticky queue at once.
        if pollCount == 0 { close() }
    }

    private func end(_ poll: Poll, with outcome: CallOutcome?) {
        poll.state = .ended
        poll.expiryTimer.take()?.cancel()
        poll.call.onCancel = nil
        pollCount -= 1
        lobbies.pollCount -= 1
        usedAt = now
        outcome?.give(to: poll.call)
    }

    // MARK: - Deciding

    /// Sends the polls and watches that the state calls for.
    private func advance() {
        let now = now
        deliverLateTasks()
        if now < opensAt, shards.contains(where: { $0.last == 0 && $0.retryAt == nil }) {
            wake(at: opensAt)
        } else {
            while !waiting.isEmpty, let shard = chooseShard(), let poll = takePoll() {
                shard.notice.taskCount -= 1
                visit(shard, with: poll)
            }
            for shard in shards where now < shard.busyUntil {
                while shard.creditCount > 0, waiting.count > Self.unparkedPollCountMin + shard.overdueCount,
                    let poll = takePoll()
                {
                    shard.creditCount -= 1
                    visit(shard, with: poll, stayMilliseconds: Self.parkedMillisecondsMax)
                }
            }
        }
        for shard in shards where !isClosed && shard.watch?.visit?.knownPriority != shard.knownPriority {
            if let time = shard.retryAt, now < time { wake(at: time) } else { watch(shard) }
        }
    }

    private func wake(at time: Nanoseconds) {
        guard !isClosed, time < wakeUp?.time ?? .max else { return }
        wakeUp?.timer.cancel()
        let timer = node.clock.schedule(after: time - min(time, now)) { [self] in
            wakeUp = nil
            advance()
        }
        wakeUp = (time, timer)
    }

    /// Draws one of the shards with the most urgent tasks, by the sizes of their ranges.
    private func chooseShard() -> Shard? {
        var (chosen, sum): (Shard?, UInt64) = (nil, 0)
        for shard in shards where shard.notice.taskCount > 0 && shard.knownPriority <= chosen?.knownPriority ?? .max {
            guard waiting.count > shard.overdueCount else { continue }
            sum = shard.weight + (shard.knownPriority == chosen?.knownPriority ? sum : 0)
            if node.random.next() % sum < shard.weight { chosen = shard }
        }
        return chosen
    }

    /// Passes over polls whose connections have many unread answers.
    private func takePoll() -> Poll? {
        for _ in 0..<min(waiting.count, TaskPacing.triedPollCountMax) {
            let poll = waiting.removeFirst()
            guard poll.call.isCongested else { return poll }
            waiting.append(poll)
        }
        wake(at: now + .milliseconds(TaskPacing.pacingMilliseconds))
        return nil
    }

    // MARK: - Visits

    private func visit(_ shard: Shard, with poll: Poll, stayMilliseconds: UInt64 = 1, keepsID: Bool = false) {
        let now = now
        let terms = PollVisit(
            lobby: id, stayMilliseconds: min(stayMilliseconds, 1 + (poll.expiry - min(poll.expiry, now)) / 1_000_000),
            waitedMilliseconds: (now - poll.arrival) / 1_000_000, hasWaitingPolls: !waiting.isEmpty)
        // With the deadline of a short poll, each hand-out of a slow shard would come too late, and be taken back.
        let deadline = poll.call.deadline.map { max($0, now + .milliseconds(Self.handOutMilliseconds)) }
        let call = VisitCall(terms, of: poll.call, deadline: deadline) { [self] in didVisit(shard, with: poll, $1) }
        if keepsID { (call.callID, call.copy) = (poll.call.callID, poll.call.copy) }
        let patience = min(.milliseconds(Self.visitMillisecondsMax), poll.lastAnswerAt - min(poll.lastAnswerAt, now))
        let overdue = node.clock.schedule(after: patience) { [self] in release(poll, from: call, at: shard) }
        poll.state = .visiting(call, overdue: overdue, hasExpired: false)
        send(call, shard.first)
    }

    /// This node's own dispatcher may be the caller, so nothing is sent from here.
    private func didVisit(_ shard: Shard, with poll: Poll, _ outcome: CallOutcome) {
        guard case .visiting(_, let overdue, let hasExpired) = poll.state else {
            invariantBroken("a visit ends once, and only while it has its poll")
        }
        overdue.cancel()
        poll.state = .waiting
        let now = now
        var mayWait = !isClosed && !hasExpired
        switch outcome {
        case .answer(let task) where !task.isEmpty:
            shard.creditCount = now < shard.busyUntil ? min(shard.creditCount + 1, pollCount) : 0
            shard.busyUntil = now + .milliseconds(Self.parkedMillisecondsMax)
            mayWait = false
        case .answer: (shard.notice, shard.creditCount) = (TaskNotice(), 0)
        case .failure(let status, _):
            (shard.notice, shard.creditCount) = (TaskNotice(), 0)
            if status.code != .unavailable { mayWait = false }
        }
        if mayWait { waiting.prepend(poll) } else { end(poll, with: outcome) }
        wake(at: now)
    }

    /// Takes the poll from its overdue visit. The shard gets no further poll until it sends a new notice.
    private func release(_ poll: Poll, from visit: VisitCall, at shard: Shard) {
        reached("a poll's visit to a shard is overdue")
        shard.overdueCount += 1
        visit.detach { [self] _, outcome in
            // This node's own dispatcher may be in the middle of its queue.
            _ = node.clock.schedule(after: 0) { [self] in didVisitLate(shard, outcome) }
        }
        didVisit(shard, with: poll, .answer([]))
    }

    private func didVisitLate(_ shard: Shard, _ outcome: CallOutcome) {
        shard.overdueCount -= 1
        if case .answer(let task) = outcome, !task.isEmpty {
            reached("a shard's task arrives after its poll has left")
            guard !isClosed else { return lobbies.requeue(task, in: key.namespace) }
            lateTasks.append((task, now + .milliseconds(Self.lateTaskMillisecondsMax)))
        } else {
            (shard.notice, shard.creditCount) = (TaskNotice(), 0)
        }
        advance()
    }

    private func deliverLateTasks() {
        while let expiry = lateTasks.first?.expiry {
            if now >= expiry {
                lobbies.requeue(lateTasks.removeFirst().answer, in: key.namespace)
            } else if !waiting.isEmpty, let poll = takePoll() {
                end(poll, with: .answer(lateTasks.removeFirst().answer))
            } else {
                return wake(at: expiry)
            }
        }
    }

    // MARK: - Watches

    /// The leader ends the watch that this one replaces.
    private func watch(_ shard: Shard) {
        let terms = PollVisit(
            lobby: id, stayMilliseconds: Self.watchMillisecondsMax, hasWaitingPolls: !waiting.isEmpty, isWatch: true,
            knownPriority: shard.knownPriority, lastHash: shard.retryAt == nil ? shard.last : 0)
        let timeout = Nanoseconds.milliseconds(Self.watchMillisecondsMax + node.limits.node.proposalTimeoutMilliseconds)
        let call = VisitCall(terms, of: nil, deadline: now + timeout) { [self] call, outcome in
            // This node's own dispatcher may be in the middle of its queue.
            _ = node.clock.schedule(after: 0) { [self] in
                guard shard.watch === call else { return }
                shard.watch = nil
                didWatch(shard, outcome)
                advance()
            }
        }
        shard.watch = call
        send(call, shard.first)
    }

    private func didWatch(_ shard: Shard, _ outcome: CallOutcome) {
        switch outcome {
        case .answer(let bytes):
            guard let notice = try? TaskNotice(decoding: bytes), notice.lastHash > shard.first else { return close() }
            shard.retryAt = nil
            if notice.taskCount > 0 { shard.notice = notice }
            if notice.isBusy {
                (shard.creditCount, shard.busyUntil) = (1, now + .milliseconds(Self.parkedMillisecondsMax))
            }
            resize(shard, last: notice.lastHash)
        case .failure(let status, _):
            (shard.notice, shard.creditCount) = (TaskNotice(), 0)
            shard.retryAt = now + .milliseconds(Self.retryMilliseconds)
            // The map knows where the shards behind this one begin.
            for hash in lobbies.hashes(of: key.namespace) { addShard(at: hash) }
            if shards.allSatisfy({ $0.retryAt != nil }) || status.code == .invalidArgument { close(with: outcome) }
        }
    }

    /// Each shard says where the next one begins, so a split needs no map.
    private func resize(_ shard: Shard, last: UInt64) {
        shard.last = last
        let covered = shards.filter { $0.first > shard.first && $0.first <= last }
        shards.removeAll { $0.first > shard.first && $0.first <= last }
        for other in covered { other.watch.take()?.cancel() }
        if last < .max { addShard(at: last + 1) }
    }

    private func addShard(at hash: UInt64) {
        if !shards.contains(where: { $0.first == hash }) { shards.append(Shard(first: hash)) }
    }
}
