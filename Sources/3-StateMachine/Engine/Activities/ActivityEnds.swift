import RaftoralBase
import RaftoralEngineMessages
import RaftoralProtobuf
import RaftoralTemporalMessages

// A standalone activity ends with an event that otherwise ends a workflow. Its last attempt stays in
// `abandonedActivities` for descriptions.

extension StandaloneActivityRun {
    /// - Parameter end: the event that would end an activity of a workflow.
    func finish(_ end: EventAttributes, _ change: borrowing Change) {
        var status = Temporal.WorkflowExecutionStatus.canceled
        let last: EventAttributes
        var reporter: String?
        switch end {
        case .activityTaskCompletedEventAttributes(let end):
            (status, reporter) = (.completed, end.identity)
            last = .workflowExecutionCompleted(result: end.result)
        case .activityTaskFailedEventAttributes(let end):
            (status, reporter) = (.failed, end.identity)
            last = .workflowExecutionFailed(failure: end.failure, retryState: end.retryState)
        case .activityTaskTimedOutEventAttributes(let end):
            status = .timedOut
            last = .workflowExecutionFailed(failure: end.failure, retryState: end.retryState)
        case .activityTaskCanceledEventAttributes(let end):
            last = .workflowExecutionCanceled(details: end.details)
        default: invariantBroken("the event ends an activity")
        }
        guard let index = try? openIndex() else { invariantBroken("a running activity has its attempt") }
        run.activities.modify(index) { [now = change.now] in
            if let reporter, !reporter.isEmpty { $0.identity = reporter }
            if reporter != nil, $0.startedMilliseconds == 0 { $0.startedMilliseconds = now }
            if reporter != nil || $0.isStarted { $0.endedMilliseconds = now }
            $0.requestID = ""
        }
        run.close(status, last, change)
    }

    /// The outcome is nil until the activity has ended. Precondition: the last event is in memory.
    package var outcome: Temporal.ActivityExecutionOutcome? {
        guard !run.isRunning else { return nil }
        var info = [UInt8]()
        switch run.history.last {
        case .workflowExecutionCompletedEventAttributes(let end): return .init(value: .result(end.result))
        case .workflowExecutionFailedEventAttributes(let end):
            return .init(value: .failure(end.failure), retryState: end.retryState)
        case .workflowExecutionCanceledEventAttributes(let end):
            if !end.details.isEmpty { info.appendField(CanceledFailureField.details, end.details) }
            info.appendField(CanceledFailureField.identity, (run.standaloneActivity.cancellation?.identity ?? "").utf8)
            let failure = Temporal.Failure(message: "Activity canceled", failureInfo: .canceledFailureInfo(info))
            return .init(value: .failure(failure.encoded()))
        case .workflowExecutionTerminatedEventAttributes(let end):
            info.appendField(TerminatedFailureField.identity, end.identity.utf8)
            let failure = Temporal.Failure(message: end.reason, failureInfo: .terminatedFailureInfo(info))
            return .init(value: .failure(failure.encoded()))
        default: return nil
        }
    }
}

extension ExecutionCommand.CancelStandaloneActivity: RulesLevelCommand {
    var runTarget: Target { .standalone(.activity, id: request.activityID, runID: request.runID) }
    var traits: CommandTraits { .isJobStep }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        let run = try engine.find(.activity, id: request.activityID, runID: request.runID)
        let earlier = run.standaloneActivity.cancellation
        if !request.requestID.isEmpty, earlier?.requestID.isExactly(request.requestID) == true {
            reached("a standalone activity's cancellation is repeated")
            return .done
        }
        let index = try run.asActivity.openIndex()
        if let earlier { throw .precondition("cancellation already requested with request ID \(earlier.requestID)") }
        return engine.update(run, &change) { run, change in
            run.standaloneActivity.cancellation = .init(
                requestID: request.requestID, identity: request.identity, reason: request.reason)
            run.activities.modify(index) { $0.cancelRequestedEventID = $0.scheduledEventID }
            // A worker that has it hears of it by its next heartbeat.
            guard !run.activities[index].isStarted else { return .done }
            var reason = Temporal.Payload(text: request.reason, type: "")
            reason.metadata["type"] = nil
            let details = Temporal.Payloads(payloads: [reason]).encoded()
            run.asActivity.finish(.activityTaskCanceled(details: details), change)
            return .done
        }
    }
}

extension ExecutionCommand.TerminateStandaloneActivity: RulesLevelCommand {
    var runTarget: Target { .standalone(.activity, id: request.activityID, runID: request.runID) }
    var traits: CommandTraits { [.isJobStep, .freesSpace] }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        let run = try engine.find(.activity, id: request.activityID, runID: request.runID)
        let isRepeated = request.requestID.repeats(run.standaloneActivity.controlRequestID)
        if run.state.status == .terminated, isRepeated { return .done }
        _ = try run.asActivity.openIndex()
        return engine.update(run, &change) { run, change in
            run.standaloneActivity.controlRequestID = request.requestID
            return run.terminate(.init(reason: request.reason, identity: request.identity), &change)
        }
    }
}

extension ExecutionCommand.DeleteStandaloneActivity: RulesLevelCommand {
    var runTarget: Target { .standalone(.activity, id: request.activityID, runID: request.runID) }
    var traits: CommandTraits { [.isJobStep, .isStoredAtOnce, .freesSpace] }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        let run = try engine.find(.activity, id: request.activityID, runID: request.runID)
        return engine.update(run, &change) { $0.delete(&$1) }
    }
}
