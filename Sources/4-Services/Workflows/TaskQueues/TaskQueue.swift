import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralTemporalMessages

/// Which queue a worker polls.
package struct TaskQueueKey: Hashable, Comparable {
    /// The numbers are those of `QueueKind`.
    enum Kind: Int32 {
        case workflow, activity
        /// Runs of one type that wait for a limit. No worker polls it.
        case admission = 3
        /// The workflow tasks of stalled functions. No worker polls it, and it has no settings.
        case stalled = 6
        /// Swift steps that wait for a slot. No worker polls it, and it shares the limits and rates of the activities of its name.
        case step = 7

        /// An entry of the leader takes the place of a poll.
        var isAdmitted: Bool { self == .admission || self == .step }
        var hasRates: Bool { self == .activity || self == .step }
    }

    package let namespace: Namespace.Number
    private let bytes: UTF8Key
    let kind: Kind
    /// Of the workers that poll it. The queue of one worker has none.
    private(set) var version = WorkerVersion.unversioned

    init(_ namespace: Namespace.Number, name: String, kind: Kind) {
        self.namespace = namespace
        bytes = UTF8Key(name)
        self.kind = kind
    }

    /// The queues of Nexus tasks are apart from all others, and have keys as those of activities.
    package init(_ namespace: Namespace.Number, name: String, type: Temporal.TaskQueueType) {
        self.init(namespace, name: name, kind: type == .activity || type == .nexus ? .activity : .workflow)
    }

    package var name: String { bytes.text }

    static var slotCount: Int { 16 }

    /// A number that costs no hashing, and that mostly differs between the queues of one worker.
    var slot: Int { (2 &* bytes.text.utf8.count &+ Int(kind.rawValue)) & (Self.slotCount - 1) }

    package func of(_ version: WorkerVersion) -> Self {
        var key = self
        key.version = version
        return key
    }

    /// A workflow looks up a dozen keys, and the derived method would feed the hasher twice as many words.
    package func hash(into hasher: inout Hasher) {
        hasher.combine(namespace &* 4 &+ UInt32(truncatingIfNeeded: kind.rawValue))
        bytes.hash(into: &hasher)
        version.hash(into: &hasher)
    }

    package static func < (one: Self, other: Self) -> Bool {
        (one.namespace, one.bytes, one.kind.rawValue, one.version)
            < (other.namespace, other.bytes, other.kind.rawValue, other.version)
    }
}

extension ExecutionMachine {
    func settings(of queue: TaskQueueKey) -> QueueSettings? {
        namespaces[number: queue.namespace]?.settings(
            queue.kind == .step ? .activity : QueueKind(rawValue: queue.kind.rawValue), queue.name)
    }
}

/// Something that waits for a worker.
enum QueuedTask: Hashable {
    case workflow(LogIndex)
    case activity(LogIndex, scheduledEventID: Int64)
    /// A run that waits for a limit.
    case admission(LogIndex)
    /// A workflow task that waits for a reason to be tried again.
    case stalled(LogIndex)
    /// A Swift step that waits for a slot.
    case step(LogIndex, position: UInt32)
    /// A question about a run, by its number.
    case query(UInt64)

    var run: LogIndex? {
        switch self {
        case .workflow(let run), .activity(let run, _), .admission(let run), .stalled(let run), .step(let run, _): run
        case .query: nil
        }
    }

    /// As `NumericIdentifier` has it.
    func _rawHashValue(seed: Int) -> Int {
        switch self {
        case .workflow(let run), .admission(let run), .stalled(let run): run.rawValue.mixed(seed: seed)
        case .activity(let run, let eventID): (run.rawValue ^ UInt64(bitPattern: eventID) &<< 44).mixed(seed: seed)
        case .step(let run, let position): (run.rawValue ^ UInt64(position) &<< 44).mixed(seed: seed)
        case .query(let number): (~number).mixed(seed: seed)
        }
    }
}

/// The tasks and the pollers of one name. One of the two is empty, unless a rate or a limit holds the tasks back.
///
/// The most urgent tasks leave first. Among equally urgent ones the fairness keys take turns, and each key has its tasks in order.
package final class TaskQueue {
    /// A task in its queue.
    final class Entry {
        let task: QueuedTask
        /// Nil: it has left.
        fileprivate(set) unowned var queue: TaskQueue?
        fileprivate(set) unowned var lane: TaskLane?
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

    package let key: TaskQueueKey
    /// The most urgent first. Nil: it has no tasks.
    private(set) var levels: [PriorityLevel?]
    /// Of the tasks in memory.
    private(set) var taskCount = 0
    /// While the store is read: the tasks that have come meanwhile, and that its answer may lack.
    var arrivals: [StoredTask]?
    /// No search for further fairness keys begins earlier.
    var searchAt: Nanoseconds = 0
    var settings: QueueSettings? { didSet { rates.whole.configured = settings?.tasksPerSecond } }
    /// All versions of a task queue, and its Swift steps, have the same ones.
    var rates = QueueRates()
    /// When a task last left.
    var servedAt: Nanoseconds = 0
    /// How often it has forgotten its tasks. A read of the store that began earlier is void.
    private(set) var generation = 0
    /// Tasks of a limited queue whose hand-outs are proposed, by their fairness keys.
    var promised: [UTF8Key: Int] = [:]
    /// The cluster's time of the last of these proposals.
    var promisedMilliseconds: Int64 = 0
    /// In a spread namespace: the hashes of the keys that are at their limits, as the home has last said.
    var fullKeys: Set<UInt64> = []
    package private(set) var pollers: Deque<Poller> = []
    /// The workers of a spread namespace, whose polls wait in lobbies.
    var watches: QueueWatches?
    /// Of its shard. A split that narrows it drops the queue.
    var range = HashRange.whole
    /// When a worker last polled, and which ones do.
    package var polledAt: Nanoseconds = 0
    private(set) var identities: [UTF8Key: (time: Nanoseconds, capabilities: [UInt8])] = [:]
    private var lastIdentity: String?
    /// It is the queue of one worker.
    private(set) var isSticky = false
    /// Of that worker.
    private(set) var stickyVersion = WorkerVersion.unversioned
    /// When a command that brings a task last found no poll.
    var lackedPollAt: Nanoseconds = 0
    /// `Polls` will soon start the timers of the polls that have none.
    var hasUntimedPolls = false
    var pacing = TaskPacing()
    var mixed = MixedWorkers()
    /// Of a queue of stalled tasks.
    let stalls: StallLine?
    /// Of the sticky queue of a functions' worker: the newest format that it reads, and the cluster's time of its first poll.
    var worker: (sdkFormat: UInt32, sinceMilliseconds: Int64)?
    /// `StalledTasks` needs to hear of no poll before this time.
    var noticeAt: Nanoseconds = 0
    /// When a task of this sticky queue last reported a backlog to its worker.
    var hintedAt: Nanoseconds?
    /// Matches again when the rate allows it.
    var timer: (any ScheduledTimer)?
    /// The time of that timer; `.max` without one.
    var wakeAt = Nanoseconds.max
    package var added = RecentRate()
    package var dispatched = RecentRate()

    /// Workers that the description of a task queue lists.
    private static let identityCountMax = 1_000

    /// - Parameter isUnread: the store may have tasks for it.
    package init(_ key: TaskQueueKey, isUnread: Bool = false) {
        self.key = key
        stalls = key.kind == .stalled ? StallLine() : nil
        levels = TaskPriority.levels.map { isUnread ? PriorityLevel($0, isUnread: true) : nil }
    }

    /// Somebody takes its tasks.
    var isServed: Bool { polledAt > 0 || key.kind.type == nil }

    /// A rate or a limit may keep tasks from waiting polls.
    var holdsTasksBack: Bool { rates.whole.perSecond != nil || settings?.holdsTasksBack == true }

    // MARK: - Tasks

    /// Some tasks may be only in the state store.
    var hasUnread: Bool { levels.contains { $0?.hasUnread == true } }
    var isEmpty: Bool { taskCount == 0 && !hasUnread }
    var lanes: [TaskLane] { levels.flatMap { $0?.lanes ?? [] } }
    var entries: [Entry] { lanes.flatMap { $0.entries.filter { $0.lane != nil } } }

    func level(_ number: Int32) -> PriorityLevel {
        let level = levels[Int(number) - 1] ?? PriorityLevel(number)
        levels[Int(number) - 1] = level
        return level
    }

    func hasTasks(moreUrgentThan number: Int32) -> Bool {
        levels.prefix(Int(number) - 1).contains { $0?.lanes.contains { !$0.isEmpty } == true }
    }

    func weight(of priority: TaskPriority) -> Double {
        Double(
            settings?.config.fairnessWeightOverrides[priority.fairnessKey.text].map(TaskPriority.clamped)
                ?? priority.weight)
    }

    /// The task whose turn it is, of the lanes that may hand one out. Nil also while more urgent ones are being read.
    func next(where mayLeave: (TaskLane) -> Bool) -> Entry? {
        for case let level? in levels {
            var (best, isReading): (TaskLane?, Bool) = (nil, level.isUnread)
            for lane in level.lanes where lane.taskCount == 0 || best.map({ lane.turn < $0.turn }) ?? true {
                guard !lane.isEmpty, mayLeave(lane) else { continue }
                // A key that a new leader has yet to read would lose its turns meanwhile.
                if lane.taskCount == 0, lane.unread == .first, !level.isCrowded { return nil }
                if lane.taskCount > 0 { best = lane } else { isReading = true }
            }
            if best != nil || isReading { return best?.entries.first }
        }
        return nil
    }

    func add(_ entry: Entry, to lane: TaskLane, isFirst: Bool) {
        if lane.taskCount == 0 { level(lane.level).wake(lane, weight: weight(of: entry.stored.priority)) }
        (entry.queue, entry.lane) = (self, lane)
        lane.add(entry, isFirst: isFirst)
        taskCount += 1
    }

    /// - Parameter hasLeft: it has had its turn.
    func remove(_ entry: Entry, hasLeft: Bool = false) {
        guard let lane = entry.lane else { return }
        (entry.queue, entry.lane) = (nil, nil)
        lane.didRemove()
        taskCount -= 1
        let level = level(lane.level)
        if hasLeft { level.didServe(lane, weight: weight(of: entry.stored.priority)) }
        if lane.isEmpty { level.remove(lane) }
    }

    /// For a queue without tasks in memory: the store is read again from its beginning.
    func forgetTasks() {
        levels = TaskPriority.levels.map { PriorityLevel($0, isUnread: true) }
        generation += 1
    }

    /// Of the tasks in memory.
    func count(into backlog: inout Backlog) {
        for task in entries.lazy.map(\.stored) {
            backlog.add(level: task.priority.level, dueMilliseconds: task.position.dueMilliseconds)
        }
    }

    // MARK: - Pollers

    /// A poll or a watch waits for its tasks.
    package var hasWorkers: Bool { !pollers.isEmpty || watches?.byLobby.isEmpty == false }

    func add(_ poller: Poller, now: Nanoseconds) {
        list(poller, now: now)
        pollers.append(poller)
    }

    /// Notes that the worker polls this queue.
    func list(_ poller: Poller, now: Nanoseconds) {
        // Under load, one worker sends many polls in a turn.
        let isListed =
            polledAt == now && lastIdentity?.isExactly(poller.identity) == true && poller.capabilities.isEmpty
        (polledAt, isSticky) = (now, poller.isSticky)
        if isSticky { stickyVersion = poller.version }
        guard !isListed else { return }
        lastIdentity = poller.identity
        if identities.count >= Self.identityCountMax, identities[UTF8Key(poller.identity)] == nil { return }
        identities[UTF8Key(poller.identity)] = (now, poller.capabilities)
    }

    package func isPolled(within span: Nanoseconds, now: @autoclosure () -> Nanoseconds) -> Bool {
        polledAt > 0 && (hasWorkers || now() < polledAt + span)
    }

    /// A poll whose reservation has brought no task keeps its turn.
    func addFirst(_ poller: Poller) { pollers.prepend(poller) }

    func remove(_ poller: Poller) {
        guard let index = pollers.firstIndex(where: { $0 === poller }) else {
            invariantBroken("a queued poll is in its queue")
        }
        pollers.remove(at: index)
    }

    /// Moves polls to the end whose connections have many unread responses. Returns false if the next poll is still such a one.
    func skipCongestedPollers() -> Bool {
        for _ in 0..<min(pollers.count, TaskPacing.triedPollCountMax) {
            guard pollers[0].call.isCongested else { return true }
            pollers.append(pollers.removeFirst())
        }
        return pollers.isEmpty
    }

    func takePoller() -> Poller? { pollers.popFirst() }

    func forgetPollers(before time: Nanoseconds) { identities = identities.filter { $0.value.time >= time } }

    func forgetPoller(_ identity: String) { (identities[UTF8Key(identity)], lastIdentity) = (nil, nil) }
}
