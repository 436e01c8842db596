import RaftoralTemporalMessages

/// Each command of a completed workflow task becomes one event, in order, with the command's fields and the documented defaults.
struct CommandPredictions {
    private typealias Attributes = Temporal.HistoryEvent.Attributes

    let all: Predictions

    func check() {
        for run in all.runs {
            for (place, event) in run.events.enumerated() {
                all.expect(.fieldsAreKept, event, of: run).equal("id", event.eventID, Int64(place + 1))
                guard event.eventType == .workflowTaskCompleted, !run.isCopied(event),
                    let request = all.completion(upTo: event.eventID, in: run)?.request
                else { continue }
                check(request, completedBy: event, in: run)
            }
        }
    }

    private func check(
        _ request: Temporal.RespondWorkflowTaskCompletedRequest, completedBy event: Temporal.HistoryEvent, in run: Run
    ) {
        let id = event.eventID
        let scheduled = run.events.prefix(Int(id)).last { $0.eventType == .workflowTaskScheduled }
        all.expect(.fieldsAreKept, event, of: run).attributes(
            event,
            .workflowTaskCompletedEventAttributes(
                .init(
                    scheduledEventID: scheduled?.eventID ?? 0, startedEventID: id - 1,
                    binaryChecksum: request.binaryChecksum,
                    sdkMetadata: request.sdkMetadata, meteringMetadata: request.meteringMetadata)))
        all.expect(.commandsAreRecorded, event, of: run).that(
            run.events.count >= Int(id) + request.commands.count, else: "lacks events for its commands")
        for (command, effect) in zip(request.commands, run.events.dropFirst(Int(id))) {
            let expect = all.expect(.fieldsAreKept, effect, of: run)
            expect.equal("user metadata", effect.userMetadata, command.userMetadata)
            if case .protocolMessageCommandAttributes(let named) = command.attributes {
                let message = request.messages.first { $0.id == named.messageID } ?? .init()
                if let predicted = update(message, in: run) { expect.attributes(effect, predicted) }
            } else if let predicted = step(command, id, run) ?? note(command, id, run) ?? end(command, id, run) {
                expect.attributes(effect, predicted)
            }
        }
    }

    private func update(_ message: Temporal.Message, in run: Run) -> Attributes? {
        guard let body = message.body else { return nil }
        if body.typeUrl.hasSuffix("Acceptance"), let acceptance = try? Temporal.Acceptance(decoding: body.value) {
            return .workflowExecutionUpdateAcceptedEventAttributes(
                .init(
                    protocolInstanceID: message.protocolInstanceID,
                    acceptedRequestMessageID: acceptance.acceptedRequestMessageID))
        }
        let accepted = run.events.first { $0.acceptedUpdateID == message.protocolInstanceID }
        return (try? Temporal.Response(decoding: body.value)).map {
            .workflowExecutionUpdateCompletedEventAttributes(
                .init(meta: $0.meta, outcome: $0.outcome, acceptedEventID: accepted?.eventID ?? 0))
        }
    }

    private func step(_ command: Temporal.Command, _ taskID: Int64, _ run: Run) -> Attributes? {
        switch command.attributes {
        case .scheduleActivityTaskCommandAttributes(let asked):
            let whole = Temporal.Duration.shortest(asked.scheduleToCloseTimeout, run.start.workflowRunTimeout)
            let attempt = Temporal.Duration.shortest(asked.startToCloseTimeout, whole)
            return .activityTaskScheduledEventAttributes(
                .init(
                    activityID: asked.activityID, activityType: asked.activityType,
                    taskQueue: asked.taskQueue.or(run.start.taskQueue),
                    header: asked.header, input: asked.input, scheduleToCloseTimeout: whole,
                    scheduleToStartTimeout: .shortest(asked.scheduleToStartTimeout, whole),
                    startToCloseTimeout: attempt,
                    heartbeatTimeout: asked.heartbeatTimeout == nil
                        ? .of(0) : .shortest(asked.heartbeatTimeout, attempt),
                    workflowTaskCompletedEventID: taskID, retryPolicy: (asked.retryPolicy ?? .init()).withDefaults,
                    priority: asked.priority ?? []))
        case .startTimerCommandAttributes(let asked):
            return .timerStartedEventAttributes(
                .init(
                    timerID: asked.timerID, startToFireTimeout: asked.startToFireTimeout,
                    workflowTaskCompletedEventID: taskID))
        case .startChildWorkflowExecutionCommandAttributes(let asked):
            let timeout = Temporal.Duration.shortest(asked.workflowRunTimeout, asked.workflowExecutionTimeout)
            return .startChildWorkflowExecutionInitiatedEventAttributes(
                .init(
                    namespace: "default", workflowID: asked.workflowID, workflowType: asked.workflowType,
                    taskQueue: asked.taskQueue.or(run.start.taskQueue), input: asked.input,
                    workflowExecutionTimeout: .shortest(asked.workflowExecutionTimeout), workflowRunTimeout: timeout,
                    workflowTaskTimeout: .taskTimeout(asked.workflowTaskTimeout, within: timeout),
                    parentClosePolicy: asked.parentClosePolicy, control: asked.control,
                    workflowTaskCompletedEventID: taskID,
                    workflowIDReusePolicy: asked.workflowIDReusePolicy == .unspecified
                        ? .allowDuplicate : asked.workflowIDReusePolicy,
                    retryPolicy: asked.retryPolicy ?? .init(), cronSchedule: asked.cronSchedule, header: asked.header,
                    memo: asked.memo ?? .init(), searchAttributes: asked.searchAttributes ?? .init(),
                    priority: asked.priority))
        case .signalExternalWorkflowExecutionCommandAttributes(let asked):
            return .signalExternalWorkflowExecutionInitiatedEventAttributes(
                .init(
                    workflowTaskCompletedEventID: taskID, workflowExecution: asked.execution,
                    signalName: asked.signalName,
                    input: asked.input, control: asked.control, childWorkflowOnly: asked.childWorkflowOnly,
                    header: asked.header))
        case .requestCancelExternalWorkflowExecutionCommandAttributes(let asked):
            return .requestCancelExternalWorkflowExecutionInitiatedEventAttributes(
                .init(
                    workflowTaskCompletedEventID: taskID,
                    workflowExecution: .init(workflowID: asked.workflowID, runID: asked.runID),
                    control: asked.control, childWorkflowOnly: asked.childWorkflowOnly, reason: asked.reason))
        case .scheduleNexusOperationCommandAttributes(let asked):
            return .nexusOperationScheduledEventAttributes(
                .init(
                    endpoint: asked.endpoint, service: asked.service, operation: asked.operation, input: asked.input,
                    workflowTaskCompletedEventID: taskID))
        default: return nil
        }
    }

    private func note(_ command: Temporal.Command, _ taskID: Int64, _ run: Run) -> Attributes? {
        switch command.attributes {
        case .recordMarkerCommandAttributes(let asked):
            return .markerRecordedEventAttributes(
                .init(
                    markerName: asked.markerName, details: asked.details, workflowTaskCompletedEventID: taskID,
                    header: asked.header, failure: asked.failure))
        case .upsertWorkflowSearchAttributesCommandAttributes(let asked):
            // The server adds the type of a registered attribute. Samples state their types.
            return .upsertWorkflowSearchAttributesEventAttributes(
                .init(
                    workflowTaskCompletedEventID: taskID, searchAttributes: run.isSample ? asked.searchAttributes : nil)
            )
        case .modifyWorkflowPropertiesCommandAttributes(let asked):
            return .workflowPropertiesModifiedEventAttributes(
                .init(workflowTaskCompletedEventID: taskID, upsertedMemo: asked.upsertedMemo))
        case .requestCancelActivityTaskCommandAttributes(let asked):
            return .activityTaskCancelRequestedEventAttributes(
                .init(scheduledEventID: asked.scheduledEventID, workflowTaskCompletedEventID: taskID))
        case .cancelTimerCommandAttributes(let asked):
            let started = run.steps.first { $0.timer?.timerID == asked.timerID }
            return .timerCanceledEventAttributes(
                .init(
                    timerID: asked.timerID, startedEventID: started?.begin.eventID ?? 0,
                    workflowTaskCompletedEventID: taskID))
        default: return nil
        }
    }

    private func end(_ command: Temporal.Command, _ taskID: Int64, _ run: Run) -> Attributes? {
        switch command.attributes {
        case .completeWorkflowExecutionCommandAttributes(let asked):
            return .workflowExecutionCompletedEventAttributes(
                .init(result: asked.result, workflowTaskCompletedEventID: taskID))
        case .failWorkflowExecutionCommandAttributes(let asked):
            return .workflowExecutionFailedEventAttributes(
                .init(failure: asked.failure, workflowTaskCompletedEventID: taskID))
        case .cancelWorkflowExecutionCommandAttributes(let asked):
            return .workflowExecutionCanceledEventAttributes(
                .init(workflowTaskCompletedEventID: taskID, details: asked.details))
        case .continueAsNewWorkflowExecutionCommandAttributes(let asked):
            let next = run.start(continuedBy: asked)
            return .workflowExecutionContinuedAsNewEventAttributes(
                .init(
                    workflowType: next.workflowType, taskQueue: next.taskQueue, input: next.input,
                    workflowRunTimeout: next.workflowRunTimeout, workflowTaskTimeout: next.workflowTaskTimeout,
                    workflowTaskCompletedEventID: taskID, backoffStartInterval: asked.backoffStartInterval,
                    header: next.header,
                    memo: next.memo, searchAttributes: next.searchAttributes))
        default: return nil
        }
    }
}

extension Run.Step {
    var timer: Temporal.TimerStartedEventAttributes? {
        if case .timerStartedEventAttributes(let timer) = begin.attributes { timer } else { nil }
    }
}

extension Temporal.HistoryEvent {
    var acceptedUpdateID: String? {
        if case .workflowExecutionUpdateAcceptedEventAttributes(let update) = attributes {
            update.protocolInstanceID
        } else {
            nil
        }
    }
}
