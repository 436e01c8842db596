import RaftoralTransport
import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralRouter
import RaftoralTemporalMessages

// What handlers do differently in a cluster with several groups.

extension ShardKey {
    package init(task bytes: [UInt8], in namespace: String) {
        if let eviction = EvictionToken(bytes) {
            self = .hash(eviction.workflowHash)
        } else if let token = try? TaskToken(decoding: bytes) {
            // The token of a query has no run, and those from below protocol level 7 have no hash.
            self = token.run == 0 ? .hash(token.check) : token.workflowHash == 0 ? .unknown : .hash(token.workflowHash)
        } else {
            self = .hash(TemporalToken(bytes).map { StableHash.workflow($0.workflowID, in: namespace) } ?? 0)
        }
    }
}

extension Workflows {
    /// Only the shard of a run knows its request id. So where a split may come, a repeated start has to get the same workflow id.
    package func workflowID(of request: StartWorkflowRequest) -> String {
        guard request.workflowID.isEmpty else { return request.workflowID }
        guard !request.requestID.isEmpty, router?.isAmongGroups == true else {
            return "wf-" + node.makeRequestID()
        }
        return "wf-"
            + ["a", "b"].map { String(StableHash.workflow(request.requestID, in: $0) | 1 << 63, radix: 16) }.joined()
    }
}

extension TemporalService {
    /// Another group has another run at the token's index. Tokens from below protocol level 7 have no hash, but name an open task.
    func namespaceName(of run: Execution, _ token: TaskToken) -> String? {
        guard workflows.router?.isAmongGroups == true else { return run.namespaceName }
        let isMeant =
            token.workflowHash != 0
            ? run.workflowHash == token.workflowHash
            : run.workflowTask.pending.map { run.token(of: $0) } == token
                || run.activities.element(ofEvent: token.scheduledEventID).map { run.token(of: $0) } == token
        return isMeant && run.namespace?.isDeleted == false ? run.namespaceName : nil
    }

    func failWorkflowTask(
        _ call: any ServiceCall, _ refusal: RequestRefusal, _ request: Temporal.RespondWorkflowTaskFailedRequest,
        _ router: Router
    ) {
        guard router.allows(call, in: request.namespace) else { return call.fail(refusal.status) }
        guard router.isAmongGroups else { return failFirstAttempt(refusal.ending(call), request) }
        let passed = FailRefusedTaskRequest(namespace: request.namespaceName, request: request.encoded())
        let timeout = Nanoseconds.milliseconds(node.limits.node.proposalTimeoutMilliseconds)
        router.call(passed, timeout: timeout) { _ in call.fail(refusal.status) }
    }

    func failRefusedTask(_ call: any ServiceCall, _ passed: FailRefusedTaskRequest) {
        guard let request = try? Temporal.RespondWorkflowTaskFailedRequest(decoding: passed.request) else {
            return call.fail(.invalidArgument, "the request has no failure of a workflow task")
        }
        failFirstAttempt(call, request)
    }

    /// Without a workflow id the router asks the shards in turn, and each may have a run at the token's index.
    func codeOfForeignPageToken(for asked: Temporal.WorkflowExecution) -> GRPCCode {
        asked.workflowID.isEmpty && engine.namespaces[namespace]?.isSpread == true ? .notFound : .invalidArgument
    }
}
