import RaftoralBase
import RaftoralMessages
import RaftoralModel
import RaftoralProtobuf
import RaftoralTemporalMessages

// What functions inside nodes have recorded, as events of the public contract. A step, a side effect, a value of a variable, a wait
// for a signal or an update and the answer to an update are markers, named `KIND/KEY`. A durable wait is a timer, named
// `POSITION-EPOCH/KEY`, as the activities, children and sent signals of functions are. The timer of a wait for a signal or an update has
// `within/` before that, and a child that is not awaited has `start/`. An event's task id is the log entry that brought it.
//
// A marker's `details` has `place`, the JSON object `{"position":…,"epoch":…,"attempt":…}`, and `result`. A failure is
// in `failure`; `result` then contains the error itself if its type is known. A wait receives the oldest signal or
// accepted update of its name that no earlier wait has received. A bound compensation has the key of its step in `undoes`.
// A child whose options were refused is a marker with a failure, too.
//
// The marks of a call are `"call":[ANCHOR,TRAITS,KEY NUMBER]` at the end of `place`, and the detail `id`. A name with marks is
// `POSITION-EPOCH-ANCHOR-TRAITS-LENGTH/KEY/ID`, where LENGTH counts the bytes of the key.

extension HistoryEvent {
    /// Adds the event that says it; of a timer, that of its start.
    func append(to history: inout [UInt8], eventID: Int64) {
        FieldWriter.append(to: &history) { history in
            history.field(HistoryField.events) { event in
                if kind == .timer {
                    event.field(EventField.timerStartedEventAttributes, writeTimer)
                } else {
                    event.field(EventField.markerRecordedEventAttributes, writeMarker)
                }
                let type: Temporal.EventType = kind == .timer ? .timerStarted : .markerRecorded
                event.eventHeader(id: eventID, at: timeMilliseconds, type, index: index)
            }
        }
    }

    private func writeTimer(to timer: inout FieldWriter) {
        let duration = Temporal.Duration(milliseconds: max(0, fireAtMilliseconds - timeMilliseconds))
        timer.field(TimerField.startToFireTimeout) { duration.write(to: &$0) }
        timer.field(TimerField.timerID) { $0.write(eventID) }
    }

    private func writeMarker(to marker: inout FieldWriter) {
        if let value {
            marker.field(MarkerField.details) { entry in
                entry.field(MapEntryField.value) { value.writeList(to: &$0) }
                entry.field(MapEntryField.key) { $0.write(literal: "result") }
            }
        }
        if !failure.isEmpty {
            marker.field(MarkerField.failure) { fields in
                if isFinal {
                    fields.write(
                        Temporal.Failure(failureInfo: .applicationFailureInfo(.init(nonRetryable: true))).encoded())
                }
                fields.field(FailureField.message) { $0.write(failure) }
            }
        }
        if !undoneKey.isEmpty { marker.writeDetail("undoes", undoneKey) }
        if !call.id.isEmpty { marker.writeDetail("id", call.id) }
        marker.field(MarkerField.details) { entry in
            entry.field(MapEntryField.value) { list in
                list.field(PayloadsField.payloads) { payload in
                    payload.field(PayloadField.data, writePlace)
                    payload.writeJSONMetadata()
                }
            }
            entry.field(MapEntryField.key) { $0.write(literal: "place") }
        }
        marker.field(MarkerField.markerName) { name in
            name.write(key)
            name.write(literal: "/")
            name.write(kind.description)
        }
    }

    private func writePlace(to json: inout FieldWriter) {
        json.write(literal: "}")
        if !call.isEmpty {
            json.write(literal: "]")
            json.write(digitsOf: call.keyNumber)
            json.write(literal: ",")
            json.write(digitsOf: UInt64(call.traitBits))
            json.write(literal: ",")
            json.write(digitsOf: UInt64(call.anchor))
            json.write(literal: ",\"call\":[")
        }
        if hasUsedUpAttempts, begunCount > 0 { json.write(literal: ",\"exhausted\":1") }
        if begunCount > 0 {
            json.write(digitsOf: UInt64(begunCount))
            json.write(literal: ",\"begun\":")
        }
        json.write(digitsOf: UInt64(attempt))
        json.write(literal: ",\"attempt\":")
        json.write(digitsOf: epoch.rawValue)
        json.write(literal: ",\"epoch\":")
        json.write(digitsOf: UInt64(position))
        json.write(literal: "{\"position\":")
    }

    /// Names a timer, an activity or a child.
    var eventID: String {
        let marks = call.isEmpty ? "" : "-\(call.anchor)-\(call.traitBits)-\(key.utf8.count)"
        return "\(position)-\(epoch)\(marks)/\(keyWithID)"
    }

    var keyWithID: String { call.id.isEmpty ? key : "\(key)/\(call.id)" }

    /// Nil when the event is neither a marker nor the start of a timer of a function.
    init?(_ event: Temporal.HistoryEvent) {
        let index = LogIndex(UInt64(clamping: event.taskID))
        let time = event.eventTime?.milliseconds ?? 0
        switch event.attributes {
        case .markerRecordedEventAttributes(let marker):
            let name = Self.parts(of: marker.markerName)
            guard name.count == 2, let kind = HistoryEventKind.allCases.first(where: { $0.description == name[0] }),
                let place = marker.details["place"].flatMap(Payload.init(list:))
            else { return nil }
            let end = place.data.firstIndex(of: UInt8(ascii: "[")) ?? place.data.count
            let numbers = Self.numbers(in: Array(place.data[..<end]))
            guard (3...5).contains(numbers.count) else { return nil }
            let failed = marker.failure.isEmpty ? nil : try? Temporal.Failure(decoding: marker.failure)
            self.init(
                position: UInt32(clamping: numbers[0]), kind: kind, key: name[1],
                value: marker.details["result"].flatMap(Payload.init(list:)),
                failure: failed?.message ?? "",
                attempt: UInt32(clamping: numbers[2]), epoch: Epoch(numbers[1]), index: index, timeMilliseconds: time,
                fireAtMilliseconds: 0, isPending: kind.isMessage)
            if numbers.count >= 4 { begunCount = UInt32(clamping: numbers[3]) }
            hasUsedUpAttempts = numbers.count == 5
            if case .applicationFailureInfo(let info)? = failed?.failureInfo { isFinal = info.nonRetryable }
            func text(_ detail: String) -> String {
                String(decoding: marker.details[detail].flatMap(Payload.init(list:))?.data ?? [], as: UTF8.self)
            }
            undoneKey = text("undoes")
            call = CallMarks(numbers: Self.numbers(in: Array(place.data[end...])), id: text("id")) ?? CallMarks()
        case .timerStartedEventAttributes(let timer):
            self.init(.timer, named: timer.timerID, index, time)
            fireAtMilliseconds = time.saturatingSum(timer.startToFireTimeout.milliseconds)
        case .activityTaskScheduledEventAttributes(let activity):
            self.init(.activity, named: activity.activityID, index, time)
        case .startChildWorkflowExecutionInitiatedEventAttributes(let child):
            let start = Self.childStartID(in: child.control)
            self.init(start == nil ? .child : .childStart, named: start ?? child.control, index, time)
        case .signalExternalWorkflowExecutionInitiatedEventAttributes(let signal):
            self.init(.sentSignal, named: signal.control, index, time)
        case .requestCancelExternalWorkflowExecutionInitiatedEventAttributes(let cancel):
            self.init(.sentCancellation, named: cancel.control, index, time)
        default: return nil
        }
    }

    /// What the function waits for. Nil when the name is not one that `eventID` gives.
    private init?(_ kind: HistoryEventKind, named id: String, _ index: LogIndex, _ milliseconds: Int64) {
        let parts = Self.parts(of: id)
        let numbers = Self.numbers(in: Array((parts.first ?? "").utf8))
        guard parts.count == 2, numbers.count == 2 || numbers.count == 5 else { return nil }
        self.init(
            position: UInt32(clamping: numbers[0]), kind: kind, key: parts[1], value: nil, failure: "",
            attempt: 1, epoch: Epoch(numbers[1]), index: index, timeMilliseconds: milliseconds, fireAtMilliseconds: 0,
            isPending: true)
        guard numbers.count == 5 else { return }
        let length = Int(clamping: numbers[4])
        let subject = String(decoding: parts[1].utf8.dropFirst(length).dropFirst(), as: UTF8.self)
        key = String(decoding: parts[1].utf8.prefix(length), as: UTF8.self)
        call = CallMarks(id: subject, anchor: UInt32(clamping: numbers[2]), traitBits: UInt32(clamping: numbers[3]))
    }

    private static let waitPrefix = "within/"

    /// Names the timer of a wait for a signal.
    var waitTimerID: String { Self.waitPrefix + eventID }

    private static let childStartPrefix = "start/"

    /// Names an activity, a child or a sent signal.
    var delegationID: String { kind == .childStart ? Self.childStartPrefix + eventID : eventID }

    /// The `eventID` within the name of a child. Nil when the function awaits that child.
    static func childStartID(in control: String) -> String? {
        control.hasPrefix(childStartPrefix) ? String(control.dropFirst(childStartPrefix.count)) : nil
    }

    /// Where in the function the timer, activity or child is. Nil when it is none of a function.
    static func position(of eventID: String) -> UInt32? {
        let id =
            eventID.utf8.starts(with: waitPrefix.utf8)
            ? eventID.utf8.dropFirst(waitPrefix.utf8.count) : eventID.utf8[...]
        return numbers(in: Array(id.prefix { $0 != UInt8(ascii: "/") })).first.map { UInt32(clamping: $0) }
    }

    /// Of the activity or the awaited child that has this name.
    static func traits(of eventID: String) -> CallTraits { Self(.child, named: eventID, 0, 0)?.call.traits ?? [] }

    /// Before and behind the first slash. It looks at bytes, because a key's first scalar may join the slash to one character.
    private static func parts(of name: String) -> [String] {
        name.utf8.split(separator: UInt8(ascii: "/"), maxSplits: 1, omittingEmptySubsequences: false).map {
            String(decoding: $0, as: UTF8.self)
        }
    }

    /// Whole numbers, whatever stands between them.
    private static func numbers(in text: [UInt8]) -> [UInt64] {
        text.split { !(UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) }.compactMap {
            UInt64(String(decoding: $0, as: UTF8.self))
        }
    }
}

extension FieldWriter {
    fileprivate mutating func writeDetail(_ name: String, _ text: String) {
        field(MarkerField.details) { entry in
            entry.field(MapEntryField.value) {
                Payload(encoding: "binary/plain", data: Array(text.utf8)).writeList(to: &$0)
            }
            entry.field(MapEntryField.key) { $0.write(name) }
        }
    }
}
