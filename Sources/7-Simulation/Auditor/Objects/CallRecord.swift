import RaftoralBase
import RaftoralTemporalMessages

/// What the history of a call says about its key. The events of one key are in one log, so their indexes order them.
struct CallRecord {
    struct Grant {
        let version: String
        let value: String
        /// A reset that keeps the state takes the key again.
        let index: Int64
        let time: Int64
    }

    let run: Run
    let objectID: String
    let beginIndex: Int64
    let endIndex: Int64
    private(set) var grant: Grant?
    /// The state in the last task, if that has completed the call. Empty clears it.
    private(set) var written: String?

    /// Returns nil for another workflow.
    init?(_ run: Run) {
        guard let objectID = ObjectID.text(ofCall: run.workflowID) else { return nil }
        self.run = run
        self.objectID = objectID
        beginIndex = run[run.origin?.eventID ?? 1]?.taskID ?? 0
        endIndex = run.end?.taskID ?? .max
        for event in run.events.prefix(while: { $0.eventType != .workflowTaskCompleted }) {
            guard case .workflowExecutionSignaledEventAttributes(let signal) = event.attributes,
                signal.signalName == ObjectNotes.stateName
            else { continue }
            let value = Temporal.text(of: signal.input)
            grant = Grant(
                version: ObjectNotes.name(ofVersion: signal.requestID, value: value), value: value,
                index: max(event.taskID, beginIndex), time: event.time)
        }
        if isCompleted, case .markerRecordedEventAttributes(let marker) = run.events.dropLast().last?.attributes,
            marker.markerName == ObjectNotes.stateName
        {
            written = Temporal.text(of: marker.details["state"] ?? [])
        }
    }

    var isCompleted: Bool { run.end?.eventType == .workflowExecutionCompleted }
    var caller: Temporal.WorkflowExecution? { run.start.parentWorkflowExecution }
    /// The input has the method, and then the delay that the caller has asked for.
    var delayMilliseconds: Int64 {
        let last = (try? Temporal.Payloads(decoding: run.start.input))?.payloads.last?.data ?? []
        return Int64(String(decoding: last, as: UTF8.self).drop { !$0.isNumber }) ?? 0
    }
    /// A Swift run has no tasks, and shows its work only by what it records.
    var hasWorked: Bool {
        run.hasHadTask || isCompleted || run.events.contains { $0.beginsStep || $0.eventType == .markerRecorded }
    }
    /// Neither delayed nor reset.
    var isPrompt: Bool { delayMilliseconds == 0 && run.origin == nil }

    var failureType: String? {
        guard case .workflowExecutionFailedEventAttributes(let end) = run.end?.attributes,
            case .applicationFailureInfo(let info) = (try? Temporal.Failure(decoding: end.failure))?.failureInfo
        else { return nil }
        return info.type
    }
}
