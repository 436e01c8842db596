import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralOperatorMessages
import RaftoralTemporalMessages
import RaftoralTransport

// Updates and queries return what their handlers have made of their arguments, and calls meet the state that the client expects.
extension SampleClient {
    func exchangeMessages() async throws {
        let runID = try await begin(start("idle"))
        for _ in 0..<2 {
            try await update(draw.one(of: ["sample notes", "linger", "sample rejected", "sample failed"]), in: runID)
        }
        try await query(status: .running)
        let stranger = Effect.uuid(of: "x")
        var (cancel, terminate) = (cancellation(), termination())
        cancel.firstExecutionRunID = stranger
        terminate.firstExecutionRunID = stranger
        switch draw.number(1...3) {
        case 1: try await send(cancel, refusedWith: .notFound, because: "it names another chain")
        case 2: try await send(terminate, refusedWith: .notFound, because: "it names another chain")
        default:
            try await send(signalRequest("idle", to: stranger), refusedWith: .notFound, because: "it names another run")
        }
        try await query(status: try await end(runID))
        switch draw.number(1...4) {
        case 1: try await send(cancellation())
        case 2: try await send(termination(), refusedWith: .notFound, because: "its run has ended")
        case 3: try await send(updateRequest("idle"), refusedWith: .notFound, because: "its run has ended")
        default: try await send(signalRequest("idle"), refusedWith: .notFound, because: "its run has ended")
        }
    }

    private func updateRequest(_ orders: String) -> Temporal.UpdateWorkflowExecutionRequest {
        let input = Temporal.Input(
            header: draw.header(), name: draw.word(), args: Temporal.payloads(text: "- \(orders)"))
        return .init(
            namespace: defaultNamespace, workflowExecution: execution(),
            waitPolicy: .init(lifecycleStage: draw.one(of: [.accepted, .completed])),
            request: .init(meta: .init(updateID: tag(), identity: draw.word()), input: input.encoded()))
    }

    private func update(_ orders: String, in runID: String) async throws {
        let request = updateRequest(orders)
        let (update, began) = (request.request ?? .init(), outside.now)
        let id = update.meta?.updateID ?? ""
        let (expect, reference) = (
            expect(.responsesFollowState, "update \(id)"),
            Temporal.UpdateRef(workflowExecution: execution(runID), updateID: id)
        )
        let response = try await send(request, note(.update, id, mustAct: false))
        if isCalm, outside.now < began + .seconds(5) {
            expect.that(
                [.completed, request.waitPolicy?.lifecycleStage].contains(response.stage),
                else: "returns when it is \(response.stage)")
        }
        guard response.stage != .admitted else { throw LostTrack() }
        expect.equal("reference", response.updateRef, reference)
        let predicted = WorkflowCode.outcome(of: update).encoded()
        if response.stage == .completed {
            // The server fails an update whose workflow tasks keep failing.
            if !isCalm, case .failure(let bytes)? = try Temporal.Outcome(decoding: response.outcome).value,
                try Temporal.Failure(decoding: bytes).message != id
            {
                throw LostTrack()
            }
            expect.equal("outcome", response.outcome, predicted)
        }
        guard orders != "sample rejected" else { return }
        let poll = try await send(
            Temporal.PollWorkflowExecutionUpdateRequest(
                namespace: defaultNamespace, updateRef: reference, waitPolicy: .init(lifecycleStage: .completed)))
        // A node that stops, or changes its group, ends a poll without a stage, and the caller polls again.
        guard poll.stage != .unspecified || isCalm else { throw LostTrack() }
        guard poll.stage == .completed || response.stage == .completed else { throw LostTrack() }
        expect.equal("polled outcome", poll.outcome, predicted)
        if draw.chance(30) { expect.equal("outcome of its repetition", try await send(request).outcome, predicted) }
    }

    private func query(status: Temporal.WorkflowExecutionStatus) async throws {
        let query = Temporal.WorkflowQuery(
            queryType: draw.chance(80) ? "echo" : "unknown", queryArgs: draw.payloads(), header: draw.header())
        let condition: Temporal.QueryRejectCondition = draw.one(of: [
            .unspecified, .none, .notOpen, .notCompletedCleanly, .notCompletedCleanly,
        ])
        let request = Temporal.QueryWorkflowRequest(
            namespace: defaultNamespace, execution: execution(), query: query, queryRejectCondition: condition)
        let isRejected =
            status != .running && (condition == .notOpen || condition == .notCompletedCleanly && status != .completed)
        let expect = expect(.responsesFollowState, "with \(condition), a query")
        // The query then travels with a workflow task.
        if status == .running, draw.chance(50) { try await signal("idle") }
        guard isRejected || query.queryType == "echo" else {
            guard case .failure(let refusal) = try await attempt(request) else {
                return expect.that(false, else: "hides its failure")
            }
            if isCalm { expect.equal("error", refusal.message, WorkflowCode.unknownQuery) }
            return
        }
        let response = try await send(request)
        expect.equal("rejection", response.queryRejected?.status, isRejected ? status : nil)
        expect.equal("result", response.queryResult, isRejected ? [] : WorkflowCode.echo(of: query.encoded()))
    }

    func reset() async throws {
        var start = start("sample timers")
        start.workflowExecutionTimeout = draw.chance(30) ? .init(seconds: 1_000_000_000) : nil
        let runID = try await begin(start)
        for _ in 0..<2 {
            try await signal(draw.one(of: ["idle", "sample notes"]))
            try await update("idle", in: runID)
        }
        let points = try await history(of: runID).filter { $0.eventType == .workflowTaskCompleted }.map(\.eventID)
        if draw.chance(30) { try await end(runID) }
        let tag = tag()
        let request = Temporal.ResetWorkflowExecutionRequest(
            namespace: defaultNamespace, workflowExecution: execution(runID), reason: tag,
            workflowTaskFinishEventID: draw.one(of: points + [points.first ?? 0]), requestID: tag,
            resetReapplyType: draw.one(of: [.unspecified, .unspecified, .allEligible, .signal, .none]),
            resetReapplyExcludeTypes: draw.one(of: [[], [], [.signal], [.update], [.nexus]]))
        let newID = try await send(request, note(.reset, tag)).runID
        expect(.resetsFollowOptions, "the newest run").equal("id", try await describe()?.execution?.runID, newID)
    }
}
