import RaftoralTemporalMessages

// Updates: changes that a worker checks, carries out and answers. One that the worker does not accept leaves nothing.
extension Execution {
    /// Updates of one run that are in progress.
    static let openUpdateCountMax = 10
    /// Updates that one run receives in all.
    static let updateCountMax = 2_000
    /// Failed workflow tasks after which their update fails: an attempt in a sticky queue, and 3 more.
    private static let failedTaskCountMax: Int32 = 4

    /// Keeps the update until a worker has said what it thinks of it. The same id is the same update.
    func admit(
        _ asked: Temporal.UpdateWorkflowExecutionRequest, _ change: inout Change
    ) throws(ExecutionRejection) {
        var request = asked.request ?? Temporal.Request()
        request.links = request.links.without(linksOf: request.completionCallbacks, change.rules)
        let updateID = request.meta?.updateID ?? ""
        if let place = place(ofUpdate: updateID, change.rules), isRunning || state.updates[place].acceptedEventID > 0 {
            if !request.completionCallbacks.isEmpty { try attach(request, toUpdateAt: place, change) }
            return
        }
        try requireRoom(forUpdate: request)
        state.updates.append(
            WorkflowUpdate(
                updateID: updateID, admittedIndex: change.index, request: request,
                nexusContext: request.propagatedNexusSerializationContext))
        if isFunction || !change.rules.discardsTasksSafely { endBackoff(change) }
        if isFunction { return try accept(request, updateID, &change) }
        // A first task that is due has to stay, whatever becomes of the update.
        scheduleWorkflowTask(&change, isSpeculative: state.previousStartedEventID > 0)
    }

    /// Refuses a new update that the run cannot take.
    func requireRoom(forUpdate request: Temporal.Request) throws(ExecutionRejection) {
        guard isRunning else { throw .notFound("workflow execution already completed") }
        if isPaused { throw .precondition("Workflow is paused. Cannot update the workflow.") }
        if isTaskFailing {
            throw .notReady("Unable to perform workflow execution update due to Workflow Task in failed state.")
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
        let waiting = request.byteCount + waitingUpdateByteCount
        guard isFunction || waiting + history.slice(from: 1, through: 1).count <= Validation.answerByteCountMax else {
            throw .exhausted("updates of \(waiting) bytes do not fit into one workflow task: try again later")
        }
        if !request.completionCallbacks.isEmpty { try requireRoom(for: request.completionCallbacks) }
    }

    /// The open ones are the last ones.
    private func place(ofUpdate updateID: String, _ rules: Rules) -> Int? {
        state.updates.indices.last { rules.isSame(state.updates[$0].updateID, updateID) }
    }

    /// A run that has ended knows those that were completed.
    func knowsUpdate(_ updateID: String, _ rules: Rules) -> Bool {
        place(ofUpdate: updateID, rules).map { isRunning || state.updates[$0].completedEventID > 0 } ?? false
    }

    /// Those that come with a task that is out: it is handed out after all else that its entry does.
    func updates(with task: PendingWorkflowTask) -> [WorkflowUpdate] {
        let waiting = state.updates.filter { $0.request != nil && $0.admittedIndex <= task.startedIndex }
        guard let suspect = waiting.first(where: \.isSuspect) else { return waiting }
        // Those of a reset are in the history, so the worker sees them in any case.
        return waiting.filter { $0.admittedEventID > 0 } + [suspect]
    }

    /// Some have not been accepted yet.
    var hasWaitingUpdates: Bool { state.updates.contains { $0.request != nil } }

    var waitingUpdateByteCount: Int { state.updates.reduce(0) { $0 + ($1.request?.byteCount ?? 0) } }

    /// The task has failed in a way that may pass. True: that has happened so often that its updates may be the cause.
    ///
    /// Each new event makes the next attempt a first one, so in a busy run only the updates can keep count.
    func countFailure(of task: PendingWorkflowTask, _ change: borrowing Change) -> Bool {
        var isRepeated = isTaskFailing
        guard change.rules.abortsUpdates else { return isRepeated }
        for update in updates(with: task) where update.admittedEventID == 0 {
            guard let place = place(ofUpdate: update.updateID, change.rules) else { continue }
            state.updates[place].failedTaskCount += 1
            if state.updates[place].failedTaskCount >= Self.failedTaskCountMax { isRepeated = true }
        }
        return isRepeated
    }

    /// The task has broken. An update that came with it alone fails; several are tried one by one. False: there was none.
    func abortUpdates(of task: PendingWorkflowTask, _ change: inout Change) -> Bool {
        guard change.rules.abortsUpdates, !change.injectedBugs.keepsBreakingUpdates else { return false }
        let updateIDs = updates(with: task).filter { $0.admittedEventID == 0 }.map(\.updateID)
        for updateID in updateIDs {
            guard let place = place(ofUpdate: updateID, change.rules) else { continue }
            state.updates[place].isSuspect = true
            guard updateIDs.count == 1 else { continue }
            state.updates.remove(at: place)
            change.effects.append(.updateAborted(id.index, updateID: updateID))
        }
        return !updateIDs.isEmpty
    }

    func updateMessages(for task: PendingWorkflowTask) -> [Temporal.Message] {
        let unknown = updates(with: task).filter { update in
            update.admittedEventID == 0 && !task.deliveredUpdateIDs.contains { $0.isExactly(update.updateID) }
        }
        return unknown.map { update in
            Temporal.Message(
                id: update.updateID + "/request", protocolInstanceID: update.updateID,
                body: Temporal.AnyValue(
                    typeUrl: "type.googleapis.com/temporal.api.update.v1.Request",
                    value: update.request?.encoded() ?? []),
                sequencingID: .eventID(visibleEventCount - 1))
        }
    }

    // MARK: - Answers of workers

    func problem(in messages: [Temporal.Message], _ commands: [Temporal.Command], _ rules: Rules) -> CommandProblem? {
        func bad(_ reason: String) -> CommandProblem {
            CommandProblem(cause: .badUpdateWorkflowExecutionMessage, reason: reason)
        }
        var (accepted, answered) = (Set<Int>(), Set<Int>())
        for message in messages {
            guard let answer = UpdateAnswer(message) else { return bad("message '\(message.id)' cannot be read") }
            let id = message.protocolInstanceID
            let place = place(ofUpdate: id, rules) ?? -1
            let update = place < 0 ? nil : state.updates[place]
            // A second outcome would be stored, too.
            if rules.boundsState, answered.contains(place) { return bad("update '\(id)' has its outcome already") }
            switch answer {
            case .acceptance:
                guard update?.request != nil, accepted.insert(place).inserted else {
                    return bad("update '\(id)' does not wait to be accepted")
                }
                continue
            case .response(let response):
                let isOpen =
                    accepted.remove(place) != nil
                    || update.map { $0.request == nil && $0.completedEventID == 0 } ?? false
                guard isOpen else { return bad("update '\(id)' does not wait for its end") }
                if rules.boundsState, response.outcome.count > Validation.eventByteCountMax {
                    return bad("the outcome of update '\(id)' exceeds size limit.")
                }
            case .rejection:
                guard update?.request != nil, !rules.ordersUpdateAnswers || !accepted.contains(place) else {
                    return bad("update '\(id)' does not wait")
                }
            }
            answered.insert(place)
        }
        let named = commands.compactMap(\.messageID)
        guard !named.isEmpty else { return nil }
        let known = Set(messages.map(\.id))
        if let unknown = named.first(where: { !known.contains($0) }) { return bad("there is no message '\(unknown)'") }
        if rules.boundsState, Set(named).count < named.count { return bad("two commands name the same message") }
        return nil
    }

    func apply(_ message: Temporal.Message, _ change: inout Change) {
        guard let answer = UpdateAnswer(message),
            let place = place(ofUpdate: message.protocolInstanceID, change.rules)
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
                .workflowExecutionUpdateAcceptedEventAttributes(accepted), change, links: asked?.links ?? [])
            registerCallbacks(ofUpdateAt: place, change)
            state.updates[place].request = nil
        case .response(let response):
            state.updates[place].completedEventID = append(
                .workflowExecutionUpdateCompletedEventAttributes(
                    Temporal.WorkflowExecutionUpdateCompletedEventAttributes(
                        meta: response.meta, outcome: response.outcome,
                        acceptedEventID: state.updates[place].acceptedEventID)), change)
            triggerCallbacks(of: state.updates[place], change)
        case .rejection(let rejection): reject(place, rejection.failure, &change)
        }
    }

    private func reject(_ place: Int, _ failure: [UInt8], _ change: inout Change) {
        let update = state.updates.remove(at: place)
        // It has callbacks if it was accepted before a reset.
        triggerCallbacks(of: update, change)
        change.effects.append(.updateRejected(id.index, updateID: update.updateID, failure: failure))
    }

    /// Those that came with the task, and of which the worker says nothing.
    func reject(unanswered updateIDs: [String], _ change: inout Change) {
        guard !updateIDs.isEmpty else { return }
        let failure = Temporal.Failure(
            message:
                "Workflow Update is rejected because it wasn't processed by worker. Probably, Workflow Update is not supported by the worker.",
            source: "Server",
            failureInfo: .applicationFailureInfo(
                Temporal.ApplicationFailureInfo(type: "UnprocessedUpdate", nonRetryable: true)))
        for id in updateIDs {
            guard let place = place(ofUpdate: id, change.rules), state.updates[place].acceptedEventID == 0 else {
                continue
            }
            reject(place, failure.encoded(), &change)
        }
    }
}

extension ExecutionCommand.Start {
    /// Refuses an update that the new run could not take, before that run begins or ends another one.
    func requireRoomForUpdate(_ change: borrowing Change) throws(ExecutionRejection) {
        guard let asked = update?.request, change.rules.checksUpdateBeforeStart else { return }
        // The first event adds run ids, defaults and the types of search attributes to the request.
        let addedByteCount = 512 + 32 * (request.searchAttributes?.indexedFields.count ?? 0)
        let byteCount = request.encoded().count + addedByteCount + asked.encoded().count
        let room = function == nil ? Validation.answerByteCountMax : change.limits.historyByteCountPerRunMax
        guard byteCount <= room else {
            throw .invalid(
                "the start and the update of workflow '\(request.workflowID)' have \(byteCount) bytes together, and may "
                    + "have \(room): shorten their inputs")
        }
        if let reason = Validation.callbacks(request.completionCallbacks + asked.completionCallbacks) {
            throw .invalid(reason)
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
    /// The event that `stage` reads; 0: none.
    public func outcomeEventID(ofUpdate updateID: String, _ rules: Rules) -> Int64 {
        place(ofUpdate: updateID, rules).map { state.updates[$0].completedEventID } ?? 0
    }

    public func stage(ofUpdate updateID: String, _ rules: Rules) -> UpdateStage {
        guard let update = place(ofUpdate: updateID, rules).map({ state.updates[$0] }) else { return .unknown }
        if update.completedEventID > 0 {
            guard history.has(update.completedEventID),
                case .workflowExecutionUpdateCompletedEventAttributes(let end)? =
                    history.event(update.completedEventID)?.attributes
            else { return .unknown }
            return .completed(end.outcome)
        }
        if isRunning { return update.acceptedEventID > 0 ? .accepted : .admitted }
        guard update.acceptedEventID > 0 else { return .unseen }
        return .completed(Temporal.Outcome(value: .failure(Temporal.Failure.ofAbandonedUpdate.encoded())).encoded())
    }

    /// Names the Nexus operation that has asked for the update, so that SDKs can decode its outcome.
    package func nexusContext(ofUpdate updateID: String, _ rules: Rules) -> [UInt8] {
        place(ofUpdate: updateID, rules).map { state.updates[$0].nexusContext } ?? []
    }
}

extension Temporal.Failure {
    /// The run has ended after it has accepted the update.
    static var ofAbandonedUpdate: Self {
        Self(
            message: "Workflow Update failed because the Workflow completed before the Update completed.",
            source: "Server",
            failureInfo: .applicationFailureInfo(
                Temporal.ApplicationFailureInfo(type: "AcceptedUpdateCompletedWorkflow", nonRetryable: true)))
    }
}

extension Temporal.Request {
    fileprivate var byteCount: Int { input.count + completionCallbacks.byteCount }
}

extension WorkflowUpdate {
    var byteCount: Int {
        attachedRequests.reduce(100 + (request?.byteCount ?? 0) + nexusContext.count) { $0 + 100 + $1.byteCount }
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
