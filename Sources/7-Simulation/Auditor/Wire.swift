import RaftoralProtobuf
import RaftoralTemporalMessages

extension Temporal {
    /// `temporal.api.common.v1.Payloads` with one text.
    package static func payloads(text: String) -> [UInt8] {
        Temporal.Payloads(payloads: [
            Temporal.Payload(metadata: ["encoding": Array("binary/plain".utf8)], data: Array(text.utf8))
        ]).encoded()
    }

    package static func text(of payloads: [UInt8]) -> String {
        let decoded = try? Temporal.Payloads(decoding: payloads)
        return decoded?.payloads.first.map { String(decoding: $0.data, as: UTF8.self) } ?? ""
    }

    /// The data of one field of a `temporal.api.common.v1.Header`, which has the shape of a memo.
    static func text(ofHeader name: String, in header: [UInt8]) -> String? {
        guard let field = (try? Temporal.Memo(decoding: header))?.fields[name] else { return nil }
        return (try? Temporal.Payload(decoding: field)).map { String(decoding: $0.data, as: UTF8.self) }
    }

    /// The events of a `temporal.api.history.v1.History`; none when the bytes are not one.
    package static func events(of history: [UInt8]) -> [Temporal.HistoryEvent] {
        (try? NumberedFields(history[...]).all(1).map { try Temporal.HistoryEvent(decoding: Array($0)) }) ?? []
    }
}

extension Temporal.Timestamp {
    var inMilliseconds: Int64 { seconds * 1_000 + Int64(nanos) / 1_000_000 }
}

extension Temporal.Duration? {
    var inMilliseconds: Int64 { map { $0.seconds * 1_000 + Int64($0.nanos) / 1_000_000 } ?? 0 }
}

extension Temporal.HistoryEvent {
    var time: Int64 { eventTime?.inMilliseconds ?? 0 }

    /// The server stores the events of some workflow tasks late, and those of others never.
    var isOfWorkflowTask: Bool {
        switch eventType {
        case .workflowTaskScheduled, .workflowTaskStarted, .workflowTaskCompleted, .workflowTaskFailed,
            .workflowTaskTimedOut:
            true
        default: false
        }
    }

    /// The event that began the step which this event ends: an activity, a timer, a child or a message.
    package var endedEventID: Int64? {
        switch attributes {
        case .activityTaskCompletedEventAttributes(let end): end.scheduledEventID
        case .activityTaskFailedEventAttributes(let end): end.scheduledEventID
        case .activityTaskTimedOutEventAttributes(let end): end.scheduledEventID
        case .activityTaskCanceledEventAttributes(let end): end.scheduledEventID
        case .timerFiredEventAttributes(let end): end.startedEventID
        case .timerCanceledEventAttributes(let end): end.startedEventID
        case .startChildWorkflowExecutionFailedEventAttributes(let end): end.initiatedEventID
        case .childWorkflowExecutionCompletedEventAttributes(let end): end.initiatedEventID
        case .childWorkflowExecutionFailedEventAttributes(let end): end.initiatedEventID
        case .childWorkflowExecutionCanceledEventAttributes(let end): end.initiatedEventID
        case .childWorkflowExecutionTimedOutEventAttributes(let end): end.initiatedEventID
        case .childWorkflowExecutionTerminatedEventAttributes(let end): end.initiatedEventID
        case .externalWorkflowExecutionSignaledEventAttributes(let end): end.initiatedEventID
        case .signalExternalWorkflowExecutionFailedEventAttributes(let end): end.initiatedEventID
        case .externalWorkflowExecutionCancelRequestedEventAttributes(let end): end.initiatedEventID
        case .requestCancelExternalWorkflowExecutionFailedEventAttributes(let end): end.initiatedEventID
        case .nexusOperationCompletedEventAttributes(let end): end.scheduledEventID
        case .nexusOperationFailedEventAttributes(let end): end.scheduledEventID
        case .nexusOperationCanceledEventAttributes(let end): end.scheduledEventID
        case .nexusOperationTimedOutEventAttributes(let end): end.scheduledEventID
        default: nil
        }
    }

    package var beginsStep: Bool {
        switch eventType {
        case .activityTaskScheduled, .timerStarted, .startChildWorkflowExecutionInitiated,
            .signalExternalWorkflowExecutionInitiated, .requestCancelExternalWorkflowExecutionInitiated,
            .nexusOperationScheduled:
            true
        default: false
        }
    }

    package var signalName: String? {
        if case .workflowExecutionSignaledEventAttributes(let signal) = attributes { signal.signalName } else { nil }
    }

    /// Such a signal may repeat, is lost in a reset, and means nothing to the workflow.
    package var isStreamBatch: Bool { signalName == "raftoral/stream" }
}

/// A hash of the events from which a workflow's code has decided.
package struct HistoryDigest: Equatable {
    private var value: UInt64 = 0

    package init() {}

    package mutating func add(_ event: Temporal.HistoryEvent) {
        guard !event.isOfWorkflowTask else { return }
        mix(UInt64(event.eventID))
        mix(UInt64(event.eventType.rawValue))
        for byte in (event.signalName ?? "").utf8 { mix(UInt64(byte)) }
        if case .activityTaskCompletedEventAttributes(let end) = event.attributes {
            for byte in end.result { mix(UInt64(byte)) }
        }
    }

    private mutating func mix(_ number: UInt64) { value = (value ^ number) &* 0x100_0000_01B3 &+ 1 }
}
