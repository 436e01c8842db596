import RaftoralAuditor
import RaftoralBase
import RaftoralTemporalMessages

/// The methods of the objects of a plan, and the workflow that calls them. Each begins its steps in its first task, and ends after them.
struct ObjectCode {
    typealias Command = Temporal.Command.Attributes

    enum Method: String, CaseIterable {
        /// These write at once, after an activity, and after a timer.
        case add, addSlowly, addLater
        case peek, wipe
        /// It records a state, and fails.
        case overdraw
        /// Likewise after an activity, but it completes once it has been reset.
        case balk
        /// It records a state of two payloads.
        case garble
        /// It awaits a call of the next key. So no cycle arises.
        case forward
        /// It starts a call of its own key in the task that stores its state.
        case remind
    }

    /// How a workflow makes a call.
    enum Style: String { case awaited, started, postponed, undoing }

    static let namespace = "objects"
    static let className = "Counter"
    static let callerType = "caller"
    static let swiftQueue = Temporal.TaskQueue(name: "raftoral/functions", kind: .normal)
    static let queue = Temporal.TaskQueue(name: "objects", kind: .normal)
    /// Two of them differ only by an escape.
    static let keys = ["k", "k/1", "k%2F1", "k2"]
    static let delayMilliseconds: Int64 = 400

    let run: Temporal.WorkflowExecution
    let events: [Temporal.HistoryEvent]
    /// `SwiftCounter` is the class, so this code runs only callers.
    let callsSwift: Bool

    static func object(_ key: String) -> ObjectID { ObjectID(className: className, key: key) }

    /// The input of an app with a codec. The node cannot compare it, so every call joins the one that has its id. `IDExercise` has
    /// the calls that it refuses.
    static func encoded(_ text: String) -> [UInt8] {
        let payload = Temporal.Payload(metadata: ["encoding": Array("binary/encrypted".utf8)], data: Array(text.utf8))
        return Temporal.Payloads(payloads: [payload]).encoded()
    }

    static func encoded(json values: String...) -> [UInt8] {
        let metadata = ["encoding": Array("json/plain".utf8)]
        return Temporal.Payloads(payloads: values.map { .init(metadata: metadata, data: Array($0.utf8)) }).encoded()
    }

    static func input(of method: String, delay: Int64, isOfSwift: Bool) -> [UInt8] {
        isOfSwift ? encoded(json: "\"\(method)\"", "\(delay)") : encoded("\(method) \(delay)")
    }

    /// A call has its method and its delay. A workflow has a style, an id and a method for each of its calls.
    private var input: [String] {
        guard case .workflowExecutionStartedEventAttributes(let start) = events.first?.attributes else { return [] }
        return Temporal.text(of: start.input).split(separator: " ").map(String.init)
    }

    var method: Method? { Method(rawValue: input.first ?? "") }

    var commands: [Command] {
        let steps = has(.workflowTaskCompleted) ? [] : firstSteps
        guard has(.workflowExecutionCancelRequested) else { return steps.isEmpty && openSteps.isEmpty ? ending : steps }
        // A cancelled caller waits for the outcome of its call.
        guard let id = openSteps.compactMap(\.awaitedCallID).first else {
            return [.cancelWorkflowExecutionCommandAttributes(.init())]
        }
        if has(.requestCancelExternalWorkflowExecutionInitiated) { return [] }
        return [
            .requestCancelExternalWorkflowExecutionCommandAttributes(.init(workflowID: id, childWorkflowOnly: true))
        ]
    }

    private func has(_ type: Temporal.EventType) -> Bool { events.contains { $0.eventType == type } }

    private var openSteps: [Temporal.HistoryEvent] {
        var open = events.filter(\.beginsStep)
        for event in events {
            open.removeAll { $0.eventID == event.endedEventID }
            guard case .childWorkflowExecutionStartedEventAttributes(let child) = event.attributes else { continue }
            open.removeAll { $0.eventID == child.initiatedEventID && $0.awaitedCallID == nil }
        }
        return open
    }

    private var firstSteps: [Command] {
        switch method {
        case nil:
            let words = input
            return stride(from: 0, to: words.count - 2, by: 3).map {
                call(words[$0 + 1], words[$0 + 2], Style(rawValue: words[$0]) ?? .awaited)
            }
        case .addSlowly, .balk:
            let step = Temporal.ScheduleActivityTaskCommandAttributes(
                activityID: "notify", activityType: .init(name: "notify"), taskQueue: Self.queue,
                startToCloseTimeout: .init(seconds: 3), retryPolicy: WorkflowCode.retryPolicy(attempts: 0),
                requestEagerExecution: method == .addSlowly)
            return [.scheduleActivityTaskCommandAttributes(step)]
        case .addLater:
            return [.startTimerCommandAttributes(.init(timerID: "nap", startToFireTimeout: .init(milliseconds: 300)))]
        case .forward:
            let own = ObjectID.text(ofCall: run.workflowID)
            let next = Self.keys.map(Self.object).drop { $0.text != own }.dropFirst().prefix(1)
            return next.map { call($0.workflowID(ofCall: run.workflowID), Method.addLater.rawValue, .awaited) }
        case .add, .peek, .wipe, .overdraw, .garble, .remind: return []
        }
    }

    private var ending: [Command] {
        var read = ""
        var wasReset = false
        for event in events {
            switch event.attributes {
            case .workflowExecutionSignaledEventAttributes(let signal): read = Temporal.text(of: signal.input)
            case .workflowTaskFailedEventAttributes(let task) where !task.newRunID.isEmpty: wasReset = true
            default: break
            }
        }
        let value = Self.encoded(json: ObjectNotes.value(after: read, by: run.runID))
        let completion = Command.completeWorkflowExecutionCommandAttributes(.init(result: value))
        let reason = Temporal.Failure(message: "overdrawn", failureInfo: .applicationFailureInfo(.init()))
        let failure = Command.failWorkflowExecutionCommandAttributes(.init(failure: reason.encoded()))
        switch method {
        case nil, .peek: return [completion]
        case .add, .addSlowly, .addLater, .forward: return [Self.write(value), completion]
        case .wipe: return [Self.write([]), completion]
        case .overdraw: return [Self.write(value), failure]
        case .balk: return [Self.write(value), wasReset ? completion : failure]
        case .garble: return [Self.write(value + value), completion]
        case .remind:
            return [call(run.workflowID + "-next", Method.add.rawValue, .started), Self.write(value), completion]
        }
    }

    private static func write(_ value: [UInt8]) -> Command {
        .recordMarkerCommandAttributes(.init(markerName: ObjectNotes.stateName, details: ["state": value]))
    }

    private func call(_ id: String, _ method: String, _ style: Style) -> Command {
        let delay = style == .postponed ? Self.delayMilliseconds : 0
        var child = Temporal.StartChildWorkflowExecutionCommandAttributes(
            workflowID: id, workflowType: .init(name: Self.className),
            taskQueue: callsSwift ? Self.swiftQueue : Self.queue,
            input: Self.input(of: method, delay: delay, isOfSwift: callsSwift),
            workflowTaskTimeout: WorkflowCode.taskTimeout,
            parentClosePolicy: style == .awaited ? .terminate : .abandon)
        if style == .undoing { child.control = ObjectNotes.compensationControl }
        if delay > 0 {
            // A header has the encoding of a memo.
            let payload = Temporal.Payload(data: Array("\(delay)".utf8))
            child.header = Temporal.Memo(fields: [SDKName.delayHeader: payload.encoded()]).encoded()
        }
        return .startChildWorkflowExecutionCommandAttributes(child)
    }
}

extension Temporal.HistoryEvent {
    fileprivate var awaitedCallID: String? {
        guard case .startChildWorkflowExecutionInitiatedEventAttributes(let child) = attributes else { return nil }
        return child.parentClosePolicy == .terminate ? child.workflowID : nil
    }
}
