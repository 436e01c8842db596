import RaftoralTemporalMessages

/// A workflow starts a child, gets a signal, continues as new and gets another one. An operator resets the first run to its first
/// workflow task, or to the task after the start of the child, repeats the request, and deletes the first run.
enum ResetScenario {
    static let rule = "a reset begins one run, which has each signal once"

    static func write(_ script: Script) {
        let (name, client) = (script.name, script.client)
        var (firstRunID, newRunID, finishEventID) = ("", "", Int64(0))
        let keepsChild = client.random.chance(perMille: 500)
        func signal(_ text: String) -> Temporal.SignalWorkflowExecutionRequest {
            .init(namespace: "default", workflowExecution: .init(workflowID: name), signalName: text, requestID: text)
        }
        func reset() -> Temporal.ResetWorkflowExecutionRequest {
            .init(
                namespace: "default", workflowExecution: .init(workflowID: name, runID: firstRunID), reason: "scenario",
                workflowTaskFinishEventID: finishEventID, requestID: "reset")
        }
        script.call(client.startRequest(name)) { firstRunID = $0.runID }
        script.serveWorkflows { decide($0.events, name, isFirstRun: $0.workflowExecution?.runID == firstRunID) }
        script.wait(for: "its child", asking: script.describe(name)) {
            $0.pendingChildren.first?.runID.isEmpty == false && $0.pendingWorkflowTask == nil
        }
        script.readHistory(of: name) { events in
            let completions = events.filter { $0.eventType == .workflowTaskCompleted }.map(\.eventID)
            finishEventID = (keepsChild ? completions.last : completions.first) ?? 0
        }
        script.call(signal("one"))
        script.wait(for: "its second run", asking: script.describe(name)) {
            $0.workflowExecutionInfo?.execution?.runID != firstRunID
        }
        script.call(signal("two"))
        script.call(reset()) { newRunID = $0.runID }
        script.call(reset()) { script.require($0.runID == newRunID, "a repeated reset begins another run") }
        script.call(signal("two"))
        script.call(
            Temporal.DeleteWorkflowExecutionRequest(
                namespace: "default", workflowExecution: .init(workflowID: name, runID: firstRunID)),
            repeated: .notFound)
        script.expectRefusal(of: script.describe(name, runID: firstRunID), with: .notFound)
        // The new run has its own copy of the events that it shares with the deleted one.
        script.readHistory(of: name, runID: newRunID) { events in
            let signals = events.compactMap(\.signalName)
            script.require(signals == ["one", "two"], "the new run has the signals \(signals)")
            let count = events.count(of: .childWorkflowExecutionStarted)
            script.require(count == (keepsChild ? 1 : 0), "the new run has \(count) children")
        }
        script.terminate(name)
        script.terminate("\(name)-child")
    }

    private static func decide(_ events: [Temporal.HistoryEvent], _ name: String, isFirstRun: Bool)
        -> [Temporal.Command.Attributes]
    {
        guard isFirstRun else { return [] }
        guard events.has(.startChildWorkflowExecutionInitiated) else {
            return [
                .startChildWorkflowExecutionCommandAttributes(
                    .init(
                        workflowID: "\(name)-child", workflowType: .init(name: "scenario"),
                        taskQueue: .init(name: "\(name)-unserved"), parentClosePolicy: .abandon))
            ]
        }
        return events.has(.workflowExecutionSignaled) ? [.continueAsNewWorkflowExecutionCommandAttributes(.init())] : []
    }
}
