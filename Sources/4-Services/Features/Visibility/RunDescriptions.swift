import RaftoralEngine
import RaftoralEngineMessages
import RaftoralOperatorMessages
import RaftoralRouter
import RaftoralTemporalMessages

extension VisibilityCalls {
    func describeWorkflowExecution(_ call: any ServiceCall, _ request: Temporal.DescribeWorkflowExecutionRequest) {
        guard call.accept(request.execution) else { return }
        workflows.read(for: call) { [workflows] _ in
            workflows.findAnywhere(request.execution, in: request.namespaceName, for: call) {
                call.respond($0.description)
            }
        }
    }
}

extension Execution {
    /// Lists show this part of the description.
    var info: Temporal.WorkflowExecutionInfo {
        let closed = state.closedMilliseconds
        let duration = Temporal.Duration(milliseconds: max(0, closed - state.executionMilliseconds))
        let memo = request.memo?.encoded() ?? []
        let attributes = shownSearchAttributes?.encoded() ?? []
        let versioning = version.current?.info(with: workflowTask.pending)?.encoded() ?? []
        return Temporal.WorkflowExecutionInfo(
            execution: execution, type: request.workflowType, startTime: .init(milliseconds: state.startedMilliseconds),
            closeTime: isRunning ? nil : .init(milliseconds: closed), status: shownStatus,
            historyLength: isRunning ? lastingEventCount : state.eventCount,
            parentNamespaceID: state.parent == nil ? "" : namespaceID, parentExecution: state.parent?.execution,
            executionTime: .init(milliseconds: state.executionMilliseconds), memo: memo,
            searchAttributes: attributes, taskQueue: request.taskQueue.name,
            stateTransitionCount: state.transitionCount,
            historySizeBytes: isRunning ? Int64(history.byteCount) : state.historyByteCount,
            executionDuration: isRunning ? nil : duration,
            rootExecution: root, firstRunID: state.firstRunID, priority: request.priority,
            versioningInfo: versioning,
            workerDeploymentName: version.current?.deploymentName ?? "",
            externalPayloadSizeBytes: state.externalPayloadByteCount, externalPayloadCount: state.externalPayloadCount)
    }

    /// Heartbeat details and failures are left out once they would make the answer too large.
    private var describedActivities: [Temporal.PendingActivityInfo] {
        var left = Validation.payloadByteCountMax
        return (Array(activities.open) + activities.abandoned + swift.pausedSteps).map { activity in
            var info = activity.info
            left -= info.heartbeatDetails.count + info.lastFailure.count
            if left < 0 { (info.heartbeatDetails, info.lastFailure) = ([], []) }
            return info
        }
    }

    var description: Temporal.DescribeWorkflowExecutionResponse {
        let executionTimeout = request.workflowExecutionTimeout.milliseconds
        var info = info
        info.autoResetPoints = Temporal.ResetPoints(points: reset.points)
        info.mostRecentWorkerVersionStamp = reset.points.prefix(Int(reset.buildNumber)).last.map {
            Temporal.WorkerVersionStamp(buildID: $0.buildID)
        }
        return .init(
            executionConfig: .init(
                taskQueue: .normal(request.taskQueue.name), workflowExecutionTimeout: request.workflowExecutionTimeout,
                workflowRunTimeout: request.effectiveRunTimeout,
                defaultWorkflowTaskTimeout: .init(milliseconds: workflowTask.timeout),
                userMetadata: request.userMetadata),
            workflowExecutionInfo: info, pendingActivities: describedActivities,
            pendingChildren: children.open.map(\.info),
            pendingWorkflowTask: workflowTask.pending?.info,
            workflowExtendedInfo: .init(
                executionExpirationTime: executionTimeout == 0
                    ? nil : .init(milliseconds: state.chainExpiresMilliseconds),
                runExpirationTime: .at(state.expiresMilliseconds) ?? .never,
                cancelRequested: state.isCancelRequested,
                originalStartTime: .init(milliseconds: state.startedMilliseconds),
                resetRunID: state.resetRunID, requestIDInfos: requestIDs,
                pauseInfo: pause.current.map {
                    .init(identity: $0.identity, pausedTime: .init(milliseconds: $0.milliseconds), reason: $0.reason)
                },
                propagatedNexusSerializationContext: request.propagatedNexusSerializationContext),
            callbacks: callbacks.all.map(\.info), pendingNexusOperations: operations.open.map(\.info))
    }

    private var requestIDs: [String: Temporal.RequestIdInfo] {
        var all = [request.requestID: Temporal.RequestIdInfo(eventType: .workflowExecutionStarted, eventID: 1)]
        for attached in state.attachedRequests {
            all[attached.requestID] = .init(
                eventType: .workflowExecutionOptionsUpdated, eventID: attached.eventID, buffered: attached.eventID == 0)
        }
        all[""] = nil
        return all
    }
}

extension Temporal.Timestamp {
    /// Temporal's server sends the beginning of the year 1 for a time that is not set, and Go's `IsZero` is true for it.
    static var never: Self { Self(seconds: -62_135_596_800) }

    /// Returns nil for 0, which the state has for a time that is not set.
    static func at(_ milliseconds: Int64) -> Self? { milliseconds == 0 ? nil : Self(milliseconds: milliseconds) }
}

extension PendingChild {
    fileprivate var info: Temporal.PendingChildExecutionInfo {
        .init(
            workflowID: execution.workflowID, runID: execution.runID, workflowTypeName: workflowType,
            initiatedID: initiatedEventID, parentClosePolicy: parentClosePolicy)
    }
}

extension PendingWorkflowTask {
    fileprivate var info: Temporal.PendingWorkflowTaskInfo {
        .init(
            state: startedIndex > 0 ? .started : .scheduled, scheduledTime: .init(milliseconds: scheduledMilliseconds),
            originalScheduledTime: .init(milliseconds: originalScheduledMilliseconds),
            startedTime: startedIndex > 0 ? Temporal.Timestamp(milliseconds: startedMilliseconds) : nil,
            attempt: attempt)
    }
}
