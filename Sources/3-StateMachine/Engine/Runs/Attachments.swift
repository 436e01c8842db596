import RaftoralEngineMessages
import RaftoralTemporalMessages

// `on_conflict_options`: a start that finds its workflow running leaves its request id, its callbacks or its links in that run.
extension Execution {
    /// Request ids that `on_conflict_options` attach to one run.
    static let attachedRequestCountMax = 2_000

    /// A repetition of such a start finds this run, also after its end.
    public func hasAttached(_ requestID: String) -> Bool {
        state.attachedRequests.contains { $0.requestID.isExactly(requestID) }
            || callbacks.all.contains { $0.isAttached && $0.requestID.isExactly(requestID) }
    }

    func attach(
        _ start: Temporal.StartWorkflowExecutionRequest, _ options: Temporal.OnConflictOptions, _ change: inout Change
    ) throws(ExecutionRejection) {
        if workflowTask.isProtected { throw .closing }
        let requestID = options.attachRequestID ? start.requestID : ""
        let callbacks = options.attachCompletionCallbacks ? start.completionCallbacks : []
        try self.callbacks.requireRoom(for: callbacks)
        if !requestID.isEmpty {
            guard state.attachedRequests.count < Self.attachedRequestCountMax else {
                throw .precondition(
                    "\(Self.attachedRequestCountMax) request ids are attached to workflow '\(request.workflowID)', which is all "
                        + "that a run may have: start without attach_request_id, or let the workflow continue as new")
            }
            state.attachedRequests.append(AttachedRequest(requestID: requestID))
        }
        self.callbacks.register(callbacks, requestID: requestID, isAttached: true, change)
        record(
            .workflowExecutionOptionsUpdated(attachedRequestID: requestID, attachedCompletionCallbacks: callbacks),
            links: options.attachLinks ? start.links.without(linksOf: callbacks, change.rules) : [], needsWorker: false,
            &change)
    }
}

extension ExecutionState {
    /// The event of an attachment has entered the history.
    mutating func didAttach(_ requestID: String, eventID: Int64) {
        guard !requestID.isEmpty else { return }
        if let index = attachedRequests.lastIndex(where: { $0.requestID.isExactly(requestID) }) {
            attachedRequests[index].eventID = eventID
        } else {
            attachedRequests.append(AttachedRequest(requestID: requestID, eventID: eventID))
        }
    }
}

extension [[UInt8]] {
    /// A Nexus handler sends the link to its caller in the request and in the callback. The event has it once.
    func without(linksOf callbacks: [Temporal.Callback], _ rules: Rules) -> Self {
        guard !callbacks.isEmpty, rules.fillsAllFields else { return self }
        return filter { link in !callbacks.contains { $0.links.contains(link) } }
    }
}
