import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

// How the start of a call differs from that of another workflow.
extension ObjectKeys {
    func isCall(_ request: Temporal.StartWorkflowExecutionRequest) -> Bool {
        ObjectID.isCall(request.workflowID, type: request.workflowType.name) && engine.scope.hasObjects
            && (request.taskQueue.name != Execution.functionQueue || engine.rules.hasSwiftObjects)
    }

    /// Refuses what a call cannot have. Returns the result of a start whose id exists, or nil if the start continues as any other.
    func admit(_ start: ExecutionCommand.Start, after last: Execution?, _ change: inout Change)
        throws(ExecutionRejection)
        -> ExecutionResult?
    {
        try engine.scope.requireDecision(on: start.request.workflowID, change.rules)
        guard isCall(start.request), let objectID = try start.request.calledObject() else {
            if let last, last.call.isOne { throw last.alreadyStarted }
            return nil
        }
        try engine.availability.require(key: objectID, change)
        if let option = start.optionThatCallsRefuse {
            throw .invalid("a call of object '\(objectID)' cannot have \(option): start it without")
        }
        guard let last else {
            if start.parent == nil, let reason = engine.scope.limitConflict(of: start.request) {
                throw .precondition(reason)
            }
            if start.parent == nil { try requireRoom(for: objectID) }
            return nil
        }
        guard last.call.isOne else { throw last.alreadyStarted }
        try start.requireSameCall(as: last, change)
        if let caller = start.parent {
            if last.state.objectCall?.saga?.excludes(SagaMark(header: start.request.header)) == true {
                throw last.alreadyStarted
            }
            guard last.call.hasRoomForJoiner else { throw .exhausted("too many workflows await the call") }
            engine.update(last, &change) { $0.call.join(caller, &$1) }
            return .started(last.id.index, runID: last.state.firstRunID, isNew: false)
        }
        // A repeated request gets its eager task again.
        if !start.request.requestID.isEmpty, last.request.requestID.isExactly(start.request.requestID) { return nil }
        return .started(last.id.index, runID: last.state.runID, isNew: false)
    }

    private func requireRoom(for objectID: String) throws(ExecutionRejection) {
        let lines = engine.scope.keyLines
        let count = lines[objectID].count
        guard count <= engine.scope.record[.keyBacklog] else {
            let reason =
                "object '\(objectID)' has a backlog of \(count - 1) calls, and refuses more: try again later. "
                + "'raftoral object describe' shows the call that holds the key"
            throw engine.rules.namesFullBacklogs ? .backlogFull(reason) : .exhausted(reason)
        }
        guard lines.callCount < KeyLines.openCallCountMax, count > 0 || lines.keys.count < KeyLines.busyKeyCountMax
        else {
            throw .exhausted(
                "namespace '\(engine.scope.name)' has \(lines.callCount) open calls of \(lines.keys.count) objects, "
                    + "and refuses more: try again later, or add workers")
        }
    }

    /// Whether the start of the child has to wait.
    func delays(_ child: Temporal.StartChildWorkflowExecutionCommandAttributes) -> Bool {
        engine.scope.keyLines.isOverfull && isCall(child.request)
            || engine.scope.awaitsDecision(on: child.workflowID, engine.rules)
    }
}

extension ExecutionCommand.Start {
    fileprivate var optionThatCallsRefuse: String? {
        let options: KeyValuePairs = [
            "a retry policy": request.retryPolicy != nil,
            "a cron schedule": !request.cronSchedule.isEmpty,
            "a priority": !request.priority.isEmpty,
            "a policy that reuses its id": request.terminatesExisting
                || request.workflowIDReusePolicy == .allowDuplicateFailedOnly,
            "a signal or an update with its start": signal != nil || update != nil,
            "completion callbacks": !request.completionCallbacks.isEmpty,
        ]
        return options.first { $0.value }?.key
    }
}

extension Temporal.StartWorkflowExecutionRequest {
    private static let delayHeader = SDKName.delayHeader

    /// The id of the object. Nil: the request starts an ordinary workflow.
    func calledObject() throws(ExecutionRejection) -> String? {
        guard ObjectID.isCall(workflowID, type: workflowType.name) else { return nil }
        guard let text = ObjectID.text(ofCall: workflowID), workflowID.utf8.count > text.utf8.count + 1,
            ObjectID(text)?.className.isExactly(workflowType.name) == true
        else {
            throw .invalid(
                "'\(workflowID)' is not the id of a call: write \(ObjectID.prefix)CLASS/KEY/ID with a non-empty ID, "
                    + "and a KEY of 1 to \(ObjectID.objectKeyByteCountMax) bytes that has %25 for '%' and %2F for '/'")
        }
        return text
    }

    /// Temporal's command for a child has no start delay, so a header has it, in milliseconds. False: that header is malformed.
    mutating func takeDelayFromHeader(_ rules: Rules) -> Bool {
        guard let text = HeaderFields(header)[Self.delayHeader] else { return true }
        guard let delay = Int64(text), delay >= 0 || rules.takesPastDelays else { return false }
        workflowStartDelay = .init(milliseconds: max(0, delay))
        shortenDurations()
        return true
    }
}
