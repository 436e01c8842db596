import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// A workflow starts a child, gets a signal, continues as new and gets another one. An operator resets the first run to its first
/// workflow task, or to the task after the start of the child, repeats the request, and deletes the first run.
///
/// In half of the plays the second run has continued as new, too. Its large signal then travels ahead of the reset, in pieces.
enum ResetScenario {
    static let rule = "a reset begins one run, which has each signal once"

    static func write(_ script: Script) {
        let (name, client) = (script.name, script.client)
        var (firstRunID, newRunID, finishEventID) = ("", "", Int64(0))
        let keepsChild = client.random.chance(perMille: 500)
        let hasThirdRun = client.random.chance(perMille: 500)
        let input = Temporal.payloads(text: String(repeating: "~", count: hasThirdRun ? 1_500 : 1))
        var secondRunID = ""
        func signal(_ text: String) -> Temporal.SignalWorkflowExecutionRequest {
            .init(
                namespace: "default", workflowExecution: .init(workflowID: name), signalName: text, input: input,
                requestID: text)
        }
        func reset() -> Temporal.ResetWorkflowExecutionRequest {
            .init(
                namespace: "default", workflowExecution: .init(workflowID: name, runID: firstRunID), reason: "scenario",
                workflowTaskFinishEventID: finishEventID, requestID: "reset")
        }
        var start = client.startRequest(name)
        // The first event, the signals and the state then have the same payload, which the store keeps once.
        (start.input, start.retryPolicy) = (input, .init(maximumAttempts: 2))
        script.call(start) { firstRunID = $0.runID }
        script.serveWorkflows { task in
            if task.workflowExecution?.runID == firstRunID { return decideInFirstRun(task.events, name) }
            let isSecondRun = task.events.start.continuedExecutionRunID == firstRunID
            return isSecondRun && hasThirdRun ? continueAfterSignal(task.events) : []
        }
        script.wait(for: "its child", asking: script.describe(name)) {
            $0.pendingChildren.first?.runID.isEmpty == false && $0.pendingWorkflowTask == nil
        }
        script.readHistory(of: name) { events in
            let completions = events.filter { $0.eventType == .workflowTaskCompleted }.map(\.eventID)
            finishEventID = (keepsChild ? completions.last : completions.first) ?? 0
        }
        script.call(signal("one"))
        script.wait(for: "its second run", asking: script.describe(name)) {
            secondRunID = $0.workflowExecutionInfo?.execution?.runID ?? ""
            return secondRunID != firstRunID
        }
        script.call(signal("two"))
        if hasThirdRun {
            script.wait(for: "its third run", asking: script.describe(name)) {
                $0.workflowExecutionInfo?.execution?.runID != secondRunID
            }
        }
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
            for case .workflowExecutionSignaledEventAttributes(let signal)? in events.map(\.attributes) {
                script.require(signal.input == input, "the signal '\(signal.signalName)' has another input")
            }
            let count = events.count(of: .childWorkflowExecutionStarted)
            script.require(count == (keepsChild ? 1 : 0), "the new run has \(count) children")
        }
        script.terminate(name)
        script.terminate("\(name)-child")
    }

    private static func decideInFirstRun(_ events: [Temporal.HistoryEvent], _ name: String)
        -> [Temporal.Command.Attributes]
    {
        guard events.has(.startChildWorkflowExecutionInitiated) else {
            return [
                .startChildWorkflowExecutionCommandAttributes(
                    .init(
                        workflowID: "\(name)-child", workflowType: .init(name: "scenario"),
                        taskQueue: .init(name: "\(name)-unserved"), parentClosePolicy: .abandon))
            ]
        }
        return continueAfterSignal(events)
    }

    private static func continueAfterSignal(_ events: [Temporal.HistoryEvent]) -> [Temporal.Command.Attributes] {
        events.has(.workflowExecutionSignaled) ? [.continueAsNewWorkflowExecutionCommandAttributes(.init())] : []
    }
}
