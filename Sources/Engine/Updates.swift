import RaftoralBase
import RaftoralTemporalMessages

// Updates: changes that a worker checks, carries out and answers. One that the worker does not accept leaves nothing.
extension Execution {
    static let openUpdateCountMax = 10
    static let updateCountMax = 2_000

    /// Keeps the update until a worker has said what it thinks of it. The same id is the same update.
    func admit(
        _ asked: Temporal.UpdateWorkflowExecutionRequest, _ change: inout Change
    ) throws(ExecutionRejection) {
        let request = asked.request ?? Temporal.Request()
        let updateID = request.meta?.updateID ?? ""
        if state.updates.contains(where: { $0.updateID == updateID && (isRunning || $0.acceptedEventID > 0) }) {
            return
        }
        guard isRunning else { throw .notFound("workflow execution already completed") }
        if isTaskFailing {
            throw .precondition("Unable to perform workflow execution update due to Workflow Task in failed state.")
        }
        // Updates that a Swift workflow does not ask for must not keep out the one that it waits for.
        guard
            state.updates.count(where: { $0.completedEventID == 0 }) < Self.openUpdateCountMax
                || function?.waits(forUpdate: FunctionUpdate(request.encoded()).name) == true
        else {
            throw .exhausted(
                "limit on number of concurrent in-flight updates has been reached (\(Self.openUpdateCountMax))")
        }
        guard state.updates.count < Self.updateCountMax else {
            throw .precondition("limit on number of total updates has been reached (\(Self.updateCountMax))")
        }
        // The waiting updates travel with the first event, at least.
        let waiting = state.updates.reduce(request.input.count) { $0 + ($1.request?.input.count ?? 0) }
        guard isFunction || waiting + history.slice(from: 1, through: 1).count <= Validation.answerByteCountMax else {
            throw .exhausted("updates of \(waiting) bytes do not fit into one workflow task: try again later")
        }
        state.updates.append(WorkflowUpdate(updateID: updateID, admittedIndex: change.index, request: request))
        endBackoff(change)
        if isFunction { return try accept(request, updateID, &change) }
        // The first task has to stay, whatever becomes of the update.
        scheduleWorkflowTask(&change, isSpeculative: state.previousStartedEventID > 0)
    }

    /// A run that has ended knows those that were completed.
    func knowsUpdate(_ updateID: String) -> Bool {
        state.updates.contains { $0.updateID == updateID && (isRunning || $0.completedEventID > 0) }
    }

    /// Those that come with a task which is handed out by the entry `index`: it is handed out after all else that the entry does.
    func updates(through index: LogIndex) -> some Sequence<WorkflowUpdate> {
        state.updates.lazy.filter { $0.request != nil && $0.admittedIndex <= index }
    }

    func hasUpdates(after index: LogIndex) -> Bool {
        state.updates.contains { $0.request != nil && $0.admittedIndex > index }
    }

    func updateMessages(for task: PendingWorkflowTask) -> [Temporal.Message] {
        updates(through: task.startedIndex).filter { $0.admittedEventID == 0 }.map { update in
            Temporal.Message(
                id: update.updateID + "/request", protocolInstanceID: update.updateID,
                body: Temporal.AnyValue(
                    typeUrl: "type.googleapis.com/temporal.api.update.v1.Request",
                    value: update.request?.encoded() ?? []),
                sequencingID: .eventID(visibleEventCount - 1))
        }
    }

    // MARK: - Answers of workers

    func problem(in messages: [Temporal.Message], _ commands: [Temporal.Command]) -> CommandProblem? {
        func bad(_ reason: String) -> CommandProblem {
            CommandProblem(cause: .badUpdateWorkflowExecutionMessage, reason: reason)
        }
        var accepted: Set<String> = []
        for message in messages {
            guard let answer = UpdateAnswer(message) else { return bad("message '\(message.id)' cannot be read") }
            let id = message.protocolInstanceID
            let update = state.updates.first { $0.updateID == id }
            switch answer {
            case .acceptance:
                guard update?.request != nil, accepted.insert(id).inserted else {
                    return bad("update '\(id)' does not wait to be accepted")
                }
            case .response:
                let isOpen =
                    accepted.remove(id) != nil || update.map { $0.request == nil && $0.completedEventID == 0 } ?? false
                guard isOpen else { return bad("update '\(id)' does not wait for its end") }
            case .rejection: guard update?.request != nil else { return bad("update '\(id)' does not wait") }
            }
        }
        for command in commands {
            guard case .protocolMessageCommandAttributes(let named) = command.attributes else { continue }
            guard messages.contains(where: { $0.id == named.messageID }) else {
                return bad("there is no message '\(named.messageID)'")
            }
        }
        return nil
    }

    func apply(_ message: Temporal.Message, _ change: inout Change) {
        guard let answer = UpdateAnswer(message),
            let place = state.updates.firstIndex(where: { $0.updateID == message.protocolInstanceID })
        else { return }
        // A run that has ended takes no more events.
        guard isRunning || answer.isRejection else { return }
        switch answer {
        case .acceptance(let acceptance):
            // After a reset the history has the request already.
            let asked = state.updates[place].admittedEventID > 0 ? nil : state.updates[place].request
            let accepted = Temporal.WorkflowExecutionUpdateAcceptedEventAttributes(
                protocolInstanceID: message.protocolInstanceID,
                acceptedRequestMessageID: acceptance.acceptedRequestMessageID,
                acceptedRequestSequencingEventID: acceptance.acceptedRequestSequencingEventID,
                acceptedRequest: asked?.encoded() ?? [])
            state.updates[place].acceptedEventID = append(
                .workflowExecutionUpdateAcceptedEventAttributes(accepted), change)
            state.updates[place].request = nil
        case .response(let response):
            state.updates[place].completedEventID = append(
                .workflowExecutionUpdateCompletedEventAttributes(
                    Temporal.WorkflowExecutionUpdateCompletedEventAttributes(
                        meta: response.meta, outcome: response.outcome,
                        acceptedEventID: state.updates[place].acceptedEventID)), change)
        case .rejection(let rejection): reject(place, rejection.failure, &change)
        }
    }

    private func reject(_ place: Int, _ failure: [UInt8], _ change: inout Change) {
        let update = state.updates.remove(at: place)
        change.effects.append(.updateRejected(id.index, updateID: update.updateID, failure: failure))
    }

    /// Those that came with the task, and of which the worker says nothing.
    func reject(unanswered updateIDs: [String], _ change: inout Change) {
        let failure = Temporal.Failure(
            message:
                "Workflow Update is rejected because it wasn't processed by worker. Probably, Workflow Update is not supported by the worker.",
            source: "Server",
            failureInfo: .applicationFailureInfo(
                Temporal.ApplicationFailureInfo(type: "UnprocessedUpdate", nonRetryable: true)))
        for id in updateIDs {
            guard let place = state.updates.firstIndex(where: { $0.updateID == id && $0.acceptedEventID == 0 }) else {
                continue
            }
            reject(place, failure.encoded(), &change)
        }
    }
}

// MARK: - What callers hear

/// How far an update has come.
public enum UpdateStage: Equatable, Sendable {
    case admitted
    case accepted
    /// `temporal.api.update.v1.Outcome`
    case completed([UInt8])
    /// The run has ended before a worker has seen the update.
    case unseen
    /// There is no such update: it was rejected, or never came.
    case unknown
}

extension Execution {
    public func stage(ofUpdate updateID: String) -> UpdateStage {
        guard let update = state.updates.first(where: { $0.updateID == updateID }) else { return .unknown }
        if update.completedEventID > 0 {
            guard
                case .workflowExecutionUpdateCompletedEventAttributes(let end)? =
                    history.event(update.completedEventID)?.attributes
            else { return .unknown }
            return .completed(end.outcome)
        }
        if isRunning { return update.acceptedEventID > 0 ? .accepted : .admitted }
        guard update.acceptedEventID > 0 else { return .unseen }
        let failure = Temporal.Failure(
            message: "Workflow Update failed because the Workflow completed before the Update completed.",
            source: "Server",
            failureInfo: .applicationFailureInfo(
                Temporal.ApplicationFailureInfo(type: "AcceptedUpdateCompletedWorkflow", nonRetryable: true)))
        return .completed(Temporal.Outcome(value: .failure(failure.encoded())).encoded())
    }
}

/// What a worker says of an update.
enum UpdateAnswer {
    case acceptance(Temporal.Acceptance)
    case response(Temporal.Response)
    case rejection(Temporal.Rejection)

    init?(_ message: Temporal.Message) {
        guard let body = message.body else { return nil }
        let type = body.typeUrl.split(separator: "/").last ?? ""
        switch type {
        case "temporal.api.update.v1.Acceptance":
            guard let acceptance = try? Temporal.Acceptance(decoding: body.value) else { return nil }
            self = .acceptance(acceptance)
        case "temporal.api.update.v1.Response":
            guard let response = try? Temporal.Response(decoding: body.value) else { return nil }
            self = .response(response)
        case "temporal.api.update.v1.Rejection":
            guard let rejection = try? Temporal.Rejection(decoding: body.value) else { return nil }
            self = .rejection(rejection)
        default: return nil
        }
    }

    var isRejection: Bool { if case .rejection = self { true } else { false } }
}
