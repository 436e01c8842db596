import RaftoralBase
import RaftoralTemporalMessages

/// Calls that compete for one run neither starve it nor each other. These rules hold for the workflows of the step `race`, which no
/// other step pauses, holds or ends.
struct RacePredictions {
    let all: Predictions

    /// Without faults, a query of a busy run takes at most this long, and so does a poll after the shutdown of its worker.
    private static let queryTimeMax = Nanoseconds.seconds(7)
    private static let lastPollTimeMax = Nanoseconds.seconds(3)

    private var auditor: Auditor { all.auditor }

    func check() {
        let runs = all.evidence.runs.filter(\.isRaced)
        for run in runs {
            checkRefusedEnds(of: run)
            if run.origin != nil, !all.traffic.hasGoneBack { checkReset(run) }
        }
        guard let calm = auditor.calm, !runs.isEmpty else { return }
        let polls = all.traffic.all(Temporal.PollWorkflowTaskQueueRequest.self)
        let idle = IdlePolls(polls.map { ($0.request.taskQueue, $0.record) }, calm)
        for poll in polls { checkStickyTimeout(poll, idle, calm) }
        checkEnds(of: polls.filter { $0.request.workerInstanceKey.hasPrefix(Auditor.racePrefix) })
        checkQueries(idle)
        checkUpdates()
    }

    private func racedRun(_ execution: Temporal.WorkflowExecution?) -> Run? {
        all.evidence.runs(of: execution?.workflowID ?? "").first(where: \.isRaced)
    }

    /// The task after a refused end keeps signals out. It may time out, but no signal refuses its end.
    private func checkRefusedEnds(of run: Run) {
        var wasRefused = false
        for event in run.events {
            switch event.attributes {
            case .workflowTaskFailedEventAttributes(let task):
                let isRefused = task.cause == .unhandledCommand
                if wasRefused, isRefused, run[event.eventID + 1]?.signalName != nil {
                    auditor.report(.runsEndUnderSignals, "event \(event.eventID) of \(run.name) refuses the end again")
                }
                wasRefused = isRefused
            case .workflowTaskTimedOutEventAttributes, .workflowTaskCompletedEventAttributes: wasRefused = false
            default: continue
            }
        }
    }

    private func checkReset(_ run: Run) {
        let chain = all.evidence.runs(of: run.workflowID)
        let reasons = chain.compactMap(\.origin?.reason)
        if reasons.count > 1, chain.contains(where: { $0.status == .failed }) {
            auditor.report(.actsOnce, of: run.workflowID, "one failure of \(run.workflowID) has the repairs \(reasons)")
        }
        // Programs derive the keys of their payments from the run id.
        if let attempt = auditor.attempts.first(where: { $0.runID == run.runID }) {
            auditor.report(.repairsKeepKeys, "the retried activity \(attempt.activityID) sees the id of \(run.name)")
        }
        // A late copy of a reset may return to children that have ended since.
        guard Set(reasons).count == reasons.count else { return }
        for step in run.steps where step.child != nil || step.signal != nil {
            guard let end = step.end, end.eventType != .externalWorkflowExecutionSignaled,
                end.eventType != .childWorkflowExecutionCompleted || step.childRunID == nil
            else { continue }
            auditor.report(.resetsKeepChildren, "event \(end.eventID) of \(run.name) is \(end.eventType)")
        }
        let starts = run.events.count { $0.eventType == .childWorkflowExecutionStarted }
        if starts > run.steps.count(where: { $0.childRunID != nil }) {
            auditor.report(.resetsKeepChildren, "\(run.name) hears twice of the start of a child")
        }
    }

    private func checkStickyTimeout(
        _ poll: Traffic.Exchange<Temporal.PollWorkflowTaskQueueRequest>, _ idle: IdlePolls, _ calm: Calm
    ) {
        guard let task = poll.response, let run = all.evidence[task.workflowExecution?.runID ?? ""], run.isRaced,
            task.attempt == 1,
            all.completion(upTo: task.startedEventID + 1, in: run)?.request.taskToken == task.taskToken,
            let sticky = all.completion(upTo: task.startedEventID, in: run)?.request.stickyAttributes,
            let started = run[task.startedEventID],
            case .workflowTaskStartedEventAttributes(let start) = started.attributes,
            let scheduled = run[start.scheduledEventID]
        else { return }
        let excess = started.time - scheduled.time - sticky.scheduleToStartTimeout.inMilliseconds
        let queue = run.start.taskQueue?.name ?? ""
        all.expect(.nothingIsLate, started, of: run).that(
            !idle.overlap(excess - 2 * calm.slackMilliseconds, before: poll.record.answeredAt, on: queue),
            else: "has left its sticky queue \(excess) ms late")
    }

    private func checkEnds(of polls: [Traffic.Exchange<Temporal.PollWorkflowTaskQueueRequest>]) {
        let shutdowns = all.traffic.all(Temporal.ShutdownWorkerRequest.self)
        for poll in polls {
            let (worker, call) = (poll.request.workerInstanceKey, poll.record)
            if case .failure(let status) = call.result {
                auditor.report(.pollsAreAnswered, "a poll of \(worker) fails: \(status)")
            }
            guard let end = shutdowns.first(where: { $0.request.workerInstanceKey == worker })?.record.acknowledgedAt,
                call.answeredAt > max(end, call.sentAt) + Self.lastPollTimeMax
            else { continue }
            auditor.report(.pollsAreAnswered, "a poll of \(worker) outlasts its shutdown")
        }
    }

    /// A backlog may delay the task that carries a query, so a worker must have been idle in the middle and at the end of the wait.
    private func checkQueries(_ idle: IdlePolls) {
        for query in all.traffic.all(Temporal.QueryWorkflowRequest.self) {
            let due = query.record.sentAt + Self.queryTimeMax
            guard query.record.answeredAt > due, let run = racedRun(query.request.execution),
                [due - Self.queryTimeMax / 2, due].allSatisfy({
                    idle.overlap(2_000, before: $0, on: run.start.taskQueue?.name ?? "")
                })
            else { continue }
            auditor.report(.nothingIsLate, of: run.workflowID, "a query of the busy \(run.name) gets no answer")
        }
    }

    /// Any update is refused while the task fails, and is aborted when its own task times out after that.
    private func checkUpdates() {
        for update in all.traffic.all(Temporal.UpdateWorkflowExecutionRequest.self) {
            let (id, call) = (update.request.request?.meta?.updateID ?? "", update.record)
            guard let run = racedRun(update.request.workflowExecution), run.effects.contains(Effect(.update, id)),
                case .failure(let status) = call.result, status.code == .failedPrecondition,
                !status.message.hasSuffix("in failed state."),
                Int64((call.answeredAt - call.sentAt) / 1_000_000) < run.start.workflowTaskTimeout.inMilliseconds / 10
                    * 9
            else { continue }
            auditor.report(.updatesFailAlone, "update \(id) of \(run.name) has failed too: \(status)")
        }
    }
}

extension Auditor {
    /// The ids and types of the workflows of races begin with it.
    package static let racePrefix = "race-"
}

extension Run {
    var isRaced: Bool { type.hasPrefix(Auditor.racePrefix) }
}
