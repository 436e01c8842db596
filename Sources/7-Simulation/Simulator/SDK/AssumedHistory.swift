import RaftoralTemporalMessages

/// The events that a worker derives from its last commands and from a result, without having seen them.
struct AssumedHistory {
    private(set) var events: [Temporal.HistoryEvent] = []
    /// The last event before the result.
    let lastEventID: Int64
    private let startedEventID: Int64

    /// Returns nil unless the commands schedule an activity, and each has one certain event.
    init?(after startedEventID: Int64, _ commands: [Temporal.Command.Attributes]) {
        self.startedEventID = startedEventID
        lastEventID = startedEventID + 1 + Int64(commands.count)
        append(.workflowTaskCompleted, .workflowTaskCompletedEventAttributes(.init()))
        for command in commands {
            switch command {
            case .scheduleActivityTaskCommandAttributes(let step):
                append(
                    .activityTaskScheduled,
                    .activityTaskScheduledEventAttributes(
                        .init(activityID: step.activityID, activityType: step.activityType)))
            case .startTimerCommandAttributes(let timer):
                append(.timerStarted, .timerStartedEventAttributes(.init(timerID: timer.timerID)))
            case .recordMarkerCommandAttributes: append(.markerRecorded)
            default: return nil
            }
        }
        guard events.contains(where: { $0.eventType == .activityTaskScheduled }) else { return nil }
    }

    /// Continues to the start of the next workflow task. Returns nil unless the commands have scheduled this activity.
    func adding(_ result: [UInt8], of activityID: String) -> AssumedHistory? {
        for event in events {
            guard case .activityTaskScheduledEventAttributes(let step) = event.attributes, step.activityID == activityID
            else { continue }
            var next = self
            next.append(.activityTaskStarted)
            next.append(
                .activityTaskCompleted,
                .activityTaskCompletedEventAttributes(.init(result: result, scheduledEventID: event.eventID)))
            next.append(.workflowTaskScheduled)
            next.append(.workflowTaskStarted)
            return next
        }
        return nil
    }

    private mutating func append(_ type: Temporal.EventType, _ attributes: Temporal.HistoryEvent.Attributes? = nil) {
        events.append(.init(eventID: startedEventID + 1 + Int64(events.count), eventType: type, attributes: attributes))
    }
}
