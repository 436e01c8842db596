import RaftoralTransport
import RaftoralBase
import RaftoralTemporalMessages

/// The name of a Nexus operation, which says what its handler does.
package struct OperationName {
    package let tag: String
    package let workflowID: String
    package let style: String
    package let orders: String

    package init(_ text: String) {
        let words = text.split(separator: " ", maxSplits: 3).map(String.init) + ["", "", "", ""]
        (tag, workflowID, style, orders) = (words[0], words[1], words[2], words[3])
    }

    /// As the SDKs write it, and with the handler's chain.
    package func token(firstRunID: String) -> String {
        let json = #"{"t":1,"ns":"default","wid":"\#(workflowID)","run":"\#(firstRunID)"}"#
        return String(decoding: Base64.encode(Array(json.utf8)), as: UTF8.self)
    }

    package static func firstRunID(inToken token: String) -> String {
        Base64.decode(eitherAlphabet: Array(token.utf8)).flatMap { JSONReader($0[...]).member("run") } ?? token
    }
}

// What one run hears of others: its activities, its children, its handlers, and the run before it.
extension Auditor {
    func checkResults(_ evidence: Evidence) {
        for run in evidence.runs where !revivedIDs.contains(run.workflowID) {
            for step in run.steps {
                guard let (id, result) = step.reportedResult, !incompleteIDs.contains(id),
                    result != step.operation?.tag, !evidence.runs(of: id).contains(where: { $0.result == result })
                else { continue }
                report(.resultsAreTrue, "event \(step.begin.eventID) of \(run.name) has the result '\(result)'")
            }
            for step in run.steps {
                guard let (runID, status) = step.reportedEnd, let last = evidence[runID],
                    !revivedIDs.contains(last.workflowID),
                    last.status != status || last.nextRunID?.isEmpty == false
                else { continue }
                report(.resultsAreTrue, "\(run.name) has heard that its child is \(status) with \(last.name)")
            }
            if let eventID = run.stepEndedTwice {
                report(.messagesArriveOnce, "event \(eventID) of \(run.name) has two ends")
            }
            checkSuccessor(of: run, evidence)
        }
    }

    func checkResult(_ trace: Evidence.Trace, of attempt: Attempt) {
        guard let step = trace.run.steps.first(where: { $0.end?.eventID == trace.event.eventID }) else { return }
        let countsAnew = trace.run.origin != nil || restartedIDs.union(revivedIDs).contains(attempt.workflowID)
        guard step.activity?.activityID != attempt.activityID || step.attempt != attempt.number && !countsAnew else {
            return
        }
        report(
            .resultsAreTrue,
            "event \(trace.event.eventID) of \(trace.run.name) has the result of attempt \(attempt.number), \(attempt.activityID)"
        )
    }

    private func checkSuccessor(of run: Run, _ evidence: Evidence) {
        guard let nextID = run.nextRunID, !nextID.isEmpty, !deletedRunIDs.contains(nextID) else { return }
        guard let next = evidence[nextID], next.start.continuedExecutionRunID == run.runID else {
            return report(.runsStay, "\(run.name) is not followed by run \(nextID)")
        }
        if case .workflowExecutionFailedEventAttributes(let end) = run.end?.attributes,
            end.failure != next.start.continuedFailure
        {
            report(.resultsAreTrue, "\(next.name) lacks the failure of the run before it")
        }
        guard let result = run.result, result != Temporal.text(of: next.start.lastCompletionResult) else { return }
        report(.resultsAreTrue, "\(next.name) lacks the result of the run before it")
    }

    /// - Parameter listed: what a list says of the run, while nothing changes.
    package func compare(_ listed: Temporal.WorkflowExecutionInfo, with run: Run) {
        let (memo, attributes) = run.properties(after: run.events.count)
        if predicts(run) {
            DescriptionPredictions(auditor: self).check(
                listed, of: run, Expectation(self, .listsFollowHistory, of: run.workflowID, "in a list, \(run.name)"))
        }
        if attributes.contains(where: { listed.attributes[$0.key]?.data != $0.value.data }) {
            report(.listsFollowHistory, "\(run.name) is listed with another search attribute")
        }
        if listed.status != run.status {
            report(.listsFollowHistory, "\(run.name) is \(run.status), and listed as \(listed.status)")
        }
        if (try? Temporal.Memo(decoding: listed.memo))?.fields != memo {
            report(.listsFollowHistory, "\(run.name) is listed with another memo")
        }
    }
}

extension Run.Step {
    /// The last run of a child, and how it has ended.
    fileprivate var reportedEnd: (runID: String, status: Temporal.WorkflowExecutionStatus)? {
        switch end?.attributes {
        case .childWorkflowExecutionCompletedEventAttributes(let end): (end.workflowExecution?.runID ?? "", .completed)
        case .childWorkflowExecutionFailedEventAttributes(let end): (end.workflowExecution?.runID ?? "", .failed)
        // A parent that withdraws from a joined child records this, and the child continues.
        case .childWorkflowExecutionCanceledEventAttributes where isJoined: nil
        case .childWorkflowExecutionCanceledEventAttributes(let end): (end.workflowExecution?.runID ?? "", .canceled)
        case .childWorkflowExecutionTerminatedEventAttributes(let end):
            (end.workflowExecution?.runID ?? "", .terminated)
        default: nil
        }
    }

    fileprivate var reportedResult: (workflowID: String, result: String)? {
        switch end?.attributes {
        case .childWorkflowExecutionCompletedEventAttributes(let end):
            return (child?.workflowID ?? "", Temporal.text(of: end.result))
        case .nexusOperationCompletedEventAttributes(let end):
            let data = (try? Temporal.Payload(decoding: end.result))?.data ?? []
            return (operation?.workflowID ?? "", String(decoding: data, as: UTF8.self))
        default: return nil
        }
    }
}

extension Run {
    var result: String? {
        guard case .workflowExecutionCompletedEventAttributes(let end) = end?.attributes else { return nil }
        return Temporal.text(of: end.result)
    }

    package var nextRunID: String? {
        switch end?.attributes {
        case .workflowExecutionCompletedEventAttributes(let end): end.newExecutionRunID
        case .workflowExecutionFailedEventAttributes(let end): end.newExecutionRunID
        case .workflowExecutionTimedOutEventAttributes(let end): end.newExecutionRunID
        case .workflowExecutionContinuedAsNewEventAttributes(let end): end.newExecutionRunID
        default: nil
        }
    }

    var status: Temporal.WorkflowExecutionStatus {
        switch end?.eventType {
        case .workflowExecutionCompleted: .completed
        case .workflowExecutionFailed: .failed
        case .workflowExecutionCanceled: .canceled
        case .workflowExecutionTerminated: .terminated
        case .workflowExecutionTimedOut: .timedOut
        case .workflowExecutionContinuedAsNew: .continuedAsNew
        default: .running
        }
    }
}
