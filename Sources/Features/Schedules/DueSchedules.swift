import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages

/// Finds the schedules that need an entry. One with a waiting action stands in a queue of its namespace, so a reached quota costs
/// neither a search nor an entry each second. All of this derives from the schedules, and `apply` never reads it.
struct DueSchedules {
    private struct Deadline: Comparable {
        /// The place in its set.
        let rank: Int64
        let milliseconds: Int64
        let number: LogIndex

        static func < (one: Self, other: Self) -> Bool { (one.rank, one.number) < (other.rank, other.number) }
    }

    private struct Queue: Hashable {
        let namespace: Namespace.Number
        /// The action ends a run first, which the quota of running workflows allows.
        let isReplacement: Bool
    }

    /// How much longer a schedule rests while its namespace is at a quota. Room in the namespace, or its next time, ends the rest.
    static let quotaRestMillisecondsMax: Int64 = 60_000

    /// When each schedule is due even without room.
    private var latest = ChunkedSortedSet<Deadline>()
    /// The schedule whose last start is oldest comes first, so all take turns.
    private var queues: [Queue: ChunkedSortedSet<Deadline>] = [:]

    var isEmpty: Bool { latest.isEmpty }

    mutating func insert(_ schedule: Schedule) {
        if let deadline = Self.latestDeadline(of: schedule) { latest.insert(deadline) }
        if let (queue, deadline) = Self.place(of: schedule) { queues[queue, default: .init()].insert(deadline) }
    }

    mutating func remove(_ schedule: Schedule) {
        if let deadline = Self.latestDeadline(of: schedule) { _ = latest.remove(deadline) }
        guard let (queue, deadline) = Self.place(of: schedule) else { return }
        _ = queues[queue]?.remove(deadline)
        if queues[queue]?.isEmpty == true { queues[queue] = nil }
    }

    func hasExactly(_ schedules: [Schedule]) -> Bool {
        let (deadlines, places) = (schedules.compactMap(Self.latestDeadline), schedules.compactMap(Self.place))
        return deadlines.count == latest.count && deadlines.allSatisfy(latest.contains)
            && places.count == queues.values.reduce(0) { $0 + $1.count }
            && places.allSatisfy { queues[$0.0]?.contains($0.1) == true }
    }

    func nextMilliseconds(in engine: ExecutionMachine) -> Int64? {
        var next = latest.first?.milliseconds
        for queue in queues.keys {
            visitAdmitted(of: queue, engine) {
                next = min(next ?? .max, $0.milliseconds)
                return true
            }
        }
        return next
    }

    /// Returns the numbers of due schedules, the longest due first.
    func due(at now: Int64, in engine: ExecutionMachine, countMax: Int) -> [LogIndex] {
        var found: [LogIndex: Int64] = [:]
        latest.ascending {
            guard $0.milliseconds <= now else { return false }
            found[$0.number] = $0.milliseconds
            return found.count < countMax
        }
        for queue in queues.keys {
            var count = 0
            visitAdmitted(of: queue, engine) {
                if $0.milliseconds <= now { (found[$0.number], count) = ($0.milliseconds, count + 1) }
                return count < countMax
            }
        }
        return found.map { Deadline(rank: $1, milliseconds: $1, number: $0) }.ordered().prefix(countMax).map(\.number)
    }

    /// Visits as many as the namespace has room for, so that the end of one run wakes one schedule.
    private func visitAdmitted(of queue: Queue, _ engine: ExecutionMachine, _ visit: (Deadline) -> Bool) {
        guard let namespace = engine.namespaces[number: queue.namespace],
            namespace.reachedQuota(isReplacement: queue.isReplacement) == nil
        else { return }
        let quota = queue.isReplacement ? 0 : namespace.record[.running]
        var room = quota > 0 ? quota - Int64(namespace.runningCount) : Int64.max
        queues[queue]?.ascending {
            room -= 1
            return visit($0) && room > 0
        }
    }

    private static func latestDeadline(of schedule: Schedule) -> Deadline? {
        let progress = schedule.progress
        var due = progress.dueMilliseconds
        guard due > 0 else { return nil }
        // A time that is collected late could miss its catch-up window.
        if progress.operation != nil {
            due = max(due, min(due + quotaRestMillisecondsMax, progress.nextCollectionMilliseconds ?? .max))
        }
        return Deadline(rank: due, milliseconds: due, number: schedule.number)
    }

    private static func place(of schedule: Schedule) -> (Queue, Deadline)? {
        let progress = schedule.progress
        guard progress.dueMilliseconds > 0, let operation = progress.operation else { return nil }
        let isReplacement = if case .start = operation { false } else { true }
        return (
            Queue(namespace: schedule.namespace, isReplacement: isReplacement),
            Deadline(
                rank: progress.lastStartMilliseconds, milliseconds: progress.dueMilliseconds, number: schedule.number)
        )
    }
}
