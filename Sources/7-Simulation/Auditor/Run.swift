import RaftoralBase
import RaftoralTemporalMessages

/// The history of a run, as a client has read it.
package struct Run {
    /// The event with which a reset or a repair has begun this run.
    struct Origin {
        let baseRunID: String
        let reason: String
        let eventID: Int64
        let time: Int64
    }

    /// An activity, a timer, a child, a message or a Nexus operation.
    struct Step {
        let begin: Temporal.HistoryEvent
        var end: Temporal.HistoryEvent?
        /// The first run of a child whose start is recorded.
        var childRunID: String?
        /// Somebody else has started that run, and this one has only joined it.
        var isJoined = false
        /// The first run of the workflow that an operation's handler has started.
        var handlerRunID: String?
        /// The number of an activity's last attempt.
        var attempt: Int32?
        /// When the workflow has asked to cancel the activity.
        var withdrawalTime: Int64?

        var operation: OperationName? {
            guard case .nexusOperationScheduledEventAttributes(let operation) = begin.attributes else { return nil }
            return OperationName(operation.operation)
        }

        var activity: Temporal.ActivityTaskScheduledEventAttributes? {
            if case .activityTaskScheduledEventAttributes(let activity) = begin.attributes { activity } else { nil }
        }

        var child: Temporal.StartChildWorkflowExecutionInitiatedEventAttributes? {
            if case .startChildWorkflowExecutionInitiatedEventAttributes(let child) = begin.attributes {
                child
            } else {
                nil
            }
        }

        /// The child gets the run that its id has already, or is refused.
        var mayJoin: Bool { child.map { Temporal.text(ofHeader: SDKName.joinHeader, in: $0.header) != nil } ?? false }

        var signal: Temporal.SignalExternalWorkflowExecutionInitiatedEventAttributes? {
            if case .signalExternalWorkflowExecutionInitiatedEventAttributes(let signal) = begin.attributes {
                signal
            } else {
                nil
            }
        }
    }

    package let workflowID: String
    package let runID: String
    package let events: [Temporal.HistoryEvent]
    private(set) var start = Temporal.WorkflowExecutionStartedEventAttributes()
    private(set) var origin: Origin?
    let effects: Set<Effect>
    private(set) var steps: [Step] = []
    /// The event that has begun such a step.
    private(set) var stepEndedTwice: Int64?

    package init(workflowID: String, runID: String, events: [Temporal.HistoryEvent]) {
        (self.workflowID, self.runID, self.events) = (workflowID, runID, events)
        effects = Set(events.compactMap(Effect.init))
        var places: [Int64: Int] = [:]
        for event in events {
            if event.beginsStep {
                places[event.eventID] = steps.count
                steps.append(Step(begin: event))
            }
            if let place = event.endedEventID.flatMap({ places[$0] }) {
                if steps[place].end != nil { stepEndedTwice = event.endedEventID }
                steps[place].end = event
            }
            switch event.attributes {
            case .workflowExecutionStartedEventAttributes(let attributes): start = attributes
            case .childWorkflowExecutionStartedEventAttributes(let child):
                if let place = places[child.initiatedEventID] {
                    steps[place].childRunID = child.workflowExecution?.runID
                    steps[place].isJoined =
                        Temporal.text(ofHeader: SDKName.joinHeader, in: child.header) == "\"joined\""
                }
            case .activityTaskStartedEventAttributes(let start):
                if let place = places[start.scheduledEventID] { steps[place].attempt = start.attempt }
            case .activityTaskCancelRequestedEventAttributes(let request):
                if let place = places[request.scheduledEventID] { steps[place].withdrawalTime = event.time }
            case .nexusOperationStartedEventAttributes(let start):
                if let place = places[start.scheduledEventID] {
                    steps[place].handlerRunID = OperationName.firstRunID(inToken: start.operationToken)
                }
            case .workflowTaskFailedEventAttributes(let failed) where failed.newRunID == runID:
                let reason = (try? Temporal.Failure(decoding: failed.failure))?.message ?? ""
                origin = Origin(baseRunID: failed.baseRunID, reason: reason, eventID: event.eventID, time: event.time)
            default: break
            }
        }
        if isOfSwift, ObjectID.text(ofCall: workflowID) != nil, start.originalExecutionRunID != runID {
            findOriginByTime()
        }
    }

    /// No event says where the reset of a Swift run begins, but its id has the time. The event that this finds may be a later one.
    private mutating func findOriginByTime() {
        guard let time = Int64(runID.filter { $0 != "-" }.prefix(12), radix: 16),
            let event = events.first(where: { $0.time > time }) ?? events.last
        else { return }
        origin = Origin(baseRunID: "", reason: "", eventID: event.eventID, time: time)
    }

    /// A clock that has jumped back puts that time among the copied events. Those have the log indexes of a run that ended earlier.
    fileprivate func withOriginBehindCopies(of others: [Run]) -> Run {
        guard isOfSwift, let origin else { return self }
        let earlier = others.filter { $0.end?.taskID ?? .max < end?.taskID ?? .max }
        let copyCount = earlier.map { zip($0.events, events).prefix { $0.taskID == $1.taskID }.count }.max() ?? 0
        guard copyCount >= origin.eventID, let event = events.dropFirst(copyCount).first else { return self }
        var run = self
        run.origin = Origin(baseRunID: "", reason: "", eventID: event.eventID, time: event.time)
        return run
    }

    package var name: String { "run \(runID) of \(workflowID)" }
    /// The first word of its input says which call, parent or schedule has begun its chain.
    var tag: String { Self.tag(inInput: start.input) }
    package var type: String { start.workflowType?.name ?? "" }
    var beginsChain: Bool { origin == nil && start.continuedExecutionRunID.isEmpty }
    var beginTime: Int64 { origin?.time ?? events.first?.time ?? 0 }
    package var isOpen: Bool { end == nil }

    /// Its code runs in the nodes, without workflow tasks.
    package var isOfSwift: Bool { start.taskQueue?.name == "raftoral/functions" }

    /// A line for each event that does not just begin a task.
    package var summary: [String] {
        events.filter { $0.eventType != .workflowTaskScheduled && $0.eventType != .workflowTaskStarted }.map { event in
            let step = Step(begin: event)
            let tags: [String?] = [
                Effect(of: event)?.tag, step.signal?.signalName, step.child.map { Temporal.text(of: $0.input) },
                step.activity?.activityID, step.operation.map { "\($0.tag) \($0.workflowID)" },
                event.endedEventID.map { "of \($0)" },
            ]
            let subject = tags.compactMap { $0 }.joined()
            return "\(event.time % 1_000_000) ms  \(event.eventID) \(event.eventType) \(subject)"
        }
    }

    /// The input of a Swift workflow is in quotes.
    static func tag(inInput input: [UInt8]) -> String {
        String(Temporal.text(of: input).drop { $0 == "\"" }.prefix { $0 != " " })
    }

    var end: Temporal.HistoryEvent? {
        switch events.last?.eventType {
        case .workflowExecutionCompleted, .workflowExecutionFailed, .workflowExecutionCanceled,
            .workflowExecutionTerminated, .workflowExecutionTimedOut, .workflowExecutionContinuedAsNew:
            events.last
        default: nil
        }
    }

    var terminationReason: String? {
        if case .workflowExecutionTerminatedEventAttributes(let end) = end?.attributes { end.reason } else { nil }
    }

    /// Whether a reset has copied the event, or may have reapplied it. A reset does all that at one time.
    func isInherited(_ event: Temporal.HistoryEvent) -> Bool {
        origin.map { event.eventID <= $0.eventID || event.time <= $0.time } ?? false
    }

    /// Whether the event stands before the reset point.
    func isCopied(_ event: Temporal.HistoryEvent) -> Bool { event.eventID <= origin?.eventID ?? 0 }

    /// The name and the input of each.
    var signals: [String] {
        events.compactMap {
            guard case .workflowExecutionSignaledEventAttributes(let signal) = $0.attributes, !$0.isStreamBatch else {
                return nil
            }
            return "\(signal.signalName) \(Temporal.text(of: signal.input))"
        }
    }

    var firstTaskTime: Int64? { events.first { $0.eventType == .workflowTaskStarted && !isCopied($0) }?.time }
    var hasHadTask: Bool { firstTaskTime != nil }
    var isAskedToCancel: Bool { events.contains { $0.eventType == .workflowExecutionCancelRequested } }

    package var isPaused: Bool {
        events.last { $0.eventType == .workflowExecutionPaused || $0.eventType == .workflowExecutionUnpaused }
            .map { $0.eventType == .workflowExecutionPaused && !isCopied($0) } ?? false
    }
}
