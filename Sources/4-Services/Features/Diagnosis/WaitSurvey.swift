import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralStorage
import RaftoralWorkflows

/// The reason of each group of waiting runs. Made and used on a thread of the store; it reads a few rows for each group.
struct WaitSurvey {
    struct Entry {
        let group: WaitGroup
        var reason: WaitReason
        /// The run that has waited longest, where the group could be stuck.
        var oldest: (sinceMilliseconds: Int64, run: LogIndex)?
        var selection = Selection.sameCause
    }

    /// A task in a queue without workers is stuck after this time.
    static let unpolledMillisecondsMax: Int64 = 10_000
    /// A task in a queue with workers, or a run that waits for a limit, is stuck after this time.
    static let queuedMillisecondsMax: Int64 = 60_000
    /// One diagnosis examines at most this many groups of stuck runs, as many of queued runs, and as many others. It only counts
    /// the rest. The runs of a group have the same workflow type, wait reason, task queue and cause.
    static let groupCountMax = 2_000

    let pollers: Pollers
    let database: StateDatabase
    private(set) var entries: [Entry] = []
    /// The runs beyond `groupCountMax`, by section and kind.
    let unexamined: [Entry]
    /// No worker polls them, but activities are running.
    private(set) var busyQueues: Set<QueueName> = []
    /// By the ids of groups: the version that their tasks go to, where only other versions have workers.
    private(set) var unpolledVersions: [Int64: WorkerVersion] = [:]
    private(set) var deadlocks: [Deadlock] = []
    let reader: RunReader

    init(of namespaces: [Namespace.Number], _ pollers: Pollers, group: GroupID, _ database: StateDatabase)
        throws(StorageError)
    {
        (self.pollers, self.database, reader) = (pollers, database, RunReader(database, group: group))
        let read = try WaitEntries(of: namespaces.flatMap(RunKind.retainedSections), database)
        unexamined = read.unexamined
        entries = read.examined
        for place in entries.indices where entries[place].group.kind.mayBeStuck {
            entries[place].oldest = try oldest(of: entries[place])
        }
        // Nothing acts for strays, but they are not stuck.
        entries = entries.filter {
            $0.oldest != nil || !$0.group.kind.mayBeStuck || !owned(in: $0.group.namespace).hasStrays
        }
        try judgeVersions()
        try judgeQueues()
        var search = DeadlockSearch(self)
        deadlocks = try search.find()
        for place in entries.indices where isBehindDeadlock(entries[place].group) { entries[place].reason = .limit }
    }

    /// Under a limit for each value of an attribute, this may hold only for some runs of the group.
    func isBehindDeadlock(_ group: WaitGroup) -> Bool {
        group.kind == .admission
            && deadlocks.contains { $0.namespace == group.namespace && $0.type.isExactly(group.type) }
    }

    private func oldest(of entry: Entry) throws(StorageError) -> (Int64, LogIndex)? {
        let group = entry.group
        let owned = owned(in: group.namespace)
        let isOwned: SQL = owned.hasStrays ? "(SELECT \(SQL(owned)) FROM run_states AS r WHERE r.run = w.run)" : "1"
        func first(_ index: SQL, _ rest: SQL) throws(StorageError) -> (Int64, LogIndex)? {
            let sql: SQL = """
                SELECT since_ms, run FROM run_waits AS w INDEXED BY \(index)
                WHERE namespace = \(Int64(group.section)) AND wait = \(group.id) AND \(isOwned) \(rest) LIMIT 1
                """
            return try database.first(sql.text, sql.values) { ($0.integer(0), LogIndex($0.number(1))) }
        }
        if entry.selection == .allNames {
            let sql: SQL = """
                SELECT min(since_ms), run FROM wait_groups CROSS JOIN run_waits AS w INDEXED BY waits_by_age USING (namespace, wait)
                WHERE namespace = \(Int64(group.section)) AND kind = \(group.kind.rawValue) AND type = \(.text(group.type))
                AND queue = \(.text(group.queue)) AND cause = \(.text(group.cause)) AND since_ms > 0 AND \(isOwned)
                """
            let found = try database.first(sql.text, sql.values) { ($0.integer(0), LogIndex($0.number(1))) }
            if let found, found.0 > 0 { return found }
        }
        // Runs of earlier releases lack the time.
        if let found = try first("waits_by_age", "AND since_ms > 0 ORDER BY since_ms") { return found }
        return try first("waits_by_group", "")
    }

    func owned(in namespace: Namespace.Number) -> OwnedRows { pollers.shards[namespace] ?? OwnedRows(nil) }

    /// Without its events. Nil: there is none, or it is damaged or a stray.
    func run(_ index: LogIndex) throws(StorageError) -> Execution? {
        guard case .success(let run)? = try reader.runWithoutEvents(index) else { return nil }
        return owned(in: run.state.namespace).contains(id: run.request.workflowID) ? run : nil
    }

    func runs(of group: WaitGroup, count: Int) throws(StorageError) -> [LogIndex] {
        try database.all(
            "SELECT run FROM run_waits INDEXED BY waits_by_group WHERE namespace = ? AND wait = ? LIMIT ?",
            [.int(group.section), .integer(group.id), .int(count)]
        ) { LogIndex($0.number(0)) }
    }

    /// During a ramp the runs of a group go to two versions. The one that has waited longest stands for all.
    private mutating func judgeVersions() throws(StorageError) {
        for (place, entry) in entries.enumerated() where entry.group.isQueued && pollers.isComplete {
            let queue = QueueName(entry.group)
            guard pollers.hasVersions(queue) || !entry.group.cause.isEmpty, let oldest = entry.oldest,
                let run = try run(oldest.run)
            else { continue }
            run.workflowHash = StableHash.workflow(run.request.workflowID, in: pollers.names[queue.namespace] ?? "")
            guard let goal = pollers.destination(of: run.version.route, in: queue), !goal.isPolled else { continue }
            if queue.isForActivities, isBusy(queue, for: run, cause: entry.group.cause) { continue }
            unpolledVersions[entry.group.id] = goal.version
            if pollers.nowMilliseconds &- oldest.sinceMilliseconds >= Self.unpolledMillisecondsMax {
                entries[place].reason = .noWorker
            }
        }
    }

    /// Workers without a free slot do not poll. Runs with the same cause have the same pin.
    private func isBusy(_ queue: QueueName, for run: Execution, cause: String) -> Bool {
        run.hasStartedActivity(in: queue)
            || entries.contains {
                $0.group.kind == .activity && $0.group.cause.isExactly(cause) && QueueName($0.group) == queue
            }
    }

    func isBusy(_ queue: QueueName) -> Bool {
        busyQueues.contains(queue) || pollers[queue] == nil && pollers.foreignBusyQueues.contains(queue)
    }

    /// All runs that wait in one queue have the same reason: that of its oldest task.
    private mutating func judgeQueues() throws(StorageError) {
        var oldest: [QueueName: (sinceMilliseconds: Int64, run: LogIndex)] = [:]
        for entry in entries where entry.group.isQueued && unpolledVersions[entry.group.id] == nil {
            let queue = QueueName(entry.group)
            if let own = entry.oldest, oldest[queue].map({ own < $0 }) ?? true { oldest[queue] = own }
        }
        let running = Set(entries.lazy.filter(\.group.kind.occupiesWorker).map { QueueName($0.group) })
        for (queue, task) in oldest where queue.isForActivities && pollers[queue] == nil {
            let isRunning = try run(task.run)?.hasStartedActivity(in: queue)
            if running.contains(queue) || isRunning == true { busyQueues.insert(queue) }
        }
        for (place, entry) in entries.enumerated() where unpolledVersions[entry.group.id] == nil {
            if entry.group.isQueued, let task = oldest[QueueName(entry.group)] {
                entries[place].reason = reason(in: QueueName(entry.group), since: task.sinceMilliseconds)
            } else if let overdue = WaitReason(overdue: entry.group.kind),
                let since = entry.oldest?.sinceMilliseconds, pollers.hasLeader,
                pollers.nowMilliseconds &- since > Self.queuedMillisecondsMax
            {
                entries[place].reason = overdue
            }
        }
    }

    func reason(in queue: QueueName, since milliseconds: Int64) -> WaitReason {
        let (age, report) = (pollers.nowMilliseconds &- milliseconds, pollers[queue])
        guard report != nil || pollers.isComplete else { return .queued }
        if report == nil, !isBusy(queue) {
            return age >= Self.unpolledMillisecondsMax ? .noWorker : .queued
        }
        return age <= Self.queuedMillisecondsMax ? .queued : report?.holdsTasksBack == true ? .limit : .backlog
    }
}

extension Execution {
    fileprivate func hasStartedActivity(in queue: QueueName) -> Bool {
        activities.open.contains {
            $0.startedIndex > 0 && $0.attributes.taskQueue?.name.isExactly(queue.name.text) == true
        }
    }
}

extension WaitGroup {
    var isQueued: Bool { kind == .queuedWorkflowTask || kind == .queuedActivity }
}

extension WaitReason {
    static let stuck: [WaitReason] = [
        .noWorker, .workflowTaskFails, .activityFails, .backlog, .limit, .operationFails, .noHandler, .messageLimit,
        .held, .otherShard, .lost, .stepPaused, .stepInDoubt, .stepOverdue, .timedOut, .historyFull, .restored,
        .stepBlocked,
    ]
    static let all =
        stuck + [.queued, .workflowTask, .activity, .paused, .child, .timer, .delayedStart, .signal]
        + [.operation, .workflowPaused, .key]

    /// As long as no queue is judged.
    init(_ kind: Wait.Kind) {
        self =
            switch kind {
            case .queuedWorkflowTask, .queuedActivity, .admission, .queuedOperation, .otherShard, .queuedStep,
                .queuedRun:
                .queued
            case .workflowTaskFails: .workflowTaskFails
            case .activityFails: .activityFails
            case .workflowTask: .workflowTask
            case .activity: .activity
            case .paused: .paused
            case .workflowPaused: .workflowPaused
            case .child: .child
            case .key: .key
            case .operationFails: .operationFails
            case .operation: .operation
            case .timer: .timer
            case .delayedStart: .delayedStart
            case .signal: .signal
            case .held: .held
            case .lost: .lost
            case .stepPaused: .stepPaused
            case .stepInDoubt: .stepInDoubt
            case .stepOverdue: .stepOverdue
            case .stepBlocked: .stepBlocked
            case .messageLimit: .messageLimit
            case .timedOut: .timedOut
            case .historyFull: .historyFull
            case .restored: .restored
            }
    }

    /// Nil unless time alone makes such a wait stuck.
    fileprivate init?(overdue kind: Wait.Kind) {
        switch kind {
        case .admission, .queuedStep: self = .limit
        case .queuedRun: self = .backlog
        case .queuedOperation: self = .noHandler
        case .otherShard: self = .otherShard
        default: return nil
        }
    }

    var isStuck: Bool { Self.stuck.contains(self) }
}
