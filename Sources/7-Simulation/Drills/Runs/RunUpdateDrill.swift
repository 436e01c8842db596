import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// Updates pass each stage, are rejected, outlive their run, and come with a start.
struct RunUpdateDrill: RunDrilling {
    let client: Exercise

    func play() async throws {
        let run = try await started("updated")
        try await run.work()
        try await reject(in: run)
        try await passStages(in: run)
        try await abandon(in: run)
        try await followChain()
        try await startAndUpdate()
    }

    private func poll(_ updateID: String, _ run: DrilledRun, until stage: DrilledRun.Stage = .unspecified)
        -> Temporal.PollWorkflowExecutionUpdateRequest
    {
        .init(
            namespace: namespace, updateRef: .init(workflowExecution: run.target, updateID: updateID),
            waitPolicy: .init(lifecycleStage: stage))
    }

    private func failureType(_ outcome: [UInt8]?) throws -> String? {
        guard case .failure(let bytes)? = try Temporal.Outcome(decoding: outcome ?? []).value,
            case .applicationFailureInfo(let info)? = try Temporal.Failure(decoding: bytes).failureInfo
        else { return nil }
        return info.type
    }

    /// An update that is rejected or ignored leaves no event, and its id stays free.
    private func reject(in run: DrilledRun) async throws {
        for isIgnored in [false, true] {
            let update = run.update("first", until: client.pick(.accepted, .completed))
            let answer = begin(update)
            try await run.poll(bringing: [update])
            // The caller's node now waits. One that met only the rejection would send the update again.
            try client.expect("the stage", await client.send(poll("first", run)).stage, is: .admitted)
            let rejection = run.message("Rejection", Temporal.Rejection(failure: failure("Unwanted")).encoded(), update)
            let response = try await run.complete { $0.messages = isIgnored ? [] : [rejection] }
            try client.expect("the answer to a discarded task", response, is: .init(resetHistoryEventID: 3))
            let found = try await answer()
            try client.expect("the stage of a rejection", found?.stage, is: .completed)
            try client.expect(
                "a rejection", failureType(found?.outcome), is: isIgnored ? "UnprocessedUpdate" : "Unwanted")
        }
        try client.expect("the events after rejections", await run.history().count, is: 4)
        try await client.expectRefusal(of: poll("first", run), with: .notFound)
    }

    private func passStages(in run: DrilledRun) async throws {
        let (first, second) = (try await run.admit("first"), try await run.admit("second"))
        let acceptance = begin(changed(first) { $0.waitPolicy?.lifecycleStage = .accepted })
        try client.expect("the stage", await client.send(poll("first", run)).stage, is: .admitted)
        try await run.poll(bringing: [first, second])
        let third = try await run.admit("third")
        // The commands decide the order.
        let messages = [run.accept(second), run.accept(first)]
        try await run.complete(messages.map { .protocolMessageCommandAttributes(.init(messageID: $0.id)) }) {
            $0.messages = messages.reversed()
        }
        let acceptedID = run.completedID + 2
        try client.expect("an accepted update", await acceptance(), is: run.response(to: first, .accepted))
        let (end, polled) = (
            begin(changed(first) { $0.waitPolicy = nil }), begin(poll("first", run, until: .completed))
        )
        try await run.poll(bringing: [third])
        let outcome = Temporal.Outcome(value: .success(draw.payloads())).encoded()
        try await run.complete {
            $0.messages = [run.accept(third), run.finish(first, outcome, acceptedID: acceptedID)]
        }
        let response = run.response(to: first, .completed, outcome)
        try client.expect("a completed update", await end(), is: response)
        try client.expect(
            "a polled update", await polled(),
            is: .init(outcome: outcome, stage: .completed, updateRef: response.updateRef)
        )
        try client.expect("a repeated update", await client.send(first), is: response)
        try client.expect("the stage", await client.send(poll("second", run)).stage, is: .accepted)
        try await run.checkAll(.running) { $0.pendingWorkflowTask = nil }
    }

    /// Two updates are accepted, and ten may be open.
    private func abandon(in run: DrilledRun) async throws {
        for number in 3...10 { _ = try await run.admit("open-\(number)") }
        try await client.expectRefusal(of: run.update("excess"), with: .resourceExhausted)
        let unseen = begin(run.update("open-3", until: .accepted), refusal: .notFound)
        let accepted = begin(poll("second", run, until: .completed))
        try await run.terminate()
        _ = try await unseen()
        try client.expect(
            "an abandoned update", failureType(await accepted()?.outcome), is: "AcceptedUpdateCompletedWorkflow")
        try client.expect("an update after the end", await client.send(run.update("first")).stage, is: .completed)
        try await client.expectRefusal(of: run.update("late"), with: .notFound)
    }

    /// A pending update moves to the next run, and one with a UUID does not act there again.
    private func followChain() async throws {
        let run = try await started("chain")
        let done = try await run.admit("01234567-89ab-4def-8123-456789abcdef")
        let outcome = try await run.handle(done)
        try await client.send(done)
        try await run.signal()
        try await run.poll()
        let pending = changed(run.update("pending", until: .completed)) { $0.firstExecutionRunID = run.runID }
        let answer = begin(pending)
        try await run.complete([
            .continueAsNewWorkflowExecutionCommandAttributes(.init(backoffStartInterval: .init(seconds: 90)))
        ])
        let next = try await run.successor()
        let later = try await next.handle(pending)
        try client.expect("an update that has moved", await answer(), is: next.response(to: pending, .completed, later))
        try client.expect(
            "an update of an earlier run", await client.send(done), is: run.response(to: done, .completed, outcome))
        try await next.check()
    }

    private func startAndUpdate() async throws {
        func both(_ start: RunRequest, _ update: DrilledRun.Update) -> Temporal.ExecuteMultiOperationRequest {
            .init(
                namespace: namespace,
                operations: [.init(operation: .startWorkflow(start)), .init(operation: .updateWorkflow(update))])
        }
        var run = DrilledRun("joint", client)
        for policy in [Temporal.WorkflowIdConflictPolicy.fail, .useExisting, .terminateExisting] {
            let (rival, isNew) = (DrilledRun(run.id, client), policy != .useExisting)
            rival.request.workflowIDConflictPolicy = policy
            let update = run.update("\(policy)", until: .completed)
            let answer = begin(both(rival.request, update))
            if isNew {
                rival.didStart(try await run.successor().runID)
                run = rival
            }
            let response = run.response(to: update, .completed, try await run.handle(update))
            try client.expect(
                "an update with \(policy)", await answer()?.responses.map(\.response),
                is: [.startWorkflow(run.startResponse(isNew: isNew)), .updateWorkflow(response)])
            rival.request.requestID = draw.word()
            try client.expect(
                "its repetition", await client.send(both(rival.request, update)).responses.last?.response,
                is: .updateWorkflow(response))
            try await run.checkStart()
        }
        let (start, update) = (DrilledRun(run.id, client).request, run.update("refused"))
        try await client.expectRefusal(of: both(start, update), with: .alreadyExists)
        try await client.expectRefusals(
            of: both(start, update),
            [
                { $0.operations.reverse() }, { $0 = both(changed(start) { $0.cronSchedule = "@daily" }, update) },
                { $0 = both(changed(start) { $0.workflowStartDelay = .init(seconds: 1) }, update) },
                { $0 = both(changed(start) { $0.workflowID = "other" }, update) },
                { $0 = both(start, changed(update) { $0.workflowExecution = run.execution }) },
                { $0 = both(start, changed(update) { $0.request?.input = [] }) },
            ])
        try await run.check()
    }
}
