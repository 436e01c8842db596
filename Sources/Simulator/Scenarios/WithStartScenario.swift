import RaftoralTemporalMessages

/// Clients send 3 signals and 2 updates at once, each with a start of the same workflow. Then they repeat them all.
enum WithStartScenario {
    static let rule = "signals and updates with a start share one run, and count once"

    private static let signals = ["a", "b", "c"]
    private static let updates = ["x", "y"]

    static func write(_ script: Script) {
        let (name, client) = (script.name, script.client)
        var runIDs: [String] = []
        script.serveWorkflows { _ in [] }
        for round in 1...2 {
            script.run {
                for id in (signals + updates).shuffled(using: &client.random) {
                    client.after(client.random.draw(0...20)) {
                        (signals.contains(id) ? signal : update)(id, script) { runIDs.append($0) }
                    }
                }
            }
            script.wait(for: "the answers of round \(round)") { runIDs.count == round * (signals + updates).count }
        }
        script.run { script.require(Set(runIDs).count == 1, "they have gone to \(Set(runIDs).count) runs") }
        // The termination puts the signals into the history that have come during a workflow task.
        script.terminate(name)
        script.readHistory(of: name, runID: runIDs[0]) { events in
            let received = events.compactMap(\.signalName).sorted()
            script.require(received == signals, "the run has the signals \(received)")
            let count = events.count(of: .workflowExecutionUpdateCompleted)
            script.require(count == updates.count, "the run has completed \(count) updates")
        }
    }

    private static func signal(_ id: String, _ script: Script, completion: @escaping (_ runID: String) -> Void) {
        let start = script.client.startRequest(script.name)
        let request = Temporal.SignalWithStartWorkflowExecutionRequest(
            namespace: "default", workflowID: start.workflowID, workflowType: start.workflowType,
            taskQueue: start.taskQueue, workflowTaskTimeout: start.workflowTaskTimeout, requestID: id, signalName: id)
        script.client.send(request) { completion($0?.runID ?? "") }
    }

    private static func update(_ id: String, _ script: Script, completion: @escaping (_ runID: String) -> Void) {
        var start = script.client.startRequest(script.name)
        (start.requestID, start.workflowIDConflictPolicy) = (id, .useExisting)
        let asked = Temporal.UpdateWorkflowExecutionRequest(
            namespace: "default", workflowExecution: .init(workflowID: script.name),
            waitPolicy: .init(lifecycleStage: .completed),
            request: .init(meta: .init(updateID: id), input: Temporal.Input(name: id).encoded()))
        let request = Temporal.ExecuteMultiOperationRequest(
            namespace: "default",
            operations: [.init(operation: .startWorkflow(start)), .init(operation: .updateWorkflow(asked))])
        // The server refuses updates while the workflow task times out again and again.
        script.client.send(request, tolerating: .failedPrecondition, waitSeconds: 8) { answer in
            guard case .updateWorkflow(let updated)? = answer?.responses.last?.response, updated.stage == .completed
            else { return script.client.after(300) { update(id, script, completion: completion) } }
            script.require(updated.outcome == UpdateScenario.outcome(of: id), "update '\(id)' has another outcome")
            completion(updated.updateRef?.workflowExecution?.runID ?? "")
        }
    }
}
