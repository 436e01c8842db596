import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

// Both sides of the update protocol.
extension DrilledRun {
    typealias Update = Temporal.UpdateWorkflowExecutionRequest
    typealias Stage = Temporal.UpdateWorkflowExecutionLifecycleStage

    func update(_ updateID: String, until stage: Stage = .admitted) -> Update {
        let input = Temporal.Input(header: draw.header(), name: draw.word(), args: draw.payloads())
        let body = Temporal.Request(
            meta: .init(updateID: updateID, identity: draw.word()), input: input.encoded(), requestID: draw.word(),
            links: draw.links())
        return .init(
            namespace: namespace, workflowExecution: .init(workflowID: id), waitPolicy: .init(lifecycleStage: stage),
            request: body)
    }

    func response(to update: Update, _ stage: Stage, _ outcome: [UInt8] = [])
        -> Temporal.UpdateWorkflowExecutionResponse
    {
        .init(
            updateRef: .init(workflowExecution: execution, updateID: name(of: update)), outcome: outcome, stage: stage,
            link: link(.workflowExecutionUpdateAccepted, update.request?.requestID))
    }

    func admit(_ updateID: String) async throws -> Update {
        let update = update(updateID)
        try client.expect("update \(updateID)", await client.send(update), is: response(to: update, .admitted))
        return update
    }

    func poll(bringing updates: [Update]) async throws {
        try await poll()
        let messages = updates.map { update in
            changed(message("Request", update.request?.encoded() ?? [], update)) {
                $0.sequencingID = .eventID(task.startedEventID - 1)
            }
        }
        try client.expect("the messages for \(id)", task.messages, is: messages)
    }

    /// Also notes the event.
    func accept(_ update: Update) -> Temporal.Message {
        let (messageID, eventID) = (name(of: update) + "/request", task.startedEventID - 1)
        note(
            .workflowExecutionUpdateAccepted(
                protocolInstanceID: name(of: update), acceptedRequestMessageID: messageID,
                acceptedRequestSequencingEventID: eventID, acceptedRequest: update.request?.encoded() ?? []),
            links: update.request?.links ?? [])
        let body = Temporal.Acceptance(acceptedRequestMessageID: messageID, acceptedRequestSequencingEventID: eventID)
        return message("Acceptance", body.encoded(), update)
    }

    /// Also notes the event.
    func finish(_ update: Update, _ outcome: [UInt8], acceptedID: Int64) -> Temporal.Message {
        note(
            .workflowExecutionUpdateCompleted(meta: update.request?.meta, outcome: outcome, acceptedEventID: acceptedID)
        )
        return message("Response", Temporal.Response(meta: update.request?.meta, outcome: outcome).encoded(), update)
    }

    /// Accepts and completes the update in one task, and returns its outcome.
    @discardableResult
    func handle(_ update: Update) async throws -> [UInt8] {
        let outcome = Temporal.Outcome(value: client.pick(.success(draw.payloads()), .failure(failure()))).encoded()
        try await poll(bringing: [update])
        try await complete { $0.messages = [accept(update), finish(update, outcome, acceptedID: completedID + 1)] }
        return outcome
    }

    func message(_ type: String, _ body: [UInt8], _ update: Update) -> Temporal.Message {
        .init(
            id: "\(name(of: update))/\(type.lowercased())", protocolInstanceID: name(of: update),
            body: .init(typeUrl: "type.googleapis.com/temporal.api.update.v1." + type, value: body))
    }

    private func name(of update: Update) -> String { update.request?.meta?.updateID ?? "" }
}
