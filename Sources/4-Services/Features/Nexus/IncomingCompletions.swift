import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralRouter
import RaftoralTransport
import RaftoralWorkflows

/// Takes the result of an operation from another group, or from a node that has got it over HTTP.
struct IncomingCompletions {
    let workflows: Workflows

    func serve(_ call: any ServiceCall, _ request: CompleteNexusOperationRequest) {
        if workflows.engine.endpoints.key != nil { return take(call, request) }
        // A new leader may not have applied the key yet, and the refusal of a token is final.
        workflows.read(for: call) { _ in take(call, request) }
    }

    private func take(_ call: any ServiceCall, _ request: CompleteNexusOperationRequest) {
        guard let reference = workflows.engine.endpoints.reference(in: request.token),
            let outcome = try? NexusOutcome(decoding: request.outcome)
        else { return call.fail(.invalidArgument, "the callback has no token of this cluster") }
        let name = workflows.engine.namespaces[number: reference.namespace]?.name ?? ""
        let response = CompleteNexusOperationResponse(callerNamespace: name)
        guard !request.onlyChecksToken else { return call.respond(response) }
        // The router continues with the next shard, or waits for the end of a split.
        guard workflows.engine.mayOwn(reference) else {
            return call.fail(.notFound, "the operation is not in this group")
        }
        let completion = ExecutionCommand.CompleteOperation(
            token: request.token, outcome: outcome, deliveryID: request.deliveryID)
        workflows.group.propose(.completeOperation(completion)) { call.respond(to: $0) { _ in response } }
    }
}

extension Router {
    /// Sends the result to the leader that has the operation. Returns what cancels the call.
    @discardableResult
    func complete(
        _ request: CompleteNexusOperationRequest, timeout: Nanoseconds, keepsTime: Bool,
        completion: @escaping (Result<CompleteNexusOperationResponse, GRPCStatus>) -> Void
    ) -> () -> Void {
        let caller = OperationReference(uncheckedToken: request.token) ?? OperationReference()
        return callGroup(
            .shardOfNumber(caller.namespace, hash: caller.workflowHash), request, timeout: timeout,
            keepsTime: keepsTime,
            searchesShards: caller.workflowHash == 0, completion: completion)
    }
}
