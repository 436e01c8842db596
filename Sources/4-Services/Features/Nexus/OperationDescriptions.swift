import RaftoralEngine
import RaftoralEngineMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages

// What polls, descriptions and lists say of a Nexus operation without a workflow.
extension OperationPart {
    private var operation: PendingOperation? { open.first ?? run.standaloneOperation.ended.first }

    /// The statuses of operations and of activities have the same numbers.
    private var operationStatus: Temporal.NexusOperationExecutionStatus {
        .init(rawValue: run.asActivity.activityStatus.rawValue)
    }

    /// Needs no event.
    var operationListInfo: Temporal.NexusOperationExecutionListInfo {
        let scheduled = operation?.scheduled ?? .init()
        return .init(
            operationID: run.request.workflowID, runID: run.state.runID, endpoint: scheduled.endpoint,
            service: scheduled.service, operation: scheduled.operation,
            scheduleTime: .init(milliseconds: run.state.startedMilliseconds),
            closeTime: run.isRunning ? nil : .init(milliseconds: run.state.closedMilliseconds), status: operationStatus,
            searchAttributes: run.request.searchAttributes ?? .init(), stateTransitionCount: run.state.transitionCount,
            executionDuration: run.isRunning
                ? nil : .init(milliseconds: run.state.closedMilliseconds - run.state.startedMilliseconds))
    }

    /// Precondition: it has started or ended.
    var operationProgress: Temporal.PollNexusOperationExecutionResponse {
        let scheduled = operation?.scheduled ?? .init()
        var response = Temporal.PollNexusOperationExecutionResponse(
            runID: run.state.runID, waitStage: run.isRunning ? .started : .closed,
            operationToken: operation?.token ?? "")
        response.outcome = standaloneOutcome
        response.propagatedNexusSerializationContext = .init(
            endpoint: scheduled.endpoint, service: scheduled.service, operation: scheduled.operation)
        return response
    }

    func operationDescription(_ asked: Temporal.DescribeNexusOperationExecutionRequest, now: Int64)
        -> Temporal.DescribeNexusOperationExecutionResponse
    {
        var response = Temporal.DescribeNexusOperationExecutionResponse(runID: run.state.runID)
        guard let operation, let first = run.history.event(1),
            case .nexusOperationScheduledEventAttributes(let scheduled) = first.attributes
        else { return response }
        var info = operationInfo(operation, now: now)
        (info.userMetadata, info.links) = (first.userMetadata, first.links + run.standaloneOperation.links)
        response.info = info
        if asked.includeInput { response.input = scheduled.input }
        switch asked.includeOutcome ? standaloneOutcome : nil {
        case .result(let payload): response.outcome = .result(payload)
        case .failure(let failure): response.outcome = .failure(failure)
        case nil: break
        }
        return response
    }

    private func operationInfo(_ operation: PendingOperation, now: Int64) -> Temporal.NexusOperationExecutionInfo {
        let (listed, pending, own) = (operationListInfo, operation.info, run.standaloneOperation)
        let timeout = operation.scheduled.scheduleToCloseTimeout.milliseconds
        return .init(
            operationID: listed.operationID, runID: listed.runID, endpoint: listed.endpoint, service: listed.service,
            operation: listed.operation, status: listed.status, state: run.isRunning ? pending.state : .unspecified,
            scheduleToCloseTimeout: pending.scheduleToCloseTimeout,
            scheduleToStartTimeout: pending.scheduleToStartTimeout, startToCloseTimeout: pending.startToCloseTimeout,
            attempt: operation.attempts.begunCount, scheduleTime: listed.scheduleTime,
            expirationTime: timeout == 0 ? nil : .init(milliseconds: run.state.startedMilliseconds + timeout),
            closeTime: listed.closeTime, lastAttemptCompleteTime: pending.lastAttemptCompleteTime ?? listed.closeTime,
            lastAttemptFailure: run.state.status == .completed ? [] : pending.lastAttemptFailure,
            nextAttemptScheduleTime: run.isRunning ? pending.nextAttemptScheduleTime : nil,
            executionDuration: listed.executionDuration
                ?? .init(milliseconds: max(0, now - run.state.startedMilliseconds)),
            cancellationInfo: pending.cancellationInfo.map {
                .init(
                    requestedTime: $0.requestedTime, state: $0.state,
                    attempt: operation.cancellation?.attempts.begunCount ?? 0,
                    lastAttemptCompleteTime: $0.lastAttemptCompleteTime, lastAttemptFailure: $0.lastAttemptFailure,
                    nextAttemptScheduleTime: $0.nextAttemptScheduleTime, reason: own.cancelReason)
            }, requestID: operation.scheduled.requestID, operationToken: operation.token,
            stateTransitionCount: run.state.transitionCount, searchAttributes: listed.searchAttributes,
            nexusHeader: operation.scheduled.nexusHeader, identity: own.identity)
    }
}

extension NexusAttempts {
    /// With the one that is under way.
    fileprivate var begunCount: Int32 { endedCount + (dueMilliseconds > 0 && !isBackingOff ? 1 : 0) }
}
