import RaftoralTemporalMessages

/// What the commands of a completed workflow task lead to besides their events.
struct CommandOutcome {
    /// Activities that the worker offers to begin with, by the ids of their events.
    var eagerActivities: [Int64] = []
}

/// A command that the server refuses. The whole workflow task fails with it.
struct CommandProblem {
    let cause: Temporal.WorkflowTaskFailedCause
    let reason: String
}

// The commands of workers.
extension Execution {
    static let openTimerCountMax = 10_000

    /// The first command that cannot be carried out. Nothing is changed before all are known to be right.
    func problem(in commands: [Temporal.Command]) -> CommandProblem? {
        var timers = Set(state.timers.map(\.timerID))
        var activities = Set(state.activities.map(\.attributes.activityID))
        var childCount = state.children.count
        var messageCount = state.outbox.count
        for (position, command) in commands.enumerated() {
            if command.isClosing, position < commands.count - 1 {
                return CommandProblem(
                    cause: .unhandledCommand, reason: "a command that ends the workflow has to be the last one")
            }
            // Swift workflows have limits of their own.
            if !isFunction, let problem = Validation.command(command) { return problem }
            switch command.attributes {
            case .scheduleActivityTaskCommandAttributes(let activity):
                if let problem = problem(in: activity, among: activities) { return problem }
                activities.insert(activity.activityID)
            case .startTimerCommandAttributes(let timer):
                guard !timer.timerID.isEmpty, timer.startToFireTimeout != nil else {
                    return CommandProblem(cause: .badStartTimerAttributes, reason: "the timer has no id or no time")
                }
                guard timers.count < Self.openTimerCountMax else {
                    return CommandProblem(
                        cause: .badStartTimerAttributes,
                        reason: "\(timers.count) timers are open; at most \(Self.openTimerCountMax) may be")
                }
                guard timers.insert(timer.timerID).inserted else {
                    return CommandProblem(
                        cause: .startTimerDuplicateID, reason: "the workflow has a timer '\(timer.timerID)' already")
                }
            case .cancelTimerCommandAttributes(let cancel):
                let hasFired = state.bufferedEvents.contains { $0.attributes?.firedTimerID == cancel.timerID }
                guard timers.remove(cancel.timerID) != nil || hasFired else {
                    return CommandProblem(
                        cause: .badCancelTimerAttributes, reason: "the workflow has no timer '\(cancel.timerID)'")
                }
            case .requestCancelActivityTaskCommandAttributes(let cancel):
                guard isCancellable(cancel.scheduledEventID, schedulesMore: !activities.isEmpty) else {
                    return CommandProblem(
                        cause: .badRequestCancelActivityAttributes,
                        reason: "the workflow has no activity with event \(cancel.scheduledEventID)")
                }
            case .startChildWorkflowExecutionCommandAttributes(let child):
                if let problem = problem(in: child, openCount: childCount) { return problem }
                childCount += 1
            case .signalExternalWorkflowExecutionCommandAttributes(let signal):
                if let problem = problem(in: signal, openCount: messageCount) { return problem }
                messageCount += 1
            case .requestCancelExternalWorkflowExecutionCommandAttributes(let cancel):
                if let problem = problem(in: cancel, openCount: messageCount) { return problem }
                messageCount += 1
            case .recordMarkerCommandAttributes(let marker) where marker.markerName.isEmpty:
                return CommandProblem(cause: .badRecordMarkerAttributes, reason: "the marker has no name")
            case .failWorkflowExecutionCommandAttributes(let failure) where failure.failure.isEmpty:
                return CommandProblem(
                    cause: .badFailWorkflowExecutionAttributes, reason: "the command has no failure")
            case nil:
                return CommandProblem(
                    cause: .featureDisabled, reason: "commands of type \(command.commandType) are not supported yet")
            default: break
            }
        }
        return problem(inUpsertsOf: commands)
    }

    /// The memo and the search attributes must not grow beyond what a list can show.
    private func problem(inUpsertsOf commands: [Temporal.Command]) -> CommandProblem? {
        var after: ExecutionState?
        for command in commands {
            switch command.attributes {
            case .upsertWorkflowSearchAttributesCommandAttributes(let upsert):
                if after == nil { after = state }
                after?.merge(upsert.searchAttributes?.indexedFields ?? [:])
            case .modifyWorkflowPropertiesCommandAttributes(let modify):
                if after == nil { after = state }
                after?.merge(memo: modify.upsertedMemo?.fields ?? [:])
            default: continue
            }
        }
        guard let reason = Validation.payload(after?.request.listedByteCount ?? 0, "Memo") else { return nil }
        return CommandProblem(cause: .badModifyWorkflowPropertiesAttributes, reason: reason)
    }

    /// One that is under way, or whose end the worker has not seen yet.
    private func isCancellable(_ scheduledEventID: Int64, schedulesMore: Bool) -> Bool {
        state.activities.contains { $0.scheduledEventID == scheduledEventID }
            || state.bufferedEvents.contains { $0.attributes?.endedActivity == scheduledEventID }
            // Scheduled by the same completion: its id is known by counting.
            || schedulesMore && scheduledEventID > history.count
    }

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
        case .startTimerCommandAttributes(let timer):
            let startedID = append(
                .timerStartedEventAttributes(
                    Temporal.TimerStartedEventAttributes(
                        timerID: timer.timerID, startToFireTimeout: timer.startToFireTimeout,
                        workflowTaskCompletedEventID: completedID)),
                change, userMetadata: metadata)
            state.timers.append(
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
            upsert.searchAttributes?.addTypes(change.attributeTypes)
            append(
                .upsertWorkflowSearchAttributesEventAttributes(
                    Temporal.UpsertWorkflowSearchAttributesEventAttributes(
                        workflowTaskCompletedEventID: completedID, searchAttributes: upsert.searchAttributes)),
                change, userMetadata: metadata)
            state.merge(upsert.searchAttributes?.indexedFields ?? [:])
            didChangeRequest()
        case .modifyWorkflowPropertiesCommandAttributes(let modify):
            append(
                .workflowPropertiesModifiedEventAttributes(
                    Temporal.WorkflowPropertiesModifiedEventAttributes(
                        workflowTaskCompletedEventID: completedID, upsertedMemo: modify.upsertedMemo)),
                change, userMetadata: metadata)
            state.merge(memo: modify.upsertedMemo?.fields ?? [:])
            didChangeRequest()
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
        let startedID = state.timers.first { $0.timerID == timerID }?.startedEventID ?? 0
        state.timers.removeAll { $0.timerID == timerID }
        append(
            .timerCanceledEventAttributes(
                Temporal.TimerCanceledEventAttributes(
                    timerID: timerID, startedEventID: startedID, workflowTaskCompletedEventID: completedID)),
            change)
    }
}

extension ExecutionState {
    /// A value that is null removes its key.
    mutating func merge(_ attributes: [String: Temporal.Payload]) {
        var all = request.searchAttributes ?? Temporal.SearchAttributes()
        for (key, value) in attributes { all.indexedFields[key] = value.isNull ? nil : value }
        request.searchAttributes = all
    }

    mutating func merge(memo: [String: [UInt8]]) {
        var all = request.memo ?? Temporal.Memo()
        for (key, value) in memo {
            let isNull = (try? Temporal.Payload(decoding: value))?.isNull ?? false
            all.fields[key] = isNull ? nil : value
        }
        request.memo = all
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

    var cancelledTimerID: String? {
        if case .cancelTimerCommandAttributes(let cancel) = attributes { cancel.timerID } else { nil }
    }
}

extension Temporal.HistoryEvent.Attributes {
    var firedTimerID: String? { if case .timerFiredEventAttributes(let fired) = self { fired.timerID } else { nil } }
}

extension Temporal.SearchAttributes {
    /// SDKs read a value by the type that stands beside it. Clients without types leave it to the server.
    mutating func addTypes(_ types: [String: Temporal.IndexedValueType]) {
        for (name, value) in indexedFields where value.metadata["type"] == nil {
            guard let type = types[name]?.name else { continue }
            indexedFields[name]?.metadata["type"] = Array(type.utf8)
        }
    }
}

extension Temporal.IndexedValueType {
    fileprivate var name: String? {
        switch self {
        case .text: "Text"
        case .keyword: "Keyword"
        case .int: "Int"
        case .double: "Double"
        case .bool: "Bool"
        case .datetime: "Datetime"
        case .keywordList: "KeywordList"
        case .unspecified, .unrecognized: nil
        }
    }
}

extension Temporal.Payload {
    /// A value that stands for none: null, or an empty list.
    var isNull: Bool { data.isEmpty || data == Array("null".utf8) || data == Array("[]".utf8) }
}
