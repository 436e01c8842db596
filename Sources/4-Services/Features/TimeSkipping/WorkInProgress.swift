import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralTemporalMessages
import RaftoralWorkflows

/// Tracks the work that holds the test server's clock. Workers need real time for it, so a jump would make it time out.
final class WorkInProgress: EffectJob {
    private struct Attempt: Hashable {
        let eventID: Int64
        let number: Int32
        let isStarted: Bool

        init(_ activity: PendingActivity) {
            (eventID, number, isStarted) = (activity.eventID, activity.attempt, activity.isStarted)
        }
    }

    /// The real time that a running activity gets to end, before the test server takes it for the caller of a sleep.
    private static let sleeperPatienceMilliseconds: UInt64 = 10_000
    /// The real time that a worker gets to appear, before the test server skips to an activity's schedule-to-start timeout.
    private static let workerPatienceMilliseconds: UInt64 = 2_000

    private unowned let workflows: Workflows
    /// A run that has left the cache does not change, so its last object stays correct.
    private var busyRuns: [LogIndex: Execution] = [:]
    /// By the real clock: when attempts of the busy runs stop holding the clock.
    private var patienceEnds: [LogIndex: [Attempt: Nanoseconds]] = [:]
    /// The types of activities that were taken for callers of a sleep. Their further attempts get no patience.
    private var sleeperTypes: Set<String> = []
    private(set) var endedRunCount = 0
    /// The functions that do not end although their timeouts have cancelled them.
    private(set) var overdueRuns: [LogIndex: Execution] = [:]

    init(_ workflows: Workflows) { self.workflows = workflows }

    func handle(_ effects: [ExecutionEffect]) {
        for effect in effects {
            switch effect {
            case .changed(let index):
                let run = workflows.engine.run(index)
                busyRuns[index] = run?.isBusy == true ? run : nil
                overdueRuns[index] = run?.isOverdue == true ? run : nil
                if busyRuns[index] == nil { patienceEnds[index] = nil }
            case .closed: endedRunCount += 1
            case .namespaceDeleted(let number):
                busyRuns = busyRuns.filter { $0.value.state.namespace != number }
                overdueRuns = overdueRuns.filter { $0.value.state.namespace != number }
            default: continue
            }
        }
    }

    /// Describes one thing that holds the clock, or returns nil.
    /// - Parameter sleepingCount: so many running activities do not hold the clock, because they wait for it themselves.
    /// - Parameter sleepIndex: the applied index when the last sleep began. An activity that started later cannot be its caller.
    func hold(sleepingCount: Int, since sleepIndex: LogIndex) -> String? {
        var runningCount = 0
        for run in busyRuns.values {
            if let task = run.awaitedTask { return "\(task) of \(run.request.workflowID)" }
            for activity in run.runningActivities {
                runningCount += 1
                if runningCount > sleepingCount || activity.startedIndex > sleepIndex {
                    return "the running \(activity.label) of \(run.request.workflowID)"
                }
            }
        }
        if workflows.hasPendingQueries { return "a query that waits for a worker" }
        if workflows.engine[Batches.self]?.running.contains(where: { $0.wait.isEmpty }) == true { return "a batch job" }
        if workflows.isAdmittingRuns || workflows.engine.namespaces.mayBeCounting {
            return "a workflow that is about to get a slot"
        }
        return workflows.isAtRest ? passingHold() : "a command or a Swift workflow in progress"
    }

    /// No call tells whether a sleep comes from an activity, or whether a worker is about to start. Only waiting does.
    private func passingHold() -> String? {
        var hold: String?
        var sleepers: [String] = []
        for run in busyRuns.values {
            for activity in run.runningActivities where !sleeperTypes.contains(activity.typeName) {
                sleepers.append(activity.typeName)
                guard isPatient(with: activity, of: run, for: Self.sleeperPatienceMilliseconds) else { continue }
                hold = "the running \(activity.label) of \(run.request.workflowID)"
            }
            for activity in run.queuedActivities {
                let queue = TaskQueueKey(run.state.namespace, name: activity.attributes.taskQueue.name, type: .activity)
                guard
                    workflows.dispatcher.hasWorker(queue)
                        || isPatient(with: activity, of: run, for: Self.workerPatienceMilliseconds)
                else { continue }
                hold = "the queued \(activity.label) of \(run.request.workflowID)"
            }
        }
        if hold == nil { sleeperTypes.formUnion(sleepers) }
        return hold
    }

    /// The time counts from the first call for the attempt.
    private func isPatient(with activity: PendingActivity, of run: Execution, for milliseconds: UInt64) -> Bool {
        let now = workflows.node.clock.now
        let end = patienceEnds[run.id.index]?[Attempt(activity)] ?? now + .milliseconds(milliseconds)
        patienceEnds[run.id.index, default: [:]][Attempt(activity)] = end
        return now < end
    }
}

extension Execution {
    fileprivate var isBusy: Bool { awaitedTask != nil || !runningActivities.isEmpty || !queuedActivities.isEmpty }

    fileprivate var runningActivities: [PendingActivity] {
        isRunning && !isHeld ? activities.open.filter { $0.isStarted } : []
    }

    fileprivate var queuedActivities: [PendingActivity] {
        isRunning && !isHeld ? activities.open.filter { $0.isWaiting } : []
    }

    /// Work that holds the clock for any time, other than running activities. A Nexus operation that has started is none: its
    /// handler may wait for timers.
    fileprivate var awaitedTask: String? {
        guard !isHeld else { return nil }
        if !operations.nexusRows.isEmpty { return "a Nexus request or callback" }
        guard isRunning else { return nil }
        if workflowTask.phase != .idle { return "the workflow task (task queue \(request.taskQueue.name))" }
        return activities.open.first(where: { $0.isWaiting && !$0.hasOwnQueueTimeout }).map { "the queued \($0.label)" }
    }
}

extension PendingActivity {
    fileprivate var typeName: String { attributes.activityType?.name ?? id }
    fileprivate var label: String { "activity \(typeName) (task queue \(attributes.taskQueue.name))" }

    /// Without one of its own, the schedule-to-start timeout is the schedule-to-close timeout.
    fileprivate var hasOwnQueueTimeout: Bool {
        attributes.scheduleToStartTimeout.milliseconds != attributes.scheduleToCloseTimeout.milliseconds
    }
}
