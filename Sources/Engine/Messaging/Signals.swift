import RaftoralBase
import RaftoralTemporalMessages

// What comes from outside: signals, and the two ways to end a run.
extension Execution {
    /// Signals with request ids that one run receives.
    static let signalCountMax = 10_000
    /// Request ids of signals that a run knows, including those from the runs before it.
    static let signalIDByteCountMax = 12 << 20
    /// An ended run and its successor keep the request ids of recent signals, and at least so many: one of them may have ended the
    /// run before its sender got the answer.
    static let endedSignalCountMin = 16

    /// Each request id counts once.
    func signal(
        _ request: Temporal.SignalWorkflowExecutionRequest, _ change: inout Change
    ) throws(ExecutionRejection) -> ExecutionResult {
        let isRemembered = !request.requestID.isEmpty && !change.injectedBugs.forgetsSignals
        if isRemembered {
            if knowsSignal(request.requestID, change.rules) { return .done }
            try requireRoomForSignalID(change)
        }
        if isTaskProtected { throw .closing }
        if isFunction, history.byteCount + request.input.count > change.limits.historyByteCountPerRunMax {
            throw .invalid("the workflow's history has \(history.byteCount) bytes, and no space for the signal")
        }
        if isRemembered { remember(signal: request.requestID, change) }
        record([.workflowExecutionSignaledEventAttributes(request.attributes)], links: request.links, &change)
        return .done
    }

    // MARK: - Request ids

    public func knowsSignal(_ requestID: String, _ rules: Rules) -> Bool {
        guard rules.comparesBytes, state.signalRequestIDs.count > 64 else {
            return state.signalRequestIDs.contains { rules.isSame($0, requestID) }
        }
        if signalIndex == nil { signalIndex = Set(state.signalRequestIDs.map(UTF8Key.init)) }
        return signalIndex?.contains(UTF8Key(requestID)) ?? false
    }

    func remember(signal requestID: String, _ change: borrowing Change) {
        guard !requestID.isEmpty else { return }
        state.signalRequestIDs.append(requestID)
        signalIndex?.insert(UTF8Key(requestID))
        signalIDByteCount += requestID.utf8.count
        if change.rules.keepsRecentSignals { state.signalMilliseconds.append(change.now) }
    }

    private func requireRoomForSignalID(_ change: borrowing Change) throws(ExecutionRejection) {
        guard state.signalRequestIDs.count - Int(state.inheritedSignalCount) < Self.signalCountMax else {
            throw .invalid("the workflow has got \(Self.signalCountMax) signals, which is all that it may get")
        }
        var isFull: Bool { signalIDByteCount + 60 * state.signalRequestIDs.count > Self.signalIDByteCountMax }
        guard change.rules.keepsRecentSignals, isFull else { return }
        let oldCount = min(Int(state.inheritedSignalCount), state.signalRequestIDs.count - recentSignalCount(change))
        if oldCount > 0 { keepSignalIDs(last: state.signalRequestIDs.count - oldCount) }
        if isFull { throw .exhausted("the workflow has got too many signals in the last minute: try again later") }
    }

    /// Of the last signals whose senders may still repeat them. Only the last ids have times: those from level 7 on.
    func recentSignalCount(_ change: borrowing Change) -> Int {
        let oldest = change.now &- Int64(change.limits.rememberedRequestMilliseconds)
        let times = state.signalMilliseconds
        let recent =
            change.injectedBugs.forgetsSignalsOfEarlierRuns ? 0 : times.count - times.partitioningIndex { $0 >= oldest }
        return min(state.signalRequestIDs.count, max(recent, Self.endedSignalCountMin))
    }

    func keepSignalIDs(last count: Int) {
        let droppedCount = state.signalRequestIDs.count - count
        signalIndex = nil
        guard droppedCount > 0 else { return }
        state.inheritedSignalCount = max(0, state.inheritedSignalCount - Int64(droppedCount))
        state.signalRequestIDs = Array(state.signalRequestIDs.suffix(count))
        state.signalMilliseconds = Array(state.signalMilliseconds.suffix(count))
        signalIDByteCount = state.signalRequestIDs.reduce(0) { $0 + $1.utf8.count }
    }

    // MARK: - Ends

    /// A second request changes nothing.
    func requestCancel(
        _ request: Temporal.RequestCancelWorkflowExecutionRequest, _ change: inout Change,
        from other: Temporal.WorkflowExecution? = nil, initiatedEventID: Int64 = 0
    ) -> ExecutionResult {
        guard !state.isCancelRequested else { return .done }
        state.isCancelRequested = true
        // A Swift workflow that has not begun has nothing to undo.
        if isFunction, state.firstTaskMilliseconds > change.now {
            close(.canceled, .workflowExecutionCanceledEventAttributes(.init()), change)
            return .done
        }
        endBackoff(change)
        record(
            [
                .workflowExecutionCancelRequestedEventAttributes(
                    Temporal.WorkflowExecutionCancelRequestedEventAttributes(
                        cause: request.reason, externalInitiatedEventID: initiatedEventID,
                        externalWorkflowExecution: other,
                        identity: request.identity))
            ], links: request.links, &change)
        // A run that waits for a limit has not begun either.
        if waitsForLimit, change.rules.cancelsWaitingRuns {
            close(.canceled, .workflowExecutionCanceledEventAttributes(.init()), change)
        }
        return .done
    }

    func terminate(
        _ request: Temporal.TerminateWorkflowExecutionRequest, _ change: inout Change
    ) -> ExecutionResult {
        closeForcibly(
            .terminated,
            .workflowExecutionTerminatedEventAttributes(
                Temporal.WorkflowExecutionTerminatedEventAttributes(
                    reason: request.reason, details: request.details, identity: request.identity)),
            links: request.links, &change)
        return .done
    }
}

extension Temporal.SignalWorkflowExecutionRequest {
    var attributes: Temporal.WorkflowExecutionSignaledEventAttributes {
        Temporal.WorkflowExecutionSignaledEventAttributes(
            signalName: signalName, input: input, identity: identity, header: header, requestID: requestID)
    }
}
