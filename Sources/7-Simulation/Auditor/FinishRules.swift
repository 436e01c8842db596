import RaftoralTemporalMessages

/// A call of `FinishStep` with all its repetitions, as its worker knows it.
package final class FinishCall {
    /// The workflow task of stored decisions.
    package struct DecidedTask: Equatable {
        let time: Int64
        let historyByteCount: Int64
        let suggestsContinueAsNew: Bool

        package init(time: Int64, historyByteCount: Int64, suggestsContinueAsNew: Bool) {
            self.time = time
            self.historyByteCount = historyByteCount
            self.suggestsContinueAsNew = suggestsContinueAsNew
        }
    }

    package typealias Tasks = Temporal.RespondWorkflowTaskCompletedResponse

    let runID: String
    /// No other call has it.
    let identity: String
    let stickyQueue: String
    /// 0: the call has no decisions.
    let lastEventID: Int64
    /// False once a rewind may have undone what the responses say.
    let isCurrent: () -> Bool
    package var responses: [(decided: DecidedTask?, tasks: Tasks)] = []
    /// What a repetition has brought before the worker began any task of the first response.
    package var redelivered: Tasks?

    package init(
        runID: String, identity: String, stickyQueue: String, lastEventID: Int64, isCurrent: @escaping () -> Bool
    ) {
        self.runID = runID
        self.identity = identity
        self.stickyQueue = stickyQueue
        self.lastEventID = lastEventID
        self.isCurrent = isCurrent
    }

    fileprivate func completion(in run: Run) -> Temporal.HistoryEvent? {
        run.events.first { Effect(of: $0) == Effect(.decision, identity) }
    }

    /// Nil unless the result is where the decisions assume it.
    fileprivate func assumedResult(in run: Run) -> Temporal.HistoryEvent? {
        guard let event = run[lastEventID + 2], case .activityTaskCompletedEventAttributes(let end) = event.attributes
        else { return nil }
        return end.identity == identity ? event : nil
    }
}

// The rules of "Finishing a step" in docs/internals/formats.md.
extension Auditor {
    /// These rules hold under any fault.
    package func checkFinishCalls(of run: Run) {
        for call in finishCalls[run.runID] ?? [] {
            var stored: FinishCall.DecidedTask?
            if let completed = call.completion(in: run) {
                guard completed.eventID == call.lastEventID + 5, let result = call.assumedResult(in: run),
                    let started = run[completed.eventID - 1], started.time == result.time,
                    case .workflowTaskStartedEventAttributes(let task) = started.attributes
                else {
                    expect(.decisionsFollowHistory, call, run).that(
                        false, else: "assumes \(call.lastEventID) events, and has decided in event \(completed.eventID)"
                    )
                    continue
                }
                stored = .init(
                    time: started.time, historyByteCount: task.historySizeBytes,
                    suggestsContinueAsNew: task.suggestContinueAsNew)
            }
            guard call.isCurrent() else { continue }
            for response in call.responses {
                expect(.responsesFollowState, call, run).equal("decided task", response.decided, stored)
            }
            let (tasks, attempts) = (
                call.responses.compactMap(\.tasks.workflowTask), call.responses.flatMap(\.tasks.activityTasks)
            )
            expect(.responsesFollowState, call, run).that(
                stored == nil ? attempts.isEmpty : tasks.isEmpty, else: "has got the tasks of another outcome")
            expect(.repetitionsGetTasks, call, run).that(
                Set(tasks.map(\.taskToken)).count <= 1
                    && Set(attempts.map(\.taskToken)).count == Set(attempts.map(\.activityID)).count,
                else: "has got different tokens")
        }
    }

    fileprivate func expect(_ rule: Rule, _ call: FinishCall, _ run: Run) -> Expectation {
        Expectation(self, rule, of: run.workflowID, "FinishStep '\(call.identity)' of \(run.name)")
    }
}

/// Without faults, decisions on the right history are taken, and a repetition gets all tasks again.
struct FinishPredictions {
    let all: Predictions

    func check() {
        for run in all.runs where all.calm(for: run) != nil {
            for call in all.auditor.finishCalls[run.runID] ?? [] {
                checkTaken(call, in: run)
                checkRedelivery(call, in: run)
            }
        }
    }

    private func checkTaken(_ call: FinishCall, in run: Run) {
        guard call.completion(in: run) == nil, call.assumedResult(in: run) != nil,
            case .workflowTaskScheduledEventAttributes(let task) = run[call.lastEventID + 3]?.attributes,
            task.taskQueue?.name == call.stickyQueue,
            // Invalid commands would have failed this task.
            run[call.lastEventID + 5]?.eventType == .workflowTaskCompleted
        else { return }
        // Neither the task of an update nor a more urgent task need leave an event.
        let mayBeUpdated =
            all.auditor.calls.contains { $0.effect.kind == .update && $0.workflowID == run.workflowID }
            || all.traffic.all(Temporal.UpdateWorkflowExecutionRequest.self).contains {
                $0.request.workflowExecution?.workflowID == run.workflowID
            }
        let hasPriorities = all.evidence.runs.contains { $0.isSample || !$0.start.priority.isEmpty }
        all.auditor.expect(.rightDecisionsAreTaken, call, run).that(
            mayBeUpdated || hasPriorities, else: "has the right history, and its decisions are dropped")
    }

    /// A task that the worker has completed afterwards was still its own at the repetition.
    private func checkRedelivery(_ call: FinishCall, in run: Run) {
        guard let first = call.responses.first?.tasks, let again = call.redelivered else { return }
        let expect = all.auditor.expect(.repetitionsGetTasks, call, run)
        if let task = first.workflowTask,
            all.completion(upTo: task.startedEventID + 1, in: run)?.request.taskToken == task.taskToken
        {
            expect.that(again.workflowTask != nil, else: "does not get its workflow task again")
        }
        // A control may withhold an attempt without an event.
        let controls: [Substring] = ["Pause", "ResetActivity", "UpdateActivity", "StartBatch"]
        let methods = all.traffic.records.keys.compactMap { $0.split(separator: "/").last }
        guard !methods.contains(where: { name in controls.contains { name.starts(with: $0) } }) else { return }
        for attempt in first.activityTasks {
            guard let step = run.steps.first(where: { $0.activity?.activityID == attempt.activityID }),
                step.attempt == 1, let end = step.end, end.eventID == step.begin.eventID + 2,
                all.auditor.calls.contains(where: { $0.effect == Effect(of: end) && $0.attempt != nil })
            else { continue }
            expect.that(
                again.activityTasks.contains { $0.taskToken == attempt.taskToken },
                else: "does not get activity \(attempt.activityID) again")
        }
    }
}
