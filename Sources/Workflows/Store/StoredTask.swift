import RaftoralBase
import RaftoralEngine
import RaftoralStorage
import RaftoralTemporalMessages

/// The place of a task in the order of its queue.
struct TaskPosition: Hashable, Comparable {
    /// When it became due, by the cluster's time.
    let dueMilliseconds: Int64
    let run: LogIndex
    let scheduledEventID: Int64

    static let first = TaskPosition(dueMilliseconds: .min, run: 0, scheduledEventID: 0)

    static func < (one: Self, other: Self) -> Bool {
        (one.dueMilliseconds, one.run, one.scheduledEventID) < (
            other.dueMilliseconds, other.run, other.scheduledEventID
        )
    }

    fileprivate var values: [StateValue] {
        [.integer(dueMilliseconds), .number(run.rawValue), .integer(scheduledEventID)]
    }
}

/// A task that waits for a worker, as a row of `run_tasks`: all that handing it out takes, without its run.
struct StoredTask: Hashable {
    let queue: TaskQueueKey
    let position: TaskPosition
    let attempt: Int32
    /// 0: none was given.
    let priorityKey: Int32

    var task: QueuedTask {
        queue.kind == .workflow
            ? .workflow(position.run) : .activity(position.run, scheduledEventID: position.scheduledEventID)
    }

    /// The tasks of the queue from `first` on, in order.
    static func read(_ queue: TaskQueueKey, from first: TaskPosition, count: Int, in database: StateDatabase)
        throws(StorageError) -> [Self]
    {
        var tasks: [Self] = []
        try database.each(
            """
            SELECT due_ms, run, event, attempt, priority FROM run_tasks WHERE namespace = ? AND queue = ? AND kind = ?
            AND (due_ms, run, event) >= (?, ?, ?) ORDER BY due_ms, run, event LIMIT ?
            """, queue.values + first.values + [.integer(Int64(count))]
        ) { row in
            let position = TaskPosition(
                dueMilliseconds: row.integer(0), run: LogIndex(row.number(1)), scheduledEventID: row.integer(2))
            tasks.append(
                Self(
                    queue: queue, position: position, attempt: Int32(clamping: row.integer(3)),
                    priorityKey: Int32(clamping: row.integer(4))))
        }
        return tasks
    }

    static func backlog(of queue: TaskQueueKey, in database: StateDatabase) throws(StorageError) -> Backlog {
        var backlog = Backlog()
        try database.each(
            "SELECT priority, due_ms FROM run_tasks WHERE namespace = ? AND queue = ? AND kind = ?", queue.values
        ) {
            backlog.add(priorityKey: Int32(clamping: $0.integer(0)), dueMilliseconds: $0.integer(1))
        }
        return backlog
    }
}

/// How many tasks wait in a queue, and since when.
struct Backlog {
    struct Part {
        var count: Int64 = 0
        var oldestMilliseconds = Int64.max

        fileprivate mutating func add(_ milliseconds: Int64) {
            (count, oldestMilliseconds) = (count + 1, min(oldestMilliseconds, milliseconds))
        }
    }

    /// Of tasks without a priority.
    static let defaultPriorityKey: Int32 = 3
    /// Priorities that the description of a task queue lists.
    private static let priorityCountMax = 100

    private(set) var all = Part()
    private(set) var byPriority = [defaultPriorityKey: Part()]

    mutating func add(priorityKey: Int32, dueMilliseconds: Int64) {
        all.add(dueMilliseconds)
        let key = priorityKey == 0 ? Self.defaultPriorityKey : priorityKey
        guard byPriority.count <= Self.priorityCountMax || byPriority[key] != nil else { return }
        byPriority[key, default: Part()].add(dueMilliseconds)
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
                "SELECT poll, token FROM run_tasks WHERE namespace = ? AND queue = '' AND kind = \(kind) AND due_ms >= ? LIMIT ?",
                [
                    .integer(Int64(namespace)), .integer(milliseconds),
                    .integer(Int64(RecentTasks.countMax - found.count)),
                ]
            ) { row in
                if let token = try? TaskToken(decoding: row.bytes(1)) {
                    found.append(Self(poll: row.text(0), token: token))
                }
            }
        }
        return found
    }
}

/// A row of `run_tasks`, of either kind.
struct TaskRow: Hashable {
    let key: [StateValue]
    let content: [StateValue]
}

extension TaskQueueKey {
    fileprivate var values: [StateValue] {
        [.integer(Int64(namespace)), .text(name), .integer(kind == .workflow ? 0 : 1)]
    }
}

extension Execution {
    var workflowQueue: TaskQueueKey {
        TaskQueueKey(state.namespace, name: state.request.taskQueue?.name ?? "", kind: .workflow)
    }

    /// Nil unless it waits for a worker.
    var waitingWorkflowTask: StoredTask? {
        guard let task = state.workflowTask, task.startedIndex == 0 else { return nil }
        return StoredTask(
            queue: workflowQueue,
            position: TaskPosition(
                dueMilliseconds: task.scheduledMilliseconds, run: id.index, scheduledEventID: task.scheduledEventID),
            attempt: task.attempt, priorityKey: priorityKey())
    }

    func waitingTask(_ activity: PendingActivity) -> StoredTask? {
        guard activity.isWaiting else { return nil }
        return StoredTask(
            queue: TaskQueueKey(state.namespace, name: activity.attributes.taskQueue?.name ?? "", kind: .activity),
            position: TaskPosition(
                dueMilliseconds: activity.attemptMilliseconds, run: id.index,
                scheduledEventID: activity.scheduledEventID),
            attempt: activity.attempt, priorityKey: priorityKey(activity.attributes.priority))
    }

    func waitingTask(_ task: QueuedTask) -> StoredTask? {
        switch task {
        case .workflow: waitingWorkflowTask
        case .activity(_, let id): activities.element(ofEvent: id).flatMap(waitingTask)
        case .query: nil
        }
    }

    func priorityKey(_ own: [UInt8] = []) -> Int32 {
        let priority = state.request.priority + own
        return priority.isEmpty ? 0 : (try? Temporal.Priority(decoding: priority))?.priorityKey ?? 0
    }

    var taskRows: [TaskRow] {
        guard state.workflowTask != nil || !activities.isEmpty else { return [] }
        var rows = ([waitingWorkflowTask] + activities.map(waitingTask)).compactMap { $0 }.map {
            TaskRow(
                key: $0.queue.values + $0.position.values,
                content: [.integer(Int64($0.attempt)), .integer(Int64($0.priorityKey)), .null, .null])
        }
        func add(_ token: TaskToken, _ requestID: String, _ milliseconds: Int64) {
            let poll = RecentTasks.poll(of: requestID)
            guard token.startedIndex > 0, !poll.isEmpty else { return }
            let position = TaskPosition(
                dueMilliseconds: milliseconds, run: id.index, scheduledEventID: token.scheduledEventID)
            rows.append(
                TaskRow(
                    key: [.integer(Int64(state.namespace)), .text(""), .integer(HandOut.kind)] + position.values,
                    content: [.integer(0), .integer(0), .text(poll), .bytes(token.encoded())]))
        }
        if let task = state.workflowTask { add(token(of: task), task.requestID, task.startedMilliseconds) }
        for activity in activities { add(token(of: activity), activity.requestID, activity.startedMilliseconds) }
        return rows
    }
}
