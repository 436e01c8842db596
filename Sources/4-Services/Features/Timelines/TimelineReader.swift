import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel
import RaftoralProtobuf
import RaftoralTemporalMessages

/// Turns a history into the entries of its timeline, in one pass. docs/internals/formats.md says what our SDKs record.
final class TimelineReader {
    /// Why a run has stalled, in its timeline.
    private static let shownStallByteCountMax = 4_000
    /// After these, a workflow task is simply repeated.
    private static let harmlessCauses: [Temporal.WorkflowTaskFailedCause] = [
        .unhandledCommand, .unhandledUpdate, .resetStickyTaskQueue, .forceCloseCommand, .failoverCloseCommand,
        .workflowPauseRequestedBeforeTaskStarted,
    ]

    private let source: TimelineSource
    private let rows = TimelineRows()
    private let waits: TimelineWaits
    private let maps: TimelineMaps
    private let work: TimelineWork
    private let leftovers: TimelineLeftovers
    private var isFunction: Bool
    private var stallID: Int64?
    private var updates: [UTF8Key: Int64] = [:]

    init(_ source: TimelineSource) {
        self.source = source
        waits = TimelineWaits(rows)
        maps = TimelineMaps(rows)
        work = TimelineWork(rows, maps, source)
        leftovers = TimelineLeftovers(rows, source)
        isFunction = source.isFunction
    }

    func timeline() -> Timeline {
        for id in stride(from: 1, through: source.history.count, by: 1) {
            guard let whole = source.history.event(id), let event = whole.attributes else { continue }
            let isNews: Bool =
                switch whole.eventType {
                case .workflowTaskScheduled, .workflowExecutionSignaled, .timerFired, .workflowExecutionTerminated,
                    .workflowExecutionTimedOut:
                    true
                default: event.reportedStep != nil
                }
            if isNews { waits.settleTask() }
            if isNews, whole.eventType != .workflowTaskScheduled { waits.countNews() }
            rows.advance(to: id, at: whole.eventTime?.milliseconds ?? 0)
            let record = source.isSwift ? whole.checkpoint : nil
            if !work.read(event, record, metadata: whole.userMetadata, isFunction: isFunction) {
                read(event, record, metadata: whole.userMetadata)
            }
        }
        work.addOpenSteps()
        if source.waitsForKey { rows.append(keyWait(.waiting)) }
        let batches = maps.finish()
        if source.isRunning { waits.settleTask() } else { rows.abandonAll() }
        if let stallID, source.isRunning { rows.change(stallID) { $0.set(.stuck) } }
        return Timeline(entries: rows.arranged(), batches: batches, isFunction: isFunction)
    }

    private func read(_ event: EventAttributes, _ record: HistoryEvent?, metadata: [UInt8]) {
        switch event {
        case .workflowExecutionStartedEventAttributes(let start): read(start)
        case .workflowTaskCompletedEventAttributes(let task):
            // Field 3 of `WorkflowTaskCompletedMetadata` is the name of the SDK.
            isFunction = isFunction || NumberedFields(task.sdkMetadata[...]).text(3).hasPrefix(SDKName.sdkPrefix)
            waits.completeTask()
            endStall()
        case .workflowTaskFailedEventAttributes(let task): read(task)
        case .workflowTaskTimedOutEventAttributes(let task) where task.timeoutType == .startToClose && stallID == nil:
            rows.record(TimelineEntry(.stall, "no answer from the worker", .timedOut))
        case .timerStartedEventAttributes(let timer):
            if source.isSwift, record == nil { return waits.limitSwiftWait(by: timer) }
            if isFunction, record == nil { return waits.begin(ofFunction: timer) }
            waits.beginSleep(timer, named: record?.key ?? ValueText.summary(in: metadata))
        case .timerFiredEventAttributes(let timer): waits.fire(timer.startedEventID)
        case .timerCanceledEventAttributes(let timer): waits.cancel(timer.startedEventID)
        case .markerRecordedEventAttributes(let marker):
            if let record { read(record, marker) } else { read(marker, metadata: metadata) }
        case .workflowExecutionSignaledEventAttributes(let signal): read(signal, isGrant: event.isGrantOfKey)
        case .workflowExecutionUpdateAdmittedEventAttributes(let update): read(update: update.request, as: .waiting)
        case .workflowExecutionUpdateAcceptedEventAttributes(let update):
            read(update: update.acceptedRequest, id: update.protocolInstanceID, as: .running)
        case .workflowExecutionUpdateCompletedEventAttributes(let end):
            switch (try? Temporal.Outcome(decoding: end.outcome))?.value {
            case .success(let result): rows.end(end.acceptedEventID, as: .completed, result: result)
            case .failure(let failure): rows.end(end.acceptedEventID, as: .failed, failure: failure)
            case nil: rows.end(end.acceptedEventID, as: .completed)
            }
        case .workflowExecutionCancelRequestedEventAttributes(let cancel):
            request(event.isTimeoutRequest ? "cancelled by its timeout" : "request to cancel", cancel.cause)
        case .workflowExecutionPausedEventAttributes(let pause): request("request to pause", pause.reason)
        case .workflowExecutionUnpausedEventAttributes(let unpause): request("request to unpause", unpause.reason)
        case .upsertWorkflowSearchAttributesEventAttributes where !isFunction:
            rows.record(TimelineEntry(.marker, "search attributes", .completed))
        case .workflowPropertiesModifiedEventAttributes where !isFunction:
            rows.record(TimelineEntry(.marker, "memo", .completed))
        default: readEnd(event)
        }
    }

    // MARK: - The run

    private func read(_ start: Temporal.WorkflowExecutionStartedEventAttributes) {
        var entry = TimelineEntry(.start, source.title, name: "start", .started)
        let delay = start.firstWorkflowTaskBackoff.milliseconds
        if delay > 0 {
            entry.dueMilliseconds = rows.milliseconds.saturatingSum(delay)
            entry.add(note: "delayed by \(ValueText.duration(delay))")
        }
        if !start.continuedExecutionRunID.isEmpty { entry.add(note: "follows an earlier run") }
        rows.record(entry)
    }

    private func readEnd(_ event: EventAttributes) {
        var entry = TimelineEntry(.end, "end", .completed)
        var isContinued = false
        switch event {
        case .workflowExecutionCompletedEventAttributes(let end): if !source.isBatch { entry.setResult(end.result) }
        case .workflowExecutionContinuedAsNewEventAttributes:
            isContinued = true
            entry.add(note: "continued as new")
        case .workflowExecutionCanceledEventAttributes: entry.set(.cancelled)
        case .workflowExecutionTimedOutEventAttributes: entry.set(.timedOut)
        case .workflowExecutionFailedEventAttributes(let end):
            entry.set(.failed)
            entry.setFailure(end.failure)
        case .workflowExecutionTerminatedEventAttributes(let end):
            entry.set(.terminated)
            entry.add(note: ValueText.line(end.reason))
        default: return
        }
        leftovers.describe(in: &entry, isContinued: isContinued)
        endStall()
        rows.record(entry)
    }

    private func request(_ title: String, _ reason: String) {
        var entry = TimelineEntry(.request, title, .received)
        entry.add(note: ValueText.line(reason))
        rows.record(entry)
    }

    private func read(_ task: Temporal.WorkflowTaskFailedEventAttributes) {
        let failure = Temporal.Failure(reading: task.failure)
        guard task.cause != .resetWorkflow else {
            endStall()
            return request("reset", failure?.message ?? "")
        }
        guard !Self.harmlessCauses.contains(task.cause) else { return }
        if stallID == nil {
            rows.begin(TimelineEntry(.stall, "stall", .failed))
            stallID = rows.eventID
        }
        let text = [failure?.typeName, failure?.message].compactMap { $0?.isEmpty == false ? $0 : nil }
        let line = text.isEmpty ? "\(task.cause)" : text.joined(separator: ": ")
        rows.change(stallID ?? 0) { $0.failure = ValueText.line(line, byteCountMax: Self.shownStallByteCountMax) }
    }

    private func endStall() {
        let time = rows.milliseconds
        if let id = stallID.take() { rows.change(id) { $0.endMilliseconds = time } }
    }

    // MARK: - Messages and markers

    private func keyWait(_ status: TimelineStatus) -> TimelineEntry {
        var entry = TimelineEntry(.wait, "wait for the key", status)
        entry.startMilliseconds = max(rows[1]?.startMilliseconds ?? 0, rows[1]?.dueMilliseconds ?? 0)
        return entry
    }

    private func read(_ signal: Temporal.WorkflowExecutionSignaledEventAttributes, isGrant: Bool) {
        let name = signal.signalName
        if isGrant {
            var entry = keyWait(.received)
            entry.setResult(signal.input)
            return rows.record(entry)
        }
        if name.hasPrefix(SDKName.discardPrefix) {
            let subject = name.dropFirst(SDKName.discardPrefix.count)
            let discarded = subject.drop { $0 != "/" }.dropFirst()
            leftovers.discard(String(discarded), through: Int64(subject.prefix { $0 != "/" }) ?? 0)
            return request("discard \(TimelineWaits.title(of: .signal, String(discarded)))", "")
        }
        guard !name.hasPrefix(SDKName.reservedPrefix) else { return }
        var entry = TimelineEntry(.signal, TimelineWaits.title(of: .signal, name), .received)
        entry.setResult(signal.input)
        leftovers.receive(signal: name)
        if source.isSwift { waits.receive(inSwift: entry.title) } else { waits.receive(signal: name) }
        rows.record(entry)
    }

    private func read(update encoded: [UInt8], id: String? = nil, as status: TimelineStatus) {
        let request = try? Temporal.Request(decoding: encoded)
        let key = UTF8Key(id ?? request?.meta?.updateID ?? "")
        if let first = updates[key] {
            rows.continue(first)
            rows.change(first) { $0.set(status) }
        } else {
            let input = request.flatMap { try? Temporal.Input(decoding: $0.input) }
            let title = "update \(ValueText.line(input?.name ?? ""))(\(ValueText.arguments(input?.args ?? [])))"
            rows.begin(TimelineEntry(.update, title, name: TimelineWaits.title(of: .update, input?.name ?? ""), status))
            updates[key] = rows.eventID
        }
        if source.isSwift, status == .running { waits.receive(inSwift: rows[rows.eventID]?.name ?? "") }
    }

    /// The markers of a Swift run besides its steps. The update has its answer.
    private func read(_ record: HistoryEvent, _ marker: Temporal.MarkerRecordedEventAttributes) {
        if record.kind.isMessage { return waits.begin(ofSwift: record) }
        guard record.kind != .answer, !record.key.hasPrefix(SDKName.reservedPrefix) else { return }
        var entry = TimelineEntry(.value, ValueText.line(record.key), record.failure.isEmpty ? .completed : .failed)
        entry.setResult(marker.details["result"] ?? [])
        entry.setFailure(marker.failure)
        rows.record(entry)
    }

    private func read(_ marker: Temporal.MarkerRecordedEventAttributes, metadata: [UInt8]) {
        func detail(_ name: String) -> ArraySlice<UInt8> { Payload(list: marker.details[name] ?? [])?.data[...] ?? [] }
        var entry = TimelineEntry(
            .marker, ValueText.line(marker.markerName), marker.failure.isEmpty ? .completed : .failed)
        switch marker.markerName {
        case SDKName.waitMarker: return waits.mark(ValueText.summary(in: metadata))
        case SDKName.endMarker: return leftovers.cancelWaits(ValueText.summary(in: metadata))
        case SDKName.seenMarker:
            // The marker may have drawn values alone.
            try? leftovers.read(seen: detail("seen"))
            return
        case SDKName.unfitMarker:
            let signalID = Int64(String(decoding: detail("signal"), as: UTF8.self)) ?? 0
            leftovers.passOver(signalID)
            return rows.change(signalID) { if $0.isOne(of: .signal) { $0.note = "did not fit its type" } }
        case SDKName.stateName:
            entry = TimelineEntry(.state, detail("state").isEmpty ? "clear the state" : "new state", .completed)
            entry.setResult(marker.details["state"] ?? [])
        case let name where name.hasPrefix(SDKName.reservedPrefix): return
        case "core_patch":
            let id = JSONReader(detail("patch-data")).member("id") ?? ""
            entry = TimelineEntry(.patch, TimelineWaits.title(of: .patch, id), .completed)
        // The core, Go's SDK and Java's SDK each record the type in their own way.
        case "core_local_activity", "LocalActivity":
            let data = JSONReader(detail("data"))
            var type = JSONReader(detail("type"))
            let name = data.member("activity_type") ?? data.member("ActivityType") ?? (try? type.text())
            entry.kind = TimelineKind.step.rawValue
            entry.title = ValueText.line(name ?? marker.markerName)
            entry.name = entry.title
            entry.add(note: "local activity")
        default: break
        }
        if entry.result.isEmpty { entry.setResult(marker.details["result"] ?? []) }
        entry.setFailure(marker.failure)
        rows.record(entry)
    }
}
