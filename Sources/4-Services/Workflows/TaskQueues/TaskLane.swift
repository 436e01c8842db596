import RaftoralBase

/// The tasks of one priority and one fairness key, in order. The first ones are in memory.
final class TaskLane {
    let level: Int32
    let key: UTF8Key
    /// With some that have left, but never as the first one.
    private(set) var entries: Deque<TaskQueue.Entry> = []
    private(set) var taskCount = 0
    /// Tasks from here on may be only in the state store. Nil: all are in memory.
    var unread: TaskPosition?
    /// The lane with the lowest one is next.
    fileprivate(set) var turn: Double = 0

    fileprivate init(level: Int32, key: UTF8Key, unread: TaskPosition?) {
        (self.level, self.key, self.unread) = (level, key, unread)
    }

    var isEmpty: Bool { taskCount == 0 && unread == nil }

    /// - Parameter isFirst: it comes back, and gets the place that it had.
    func add(_ entry: TaskQueue.Entry, isFirst: Bool) {
        let place = isFirst ? entries.firstIndex { $0.stored.position > entry.stored.position } : nil
        entries.insert(entry, at: place ?? entries.count)
        taskCount += 1
    }

    func didRemove() {
        taskCount -= 1
        while let first = entries.first, first.lane == nil { entries.removeFirst() }
        if entries.count > 2 * taskCount + 64 { entries.removeAll { $0.lane == nil } }
    }
}

/// The lanes of one priority. They share the hand-outs by their weights, as in stride scheduling (Waldspurger and Weihl, 1995).
///
/// If there are too many for memory, they take turns there, too: a search goes round the keys of the store.
final class PriorityLevel {
    /// Fairness keys of one priority and task queue that the leader has in memory.
    static let laneCountMax = 256

    let number: Int32
    /// In the order in which they came.
    private(set) var lanes: [TaskLane] = []
    private var byKey: [UTF8Key: TaskLane] = [:]
    /// The store has not been asked yet which lanes it has.
    private(set) var isUnread: Bool
    /// Where the search for further lanes continues. Nil: all are here.
    private(set) var nextKey: UTF8Key?
    /// Since the search began its round, a lane was left to the store.
    private var hasLeftLane = false
    /// Rounds of the search that have ended since anything happened that could let a task leave.
    private var idleRoundCount = 0
    /// The turn of the last hand-out.
    private var turn: Double = 0

    init(_ number: Int32, isUnread: Bool = false) {
        (self.number, self.isUnread, nextKey) = (number, isUnread, isUnread ? UTF8Key("") : nil)
    }

    var hasUnread: Bool { nextKey != nil || lanes.contains { $0.unread != nil } }
    var isCrowded: Bool { nextKey != nil && !isUnread }
    /// A whole round has found only keys that their limits hold back. The round before may have begun before the last change.
    var isSearchedOut: Bool { idleRoundCount >= 2 }

    /// A key that only the store has may be able to leave now.
    func resumeSearch() { idleRoundCount = 0 }

    func repeatRound() { idleRoundCount = min(idleRoundCount, 1) }

    subscript(key: UTF8Key) -> TaskLane? { byKey[key] }

    /// The lane, which is made if need be. Nil: there is no room for it, and the search will find its tasks.
    func lane(_ key: UTF8Key, isForced: Bool = false) -> TaskLane? {
        if let lane = self[key] { return lane }
        guard lanes.count < Self.laneCountMax || isForced else {
            leaveToSearch()
            resumeSearch()
            return nil
        }
        let lane = TaskLane(level: number, key: key, unread: nextKey == nil ? nil : .first)
        lanes.append(lane)
        byKey[key] = lane
        return lane
    }

    func remove(_ lane: TaskLane) {
        if !lane.isEmpty { leaveToSearch() }
        // Most queues have only this one.
        guard !lane.key.text.isEmpty || !lane.isEmpty else { return }
        byKey[lane.key] = nil
        lanes.removeAll { $0 === lane }
    }

    private func leaveToSearch() { if nextKey == nil { nextKey = UTF8Key("") } else { hasLeftLane = true } }

    /// - Parameter key: the first one that the search has not read; nil at the end of a round.
    func didSearch(upTo key: UTF8Key?) {
        (isUnread, nextKey) = (false, key ?? (hasLeftLane ? UTF8Key("") : nil))
        if key == nil { (hasLeftLane, idleRoundCount) = (false, nextKey == nil ? 0 : idleRoundCount + 1) }
    }

    /// A lane gains nothing by a pause. With half a stride it comes before one that has just had its turn.
    func wake(_ lane: TaskLane, weight: Double) { lane.turn = max(lane.turn, turn + 0.5 / weight) }

    func didServe(_ lane: TaskLane, weight: Double) {
        turn = max(turn, lane.turn)
        lane.turn = turn + 1 / weight
    }
}
