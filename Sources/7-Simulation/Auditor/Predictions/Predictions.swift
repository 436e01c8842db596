import RaftoralBase
import RaftoralTemporalMessages

/// A plan without faults. Only there can the auditor say how late something may be.
package struct Calm {
    /// The time for a tick, and for some writes and round trips on the machines of this seed.
    let slackMilliseconds: Int64
    /// Whether an operator may hold up the runs of a workflow id without a trace in their histories.
    let mayBeHeld: (String) -> Bool

    package init(slackMilliseconds: Int64, mayBeHeld: @escaping (String) -> Bool) {
        self.slackMilliseconds = slackMilliseconds
        self.mayBeHeld = mayBeHeld
    }

    var slack: Nanoseconds { .milliseconds(UInt64(slackMilliseconds)) }
}

/// Derives from the requests and their options what the histories, tasks and reads must contain.
///
/// Fields are predicted for all runs that obey orders. Times and retries are exact only for *samples*: workflows with random options
/// and ids of their own, which no operator pauses, limits or moves.
package struct Predictions {
    typealias Completion = Traffic.Exchange<Temporal.RespondWorkflowTaskCompletedRequest>

    /// The ids and types of samples begin with it, and it is the type of their activities.
    package static let samplePrefix = "sample"
    package static let unpolledQueue = "unpolled"

    let auditor: Auditor
    let evidence: Evidence
    let runs: [Run]
    /// By the tags in their identities. Of several copies, it has one that was acknowledged.
    let completions: [String: Completion]

    init(_ auditor: Auditor, _ evidence: Evidence) {
        self.auditor = auditor
        self.evidence = evidence
        runs = evidence.runs.filter(auditor.predicts)
        let all = auditor.traffic.all(Temporal.RespondWorkflowTaskCompletedRequest.self)
        completions = Dictionary(all.map { ($0.request.identity, $0) }) { $0.record.response == nil ? $1 : $0 }
    }

    var traffic: Traffic { auditor.traffic }

    func check() {
        CommandPredictions(all: self).check()
        RequestPredictions(all: self).check()
        ChainPredictions(all: self).check()
        FamilyPredictions(all: self).check()
        ActivityPredictions(all: self).check()
        TaskPredictions(all: self).check()
        FinishPredictions(all: self).check()
        DescriptionPredictions(auditor: auditor).check(evidence)
    }

    func expect(_ rule: Rule, _ event: Temporal.HistoryEvent, of run: Run) -> Expectation {
        Expectation(auditor, rule, of: run.workflowID, "event \(event.eventID) of \(run.name)")
    }

    func calm(for run: Run) -> Calm? {
        auditor.calm.flatMap { run.isSample || !$0.mayBeHeld(run.workflowID) ? $0 : nil }
    }

    /// The call that has completed the last workflow task up to this event.
    func completion(upTo eventID: Int64, in run: Run) -> Completion? {
        let event = run.events.prefix(Int(eventID)).last { $0.eventType == .workflowTaskCompleted }
        guard case .workflowTaskCompletedEventAttributes(let task) = event?.attributes else { return nil }
        return auditor.decisions[task.identity] == nil ? nil : completions[task.identity]
    }

    func expect(_ subject: String, of run: Run, at time: Int64, notBefore due: Int64) {
        guard time < due else { return }
        auditor.report(.timesAreKept, of: run.workflowID, "\(subject) of \(run.name) is \(due - time) ms early")
    }

    func expect(_ subject: String, of run: Run, at time: Int64, soonAfter due: Int64) {
        guard let calm = calm(for: run), time - calm.slackMilliseconds > due else { return }
        auditor.report(
            .nothingIsLate, of: run.workflowID,
            "\(subject) of \(run.name) is \(time - due) ms late, and \(calm.slackMilliseconds) ms are allowed")
    }
}

extension Auditor {
    func predicts(_ run: Run) -> Bool {
        (run.isSample || run.type.hasPrefix("ordered")) && !revivedIDs.contains(run.workflowID)
    }
}

extension Run {
    var isSample: Bool { workflowID.hasPrefix(Predictions.samplePrefix) }
    var execution: Temporal.WorkflowExecution { .init(workflowID: workflowID, runID: runID) }
    /// When its first task is due. A reset begins the timeouts again.
    var executionTime: Int64 { origin?.time ?? beginTime + start.firstWorkflowTaskBackoff.inMilliseconds }

    /// When the execution timeout ends the whole chain.
    var chainDeadline: Int64 {
        origin.map { start.workflowExecutionTimeout.deadline(from: $0.time) }
            ?? start.workflowExecutionExpirationTime?.inMilliseconds ?? .max
    }

    var deadline: Int64 { min(chainDeadline, start.workflowRunTimeout.deadline(from: executionTime)) }

    subscript(eventID: Int64) -> Temporal.HistoryEvent? {
        events.indices.contains(Int(eventID) - 1) ? events[Int(eventID) - 1] : nil
    }
}
