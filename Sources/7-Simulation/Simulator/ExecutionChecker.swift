import RaftoralBase
import RaftoralTemporalMessages

/// What has to hold of the workflows that SDK workers advance, whichever worker did it.
final class ExecutionChecker {
    private let checker: InvariantChecker
    /// What the executions of each activity gave.
    private var results: [Activity: [String]] = [:]
    private var attempts: Set<Attempt> = []
    private var executed: Set<Activity> = []
    private var executionCount = 0

    private struct Activity: Hashable {
        let run: String
        let id: String
    }

    private struct Attempt: Hashable {
        let activity: Activity
        let number: Int32
    }

    init(_ checker: InvariantChecker) { self.checker = checker }

    var hasNotFailed: Bool { checker.violation == nil }

    func fail(_ invariant: String, _ detail: String) { checker.fail(invariant, detail) }

    // MARK: - Activities

    /// A worker executes an attempt of an activity. The result names this execution.
    func execute(_ task: Temporal.PollActivityTaskQueueResponse) -> String {
        let activity = Activity(run: task.workflowExecution?.runID ?? "", id: task.activityID)
        if !attempts.insert(Attempt(activity: activity, number: task.attempt)).inserted {
            fail(
                "an attempt of an activity is executed once",
                "run \(activity.run), activity '\(activity.id)', attempt \(task.attempt)")
        }
        if task.retryPolicy?.maximumAttempts == 1, !executed.insert(activity).inserted {
            fail(
                "an activity with one attempt is executed once", "run \(activity.run), activity '\(activity.id)'")
        }
        executionCount += 1
        let result = "execution \(executionCount)"
        results[activity, default: []].append(result)
        return result
    }

    /// A restored cluster hands out again what the old one handed out after the backup.
    func forgetAttempts() { (attempts, executed) = ([], []) }

    // MARK: - Histories

    /// Judges the history of a run that has ended.
    func check(_ events: [Temporal.HistoryEvent], of run: String) {
        if let problem = replayProblem(events) {
            fail("replaying a history gives the same commands", "run \(run): \(problem)")
        }
        var workflow = WorkerWorkflow()
        for event in events { workflow.apply(event) }
        for (activity, outcome) in workflow.outcomes.sorted(by: { $0.key < $1.key }) {
            if activity == WorkerWorkflow.single, [WorkerWorkflow.failed, WorkerWorkflow.timedOut].contains(outcome) {
                continue
            }
            if results[Activity(run: run, id: activity)]?.contains(outcome) == true { continue }
            fail(
                "a workflow's result is right",
                "run \(run): activity '\(activity)' has the result '\(outcome)', which no execution of it gave")
        }
    }

    /// Runs the workflow again along its history: each workflow task has to give the commands that it gave then.
    private func replayProblem(_ events: [Temporal.HistoryEvent]) -> String? {
        var workflow = WorkerWorkflow()
        for (index, event) in events.enumerated() {
            guard event.eventID == Int64(index) + 1 else { return "event \(index + 1) has the id \(event.eventID)" }
            if case .workflowTaskCompletedEventAttributes(let completed) = event.attributes {
                guard completed.startedEventID == event.eventID - 1 else {
                    return
                        "event \(event.eventID) does not follow on the start of its task, \(completed.startedEventID)"
                }
                let recorded = events[(index + 1)...].lazy.map { $0.attributes?.command }
                    .prefix { $0?.completedEventID == event.eventID }.compactMap { $0?.summary }
                let replayed = workflow.commands.map(\.summary)
                if Array(recorded) != replayed {
                    return "event \(event.eventID) led to \(Array(recorded)), and leads to \(replayed)"
                }
            }
            workflow.apply(event)
        }
        return nil
    }

    /// Each signal is in the history once, in the order in which its client sent them, and none that was acknowledged is missing.
    func checkSignals(_ events: [Temporal.HistoryEvent], of run: String, acknowledged: [Int]) {
        let recorded = events.compactMap { event -> Int? in
            guard case .workflowExecutionSignaledEventAttributes(let signal) = event.attributes else { return nil }
            return Int(Temporal.text(of: signal.input))
        }
        if let lost = acknowledged.first(where: { !recorded.contains($0) }) {
            fail("nothing acknowledged is lost", "run \(run): signal \(lost) is not among \(recorded)")
        }
        if zip(recorded, recorded.dropFirst()).contains(where: { $0 >= $1 }) {
            fail("a signal counts once, in its order", "run \(run): \(recorded)")
        }
    }
}

extension Temporal.Command.Attributes {
    fileprivate var summary: String {
        switch self {
        case .scheduleActivityTaskCommandAttributes(let activity): "activity \(activity.activityID)"
        case .startTimerCommandAttributes(let timer): "timer \(timer.timerID)"
        case .recordMarkerCommandAttributes(let marker): "marker \(marker.markerName)"
        case .completeWorkflowExecutionCommandAttributes(let end): "result \(Temporal.text(of: end.result))"
        default: "another command"
        }
    }
}

extension Temporal.HistoryEvent.Attributes {
    /// Of an event that a command led to: the command, and the event of the workflow task that it came with.
    fileprivate var command: (completedEventID: Int64, summary: String)? {
        switch self {
        case .activityTaskScheduledEventAttributes(let activity):
            (activity.workflowTaskCompletedEventID, "activity \(activity.activityID)")
        case .timerStartedEventAttributes(let timer): (timer.workflowTaskCompletedEventID, "timer \(timer.timerID)")
        case .markerRecordedEventAttributes(let marker):
            (marker.workflowTaskCompletedEventID, "marker \(marker.markerName)")
        case .workflowExecutionCompletedEventAttributes(let end):
            (end.workflowTaskCompletedEventID, "result \(Temporal.text(of: end.result))")
        default: nil
        }
    }
}
