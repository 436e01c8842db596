import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel
import RaftoralProtobuf
import RaftoralTemporalMessages

/// The entries for what a run has others do: steps, calls, children, Nexus operations and messages.
final class TimelineWork {
    private let rows: TimelineRows
    private let maps: TimelineMaps
    private let source: TimelineSource
    /// The first events of steps, by what their compensations name: places, or the idempotency keys of a Swift run.
    private var steps: [UTF8Key: Int64] = [:]
    /// The first events of the children of which the code awaits only the start.
    private var detached: Set<Int64> = []

    init(_ rows: TimelineRows, _ maps: TimelineMaps, _ source: TimelineSource) {
        self.rows = rows
        self.maps = maps
        self.source = source
    }

    /// - Parameter record: what the event is in a Swift run.
    /// - Returns: false if the event is about something else.
    func read(_ event: EventAttributes, _ record: HistoryEvent?, metadata: [UInt8], isFunction: Bool) -> Bool {
        switch event {
        case .activityTaskScheduledEventAttributes(let step): begin(step, record, ValueText.summary(in: metadata))
        case .markerRecordedEventAttributes(let marker):
            guard let record, record.kind == .step else { return false }
            add(swiftStep: record, marker)
        case .startChildWorkflowExecutionInitiatedEventAttributes(let child):
            let summary = ValueText.summary(in: metadata)
            if !maps.begin(child, summary: summary) { begin(child, record, summary, isFunction: isFunction) }
        case .nexusOperationScheduledEventAttributes(let operation):
            let name = ValueText.line("\(operation.service)/\(operation.operation)")
            let input = operation.input.isEmpty ? "" : ValueText.value(operation.input[...])
            var entry = TimelineEntry(.operation, "\(name)(\(input))", name: name, .running)
            entry.add(note: "at \(ValueText.line(operation.endpoint))")
            rows.begin(entry, isAwaited: true)
        case .signalExternalWorkflowExecutionInitiatedEventAttributes(let signal):
            guard !signal.signalName.hasPrefix(SDKName.reservedPrefix) else { break }
            send(
                .sentSignal, "send \(TimelineWaits.title(of: .signal, signal.signalName)) to", signal.workflowExecution)
        case .requestCancelExternalWorkflowExecutionInitiatedEventAttributes(let cancel):
            // The entry of the child shows its cancellation.
            if !isFunction || !cancel.childWorkflowOnly { send(.sentCancel, "cancel", cancel.workflowExecution) }
        default:
            guard let id = event.reportedStep else { return false }
            follow(id, event)
        }
        return true
    }

    /// Follows the last event.
    func addOpenSteps() {
        for activity in source.activities {
            rows.change(activity.scheduledEventID) { if $0.isOpen { $0.follow(activity) } }
        }
        for (step, pause) in source.openSwiftSteps {
            var entry = TimelineEntry(swiftStep: step.name, step.call, .running)
            entry.startMilliseconds = rows.milliseconds
            entry.undoesEventID = steps[UTF8Key(pause?.undoneKey ?? "")] ?? 0
            if let paused = pause?.step { entry.follow(paused) }
            if let failure = step.failure {
                entry.setAttempt(Int(step.attempt) + (step.isDelayed ? 1 : 0))
                entry.setFailure(FunctionFailure(message: failure.message).encoded())
                if step.isDelayed { entry.set(.retrying) }
            }
            rows.append(entry)
        }
    }

    // MARK: - Beginnings

    private func begin(
        _ step: Temporal.ActivityTaskScheduledEventAttributes, _ record: HistoryEvent?, _ summary: String
    ) {
        let type = step.activityType.name
        var entry = TimelineEntry(.step, ValueText.line(type), .waiting)
        let ticket = (try? Temporal.Payloads(decoding: step.input))?.payloads.first?.metadata ?? [:]
        func text(_ key: String) -> String { String(decoding: ticket[key] ?? [], as: UTF8.self) }
        if text("encoding") == SDKName.ticketEncoding {
            entry.setStepID(text(SDKName.stepIDKey))
            entry.isCompensation = step.activityID.hasPrefix("undo ")
            entry.undoesEventID = steps[UTF8Key(text(SDKName.undoesKey))] ?? 0
            steps[UTF8Key(step.activityID)] = rows.eventID
        } else {
            entry.title += "(\(ValueText.arguments(step.input)))"
            entry.setStepID(record?.call.id ?? "")
        }
        entry.activityID = step.activityID
        entry.add(note: ValueText.line(summary))
        rows.begin(entry, isAwaited: true)
    }

    /// The history has only its end, so the event before it stands for its beginning.
    private func add(swiftStep record: HistoryEvent, _ marker: Temporal.MarkerRecordedEventAttributes) {
        var entry = TimelineEntry(swiftStep: record.key, record.call, record.failure.isEmpty ? .completed : .failed)
        entry.startMilliseconds = rows.previousMilliseconds
        entry.workMilliseconds = rows.previousMilliseconds
        entry.setAttempt(Int(record.attempt))
        if record.failure.isEmpty { entry.setResult(marker.details["result"] ?? []) }
        entry.setFailure(marker.failure)
        if !record.undoneKey.isEmpty {
            entry.isCompensation = true
            entry.undoesEventID = steps[UTF8Key(record.undoneKey)] ?? 0
        }
        if let keys = source.keys { steps[UTF8Key(keys[record])] = rows.eventID }
        rows.record(entry)
    }

    private func begin(
        _ child: Temporal.StartChildWorkflowExecutionInitiatedEventAttributes, _ record: HistoryEvent?,
        _ summary: String, isFunction: Bool
    ) {
        let (title, header) = (RunTitle(child), HeaderFields(child.header))
        let kind: TimelineKind = title.object != nil ? .call : source.isBatch ? .item : .child
        var entry = TimelineEntry(kind, title.text(with: child.input), name: title.name, .running)
        entry.workflowID = child.workflowID
        if title.object == nil { entry.setStepID(record?.call.id ?? "") }
        entry.add(note: ValueText.line(summary))
        if let object = title.object {
            entry.objectClass = object.className
            entry.objectKey = object.key
            entry.isCompensation = CallerPart.isCompensation(control: child.control)
            if entry.isCompensation {
                entry.undoesEventID = child.undoneEventID ?? header.undoneCallID.flatMap { steps[UTF8Key($0)] } ?? 0
            } else if record != nil {
                steps[UTF8Key(child.workflowID)] = rows.eventID
            }
        }
        if let delay = header[SDKName.delayHeader].flatMap({ Int64($0) }), delay > 0 {
            entry.dueMilliseconds = rows.milliseconds.saturatingSum(delay)
            entry.add(note: "delayed by \(ValueText.duration(delay))")
        }
        if child.parentClosePolicy == .abandon {
            detached.insert(rows.eventID)
            if isFunction { entry.add(note: "not awaited") }
        }
        rows.begin(entry, isAwaited: true)
    }

    private func send(_ kind: TimelineKind, _ verb: String, _ receiver: Temporal.WorkflowExecution?) {
        let id = receiver?.workflowID ?? ""
        var entry = TimelineEntry(
            kind, "\(verb) \(ValueText.line(RunTitle(workflowID: id).text))", name: verb, .running)
        entry.workflowID = id
        rows.begin(entry, isAwaited: true)
    }

    // MARK: - Progress

    private func follow(_ id: Int64, _ event: EventAttributes) {
        let time = rows.milliseconds
        switch event {
        case .activityTaskStartedEventAttributes(let start):
            rows.change(id) {
                $0.workMilliseconds = time
                $0.setAttempt(Int(start.attempt))
            }
        case .childWorkflowExecutionStartedEventAttributes(let start):
            let runID = start.workflowExecution?.runID ?? ""
            if detached.remove(id) != nil { rows.awaited.remove(id) }
            if maps.isBatch(id) { maps.start(id, runID: runID) } else { rows.change(id) { $0.runUUID = runID } }
        case .nexusOperationStartedEventAttributes: rows.change(id) { $0.workMilliseconds = time }
        case .nexusOperationCancelRequestCompletedEventAttributes, .nexusOperationCancelRequestFailedEventAttributes:
            return
        case .nexusOperationCompletedEventAttributes(let done):
            end(id, .completed)
            if !done.result.isEmpty { rows.change(id) { $0.result = ValueText.value(done.result[...]) } }
        case .activityTaskCompletedEventAttributes(let done): end(id, .completed, result: done.result)
        case .childWorkflowExecutionCompletedEventAttributes(let done): end(id, .completed, result: done.result)
        case .activityTaskFailedEventAttributes(let failed): end(id, .failed, failure: failed.failure)
        case .childWorkflowExecutionFailedEventAttributes(let failed): end(id, .failed, failure: failed.failure)
        case .nexusOperationFailedEventAttributes(let failed): end(id, .failed, failure: failed.failure)
        case .activityTaskTimedOutEventAttributes(let late): end(id, .timedOut, failure: late.failure)
        case .childWorkflowExecutionTimedOutEventAttributes, .nexusOperationTimedOutEventAttributes: end(id, .timedOut)
        case .childWorkflowExecutionTerminatedEventAttributes: end(id, .terminated)
        case .activityTaskCanceledEventAttributes, .childWorkflowExecutionCanceledEventAttributes,
            .nexusOperationCanceledEventAttributes:
            end(id, .cancelled)
        case .startChildWorkflowExecutionFailedEventAttributes:
            // A batch starts such an item again.
            refuse(id, source.isBatch ? .cancelled : .failed, "not started: its id is in use, or a limit is reached")
        case .signalExternalWorkflowExecutionFailedEventAttributes,
            .requestCancelExternalWorkflowExecutionFailedEventAttributes:
            refuse(id, .failed, "not delivered: the receiver has ended, or does not exist")
        default: end(id, .completed)
        }
    }

    private func end(_ id: Int64, _ status: TimelineStatus, result: [UInt8] = [], failure: [UInt8] = []) {
        guard !maps.isBatch(id) else { return maps.end(id, as: status, failure: failure) }
        rows.end(id, as: status, result: result, failure: failure)
    }

    private func refuse(_ id: Int64, _ status: TimelineStatus, _ reason: String) {
        let isBatch = maps.isBatch(id)
        end(id, status)
        if !isBatch { rows.change(id) { $0.failure = reason } }
    }
}
