import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralStorage

/// The place of a task in the order of its queue.
package struct TaskPosition: Hashable, Comparable, Sendable {
    /// When it became due, by the cluster's time.
    package let dueMilliseconds: Int64
    package let run: LogIndex
    package let scheduledEventID: Int64

    package init(dueMilliseconds: Int64, run: LogIndex, scheduledEventID: Int64) {
        (self.dueMilliseconds, self.run, self.scheduledEventID) = (dueMilliseconds, run, scheduledEventID)
    }

    static let first = TaskPosition(dueMilliseconds: .min, run: 0, scheduledEventID: 0)

    package static func < (one: Self, other: Self) -> Bool {
        (one.dueMilliseconds, one.run, one.scheduledEventID) < (
            other.dueMilliseconds, other.run, other.scheduledEventID
        )
    }

    fileprivate var values: [StateValue] { [.integer(dueMilliseconds), .index(run), .integer(scheduledEventID)] }
}

/// A task that waits for a worker, as a row of `run_tasks`: all that handing it out takes, without its run.
struct StoredTask: Hashable {
    /// Without a version: the routing decides on that when the task is delivered.
    let queue: TaskQueueKey
    let position: TaskPosition
    let attempt: Int32
    let priority: TaskPriority
    var route = TaskRoute()

    var task: QueuedTask {
        switch queue.kind {
        case .workflow: .workflow(position.run)
        case .activity: .activity(position.run, scheduledEventID: position.scheduledEventID)
        case .admission: .admission(position.run)
        case .stalled: .stalled(position.run)
        case .step: .step(position.run, position: UInt32(clamping: position.scheduledEventID))
        }
    }

    /// The workflow task of a stalled run that is not in memory. The row does not have its fairness key.
    var unstalled: StoredTask {
        var own = TaskPriority()
        own.level = priority.level
        return StoredTask(
            queue: TaskQueueKey(queue.namespace, name: queue.name, kind: .workflow), position: position,
            attempt: attempt, priority: own, route: route)
    }

    func sharesLane(with other: StoredTask) -> Bool {
        queue == other.queue && priority.level == other.priority.level
            && priority.fairnessKey == other.priority.fairnessKey && route == other.route
    }

    /// The tasks of a lane from `first` on, in order.
    static func read(
        _ queue: TaskQueueKey, _ filter: VersionFilter, level: Int32, key: UTF8Key, from first: TaskPosition,
        count: Int,
        in database: StateDatabase
    ) throws(StorageError) -> [Self] {
        var (tasks, priority): ([Self], TaskPriority) = ([], TaskPriority())
        (priority.level, priority.fairnessKey) = (level, key)
        try database.each(
            """
            SELECT due_ms, run, event, attempt, weight, coalesce(pin, ''), bucket FROM run_tasks WHERE namespace = ? AND queue = ? AND kind = ?
            AND priority = ? AND fairness_key = ? AND (due_ms, run, event) >= (?, ?, ?) AND \(VersionFilter.condition)
            ORDER BY due_ms, run, event LIMIT ?
            """, queue.values + priority.values + first.values + filter.values + [.int(count)]
        ) { row in
            let position = TaskPosition(
                dueMilliseconds: row.integer(0), run: LogIndex(row.number(1)), scheduledEventID: row.integer(2))
            priority.weight = TaskPriority.clamped(Float(row.integer(4)) / 1_000)
            tasks.append(
                Self(
                    queue: queue.of(.unversioned), position: position, attempt: Int32(clamping: row.integer(3)),
                    priority: priority,
                    route: TaskRoute(pin: WorkerVersion(row.text(5)), bucket: Int32(clamping: row.integer(6)))))
        }
        return tasks
    }

    /// The fairness keys that have tasks, from `first` on. Each takes one seek.
    static func keys(
        _ queue: TaskQueueKey, _ filter: VersionFilter, level: Int32, from first: UTF8Key, count: Int,
        in database: StateDatabase
    )
        throws(StorageError) -> [UTF8Key]
    {
        var keys: [UTF8Key] = []
        while keys.count < count,
            let key = try database.first(
                """
                SELECT fairness_key FROM run_tasks WHERE namespace = ? AND queue = ? AND kind = ? AND priority = ?
                AND fairness_key \(keys.isEmpty ? ">=" : ">") ? AND \(VersionFilter.condition) ORDER BY fairness_key LIMIT 1
                """, queue.values + [.int(level), .text((keys.last ?? first).text)] + filter.values,
                { UTF8Key($0.text(0)) })
        {
            keys.append(key)
        }
        return keys
    }

    /// - Parameter filter: nil counts the tasks of all versions, and among activities also the Swift steps of that name.
    static func backlog(
        of queue: TaskQueueKey, _ filter: VersionFilter?, _ owned: OwnedRows, in database: StateDatabase
    )
        throws(StorageError) -> Backlog
    {
        var backlog = Backlog()
        let steps = queue.kind == .activity && filter == nil ? ", \(TaskQueueKey.Kind.step.rawValue)" : ""
        try database.each(
            "SELECT priority, due_ms FROM run_tasks WHERE namespace = ? AND queue = ? AND kind IN (?\(steps)) AND \(OwnedRows.ofTask)"
                + (filter == nil ? "" : " AND \(VersionFilter.condition)"),
            queue.values + owned.taskValues + (filter?.values ?? [])
        ) {
            backlog.add(level: Int32(clamping: $0.integer(0)), dueMilliseconds: $0.integer(1))
        }
        return backlog
    }
}

/// How many tasks wait in a queue, and since when.
package struct Backlog: Sendable {
    struct Part {
        var count: Int64 = 0
        var oldestMilliseconds = Int64.max

        fileprivate mutating func add(_ milliseconds: Int64) {
            (count, oldestMilliseconds) = (count + 1, min(oldestMilliseconds, milliseconds))
        }
    }

    private(set) var all = Part()
    private(set) var byPriority = [TaskPriority.standardLevel: Part()]

    package mutating func add(level: Int32, dueMilliseconds: Int64) {
        all.add(dueMilliseconds)
        byPriority[level, default: Part()].add(dueMilliseconds)
    }
}

/// A task that was handed to a forwarded poll. The poll may come again, to a leader that has not applied that entry itself.
struct HandOut: Sendable {
    let poll: String
    let token: TaskToken

    /// In `run_tasks`, whose rows of this kind have no queue.
    fileprivate static let kind: Int64 = 2

    static func read(since milliseconds: Int64, of namespaces: [Namespace.Number], in database: StateDatabase)
        throws(StorageError) -> [Self]
    {
        var found: [Self] = []
        for namespace in namespaces {
            try database.each(
                """
                SELECT poll, token FROM run_tasks WHERE namespace = ? AND queue = '' AND kind = \(kind) AND priority = 0
                AND fairness_key = '' AND due_ms >= ? LIMIT ?
                """,
                [.int(namespace), .integer(milliseconds), .int(RecentTasks.countMax - found.count)]
            ) { row in
                if let token = try? TaskToken(decoding: row.bytes(1)) {
                    found.append(Self(poll: row.text(0), token: token))
                }
            }
        }
        return found
    }
}

/// A row of `run_tasks`, of any kind.
///
/// Tasks are in the order of priority, fairness key and time. `weight` is in thousandths. `pin` is the version to which
/// the run is pinned, and `bucket` its place in a ramp, from 0 to 9,999, or -1 if any ramp takes it. The stored values
/// of `kind`:
///
/// - 0, 1: a workflow task or an activity that waits for a worker.
/// - 2: a task that a forwarded `poll` has got, with its `token`, so that a new leader recognizes a repetition of the
///   poll.
/// - 3: a run that waits for a limit.
/// - 5: an attempt of a Nexus operation that is due, with the id and name of its endpoint as `fairness_key`. For a
///   callback to a URL that has the origin, and `event` its negated number. `poll` has the path of its URL.
/// - 6: the workflow task of a stalled function, with its last try as `due_ms`, and a hash of its cause as `fairness_key`.
/// - 7: a Swift step that waits in a step queue, with its position as `event`.
/// - 90: a callback that keeps failing, by origin.
/// - 91: a notice for the verdict, with the `closed_ms` of its run as `due_ms`, its cause as `poll` and the type as
///   `pin`. `priority` is 1 for a lost callback, 2 for a run near a limit, and 3 for one terminated at a limit.
/// - 92: a held run, with its stage as `event` and the id of its import or export as `poll`.
/// - 93: an attempt that was under way at its import, with the id of its event as `due_ms`.
/// - 94: an unanswered message to another shard, with half of its receiver's hash as `due_ms` and its id as `event`.
package struct TaskRow: Hashable {
    let key: [StateValue]
    let content: [StateValue]

    /// Makes a row that is in no task queue. Its `lane` takes the place of the fairness key.
    package init(
        _ namespace: Namespace.Number, kind: Int64, lane: String, _ position: TaskPosition, poll: StateValue = .null,
        token: StateValue = .null
    ) {
        key = [.int(namespace), .text(""), .integer(kind), .integer(0), .text(lane)] + position.values
        content = [.integer(0), .integer(0), poll, token, .null, .integer(0)]
    }

    fileprivate init(_ task: StoredTask) {
        let thousandths = Int64((task.priority.weight * 1_000).rounded())
        key = task.queue.values + task.priority.values + task.position.values
        let pin: StateValue = task.route.pin.isUnversioned ? .null : .text(task.route.pin.text)
        content = [.int(task.attempt), .integer(thousandths), .null, .null, pin, .int(task.route.bucket)]
    }
}

extension TaskQueueKey {
    fileprivate var values: [StateValue] { [.int(namespace), .text(name), .int(kind.rawValue)] }
}

extension TaskPriority {
    fileprivate var values: [StateValue] { [.int(level), .text(fairnessKey.text)] }
}

extension Execution {
    var workflowQueue: TaskQueueKey {
        TaskQueueKey(state.namespace, name: state.request.taskQueue.name, kind: .workflow)
    }

    /// Of the version that gets its workflow tasks now.
    var routedWorkflowQueue: TaskQueueKey { workflowQueue.of(version.ofNextTask) }

    /// Nil unless it waits for a worker.
    var waitingWorkflowTask: StoredTask? {
        guard let task = workflowTask.pending, !task.isStarted, !task.isDeferred, !isHeld else { return nil }
        return StoredTask(
            queue: workflowQueue,
            position: .init(
                dueMilliseconds: task.scheduledMilliseconds, run: id.index, scheduledEventID: task.scheduledEventID),
            attempt: task.attempt, priority: priority(), route: version.route)
    }

    func waitingTask(_ activity: PendingActivity) -> StoredTask? {
        guard activity.isWaiting, !version.isMoving, !isHeld else { return nil }
        return StoredTask(
            queue: TaskQueueKey(state.namespace, name: activity.attributes.taskQueue.name, kind: .activity),
            position: .init(
                dueMilliseconds: activity.attemptMilliseconds, run: id.index,
                scheduledEventID: activity.scheduledEventID), attempt: activity.attempt,
            priority: priority(activity.attributes.priority), route: version.route)
    }

    func waitingTask(_ task: QueuedTask) -> StoredTask? {
        switch task {
        case .workflow: waitingWorkflowTask
        case .activity(_, let id): activities.element(ofEvent: id).flatMap(waitingTask)
        case .admission: waitingAdmission
        case .stalled: stalledTask
        case .step(_, let position): swift.queuedStep(at: position).flatMap(waitingTask)
        case .query: nil
        }
    }

    /// The store has this in place of `waitingWorkflowTask`. The causes share few enough lanes for all of them to stay in memory.
    var stalledTask: StoredTask? {
        guard let trouble = stall.trouble, let task = waitingWorkflowTask else { return nil }
        var cause = StableHash()
        cause.add(UInt64(truncatingIfNeeded: trouble.cause.rawValue))
        for text in [state.request.workflowType.name, trouble.failureType, task.route.pin.text] { cause.add(text) }
        var lane = TaskPriority()
        lane.level = task.priority.level
        lane.fairnessKey = UTF8Key(String(cause.mixed % 128))
        return StoredTask(
            queue: TaskQueueKey(state.namespace, name: task.queue.name, kind: .stalled),
            position: .init(
                dueMilliseconds: trouble.triedMilliseconds, run: id.index,
                scheduledEventID: task.position.scheduledEventID), attempt: task.attempt, priority: lane,
            route: task.route)
    }

    /// If the limit has an attribute, its value takes the place of the fairness key.
    private var waitingAdmission: StoredTask? {
        guard waitsForLimit, let slot = slot.own else { return nil }
        var priority = priority()
        if !slot.takesTurns { (priority.fairnessKey, priority.weight) = (UTF8Key(slot.key), 1) }
        return StoredTask(
            queue: TaskQueueKey(state.namespace, name: slot.queue, kind: .admission),
            position: .init(dueMilliseconds: slot.waitingMilliseconds, run: id.index, scheduledEventID: 0), attempt: 0,
            priority: priority)
    }

    private func waitingTask(_ step: OpenSwiftStep) -> StoredTask? {
        guard let slot = step.request?.slot else { return nil }
        var priority = priority()
        priority.fairnessKey = UTF8Key(slot.key)
        return StoredTask(
            queue: TaskQueueKey(state.namespace, name: slot.queue, kind: .step),
            position: .init(
                dueMilliseconds: slot.waitingMilliseconds, run: id.index, scheduledEventID: Int64(step.position)),
            attempt: 0, priority: priority)
    }

    var taskRows: [TaskRow] {
        let steps = swift.queuedSteps.map(waitingTask)
        guard !isHeld, workflowTask.phase != .idle || !activities.isEmpty || waitsForLimit || !steps.isEmpty else {
            return []
        }
        var rows = ([stalledTask ?? waitingWorkflowTask, waitingAdmission] + activities.open.map(waitingTask) + steps)
            .compactMap {
                $0.map(TaskRow.init)
            }
        func add(_ token: TaskToken, _ requestID: String, _ milliseconds: Int64) {
            let poll = RecentTasks.poll(of: requestID)
            guard token.startedIndex > 0, !poll.isEmpty else { return }
            let position = TaskPosition(
                dueMilliseconds: milliseconds, run: id.index, scheduledEventID: token.scheduledEventID)
            let token = StateValue.bytes(token.encoded())
            rows.append(
                TaskRow(state.namespace, kind: HandOut.kind, lane: "", position, poll: .text(poll), token: token))
        }
        if let task = workflowTask.pending { add(token(of: task), task.requestID, task.startedMilliseconds) }
        for activity in activities.open { add(token(of: activity), activity.requestID, activity.startedMilliseconds) }
        return rows
    }
}
