import RaftoralBase
import RaftoralEngine

/// Tells workers with poller autoscaling to open one poll more or less, and bounds the polls that this invites.
///
/// An SDK adds the advice of each task to its number of polls for that queue, and subtracts 1 for each empty answer. It ignores advice
/// to grow while its rate does not rise, and it opens no poll while its slots are busy. So the leader knows only an upper bound of what
/// it has invited.
struct PollerAdvice {
    /// A poll that has waited so long for its task advises its worker to poll less.
    static let idleMilliseconds: UInt64 = 1_000
    /// The polls that an enrolled worker opens at most for one queue.
    static let workerPollCountMax = 100
    /// `node.pollCountMax` divided by this is the number of polls that the leader invites from all workers together.
    static let budgetDivisor = 8
    /// A worker that has had its share of invitations may have ignored them, so it gets another one this often.
    static let reminderMilliseconds: UInt64 = 10_000
    /// The polls of a queue that keep waiting while the leader takes invitations back.
    static let sparePollCount = 2
    /// The leader forgets a worker's invitations this long after the last one.
    static let memoryMilliseconds: UInt64 = 600_000

    /// The keys stand for a worker and a queue.
    private var invitations: [UInt64: (count: Int, time: Nanoseconds)] = [:]
    private var sweepAt: Nanoseconds = 0
    private let pollCountMax: Int

    init(pollCountMax: Int) { self.pollCountMax = pollCountMax }

    var budget: Int { pollCountMax / Self.budgetDivisor }

    /// Returns the change of the number of polls that goes with this poll's task.
    /// - Parameter isBehind: a task of its queue has lacked a poll.
    mutating func change(for poller: Poller, isBehind: Bool, now: Nanoseconds) -> Int32 {
        if isBehind { return invite(poller, now: now) ? 1 : 0 }
        guard let arrival = poller.arrival, now >= arrival + .milliseconds(Self.idleMilliseconds) else { return 0 }
        _ = takeBack(from: poller)
        return -1
    }

    /// Notes that the worker is about to close a poll. Returns false if it has no invitation left.
    mutating func takeBack(from poller: Poller) -> Bool {
        guard !invitations.isEmpty else { return false }
        let key = Self.key(of: poller)
        guard let known = invitations[key] else { return false }
        invitations[key] = known.count > 1 ? (known.count - 1, known.time) : nil
        return true
    }

    private mutating func invite(_ poller: Poller, now: Nanoseconds) -> Bool {
        if now >= sweepAt {
            sweepAt = now + .milliseconds(Self.memoryMilliseconds / 10)
            invitations = invitations.filter { now < $0.value.time + .milliseconds(Self.memoryMilliseconds) }
        }
        let key = Self.key(of: poller)
        guard let known = invitations[key] else {
            guard invitations.count < pollCountMax else { return false }
            invitations[key] = (1, now)
            return true
        }
        let isDue = now >= known.time + .milliseconds(Self.reminderMilliseconds)
        guard known.count < budget / invitations.count || isDue else { return false }
        invitations[key] = (min(known.count + 1, Self.workerPollCountMax), now)
        return true
    }

    /// A hash keeps the table small, however long the names are. Workers with the same hash only share their invitations.
    private static func key(of poller: Poller) -> UInt64 {
        var hash = StableHash()
        hash.add(UInt64(poller.key.namespace))
        hash.add(UInt64(poller.key.kind.rawValue))
        hash.add(poller.key.name)
        hash.add(0)
        hash.add(poller.workerKey.isEmpty ? poller.identity : poller.workerKey)
        return hash.mixed
    }
}

extension Poller {
    /// Notes whether the task that this poll is to get has waited for it.
    package func meetTask(ageMilliseconds: Int64, of queue: TaskQueue, now: Nanoseconds) {
        let waitedMilliseconds = Int64((now - (arrival ?? now)) / 1_000_000)
        // A poll that has waited beside the task was held back by a rate or a limit, and more polls would not help.
        isLate = queue.pollers.isEmpty && waitedMilliseconds <= (queue.holdsTasksBack ? 0 : max(ageMilliseconds, 0))
    }

    /// Whether more polls would have let a task of the queue leave earlier.
    func isBehind(in queue: TaskQueue, hasBacklog: Bool) -> Bool {
        if isVisit, call.visit?.hasWaitingPolls == true { return false }
        return isLate
            || queue.pollers.isEmpty && (hasBacklog || queue.lackedPollAt > arrival ?? .max) && !queue.holdsTasksBack
    }
}
