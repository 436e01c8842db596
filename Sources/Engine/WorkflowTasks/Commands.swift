import RaftoralTemporalMessages

/// What the commands of a completed workflow task lead to besides their events.
struct CommandOutcome {
    /// Activities that the worker offers to begin with, by the ids of their events.
    var eagerActivities: [Int64] = []
    /// The memo or the search attributes have changed.
    var changesRequest = false
}

// The commands of workers.
extension Execution {
    func apply(
        _ command: Temporal.Command, _ completedID: Int64, _ outcome: inout CommandOutcome, _ change: inout Change
    ) {
        let metadata = command.userMetadata
        switch command.attributes {
        case .scheduleActivityTaskCommandAttributes(let activity):
            let scheduledID = schedule(activity, completedID, metadata, &change)
            if activity.requestEagerExecution { outcome.eagerActivities.append(scheduledID) }
        case .requestCancelActivityTaskCommandAttributes(let cancel):
            requestCancelOfActivity(cancel.scheduledEventID, completedID, change)
        case .startChildWorkflowExecutionCommandAttributes(let child): startChild(child, completedID, metadata, change)
        case .signalExternalWorkflowExecutionCommandAttributes(let signal):
            signalOther(signal, completedID, metadata, change)
        case .requestCancelExternalWorkflowExecutionCommandAttributes(let cancel):
            cancelOther(cancel, completedID, metadata, change)
        case .scheduleNexusOperationCommandAttributes(let asked): schedule(asked, completedID, metadata, change)
        case .requestCancelNexusOperationCommandAttributes(let cancel):
            requestCancelOfOperation(cancel.scheduledEventID, completedID, metadata, change)
        case .startTimerCommandAttributes(let timer):
            let startedID = append(
                .timerStartedEventAttributes(
                    Temporal.TimerStartedEventAttributes(
                        timerID: timer.timerID, startToFireTimeout: timer.startToFireTimeout,
                        workflowTaskCompletedEventID: completedID)),
                change, userMetadata: metadata)
            timers.append(
                PendingTimer(
                    timerID: timer.timerID, startedEventID: startedID,
                    fireMilliseconds: change.now + timer.startToFireTimeout.milliseconds))
        case .cancelTimerCommandAttributes(let cancel): cancelTimer(cancel.timerID, completedID, change)
        case .recordMarkerCommandAttributes(let marker):
            append(
                .markerRecordedEventAttributes(
                    Temporal.MarkerRecordedEventAttributes(
                        markerName: marker.markerName, details: marker.details,
                        workflowTaskCompletedEventID: completedID, header: marker.header, failure: marker.failure)),
                change, userMetadata: metadata)
        case .upsertWorkflowSearchAttributesCommandAttributes(var upsert):
            upsert.searchAttributes?.clean(attributeTypes, change.rules, keepsNulls: true)
            append(
                .upsertWorkflowSearchAttributesEventAttributes(
                    Temporal.UpsertWorkflowSearchAttributesEventAttributes(
                        workflowTaskCompletedEventID: completedID, searchAttributes: upsert.searchAttributes)),
                change, userMetadata: metadata)
            state.request.merge(upsert.searchAttributes?.indexedFields ?? [:])
            outcome.changesRequest = true
        case .modifyWorkflowPropertiesCommandAttributes(let modify):
            append(
                .workflowPropertiesModifiedEventAttributes(
                    Temporal.WorkflowPropertiesModifiedEventAttributes(
                        workflowTaskCompletedEventID: completedID, upsertedMemo: modify.upsertedMemo)),
                change, userMetadata: metadata)
            state.request.merge(memo: modify.upsertedMemo?.fields ?? [:])
            outcome.changesRequest = true
        default: end(command, completedID, change)
        }
    }

    private func end(_ command: Temporal.Command, _ completedID: Int64, _ change: borrowing Change) {
        switch command.attributes {
        case .completeWorkflowExecutionCommandAttributes(let complete): end(with: complete.result, completedID, change)
        case .failWorkflowExecutionCommandAttributes(let failure): end(after: failure.failure, completedID, change)
        case .continueAsNewWorkflowExecutionCommandAttributes(let next): continueAsNew(next, completedID, change)
        case .cancelWorkflowExecutionCommandAttributes(let cancel):
            close(
                .canceled,
                .workflowExecutionCanceledEventAttributes(
                    Temporal.WorkflowExecutionCanceledEventAttributes(
                        workflowTaskCompletedEventID: completedID, details: cancel.details)), change)
        default: break
        }
    }

    private func cancelTimer(_ timerID: String, _ completedID: Int64, _ change: borrowing Change) {
        var startedID: Int64 = 0
        while let place = timers.place(of: timerID, change.rules) {
            let timer = timers.remove(at: place)
            if startedID == 0 { startedID = timer.startedEventID }
        }
        append(
            .timerCanceledEventAttributes(
                Temporal.TimerCanceledEventAttributes(
                    timerID: timerID, startedEventID: startedID, workflowTaskCompletedEventID: completedID)),
            change)
    }
}

extension Temporal.StartWorkflowExecutionRequest {
    /// A value that is null removes its key.
    mutating func merge(_ attributes: [String: Temporal.Payload]) {
        if searchAttributes == nil { searchAttributes = Temporal.SearchAttributes() }
        for (key, value) in attributes { searchAttributes?.indexedFields[key] = value.isNull ? nil : value }
    }

    mutating func merge(memo fields: [String: [UInt8]]) {
        if memo == nil { memo = Temporal.Memo() }
        for (key, value) in fields {
            let isNull = (try? Temporal.Payload(decoding: value))?.isNull ?? false
            memo?.fields[key] = isNull ? nil : value
        }
    }
}

extension Temporal.Command {
    var isClosing: Bool {
        switch attributes {
        case .completeWorkflowExecutionCommandAttributes, .failWorkflowExecutionCommandAttributes,
            .cancelWorkflowExecutionCommandAttributes, .continueAsNewWorkflowExecutionCommandAttributes:
            true
        default: false
        }
    }

    var startsChild: Bool {
        if case .startChildWorkflowExecutionCommandAttributes = attributes { true } else { false }
    }

    /// Of the message whose place among the commands this one marks.
    var messageID: String? {
        if case .protocolMessageCommandAttributes(let named) = attributes { named.messageID } else { nil }
    }

    var cancelledTimerID: String? {
        if case .cancelTimerCommandAttributes(let cancel) = attributes { cancel.timerID } else { nil }
    }
}

extension Temporal.HistoryEvent.Attributes {
    var firedTimerID: String? { if case .timerFiredEventAttributes(let fired) = self { fired.timerID } else { nil } }
}
