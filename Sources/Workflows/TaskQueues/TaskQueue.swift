import DequeModule
import RaftoralBase
import RaftoralEngine
import RaftoralRouter

/// Which queue a worker polls.
struct TaskQueueKey: Hashable, Comparable {
    enum Kind: Comparable { case workflow, activity }

    let namespace: Namespace.Number
    private let bytes: UTF8Key
    let kind: Kind

    init(_ namespace: Namespace.Number, name: String, kind: Kind) {
        self.namespace = namespace
        bytes = UTF8Key(name)
        self.kind = kind
    }

    var name: String { bytes.text }

    static func < (one: Self, other: Self) -> Bool {
        (one.namespace, one.bytes, one.kind) < (other.namespace, other.bytes, other.kind)
    }
}

/// Something that waits for a worker.
enum QueuedTask: Hashable {
    case workflow(LogIndex)
    case activity(LogIndex, scheduledEventID: Int64)
    /// A question about a run, by its number.
    case query(UInt64)

    var run: LogIndex? {
        switch self {
        case .workflow(let run), .activity(let run, _): run
        case .query: nil
        }
    }
}

/// A worker that waits for a task.
final class Poller {
    let call: any ServiceCall
    let key: TaskQueueKey
    let identity: String
    /// Names the worker's process when it shuts down; may be empty.
    let workerKey: String
    /// It polls the queue of its own, for runs that it has in its cache.
    let isSticky: Bool
    var timer: (any ScheduledTimer)?
    /// It has waited for as long as it wanted to, while it was about to get a task.
    var isOverdue = false
    /// It is to get a task that has not waited in the queue.
    var isOffered = false
    /// It is to get a task again. That task lacks the events since its first hand-out, so no query may travel with it.
    var isReclaiming = false

    init(call: any ServiceCall, key: TaskQueueKey, identity: String, workerKey: String, isSticky: Bool) {
        self.call = call
        self.key = key
        self.identity = identity
        self.workerKey = workerKey
        self.isSticky = isSticky
    }
}

/// The tasks and the pollers of one name, both in the order in which they came. One of the two is empty, unless the rate of the
/// queue is limited.
final class TaskQueue {
    /// A task in its queue.
    final class Entry {
        let task: QueuedTask
        /// Nil: it has left.
        fileprivate(set) unowned var queue: TaskQueue?
        /// With the queue that all workers poll. Of a query, only the queue and the time have a meaning.
        let stored: StoredTask
        /// In the queue of one worker: when it goes to the queue that all poll.
        let expires: Nanoseconds?

        init(_ task: QueuedTask, _ stored: StoredTask, expires: Nanoseconds? = nil) {
            self.task = task
            self.stored = stored
            self.expires = expires
        }
    }

    let key: TaskQueueKey
    /// With some that have left, but never as the first one.
    private var entries: Deque<Entry> = []
    private(set) var taskCount = 0
    /// Tasks from here on may be only in the state store. Nil: all are in memory.
    var unread: TaskPosition?
    /// While the store is read: the tasks that have come meanwhile, and that its answer may lack.
    var arrivals: [StoredTask]?
    private(set) var pollers: Deque<Poller> = []
    /// When a worker last polled, and which ones do.
    var polledAt: Nanoseconds = 0
    private(set) var identities: [String: Nanoseconds] = [:]
    var rate = RateLimit()
    /// Matches again when the rate allows it.
    var timer: (any ScheduledTimer)?
    var added = RecentRate()
    var dispatched = RecentRate()

    /// Workers that the description of a task queue lists.
    private static let identityCountMax = 1_000

    init(_ key: TaskQueueKey, unread: TaskPosition? = nil) { (self.key, self.unread) = (key, unread) }

    func isMatchable(now: Nanoseconds) -> Bool { taskCount > 0 && !pollers.isEmpty && now >= rate.nextTaskAt }

    // MARK: - Tasks

    var first: Entry? { entries.first }

    func add(_ entry: Entry, isFirst: Bool) {
        entry.queue = self
        if isFirst { entries.prepend(entry) } else { entries.append(entry) }
        taskCount += 1
    }

    func remove(_ entry: Entry) {
        entry.queue = nil
        taskCount -= 1
        while let first = entries.first, first.queue == nil { entries.removeFirst() }
        if entries.count > 2 * taskCount + 64 { entries.removeAll { $0.queue == nil } }
    }

    /// Of the tasks in memory.
    var backlog: Backlog {
        entries.reduce(into: Backlog()) { backlog, entry in
            guard entry.queue != nil else { return }
            backlog.add(priorityKey: entry.stored.priorityKey, dueMilliseconds: entry.stored.position.dueMilliseconds)
        }
    }

    // MARK: - Pollers

    func add(_ poller: Poller, now: Nanoseconds) {
        pollers.append(poller)
        polledAt = now
        if identities.count >= Self.identityCountMax, identities[poller.identity] == nil { return }
        identities[poller.identity] = now
    }

    /// One that did not get the task that it was to get is the next again.
    func addFirst(_ poller: Poller) { pollers.prepend(poller) }

    /// False when it waits no more.
    @discardableResult
    func remove(_ poller: Poller) -> Bool {
        guard let index = pollers.firstIndex(where: { $0 === poller }) else { return false }
        pollers.remove(at: index)
        return true
    }

    func takePoller() -> Poller? { pollers.popFirst() }

    func forgetPollers(before time: Nanoseconds) { identities = identities.filter { $0.value >= time } }

    func forgetPoller(_ identity: String) { identities[identity] = nil }
}

/// How many activities a queue may hand out each second, as its workers ask for it.
struct RateLimit {
    /// Nil: no limit. 0 stops the queue.
    private(set) var perSecond: Double?
    private var askedAt: Nanoseconds = 0
    private var lastTaskAt: Nanoseconds?

    /// What Go's and Java's SDKs send for no limit.
    static let unlimited: Double = 100_000
    /// A worker that asks for no limit does not lift that of another one, which may be busy and not poll for so long.
    private static let keptNanoseconds = Nanoseconds.seconds(70)

    mutating func set(_ rate: Double?, now: Nanoseconds) {
        if let rate, rate >= 0, rate < Self.unlimited {
            (perSecond, askedAt) = (rate, now)
        } else if now > askedAt + Self.keptNanoseconds {
            perSecond = nil
        }
    }

    private var interval: Nanoseconds? { perSecond.map { Nanoseconds(min(1e9 / abs($0), 1e18)) } }

    /// When the next task may leave.
    var nextTaskAt: Nanoseconds {
        guard let interval else { return 0 }
        return perSecond == 0 ? .max : lastTaskAt.map { $0 + interval } ?? 0
    }

    /// A timer that is a little late does not lower the rate.
    mutating func spend(now: Nanoseconds) {
        guard perSecond != nil else { return }
        lastTaskAt = max(nextTaskAt, now - min(now, .milliseconds(10)))
    }
}

/// Events each second, over the last 15 to 30 s.
struct RecentRate {
    private var counts = (earlier: 0, current: 0)
    private var period: UInt64 = 0

    /// The rates of a task queue cover one to two of these periods.
    private static let periodNanoseconds = Nanoseconds.seconds(15)

    mutating func count(now: Nanoseconds) {
        advance(to: now)
        counts.current += 1
    }

    mutating func perSecond(now: Nanoseconds) -> Float {
        advance(to: now)
        return Float(counts.earlier + counts.current) * 1e9
            / Float(Self.periodNanoseconds + now % Self.periodNanoseconds)
    }

    private mutating func advance(to now: Nanoseconds) {
        let present = now / Self.periodNanoseconds
        guard present != period else { return }
        counts = (present == period + 1 ? counts.current : 0, 0)
        period = present
    }
}
