import RaftoralClient
import RaftoralClusterClient
import RaftoralNode
import RaftoralProtobuf
import RaftoralTransport

extension RunningNode: MethodCaller {
    package func callMethod<Request: MethodRequest>(_ request: Request, kind: CallKind) async throws(WorkflowCallError)
        -> Request.Answer
    {
        try await call { node throws(GRPCStatus) in try await node.call(request) }
    }
}

extension ClusterNode: MethodCaller {
    package func callMethod<Request: MethodRequest>(_ request: Request, kind: CallKind) async throws(WorkflowCallError)
        -> Request.Answer
    {
        try await running.callMethod(request, kind: kind)
    }
}
