import RaftoralProtobuf

/// SDKs can store large values elsewhere, and send payloads that refer to them. A run counts those in its history.
struct ExternalPayloads {
    let run: Execution

    func count(in event: EventAttributes) {
        switch event {
        case .workflowExecutionStartedEventAttributes(let start):
            count(input: start.input, header: start.header)
            count(start.memo, .map)
            count(start.lastCompletionResult, .list)
            count(start.continuedFailure, .failure)
        case .workflowExecutionContinuedAsNewEventAttributes(let next):
            count(input: next.input, header: next.header)
            count(next.memo, .map)
        case .startChildWorkflowExecutionInitiatedEventAttributes(let child):
            count(input: child.input, header: child.header)
            for (_, value) in child.memo?.fields ?? [:] { count(value, .payload) }
        case .workflowPropertiesModifiedEventAttributes(let change):
            for (_, value) in change.upsertedMemo?.fields ?? [:] { count(value, .payload) }
        case .markerRecordedEventAttributes(let marker):
            for value in marker.details.values { count(value, .list) }
            count(marker.header, .map)
            count(marker.failure, .failure)
        case .activityTaskScheduledEventAttributes(let call): count(input: call.input, header: call.header)
        case .workflowExecutionSignaledEventAttributes(let call): count(input: call.input, header: call.header)
        case .signalExternalWorkflowExecutionInitiatedEventAttributes(let call):
            count(input: call.input, header: call.header)
        case .childWorkflowExecutionStartedEventAttributes(let start): count(start.header, .map)
        case .activityTaskStartedEventAttributes(let start): count(start.lastFailure, .failure)
        case .nexusOperationScheduledEventAttributes(let call): count(call.input, .payload)
        case .workflowExecutionUpdateAdmittedEventAttributes(let update): count(update.request, .update)
        case .workflowExecutionUpdateAcceptedEventAttributes(let update): count(update.acceptedRequest, .update)
        case .workflowExecutionUpdateCompletedEventAttributes(let end): count(end.outcome, .outcome)
        case .workflowExecutionCompletedEventAttributes(let end): count(end.result, .list)
        case .workflowExecutionFailedEventAttributes(let end): count(end.failure, .failure)
        case .workflowExecutionCanceledEventAttributes(let end): count(end.details, .list)
        case .workflowExecutionTerminatedEventAttributes(let end): count(end.details, .list)
        case .workflowTaskFailedEventAttributes(let end): count(end.failure, .failure)
        case .activityTaskCompletedEventAttributes(let end): count(end.result, .list)
        case .activityTaskFailedEventAttributes(let end): count(end.failure, .failure)
        case .activityTaskTimedOutEventAttributes(let end): count(end.failure, .failure)
        case .activityTaskCanceledEventAttributes(let end): count(end.details, .list)
        case .childWorkflowExecutionCompletedEventAttributes(let end): count(end.result, .list)
        case .childWorkflowExecutionFailedEventAttributes(let end): count(end.failure, .failure)
        case .childWorkflowExecutionCanceledEventAttributes(let end): count(end.details, .list)
        case .nexusOperationCompletedEventAttributes(let end): count(end.result, .payload)
        case .nexusOperationFailedEventAttributes(let end): count(end.failure, .failure)
        case .nexusOperationCanceledEventAttributes(let end): count(end.failure, .failure)
        case .nexusOperationCancelRequestFailedEventAttributes(let end): count(end.failure, .failure)
        default: break
        }
    }

    /// For the new run of a reset, which begins with a part of another history.
    func count(inheritedFrom base: Execution) {
        guard base.state.externalPayloadCount > 0 else { return }
        for id in 1..<run.history.nextEventID { if let event = run.history[id] { count(in: event) } }
    }

    private func count(input: [UInt8], header: [UInt8]) {
        count(input, .list)
        count(header, .map)
    }

    @inline(__always)
    private func count(_ bytes: [UInt8], _ holder: PayloadHolder) {
        if !bytes.isEmpty { bytes.withUnsafeBytes { count($0, holder, depth: 0) } }
    }

    /// Nearly every event passes here, so nothing is decoded or copied.
    private func count(_ bytes: UnsafeRawBufferPointer, _ holder: PayloadHolder, depth: Int) {
        guard holder != .reference else { return count(reference: Array(bytes)) }
        guard depth < PayloadHolder.depthMax else { return }
        var offset = 0
        while let (field, content) = bytes.nextProtobufField(at: &offset) {
            if let inner = holder.holder(in: field) { count(content, inner, depth: depth + 1) }
        }
    }

    private func count(reference: [UInt8]) {
        run.state.externalPayloadCount += 1
        var fields = ProtobufFields(reference[...])
        while let (field, value) = try? fields.next() {
            guard field == ExternalPayloadField.sizeBytes, case .number(let size) = value else { continue }
            // The size is the caller's claim, and may be any number.
            let room = Int64.max - run.state.externalPayloadByteCount
            run.state.externalPayloadByteCount += min(max(0, Int64(bitPattern: size)), room)
        }
    }
}

/// The messages of Temporal's API that lead to `Payload.ExternalPayloadDetails`, which is `reference`.
private enum PayloadHolder {
    case reference, payload, list, map, mapEntry, update, updateInput, outcome
    case failure, applicationFailure, timeoutFailure, canceledFailure, resetFailure

    /// Levels of messages within an event in which external payloads are counted.
    static let depthMax = 100

    /// Nil: the field has no payloads.
    func holder(in field: UInt64) -> Self? {
        switch (self, field) {
        case (.payload, PayloadField.externalPayloads): .reference
        case (.list, PayloadsField.payloads), (.mapEntry, MapEntryField.value),
            (.failure, FailureField.encodedAttributes):
            .payload
        case (.updateInput, UpdateInputField.args), (.outcome, OutcomeField.success),
            (.applicationFailure, ApplicationFailureField.details):
            .list
        case (.timeoutFailure, TimeoutFailureField.lastHeartbeatDetails),
            (.canceledFailure, CanceledFailureField.details), (.resetFailure, ResetFailureField.lastHeartbeatDetails):
            .list
        case (.map, TemporalHeaderField.fields): .mapEntry
        case (.update, UpdateField.input): .updateInput
        case (.updateInput, UpdateInputField.header): .map
        case (.outcome, OutcomeField.failure), (.failure, FailureField.cause): .failure
        case (.failure, FailureField.applicationFailureInfo): .applicationFailure
        case (.failure, FailureField.timeoutFailureInfo): .timeoutFailure
        case (.failure, FailureField.canceledFailureInfo): .canceledFailure
        case (.failure, FailureField.resetWorkflowFailureInfo): .resetFailure
        default: nil
        }
    }
}
