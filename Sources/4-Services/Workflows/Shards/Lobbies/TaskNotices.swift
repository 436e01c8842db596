import RaftoralBase
import RaftoralCluster
import RaftoralMessages
import RaftoralRouter

/// The leader's side of the polls of a spread namespace: keeps the watches, and tells their lobbies of tasks that lack a poll.
final class TaskNotices {
    /// The polls that one notice of a shard asks a worker for.
    static let taskCountMax = 32

    private unowned let dispatcher: TaskDispatcher
    private var watchCount = 0

    init(_ dispatcher: TaskDispatcher) { self.dispatcher = dispatcher }

    // MARK: - Watches

    func watch(_ poller: Poller, _ visit: PollVisit, ratePerSecond: Double?) {
        let (now, limits) = (dispatcher.now, dispatcher.node.limits.node)
        if let queue = dispatcher.existingQueue(poller.key), let old = queue.watches?.byLobby[visit.lobby] {
            answer(old, in: queue)
        }
        guard watchCount < limits.pollCountMax else {
            return poller.end().fail(.resourceExhausted, "\(watchCount) workers are waiting here: try again later")
        }
        let (queue, watch) = (dispatcher.queue(poller.key), Watch(poller, visit, now: now))
        let watches = queue.watches ?? QueueWatches()
        queue.watches = watches
        watches.didHear(from: visit.lobby, now: now)
        watches.add(watch)
        watchCount += 1
        queue.list(poller, now: now)
        // A lobby without polls may be one that its worker has left for another rate.
        if poller.key.kind == .activity, visit.hasWaitingPolls { queue.rates.whole.set(ratePerSecond, now: now) }
        poller.call.onCancel = { [weak self] in self?.cancel(watch, in: queue) }
        dispatcher.match(queue)
        guard watches.contains(watch) else { return }
        guard visit.lastHash == queue.range.last else {
            return answer(watch, afterReading: queue, until: now + .milliseconds(Lobby.openingMillisecondsMax))
        }
        let stay = Nanoseconds.milliseconds(min(visit.stayMilliseconds, Lobby.watchMillisecondsMax))
        watch.timer = dispatcher.node.clock.schedule(after: stay) { [weak self] in self?.answer(watch, in: queue) }
    }

    /// A new lobby compares the first answers of all shards, so this one has to cover the tasks that only the store has.
    private func answer(_ watch: Watch, afterReading queue: TaskQueue, until deadline: Nanoseconds) {
        guard queue.arrivals != nil, dispatcher.now < deadline else { return answer(watch, in: queue) }
        watch.timer = dispatcher.node.clock.schedule(after: .milliseconds(2)) { [weak self] in
            self?.answer(watch, afterReading: queue, until: deadline)
        }
    }

    private func cancel(_ watch: Watch, in queue: TaskQueue) {
        if remove(watch, from: queue) != nil, queue.isSticky, !queue.hasWorkers { dispatcher.abandon(queue.key) }
    }

    /// Ends the watches of queues that are about to be dropped, and returns the calls to answer.
    func removeAll(from queues: [TaskQueue]) -> [any ServiceCall] {
        queues.flatMap { queue in queue.watches?.all.compactMap { remove($0, from: queue) } ?? [] }
    }

    /// The empty answer closes the worker's lobby, at whichever node that is.
    func end(of workerKey: String, in queues: [TaskQueue]) {
        for queue in queues where !workerKey.isEmpty {
            for watch in queue.watches?.all ?? [] where watch.poller.workerKey == workerKey {
                remove(watch, from: queue)?.respond([])
            }
        }
    }

    private func remove(_ watch: Watch, from queue: TaskQueue) -> (any ServiceCall)? {
        guard queue.watches?.remove(watch) == true else { return nil }
        watchCount -= 1
        watch.timer.take()?.cancel()
        watch.poller.call.onCancel = nil
        return watch.poller.end()
    }

    private func answer(_ watch: Watch, in queue: TaskQueue, with notice: TaskNotice = TaskNotice()) {
        guard let call = remove(watch, from: queue) else { return }
        // The queue keeps its worker until the next watch is here.
        queue.polledAt = dispatcher.now
        var notice = notice
        notice.lastHash = queue.range.last
        call.respond(notice)
    }

    // MARK: - Notices

    /// The queue has no poll, and its next task, which has this priority, may leave. Returns when to look again.
    func announce(priority: Int32, in queue: TaskQueue) -> Nanoseconds {
        guard let watches = queue.watches else { return .max }
        let now = dispatcher.now
        watches.expireNotices(now: now)
        let readyCount = queue.holdsTasksBack ? 1 : queue.taskCount
        let urgentCount = min(readyCount, queue.level(priority).lanes.reduce(0) { $0 + $1.taskCount })
        let share = urgentCount / max(1, watches.byLobby.count + watches.noticeCount)
        let notice = TaskNotice(taskCount: UInt32(min(max(1, share), Self.taskCountMax)), priority: priority)
        let expiry =
            dispatcher.injectedBugs.contains(.keepsNotices)
            ? .max : now + .milliseconds(QueueWatches.noticeMillisecondsMax)
        while watches.noticeCount < readyCount, let watch = watches.openNotice(priority: priority, until: expiry) {
            answer(watch, in: queue, with: notice)
        }
        return watches.nextExpiry
    }

    /// Tells one worker that reads this format of our SDKs. Returns false if none watches for such a task.
    func announce(priority: Int32, in queue: TaskQueue, toReaderOf format: UInt32) -> Bool {
        guard let watch = queue.watches?.first(priority: priority, readerOf: format) else { return false }
        answer(watch, in: queue, with: TaskNotice(taskCount: 1, priority: priority))
        return true
    }

    /// Without invitations, the first lobby that parks its polls would get all tasks.
    func didServe(_ poller: Poller, in queue: TaskQueue) {
        guard let visit = poller.call.visit, visit.stayMilliseconds >= Lobby.parkedMillisecondsMax,
            let watch = queue.watches?.findPassedOver(now: dispatcher.now)
        else { return }
        answer(watch, in: queue, with: TaskNotice(isBusy: true))
    }
}
