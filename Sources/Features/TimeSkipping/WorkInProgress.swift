import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralTemporalMessages
import RaftoralWorkflows

/// Tracks the work that holds the test server's clock. Workers need real time for it, so a jump would make it time out.
final class WorkInProgress: EffectJob {
    private unowned let workflows: Workflows
    /// A run that has left the cache does not change, so its last object stays correct.
    private var busyRuns: [LogIndex: Execution] = [:]
    private(set) var endedRunCount = 0

    init(_ workflows: Workflows) { self.workflows = workflows }

    func handle(_ effects: [ExecutionEffect]) {
        for effect in effects {
            switch effect {
            case .changed(let index):
                let run = workflows.engine.run(index)
                busyRuns[index] = run?.isBusy == true ? run : nil
            case .closed: endedRunCount += 1
            case .namespaceDeleted(let number): busyRuns = busyRuns.filter { $0.value.state.namespace != number }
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
        return workflows.isAtRest ? nil : "a command or a Swift workflow in progress"
    }
}

extension Execution {
    fileprivate var isBusy: Bool { awaitedTask != nil || !runningActivities.isEmpty }

    fileprivate var runningActivities: [PendingActivity] {
        isRunning && !isHeld ? activities.open.filter { $0.isStarted } : []
    }

    /// Work other than running activities. A Nexus operation that has started is none: its handler may wait for timers.
    fileprivate var awaitedTask: String? {
        guard !isHeld else { return nil }
        if !operations.nexusRows.isEmpty { return "a Nexus request or callback" }
        guard isRunning else { return nil }
        if workflowTask.phase != .idle { return "the workflow task (task queue \(request.taskQueue.name))" }
        return activities.open.first(where: { $0.isWaiting }).map { "the queued \($0.label)" }
    }
}

extension PendingActivity {
    fileprivate var label: String {
        "activity \(attributes.activityType?.name ?? id) (task queue \(attributes.taskQueue.name))"
    }
}
