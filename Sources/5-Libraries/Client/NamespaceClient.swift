import RaftoralBase
import RaftoralClusterClient
import RaftoralCoreMessages
import RaftoralProtobuf

extension WorkflowClient {
    /// This client for the workflows of a namespace. Its handles and typed runs stay in that namespace.
    ///
    /// ```swift
    /// let order = try await cluster.namespace("shop").start(Order.self, cart, id: "order-17")
    /// ```
    ///
    /// The namespace has to exist (`raftoral namespace create`); calls fail with `NOT_FOUND` otherwise.
    public func namespace(_ name: String) -> NamespaceClient { NamespaceClient(name: name, client: self) }

    /// For the calls that `NamespaceClient` passes on as they are.
    var namespaceName: String { (self as? any NamespaceHolder)?.ownNamespace ?? defaultNamespace }
}

/// A client whose calls go to one namespace.
package protocol NamespaceHolder {
    var ownNamespace: String { get }
}

/// A client that names its namespace in every request that names none.
public struct NamespaceClient: WorkflowClient {
    public let name: String
    private let client: any WorkflowClient

    fileprivate init(name: String, client: any WorkflowClient) {
        self.name = name
        self.client = (client as? NamespaceClient)?.client ?? client
    }

    public var codec: (any PayloadCodec)? { client.codec }
    public var store: (any PayloadStore)? { client.store }

    private func named<Request>(_ request: Request, _ namespace: WritableKeyPath<Request, String>) -> Request {
        var request = request
        if request[keyPath: namespace].isEmpty { request[keyPath: namespace] = name }
        return request
    }

    public func workflowResult(
        _ request: GetWorkflowResultRequest, timeout: Duration?
    ) async throws(WorkflowCallError) -> GetWorkflowResultResponse {
        try await client.workflowResult(named(request, \.namespace), timeout: timeout)
    }

    public func startWorkflow(
        _ request: StartWorkflowRequest
    ) async throws(WorkflowCallError) -> StartWorkflowResponse {
        try await client.startWorkflow(named(request, \.namespace))
    }

    public func describeWorkflow(
        _ request: DescribeWorkflowRequest
    ) async throws(WorkflowCallError) -> DescribeWorkflowResponse {
        try await client.describeWorkflow(named(request, \.namespace))
    }

    public func terminateWorkflow(
        _ request: TerminateWorkflowRequest
    ) async throws(WorkflowCallError) -> TerminateWorkflowResponse {
        try await client.terminateWorkflow(named(request, \.namespace))
    }

    public func deleteWorkflow(
        _ request: DeleteWorkflowRequest
    ) async throws(WorkflowCallError) -> DeleteWorkflowResponse {
        try await client.deleteWorkflow(named(request, \.namespace))
    }

    public func signalWorkflow(
        _ request: SignalWorkflowRequest
    ) async throws(WorkflowCallError) -> SignalWorkflowResponse {
        try await client.signalWorkflow(named(request, \.namespace))
    }

    public func cancelWorkflow(
        _ request: CancelWorkflowRequest
    ) async throws(WorkflowCallError) -> CancelWorkflowResponse {
        try await client.cancelWorkflow(named(request, \.namespace))
    }

    public func queryWorkflow(
        _ request: QueryWorkflowRequest
    ) async throws(WorkflowCallError) -> QueryWorkflowResponse {
        try await client.queryWorkflow(named(request, \.namespace))
    }

    public func updateWorkflow(
        _ request: UpdateWorkflowRequest
    ) async throws(WorkflowCallError) -> UpdateWorkflowResponse {
        try await client.updateWorkflow(named(request, \.namespace))
    }

    public func listWorkflows(
        _ request: ListWorkflowsRequest
    ) async throws(WorkflowCallError) -> ListWorkflowsResponse {
        try await client.listWorkflows(named(request, \.namespace))
    }

    public func workflowProgress(
        _ request: GetWorkflowProgressRequest
    ) async throws(WorkflowCallError) -> GetWorkflowProgressResponse {
        try await client.workflowProgress(named(request, \.namespace))
    }
}

extension NamespaceClient: MethodCaller, NamespaceHolder {
    package var ownNamespace: String { name }

    package func callMethod<Request: MethodRequest>(_ request: Request, kind: CallKind) async throws(WorkflowCallError)
        -> Request.Answer
    {
        try await client.send(request, kind: kind)
    }
}
