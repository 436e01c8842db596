import RaftoralAuditor
import RaftoralBase
import RaftoralMessages
import RaftoralTemporalMessages
import RaftoralTransport

/// Judges what the app has seen. Of the faults it knows only who was absent, and until when.
final class FunctionRules {
    /// Until then some group could not commit, and nobody has announced that. A worker may give up its attempts.
    var clusterAbsentUntil: Nanoseconds = 0
    /// Until then the worker may not have reached the cluster. That may end its leases.
    var workerAbsentUntil: Nanoseconds = 0
    /// The nodes that are stopping in order, and since when.
    var stops: [HostPort: Nanoseconds] = [:]
    private unowned let outside: Outside
    /// Those that have begun, by run id.
    private var attempts: [String: [StepAttempt]] = [:]
    /// By run id.
    private var failureCounts: [String: Int] = [:]

    /// Far more than the signals, workers and leaders of a plan explain.
    private static let failureCountMax = 100
    /// A call has reached its node after this time.
    private static let travelTime = Nanoseconds.milliseconds(500)

    init(_ outside: Outside) { self.outside = outside }

    private var auditor: Auditor { outside.auditor }

    /// An era is odd while time goes back.
    func hasNoRewind(since era: Int) -> Bool { era == outside.era && era % 2 == 0 }

    func isRunningStep(of run: Temporal.WorkflowExecution) -> Bool {
        attempts[run.runID, default: []].contains { !$0.hasEnded }
    }

    private func rivals(of attempt: StepAttempt) -> [StepAttempt] {
        attempts[attempt.run.runID, default: []].filter {
            $0 !== attempt && $0.task.activityID == attempt.task.activityID && $0.task.attempt == attempt.task.attempt
        }
    }

    // MARK: - What the worker sees

    func didBegin(_ attempt: StepAttempt) {
        if hasNoRewind(since: attempt.era), rivals(of: attempt).contains(where: { $0.era == attempt.era }) {
            auditor.report(.attemptsRunOnce, "\(attempt.name) begins twice")
        }
        attempts[attempt.run.runID, default: []].append(attempt)
    }

    func didAbort(_ attempt: StepAttempt) {
        guard attempt.confirmedAt > max(clusterAbsentUntil, workerAbsentUntil), hasNoRewind(since: attempt.era) else {
            return
        }
        let age = (outside.now - attempt.confirmedAt) / 1_000_000
        auditor.report(.leasesAreRenewed, "the worker aborts \(attempt.name), \(age) ms after its last renewal")
    }

    func clusterEndedLease(of attempt: StepAttempt) {
        guard attempt.confirmedAt > workerAbsentUntil, hasNoRewind(since: attempt.era) else { return }
        auditor.report(.absenceEndsNoLease, "the cluster has ended \(attempt.name), which still runs")
    }

    func checkRefusal(of attempt: StepAttempt, _ call: String, _ channel: AppChannel) async {
        let request = GetPausedStepsRequest(
            namespace: FunctionCode.namespace, workflowID: attempt.run.workflowID, runUUID: attempt.run.runID)
        guard let step = try? await channel.insist(request).get().steps.first,
            step.activityID == attempt.task.activityID, step.attemptCount == attempt.task.attempt,
            // After a rewind, the pause may be that of a second hand-out.
            hasNoRewind(since: attempt.era) || rivals(of: attempt).isEmpty && attempt.arrivedAt > workerAbsentUntil
        else { return }
        auditor.report(.lateResultsAnswer, "\(call) of \(attempt.name) is refused, and its step stays paused")
    }

    func olderWorkerGot(taskOf run: Temporal.WorkflowExecution?) {
        if let run { auditor.report(.formatsAreKept, "a worker without format 3 has a task of \(run.workflowID)") }
    }

    func didFail(taskOf run: Temporal.WorkflowExecution) {
        failureCounts[run.runID, default: 0] += 1
        guard failureCounts[run.runID] == Self.failureCountMax else { return }
        auditor.report(.stallsAreQuiet, "the task of \(run.workflowID) has come \(Self.failureCountMax) times")
    }

    func longPollFailed(_ path: String, at address: HostPort, sentAt: Nanoseconds, _ status: GRPCStatus) {
        guard let stop = stops[address], sentAt + Self.travelTime < stop, status.isPassing,
            sentAt > workerAbsentUntil
        else { return }
        auditor.report(.stopsFailNoPolls, "\(address) ends \(path) with \(status)")
    }

    // MARK: - Histories

    /// - Parameter read: what a reader has got page by page, without an error.
    func compare(_ read: [Temporal.HistoryEvent], with stored: [Temporal.HistoryEvent], of id: String) {
        let count = zip(read, stored).prefix {
            $0.eventID == $1.eventID && $0.eventType == $1.eventType && $0.eventTime == $1.eventTime
        }.count { _ in true }
        guard count < max(read.count, stored.count) else { return }
        auditor.report(
            .readersSeeOneHistory,
            "the reader of \(id) has \(read.count) events, the history has \(stored.count), and event \(count + 1) differs"
        )
    }

    func check(_ events: [Temporal.HistoryEvent], of run: Temporal.WorkflowExecution) {
        auditor.checkFinishCalls(of: Run(workflowID: run.workflowID, runID: run.runID, events: events))
        var (stepID, number, batches) = ("", Int32(0), Set<[UInt8]>())
        let begun = attempts[run.runID] ?? []
        // A function has one stage open at a time.
        for event in events {
            switch event.attributes {
            case .activityTaskScheduledEventAttributes(let step): stepID = step.activityID
            case .activityTaskStartedEventAttributes(let start): number = start.attempt
            case .workflowExecutionSignaledEventAttributes(let signal): batches.insert(signal.input)
            case .activityTaskTimedOutEventAttributes:
                guard let last = begun.last(where: { $0.task.activityID == stepID && $0.task.attempt == number }),
                    last.confirmedAt > workerAbsentUntil
                else { continue }
                auditor.report(.absenceEndsNoLease, "\(last.name) has timed out, although its worker was never away")
            case .startChildWorkflowExecutionFailedEventAttributes(let child):
                auditor.report(.parentsFindChildren, "\(run.workflowID) collides with its child \(child.workflowID)")
            default: break
            }
        }
        for attempt in begun where hasNoRewind(since: attempt.era) && !batches.isSuperset(of: attempt.batches) {
            auditor.report(.acknowledgedActs, "the history lacks a batch of the stream of \(attempt.name)")
        }
    }
}
