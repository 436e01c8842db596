import RaftoralBase
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// An operator resets a parent once or twice while the starts and ends of its children are on their way. The new run then signals the
/// children that are left.
enum AdoptionScenario {
    static let rule = "a reset keeps each child, and hears of its end once"

    private static let (early, late) = (["early-1", "early-2"], ["late-1", "late-2"])

    static func write(_ script: Script) {
        let (name, client) = (script.name, script.client)
        var (runID, finishEventID) = ("", Int64(0))
        script.call(client.startRequest(name)) { runID = $0.runID }
        script.run { client.simulation.groups?.separateShards(for: .seconds(1)) }
        script.serveWorkflows { task in
            guard task.workflowExecution?.workflowID == name else { return child(task.events) }
            return parent(task.events, name)
        }
        let history = Temporal.GetWorkflowExecutionHistoryRequest(
            namespace: defaultNamespace, execution: .init(workflowID: name))
        script.wait(for: "its second task", asking: history) {
            let completions = Temporal.events(of: $0.history).filter { $0.eventType == .workflowTaskCompleted }
            finishEventID = completions.dropFirst().first?.eventID ?? 0
            return finishEventID > 0
        }
        for number in 1...client.random.draw(1...2) {
            script.call(
                Temporal.ResetWorkflowExecutionRequest(
                    namespace: defaultNamespace, workflowExecution: .init(workflowID: name, runID: runID),
                    reason: "scenario",
                    workflowTaskFinishEventID: finishEventID, requestID: "reset-\(number)")
            ) { runID = $0.runID }
        }
        script.add { next in client.signal("go") { _ in next() } }
        script.wait(for: name, toBe: .completed)
        script.readHistory(of: name) { events in
            let counts = [
                events.count(of: .childWorkflowExecutionStarted), events.count(of: .childWorkflowExecutionCompleted),
            ]
            script.require(counts.allSatisfy { $0 == early.count + late.count }, "it has \(counts) starts and ends")
        }
        script.call(
            Temporal.CountWorkflowExecutionsRequest(
                namespace: defaultNamespace, query: "WorkflowId STARTS_WITH '\(name)/'")
        ) {
            script.require($0.count == early.count + late.count, "its children have \($0.count) runs")
        }
    }

    private static func parent(_ events: [Temporal.HistoryEvent], _ name: String) -> [Temporal.Command.Attributes] {
        guard events.has(.timerStarted) else {
            return (early + late).map {
                .startChildWorkflowExecutionCommandAttributes(
                    .init(
                        workflowID: "\(name)/\($0)", workflowType: .init(name: $0),
                        workflowTaskTimeout: .init(milliseconds: ScenarioClient.taskTimeoutMilliseconds)))
            } + [.startTimerCommandAttributes(.init(timerID: "task", startToFireTimeout: .init(milliseconds: 1)))]
        }
        guard events.has(.workflowExecutionSignaled) else { return [] }
        guard events.has(.signalExternalWorkflowExecutionInitiated) else {
            return late.map {
                .signalExternalWorkflowExecutionCommandAttributes(
                    .init(execution: .init(workflowID: "\(name)/\($0)"), signalName: "go", childWorkflowOnly: true))
            }
        }
        let isOver =
            events.count(of: .childWorkflowExecutionCompleted) >= early.count + late.count
            || events.has(.startChildWorkflowExecutionFailed) || events.has(.signalExternalWorkflowExecutionFailed)
        return isOver ? [.completeWorkflowExecutionCommandAttributes(.init())] : []
    }

    private static func child(_ events: [Temporal.HistoryEvent]) -> [Temporal.Command.Attributes] {
        let isOver = early.contains(events.start.workflowType?.name ?? "") || events.has(.workflowExecutionSignaled)
        return isOver ? [.completeWorkflowExecutionCommandAttributes(.init())] : []
    }
}
