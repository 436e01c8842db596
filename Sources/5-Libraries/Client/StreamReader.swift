import RaftoralBase
import RaftoralModel
import RaftoralProtobuf

/// Turns the events of one run into the parts of its stream. docs/internals/formats.md has the form of a batch.
///
/// The SDKs for Python and TypeScript have the same rules, so a cursor fits all three.
struct StreamReader {
    struct Part {
        enum Content {
            /// A JSON array, or what a codec has made of it. Its values have the indexes from 1.
            case values(Payload)
            case restart
            case truncated
        }

        /// Within its event.
        let index: Int
        let step: UTF8Key
        let content: Content
    }

    /// The steps of an SDK by the events that have scheduled them, and those that have no outcome yet.
    private var steps: [UInt64: UTF8Key] = [:]
    private var open: Set<UTF8Key> = []
    /// For each step, its newest attempt and the last batch of that.
    private var newest: [UTF8Key: (began: Int64, attempt: Int64, sequence: Int64)] = [:]
    /// The steps whose values the caller has.
    private(set) var shown: Set<UTF8Key> = []
    /// Those of them that are truncated, and whether a lost batch is the reason.
    private var truncated: [UTF8Key: Bool] = [:]
    /// The run that a reset has made, until its first workflow task. Before that, a repair adds the outcomes that it keeps.
    private(set) var resetting = ""

    var endedSteps: Set<UTF8Key> { Set(steps.values).subtracting(open) }
    var incompleteStep: UTF8Key? { truncated.filter(\.value).keys.min() }

    mutating func restart(_ steps: Set<UTF8Key>) -> [Part] {
        let dropped = steps.intersection(shown).ordered()
        shown.subtract(steps)
        for step in dropped {
            newest[step]?.sequence = .max
            truncated[step] = nil
        }
        return dropped.enumerated().map { Part(index: $0, step: $1, content: .restart) }
    }

    mutating func read(_ event: NumberedFields) -> [Part] {
        if let signal = event.part(EventField.workflowExecutionSignaledEventAttributes) {
            guard signal.text(ReceivedSignalField.signalName) == SDKName.streamSignal else { return [] }
            return read(batch: NumberedFields(signal.bytes(ReceivedSignalField.input)).parts(PayloadsField.payloads))
        }
        if let scheduled = event.part(EventField.activityTaskScheduledEventAttributes) {
            let step = UTF8Key(scheduled.text(ScheduledActivityField.activityID))
            steps[event.eventID] = step
            open.insert(step)
        } else if let started = event.part(EventField.activityTaskStartedEventAttributes) {
            // Only a step's last attempt has this event, and that may have emitted nothing.
            guard let step = steps[started.number(StartedActivityField.scheduledEventID) ?? 0],
                newest[step]?.attempt != Int64(clamping: started.number(StartedActivityField.attempt) ?? 0)
            else { return [] }
            return restart([step])
        } else if let (scheduledID, identity) = event.endOfActivity, let step = steps[scheduledID] {
            open.remove(step)
            return checkEnd(of: step, identity)
        } else if let failed = event.part(EventField.workflowTaskFailedEventAttributes) {
            // Only the failure by which a reset ends a task names a new run.
            if !failed.text(FailedTaskField.newRunID).isEmpty { resetting = failed.text(FailedTaskField.newRunID) }
        } else if !resetting.isEmpty, event.has(EventField.workflowTaskScheduledEventAttributes) {
            resetting = ""
            return restart(open)
        }
        return []
    }

    private mutating func truncate(_ step: UTF8Key, isLost: Bool) -> [Part] {
        guard truncated[step] == nil else { return [] }
        truncated[step] = isLost
        return [Part(index: 1, step: step, content: .truncated)]
    }

    private mutating func checkEnd(of step: UTF8Key, _ identity: String) -> [Part] {
        let pieces = identity.split(separator: SDKName.batchCountMark, omittingEmptySubsequences: false)
        guard pieces.count > 1, let count = pieces.last.flatMap({ UInt32($0) }), resetting.isEmpty,
            !shown.contains(step) || newest[step]?.sequence ?? 0 < count
        else { return [] }
        newest[step] = newest[step] ?? (0, 0, 0)
        shown.insert(step)
        return truncate(step, isLost: true)
    }

    private mutating func read(batch payloads: [NumberedFields]) -> [Part] {
        // Anyone who may signal the run can use this name.
        guard let label = payloads.first.flatMap({ StreamLabel(json: Array($0.bytes(PayloadField.data))) }) else {
            return []
        }
        let step = UTF8Key(label.step)
        let (former, position) = (newest[step], (label.began, label.attempt, label.sequence))
        // The cluster has checked the batches of a Swift step. Others may be late, or repeated after a reset.
        guard label.source != nil || open.contains(step), former.map({ position > $0 }) ?? true else { return [] }
        let lastSequence = former.flatMap { ($0.began, $0.attempt) == (label.began, label.attempt) ? $0.sequence : nil }
        let parts = former != nil && lastSequence == nil ? restart([step]) : []
        newest[step] = position
        shown.insert(step)
        guard payloads.count > 1, label.sequence <= (lastSequence ?? 0).saturatingSum(1), truncated[step] == nil else {
            return parts + truncate(step, isLost: payloads.count > 1)
        }
        return parts + [Part(index: 1, step: step, content: .values(Payload(fields: payloads[1])))]
    }
}

// The fields of an event.
extension NumberedFields {
    var eventID: UInt64 { number(EventField.eventID) ?? 0 }

    var eventMilliseconds: UInt64 {
        let time = part(EventField.eventTime)
        return (time?.number(TimeField.seconds) ?? 0) &* 1_000 &+ (time?.number(TimeField.nanos) ?? 0) / 1_000_000
    }

    /// The run that continues after this last event by itself. Empty: none does.
    var nextRunID: String {
        let places = [
            (EventField.workflowExecutionCompletedEventAttributes, CompletedRunField.newExecutionRunID),
            (EventField.workflowExecutionFailedEventAttributes, FailedRunField.newExecutionRunID),
            (EventField.workflowExecutionTimedOutEventAttributes, TimedOutRunField.newExecutionRunID),
            (EventField.workflowExecutionContinuedAsNewEventAttributes, ContinuedRunField.newExecutionRunID),
        ]
        return places.lazy.compactMap { part($0)?.text($1) }.first ?? ""
    }

    fileprivate var endOfActivity: (scheduledID: UInt64, identity: String)? {
        if let end = part(EventField.activityTaskCompletedEventAttributes) {
            return (end.number(CompletedActivityField.scheduledEventID) ?? 0, end.text(CompletedActivityField.identity))
        }
        let places = [
            (EventField.activityTaskFailedEventAttributes, FailedActivityField.scheduledEventID),
            (EventField.activityTaskTimedOutEventAttributes, TimedOutActivityField.scheduledEventID),
            (EventField.activityTaskCanceledEventAttributes, CanceledActivityField.scheduledEventID),
        ]
        return places.lazy.compactMap { part($0)?.number($1) }.first.map { ($0, "") }
    }

    func part(_ number: UInt64) -> NumberedFields? { all(number).last.map(NumberedFields.init) }
}
