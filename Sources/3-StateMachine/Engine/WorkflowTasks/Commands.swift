import RaftoralTemporalMessages

/// What the commands of a completed workflow task lead to besides their events.
struct CommandOutcome {
    /// Activities that the worker offers to begin with, by the ids of their events.
    var eagerActivities: [Int64] = []
    /// The memo or the search attributes have changed.
    var changesRequest = false
    /// The state that a call of an object has recorded.
    var objectState: [UInt8]?
    /// The signals that a function names before its end, because its code has not received them.
    var unreadSignalEventIDs: [Int64] = []
}

extension Execution { var commands: WorkerCommands { WorkerCommands(run: self) } }

/// Checks the commands of a workflow task, and passes each one to its part of the run.
struct WorkerCommands {
    let run: Execution

    func apply(
        _ command: Temporal.Command, _ completedID: Int64, _ outcome: inout CommandOutcome, _ change: inout Change
    ) {
        let metadata = command.userMetadata
        run.ending.willApply(command)
        switch command.attributes {
        case .scheduleActivityTaskCommandAttributes(let activity):
            let scheduledID = run.activities.schedule(activity, completedID, metadata, &change)
            if activity.requestEagerExecution { outcome.eagerActivities.append(scheduledID) }
        case .requestCancelActivityTaskCommandAttributes(let cancel):
            run.activities.requestCancel(cancel.scheduledEventID, completedID, change)
        case .startChildWorkflowExecutionCommandAttributes(let child):
            run.children.start(child, completedID, metadata, change)
        case .signalExternalWorkflowExecutionCommandAttributes(let signal):
            run.outbox.send(signal, completedID, metadata, change)
        case .requestCancelExternalWorkflowExecutionCommandAttributes(let cancel):
            run.outbox.send(cancel, completedID, metadata, change)
        case .scheduleNexusOperationCommandAttributes(let asked):
            run.operations.schedule(asked, completedID, metadata, change)
        case .requestCancelNexusOperationCommandAttributes(let cancel):
            run.operations.requestCancel(cancel.scheduledEventID, completedID, metadata, change)
        case .startTimerCommandAttributes(let timer):
            run.timers.start(timer, completedID, metadata, change)
        case .cancelTimerCommandAttributes(let cancel): run.timers.cancel(cancel.timerID, completedID, change)
        case .recordMarkerCommandAttributes(let marker):
            let eventID = run.append(
                .markerRecorded(
                    markerName: marker.markerName, details: marker.details, workflowTaskCompletedEventID: completedID,
                    header: marker.header, failure: marker.failure), change, userMetadata: metadata)
            run.sdk.didRecord(marker: marker.markerName, eventID)
            run.activities.didRecord(marker: marker.markerName, change)
            if marker.markerName == CallPart.stateName { outcome.objectState = marker.details["state"] ?? [] }
            if let eventIDs = marker.unreadSignalEventIDs { outcome.unreadSignalEventIDs = eventIDs }
            if change.injectedBugs.contains(.storesStatesAtOnce) {
                _ = run.call.willComplete(writing: outcome.objectState, change)
            }
        case .upsertWorkflowSearchAttributesCommandAttributes(let asked):
            upsert(asked.searchAttributes, completedID: completedID, metadata: metadata, change)
            outcome.changesRequest = true
        case .modifyWorkflowPropertiesCommandAttributes(let modify):
            run.append(
                .workflowPropertiesModified(
                    workflowTaskCompletedEventID: completedID, upsertedMemo: modify.upsertedMemo), change,
                userMetadata: metadata)
            run.state.request.merge(memo: modify.upsertedMemo?.fields ?? [:])
            outcome.changesRequest = true
        default: end(command, completedID, outcome, change)
        }
    }

    func upsert(
        _ asked: Temporal.SearchAttributes?, completedID: Int64 = 0, metadata: [UInt8] = [], _ change: borrowing Change
    ) {
        var attributes = asked
        attributes?.clean(run.attributeTypes, change.rules, keepsNulls: true)
        run.append(
            .upsertWorkflowSearchAttributes(workflowTaskCompletedEventID: completedID, searchAttributes: attributes),
            change,
            userMetadata: metadata)
        run.state.request.merge(attributes?.indexedFields ?? [:])
    }

    private func end(
        _ command: Temporal.Command, _ completedID: Int64, _ outcome: CommandOutcome, _ change: borrowing Change
    ) {
        if command.isClosing { run.unread.willEnd(naming: outcome.unreadSignalEventIDs, change.rules) }
        switch command.attributes {
        case .completeWorkflowExecutionCommandAttributes(let complete):
            if let failure = run.call.willComplete(writing: outcome.objectState, change) {
                return run.chain.end(after: failure.encoded(), completedID, change)
            }
            run.chain.end(with: complete.result, completedID, change)
        case .failWorkflowExecutionCommandAttributes(let failure):
            run.chain.end(after: failure.failure, completedID, change)
        case .continueAsNewWorkflowExecutionCommandAttributes(let next):
            run.chain.continueAsNew(next, completedID, change)
        case .cancelWorkflowExecutionCommandAttributes(let cancel):
            run.chain.endAsCancelled(details: cancel.details, completedID, change)
        default: break
        }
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
    package var isClosing: Bool {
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

    /// The id of the message that is applied at this position among the commands.
    var messageID: String? {
        if case .protocolMessageCommandAttributes(let named) = attributes { named.messageID } else { nil }
    }

    var cancelledTimerID: String? {
        if case .cancelTimerCommandAttributes(let cancel) = attributes { cancel.timerID } else { nil }
    }
}

extension EventAttributes {
    var firedTimerID: String? { if case .timerFiredEventAttributes(let fired) = self { fired.timerID } else { nil } }
}
