import RaftoralBase
import RaftoralClient
import RaftoralClusterClient
import RaftoralCoreMessages
import RaftoralProtobuf
import RaftoralRuntime

extension WorkflowWorker: WorkflowClient {
    public var codec: (any PayloadCodec)? { cluster.codec }
    public var store: (any PayloadStore)? { cluster.store }
    private var client: NamespaceClient { cluster.namespace(configuration.namespace) }

    public func workflowResult(
        _ request: GetWorkflowResultRequest, timeout: Duration?
    ) async throws(WorkflowCallError) -> GetWorkflowResultResponse {
        try await client.workflowResult(request, timeout: timeout)
    }

    public func startWorkflow(
        _ request: StartWorkflowRequest
    ) async throws(WorkflowCallError) -> StartWorkflowResponse { try await client.startWorkflow(request) }

    public func describeWorkflow(
        _ request: DescribeWorkflowRequest
    ) async throws(WorkflowCallError) -> DescribeWorkflowResponse { try await client.describeWorkflow(request) }

    public func listWorkflows(
        _ request: ListWorkflowsRequest
    ) async throws(WorkflowCallError) -> ListWorkflowsResponse { try await client.listWorkflows(request) }

    public func terminateWorkflow(
        _ request: TerminateWorkflowRequest
    ) async throws(WorkflowCallError) -> TerminateWorkflowResponse { try await client.terminateWorkflow(request) }

    public func deleteWorkflow(
        _ request: DeleteWorkflowRequest
    ) async throws(WorkflowCallError) -> DeleteWorkflowResponse { try await client.deleteWorkflow(request) }

    public func signalWorkflow(
        _ request: SignalWorkflowRequest
    ) async throws(WorkflowCallError) -> SignalWorkflowResponse { try await client.signalWorkflow(request) }

    public func cancelWorkflow(
        _ request: CancelWorkflowRequest
    ) async throws(WorkflowCallError) -> CancelWorkflowResponse { try await client.cancelWorkflow(request) }

    public func workflowProgress(
        _ request: GetWorkflowProgressRequest
    ) async throws(WorkflowCallError) -> GetWorkflowProgressResponse { try await client.workflowProgress(request) }

    public func queryWorkflow(
        _ request: QueryWorkflowRequest
    ) async throws(WorkflowCallError) -> QueryWorkflowResponse { try await client.queryWorkflow(request) }

    public func updateWorkflow(
        _ request: UpdateWorkflowRequest
    ) async throws(WorkflowCallError) -> UpdateWorkflowResponse { try await client.updateWorkflow(request) }
}

extension WorkflowWorker: MethodCaller, NamespaceHolder {
    package var ownNamespace: String { configuration.namespace }

    package func callMethod<Request: MethodRequest>(_ request: Request, kind: CallKind) async throws(WorkflowCallError)
        -> Request.Answer
    {
        try await cluster.send(request, kind: kind)
    }
}
