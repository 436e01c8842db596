import RaftoralTemporalMessages

/// A client cancels a workflow twice. The workflow cancels its timer, its Nexus operation, an activity that sends heartbeats and one
/// that no worker has, and then itself.
enum CancellationScenario {
    static let rule = "a cancellation reaches everything that a workflow waits for, once"

    static func write(_ script: Script) {
        let (name, client) = (script.name, script.client)
        var isHandlerAsked = false
        script.createEndpoint()
        script.call(client.startRequest(name))
        script.serveWorkflows { decide($0.events, name) }
        script.serveActivities(on: name, client.heartbeatUntilCancelled)
        script.serveOperations(on: name) { _ in isHandlerAsked = true }
        script.wait(for: "a heartbeat and a started operation", asking: script.describe(name)) {
            $0.pendingActivities.contains { Temporal.text(of: $0.heartbeatDetails) == "busy" }
                && $0.pendingNexusOperations.first?.state == .started
        }
        for requestID in ["first", "second"] {
            script.call(
                Temporal.RequestCancelWorkflowExecutionRequest(
                    namespace: "default", workflowExecution: .init(workflowID: name), requestID: requestID))
        }
        script.wait(for: name, toBe: .canceled)
        script.readHistory(of: name) { events in
            for type in [.workflowExecutionCancelRequested, .timerCanceled, .nexusOperationCancelRequestCompleted]
                as [Temporal.EventType]
            {
                script.require(events.count(of: type) == 1, "\(events.count(of: type)) times \(type)")
            }
            script.require(isHandlerAsked, "the handler of the operation has not heard of the cancellation")
            script.require(endedActivityCount(events) == 2, "\(endedActivityCount(events)) activities have ended")
            // An attempt whose worker is cut off times out instead.
            script.require(!events.has(.activityTaskTimedOut) || !client.isCalm, "an activity has timed out")
        }
    }

    private static func endedActivityCount(_ events: [Temporal.HistoryEvent]) -> Int {
        events.count(of: .activityTaskCanceled) + events.count(of: .activityTaskTimedOut)
    }

    private static func decide(_ events: [Temporal.HistoryEvent], _ name: String) -> [Temporal.Command.Attributes] {
        guard let operation = events.id(of: .nexusOperationScheduled) else {
            return [
                .startTimerCommandAttributes(.init(timerID: "timer", startToFireTimeout: Script.forever)),
                .scheduleActivityTaskCommandAttributes(.init(retried: "busy", queue: name)),
                .scheduleActivityTaskCommandAttributes(.init(retried: "waiting", queue: "\(name)-unserved")),
                .scheduleNexusOperationCommandAttributes(.init(endpoint: name, service: "scenario", operation: "work")),
            ]
        }
        guard events.has(.workflowExecutionCancelRequested) else { return [] }
        guard events.has(.nexusOperationCancelRequested) else {
            return events.filter { $0.eventType == .activityTaskScheduled }.map {
                .requestCancelActivityTaskCommandAttributes(.init(scheduledEventID: $0.eventID))
            } + [
                .cancelTimerCommandAttributes(.init(timerID: "timer")),
                .requestCancelNexusOperationCommandAttributes(.init(scheduledEventID: operation)),
            ]
        }
        guard endedActivityCount(events) >= 2, events.has(.nexusOperationCancelRequestCompleted) else { return [] }
        return [.cancelWorkflowExecutionCommandAttributes(.init())]
    }
}
