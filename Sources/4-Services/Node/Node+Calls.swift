import RaftoralBase
import RaftoralCluster
import RaftoralMessages
import RaftoralProtobuf
import RaftoralRouter
import RaftoralRuntime
import RaftoralTransport

/// What a client can ask of a node, from within its process. To be called on the node's loop. Bounds, statuses and
/// idempotency are those of the same calls over the wire; see docs/reference/wire.md.
extension Node {
    public func startWorkflow(_ request: StartWorkflowRequest) async throws(GRPCStatus) -> StartWorkflowResponse {
        try await call(request)
    }

    /// Waits until the run ends, `timeout` passes (`DEADLINE_EXCEEDED`), or the task is cancelled (`CANCELLED`).
    public func workflowResult(
        _ request: GetWorkflowResultRequest, timeout: Nanoseconds? = nil
    ) async throws(GRPCStatus) -> GetWorkflowResultResponse {
        try await waitingForRun { () throws(GRPCStatus) in
            try await call(request, timeout: timeout)
        }
    }

    public func describeWorkflow(
        _ request: DescribeWorkflowRequest
    ) async throws(GRPCStatus) -> DescribeWorkflowResponse {
        try await call(request)
    }

    public func listWorkflows(_ request: ListWorkflowsRequest) async throws(GRPCStatus) -> ListWorkflowsResponse {
        try await call(request)
    }

    public func terminateWorkflow(
        _ request: TerminateWorkflowRequest
    ) async throws(GRPCStatus) -> TerminateWorkflowResponse {
        try await call(request)
    }

    public func deleteWorkflow(
        _ request: DeleteWorkflowRequest
    ) async throws(GRPCStatus) -> DeleteWorkflowResponse {
        try await call(request)
    }

    public func signalWorkflow(_ request: SignalWorkflowRequest) async throws(GRPCStatus) -> SignalWorkflowResponse {
        try await call(request)
    }

    public func cancelWorkflow(_ request: CancelWorkflowRequest) async throws(GRPCStatus) -> CancelWorkflowResponse {
        try await call(request)
    }

    /// Waits as `workflowResult` does.
    public func workflowProgress(
        _ request: GetWorkflowProgressRequest
    ) async throws(GRPCStatus) -> GetWorkflowProgressResponse {
        try await waitingForRun { () throws(GRPCStatus) in
            try await call(request)
        }
    }

    public func queryWorkflow(_ request: QueryWorkflowRequest) async throws(GRPCStatus) -> QueryWorkflowResponse {
        try await call(request)
    }

    /// Waits as `workflowResult` does.
    public func updateWorkflow(_ request: UpdateWorkflowRequest) async throws(GRPCStatus) -> UpdateWorkflowResponse {
        // Only a wait with an id can follow its workflow to another group.
        var named = request
        if named.requestID.isEmpty { named.requestID = context.makeRunID() }
        return try await waitingForRun { [named] () throws(GRPCStatus) in
            try await call(named)
        }
    }

    public func put(_ request: PutRequest) async throws(GRPCStatus) -> PutResponse {
        try await call(request)
    }

    public func get(_ request: GetRequest) async throws(GRPCStatus) -> GetResponse {
        try await call(request)
    }

    public func compareAndSwap(
        _ request: CompareAndSwapRequest
    ) async throws(GRPCStatus) -> CompareAndSwapResponse {
        try await call(request)
    }

    public func delete(_ request: DeleteRequest) async throws(GRPCStatus) -> DeleteResponse {
        try await call(request)
    }

    /// Makes a backup of everything that was acknowledged before this call.
    public func beginBackup() async throws(GRPCStatus) -> BeginBackupResponse {
        try await call(BeginBackupRequest())
    }

    public func readBackup(_ request: ReadBackupRequest) async throws(GRPCStatus) -> ReadBackupResponse {
        try await call(request)
    }

    public func endBackup(_ request: EndBackupRequest) async throws(GRPCStatus) -> EndBackupResponse {
        try await call(request)
    }

    package func call<Request: MethodRequest>(_ request: Request, timeout: Nanoseconds? = nil) async throws(GRPCStatus)
        -> Request.Answer
    {
        if cluster.isRegrouping { await cluster.awaitRegrouping() }
        let (asked, start) = (cluster, context.clock.now)
        do throws(GRPCStatus) {
            return try await asked.router.call(request, trace: StepTracing.callerTrace, timeout: timeout)
        } catch {
            // Unlike a client over the wire, the program has no other node to ask while this one changes its group.
            guard asked.isRegrouping, error.code == .unavailable,
                Method.all.contains(where: { $0.path == Request.methodPath && $0.isRepeatable })
            else { throw error }
            await asked.awaitRegrouping()
            guard cluster !== asked else { throw error }
            return try await call(request, timeout: timeout.map { $0 - min($0, context.clock.now - start) })
        }
    }
}
