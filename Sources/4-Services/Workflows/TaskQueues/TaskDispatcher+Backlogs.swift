import RaftoralBase
import RaftoralEngine
import RaftoralStorage

// The state store has every task that waits. The leader keeps the head of each lane in memory, and reads on when workers have taken
// most of it. So a new leader reads only the queues that are polled.
extension TaskDispatcher {
    /// One read of the store for a queue.
    private struct Reading: Sendable {
        var lanes: [(level: Int32, key: UTF8Key, first: TaskPosition, count: Int)] = []
        /// For lanes that are not in memory.
        var searches: [(level: Int32, first: UTF8Key, keyCount: Int)] = []
    }

    /// Its last task only says where the lane continues, if it has more than were asked for.
    private typealias Head = (level: Int32, key: UTF8Key, tasks: [StoredTask], count: Int)

    /// How many tasks the queue may have in memory.
    private var room: Int {
        let limits = node.limits.node
        return entries.count < limits.queuedTaskCountMax
            ? limits.queuedTaskCountPerQueueMax : min(16, limits.queuedTaskCountPerQueueMax)
    }

    /// The same for one of so many lanes of a priority.
    private static func share(of room: Int, laneCount: Int) -> Int { max(1, room / max(1, laneCount)) }

    /// True: the task is not kept in memory, and a later read finds it. The store has no queries, and no queues of single workers.
    func leavesToStore(_ entry: TaskQueue.Entry, _ queue: TaskQueue) -> Bool {
        guard entry.expires == nil, entry.task.run != nil else { return false }
        let (position, level) = (entry.stored.position, queue.level(entry.stored.priority.level))
        if let lane = level.lane(entry.stored.priority.fairnessKey) {
            let isFull =
                !queue.isServed && entries.count >= node.limits.node.queuedTaskCountMax
                || lane.taskCount >= Self.share(of: room, laneCount: level.lanes.count)
            if lane.unread == nil, isFull { lane.unread = position }
            guard let unread = lane.unread, position >= unread else { return false }
        }
        queue.arrivals?.append(entry.stored)
        return true
    }

    func readBacklog(of queue: TaskQueue) {
        guard queue.arrivals == nil, queue.isServed, queue.hasUnread else { return }
        let (key, room, reading) = (queue.key, room, plan(for: queue))
        guard !reading.lanes.isEmpty || !reading.searches.isEmpty else { return }
        queue.arrivals = []
        let owned = OwnedRows(engine.namespaces[number: key.namespace])
        let (filter, generation) = (VersionFilter(key, routing(of: key), owned), queue.generation)
        group.readStore(after: engine.changedIndex, until: nil) { database throws(StorageError) in
            var (heads, nextKeys): ([Head], [UTF8Key?]) = ([], [])
            var lanes = reading.lanes
            for (level, first, count) in reading.searches {
                let keys = try StoredTask.keys(key, filter, level: level, from: first, count: count + 1, in: database)
                nextKeys.append(keys.count > count ? keys[count] : nil)
                let share = Self.share(of: room / 2, laneCount: keys.count)
                lanes += keys.prefix(count).map { (level, $0, .first, share) }
            }
            for (level, lane, first, count) in lanes {
                let tasks = try StoredTask.read(
                    key, filter, level: level, key: lane, from: first, count: count + 1, in: database)
                heads.append((level, lane, tasks, count))
            }
            return (heads, nextKeys)
        } completion: { [weak weakTarget] (result: Result<([Head], [UTF8Key?]), StorageError>) in
            weakTarget?.object.didRead(result, reading, of: queue, generation: generation)
        }
    }

    private func didRead(
        _ result: Result<([Head], [UTF8Key?]), StorageError>, _ reading: Reading, of queue: TaskQueue, generation: Int
    ) {
        let arrivals = queue.arrivals.take() ?? []
        guard queues[queue.key] === queue else { return }
        guard queue.generation == generation else { return match(queue) }
        switch result {
        case .success(let (heads, nextKeys)):
            for (place, head) in heads.enumerated() {
                take(head, isFound: place >= reading.lanes.count, into: queue)
            }
            for (search, next) in zip(reading.searches, nextKeys) {
                queue.level(search.level).didSearch(upTo: next)
            }
            for task in arrivals where !leavesToStore(.init(task.task, task), queue) { take(task, into: queue) }
            match(queue)
        case .failure(let error):
            watched.insert(queue.key)
            node.stop(ifFatal: error)
        }
    }

    private func plan(for queue: TaskQueue) -> Reading {
        var reading = Reading()
        for case let level? in queue.levels {
            let rotates = level.isCrowded && level.lanes.count > PriorityLevel.laneCountMax / 4 * 3
            if rotates { makeRoom(in: level, of: queue) }
            let share = Self.share(of: room, laneCount: level.lanes.count)
            // One read serves all lanes that will soon need one.
            let unread = level.lanes.filter { rotates ? $0.unread == .first : $0.unread != nil }
            if unread.contains(where: { $0.taskCount <= share / 4 }) {
                for lane in unread where lane.taskCount <= share / 2 {
                    if let first = lane.unread {
                        reading.lanes.append((level.number, lane.key, first, max(1, share / 2)))
                    }
                }
            }
            let free = PriorityLevel.laneCountMax - level.lanes.count
            guard let first = level.nextKey, level.isUnread || free >= PriorityLevel.laneCountMax / 4 else { continue }
            // Keys that a limit holds back would be searched again and again.
            guard !level.isSearchedOut else { continue }
            guard level.isUnread || now >= queue.searchAt else {
                watched.insert(queue.key)
                continue
            }
            reading.searches.append((level.number, first, max(1, free)))
        }
        return reading
    }

    /// Lanes that have had their turn, or cannot have one now, give their places to those that only the store has.
    private func makeRoom(in level: PriorityLevel, of queue: TaskQueue) {
        let isOpen = isOpen(queue)
        // Otherwise a slot can become free without an effect that names this queue.
        let hearsOfFreeSlots =
            queue.promised.isEmpty && engine.namespaces[number: queue.key.namespace]?.slotCounts.isFull == false
        for lane in level.lanes {
            var leavesAt = isOpen ? nextTaskAt(of: lane, in: queue) : 0
            // A key gets a slot from the home only while its lane is here.
            if !queue.range.isWhole, queue.settings?.keyLimit != nil {
                let isFull = queue.fullKeys.contains(SharedLimit.hash(of: lane.key.text))
                leavesAt = isFull ? .max : queue.rates.ofKeys.nextTaskAt(of: lane.key, now: now)
            }
            let isHeldBack = leavesAt > now
            guard isHeldBack || lane.taskCount == 0 && lane.unread != .first else { continue }
            guard lane.entries.allSatisfy({ $0.task.run != nil && $0.expires == nil }) else { continue }
            if isHeldBack { queue.searchAt = max(queue.searchAt, now + .milliseconds(20)) }
            if leavesAt < .max || !hearsOfFreeSlots { level.resumeSearch() }
            if lane.taskCount > 0 { lane.unread = .first }
            for entry in lane.entries where entry.lane != nil { remove(entry.task) }
            level.remove(lane)
        }
    }

    /// - Parameter isFound: by a search, which has read the lane from its beginning.
    private func take(_ head: Head, isFound: Bool, into queue: TaskQueue) {
        let level = queue.level(head.level)
        guard let lane = isFound ? level.lane(head.key) : level[head.key], !isFound || lane.unread == .first else {
            return
        }
        lane.unread = head.tasks.count > head.count ? head.tasks[head.count].position : nil
        for task in head.tasks.prefix(head.count) { take(task, into: queue) }
        if lane.isEmpty { level.remove(lane) }
    }

    private func take(_ stored: StoredTask, into queue: TaskQueue) {
        let run = stored.position.run
        guard entries[stored.task] == nil, destination(of: stored) == queue.key,
            isUncached(run) || engine.run(run)?.waitingTask(stored.task)?.sharesLane(with: stored) == true
        else { return }
        keep(.init(stored.task, stored), in: queue)
    }
}
