import RaftoralEngine
import RaftoralTemporalMessages

/// Why a run cannot be repaired, and what to do.
struct RepairObstacle: Error {
    static let unknownEvent = Self(
        "The non-determinism error does not identify an event. Deploy the previous code, or choose the event to reset to."
    )

    let text: String

    init(_ text: String) { self.text = text }
}

/// Where a repair cuts a history. In doubt it takes the later point: that may not help, but it repeats nothing.
struct RepairPoint {
    /// The new run keeps the events before this one.
    var eventID: Int64
    var faultID: Int64
    var summary: String
    /// The first events of the steps that get another try.
    var retried: Set<Int64> = []
    /// The checkpoints of a Swift run that stay although they come after the point.
    var kept: Set<Int64> = []
    var failedStep: RunStep?
    var warnings: [String] = []

    /// - Parameter replayError: the present non-determinism error of the run, which may be newer than that of its history.
    static func find(in history: EventLog, _ steps: RunSteps, replayError: String?) throws(RepairObstacle) -> Self {
        switch history.last {
        case .workflowExecutionFailedEventAttributes(let end):
            let failure = FailureChain(end.failure)
            if let step = steps.cause(of: failure) { return before(step, steps) }
            if failure.message.includes(ReplayError.code) { return try before(error: failure.message, history, steps) }
            return beforeFailedCode(endID: history.count, steps)
        case .workflowExecutionTimedOutEventAttributes, .workflowExecutionTerminatedEventAttributes:
            if let error = steps.replayError { return try before(error: error, history, steps) }
            return Self(
                eventID: history.count, faultID: history.count, summary: "Continue from where the workflow was stopped."
            )
        default:
            guard let replayError else {
                throw RepairObstacle(
                    "The run has not failed, so there is no failed step to retry. To reset it anyway, choose an event.")
            }
            // The state has only the start of a long message.
            let whole = steps.replayError.flatMap { $0.hasPrefix(String(replayError.dropLast())) ? $0 : nil }
            return try before(error: whole ?? replayError, history, steps)
        }
    }

    private static func before(_ step: RunStep, _ steps: RunSteps) -> Self {
        // Parallel steps that failed just before in the same way would fail the workflow again.
        let lastTimer = steps.timers.last { $0.eventID < step.endID }?.eventID ?? 0
        let lastBegun = max(lastTimer, steps.all.last { $0.eventID < step.endID }?.eventID ?? 0)
        let pattern = step.failure?.pattern
        let alike = steps.all.filter { $0.outcome == .failed && $0.endID > lastBegun && $0.failure?.pattern == pattern }
        let cut = alike.map(\.outcomeID).filter { $0 > lastBegun }.reduce(step.outcomeID, min)
        var point = Self(
            eventID: cut, faultID: step.endID, summary: "Retry from \(step.title), which failed.", failedStep: step)
        point.retried = [step.eventID]
        for other in steps.open(at: cut) where other.outcome != .completed && other.cancelRequestID >= cut {
            // The start of a failed step must go with its failure, and that of a running Nexus operation must stay.
            guard other.endID != .max, other.outcomeID >= min(cut, lastBegun) else { continue }
            point.eventID = min(point.eventID, other.outcomeID)
            point.retried.insert(other.eventID)
        }
        // If the workflow code begins the step again, a fix of its arguments or options takes effect.
        let between = steps.begun(from: step.taskID, before: step.endID)
        if lastTimer < step.taskID, between.allSatisfy({ point.retried.contains($0.eventID) && $0.child == nil }) {
            point.eventID = step.taskID
        } else if let start = steps.all.first(where: {
            $0.isSwiftChild && $0.child == nil && point.retried.contains($0.eventID)
        }) {
            // The history does not say which function a Swift child runs, so only the workflow code can start it again.
            point.eventID = min(point.eventID, start.taskID)
            point.warnings = ["Timers that began with or after \(start.title) start again."]
        } else if step.child == nil, step.kind != .localActivity {
            point.warnings = [
                "The failed step keeps its arguments and options, because other steps or timers ran in parallel."
            ]
        }
        return point
    }

    private static func beforeFailedCode(endID: Int64, _ steps: RunSteps) -> Self {
        var point = Self(
            eventID: steps.point(before: endID), faultID: endID,
            summary: "Retry from where the workflow code failed.",
            warnings: ["The workflow fails again unless its code has been fixed."])
        if let step = steps.all.last(where: { $0.outcome == .failed }) {
            point.warnings.append(
                "The workflow continued after \(step.title) failed, so that step is not retried. To retry it, reset to event \(step.taskID)."
            )
        }
        return point
    }

    private static func before(error: String, _ history: EventLog, _ steps: RunSteps) throws(RepairObstacle) -> Self {
        let named = ReplayError.events(namedBy: error, in: steps).filter { $0 > 1 && $0 <= history.count }
        // Java's SDK names the start of the task in which the code went another way.
        guard let id = named.max().map({ history.event($0)?.eventType == .workflowTaskStarted ? $0 + 1 : $0 }),
            let firstTask = steps.taskIDs.first, id >= firstTask
        else {
            throw RepairObstacle.unknownEvent
        }
        let what = steps[id].map { " (\($0.title))" } ?? ""
        var point = Self(
            eventID: steps.point(before: id), faultID: id,
            summary: "Continue from before event \(id)\(what), which no longer matches the code.")
        if named.count > 1, let first = named.min() {
            point.warnings = [
                "The error fits several steps, and the last one was chosen. If the workflow is stuck again, repeat the reset.",
                "If all those steps have changed, reset to event \(steps[first]?.taskID ?? steps.point(before: first)), which runs them all again.",
            ]
        }
        return point
    }
}

extension RunSteps {
    /// The latest failed steps whose messages a repair looks for in the failure of their workflow.
    private static let comparedFailureCountMax = 100

    /// The step whose failure has failed the workflow. Nil: the workflow code has failed by itself.
    fileprivate func cause(of failure: FailureChain) -> RunStep? {
        let failed = all.filter { $0.outcome == .failed }
        if let named = failure.step,
            let step = failed.first(where: { $0.eventID == named.eventID && $0.kind == named.kind })
        {
            return step
        }
        if let step = failed.suffix(Self.comparedFailureCountMax).last(where: {
            $0.failure.map(failure.mentions) ?? false
        }) {
            return step
        }
        // The code may raise an error of its own as soon as it sees the failure.
        let (previousTask, lastBegun) = (taskIDs.dropLast().last ?? 0, all.last?.eventID ?? 0)
        return failed.last { $0.endID > previousTask && $0.endID >= lastBegun }
    }

    /// The point from which the code decides again what the event has recorded: the end of its workflow task.
    fileprivate func point(before eventID: Int64) -> Int64 {
        let task = taskIDs.last { $0 <= eventID } ?? eventID
        // The core continues a workflow task after its local activities, so their results can stay. Other SDKs would not replay that.
        guard hasCoreMarkers, let last = begun(from: task, before: eventID).last, last.kind == .localActivity else {
            return task
        }
        return last.eventID + 1
    }
}
