import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// An operator pauses a run, and changes its priority.
struct RunControlDrill: RunDrilling {
    let client: Exercise

    func play() async throws {
        let (run, bystander) = (try await started("controlled"), try await started("bystander"))
        run.note(
            .workflowTaskFailed(scheduledEventID: 2, cause: .workflowPauseRequestedBeforeTaskStarted, identity: server))
        let first = try await pause(run)
        try await client.send(first)
        try await client.expectRefusal(of: changed(first) { $0.requestID = "second" }, with: .failedPrecondition)
        try await client.expectRefusal(of: run.update("refused"), with: .failedPrecondition)
        let query = Temporal.QueryWorkflowRequest(
            namespace: namespace, execution: run.target, query: .init(queryType: "any"))
        try client.expect("a query in a pause", await client.send(query).queryRejected?.status, is: .paused)
        try await run.signalWithStart()
        try await run.cancel()
        try await checkPaused(run, first.reason)
        let end = try await unpause(run)
        try await client.expectRefusal(of: changed(end) { $0.requestID = "second" }, with: .failedPrecondition)
        // Late copies of both calls change nothing.
        try await client.send(first)
        try await run.work()
        let second = try await pause(run)
        try await client.send(end)
        try await checkPaused(run, second.reason)
        try await unpause(run)
        try await run.work()
        try await changePriority(of: run)
        try await pauseDuringTask(run)
        try await bystander.checkAll(.running)
    }

    @discardableResult
    private func pause(_ run: DrilledRun) async throws -> Temporal.PauseWorkflowExecutionRequest {
        let request = Temporal.PauseWorkflowExecutionRequest(
            namespace: namespace, workflowID: run.id, runID: run.target.runID, identity: draw.word(),
            reason: draw.word(), requestID: draw.word())
        try await client.send(request)
        run.note(
            .workflowExecutionPaused(identity: request.identity, reason: request.reason, requestID: request.requestID))
        return request
    }

    @discardableResult
    private func unpause(_ run: DrilledRun) async throws -> Temporal.UnpauseWorkflowExecutionRequest {
        let request = Temporal.UnpauseWorkflowExecutionRequest(
            namespace: namespace, workflowID: run.id, runID: run.target.runID, identity: draw.word(),
            reason: draw.word(), requestID: draw.word())
        try await client.send(request)
        run.note(
            .workflowExecutionUnpaused(identity: request.identity, reason: request.reason, requestID: request.requestID)
        )
        return request
    }

    private func checkPaused(_ run: DrilledRun, _ reason: String) async throws {
        var shown = run.request.searchAttributes ?? .init()
        shown.indexedFields["TemporalPauseInfo"] = json(
            "[\"Workflow:\(run.id)\",\"Reason:\(reason)\"]", type: "KeywordList")
        try await run.checkAll(.paused) { $0.workflowExecutionInfo?.searchAttributes = shown.encoded() }
    }

    /// The task cannot end the run.
    private func pauseDuringTask(_ run: DrilledRun) async throws {
        try await run.signal()
        try await run.poll()
        run.noteFailedTask(.unhandledCommand)
        try await pause(run)
        try await client.expectRefusal(
            of: run.completion([.completeWorkflowExecutionCommandAttributes(.init())]), with: .invalidArgument)
        try await run.expectTask(false)
        try await run.terminate()
        try await run.checkAll(.terminated)
    }

    /// Each path changes only its own field. The last change unsets all.
    private func changePriority(of run: DrilledRun) async throws {
        var model = Temporal.Priority()
        let parts = ["priority.priority_key", "priority.fairnessKey", "priority.fairness_weight"].shuffled(
            using: &client.random)
        var request = Temporal.UpdateWorkflowExecutionOptionsRequest(
            namespace: namespace, workflowExecution: run.target, identity: draw.word())
        for (index, path) in (["priority"] + parts + ["priority"]).enumerated() {
            var asked = Temporal.Priority(
                priorityKey: Int32(index + 1), fairnessKey: draw.word(), fairnessWeight: Float(index + 7))
            if index == 4 { asked = .init() }
            switch path {
            case "priority.priority_key": model.priorityKey = asked.priorityKey
            case "priority.fairnessKey": model.fairnessKey = asked.fairnessKey
            case "priority.fairness_weight": model.fairnessWeight = asked.fairnessWeight
            default: model = asked
            }
            request.workflowExecutionOptions = .init(priority: asked.encoded())
            request.updateMask = .init(paths: [path])
            run.request.priority = model.encoded()
            for _ in 1...2 {
                try client.expect(
                    path, await client.send(request).workflowExecutionOptions?.priority, is: model.encoded())
            }
            run.note(.workflowExecutionOptionsUpdated(identity: request.identity, priority: model.encoded()))
            try await run.checkAll(.running) { $0.pendingWorkflowTask = nil }
        }
        try await client.expectRefusals(
            of: request, [{ $0.updateMask = nil }, { $0.updateMask = .init(paths: ["memo"]) }])
    }
}
