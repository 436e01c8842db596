import RaftoralClusterClient
import RaftoralProtobuf
import RaftoralTransport

/// A client that can make any call that a node serves.
package protocol MethodCaller {
    func callMethod<Request: MethodRequest>(_ request: Request, kind: CallKind) async throws(WorkflowCallError)
        -> Request.Answer
}

extension WorkflowClient {
    package func send<Request: MethodRequest>(_ request: Request, kind: CallKind) async throws(WorkflowCallError)
        -> Request.Answer
    {
        guard let caller = self as? any MethodCaller else {
            throw .call(
                GRPCStatus(
                    code: .unimplemented, message: "\(Self.self) cannot make this call: use a node or a RaftoralClient")
            )
        }
        return try await caller.callMethod(request, kind: kind)
    }
}
