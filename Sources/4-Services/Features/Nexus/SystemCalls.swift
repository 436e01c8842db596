import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralRouter
import RaftoralTemporalMessages
import RaftoralTransport

/// Carries out the operations of `SystemEndpoint`, as calls in the namespace of their workflow. A call has the request id of its
/// operation, so a repeated attempt has no further effect.
struct SystemCalls {
    private typealias Request = Temporal.SignalWithStartWorkflowExecutionRequest

    weak var router: Router?

    func carry(_ attempt: NexusAttempt, in namespace: String) {
        attempt.take { task in
            guard let task, case .startOperation(let start)? = task.request.variant else { return }
            guard let router else { return attempt.finish(.upstreamTimeout) }
            do throws(GRPCStatus) {
                let timeout = Nanoseconds.milliseconds(UInt64(clamping: task.timeoutMilliseconds))
                let request = try Self.request(in: start, namespace, router)
                let hasObjects = !router.lacksObjects(namespace)
                let target = GroupTarget.shard(
                    namespace, hash: StableHash.workflow(request.workflowID, in: namespace, hasObjects: hasObjects))
                CallerSDK.find(of: start, in: namespace, router, timeout: timeout) { [weak router] found in
                    guard let router, case .success(let sdk) = found else { return attempt.finish(.upstreamTimeout) }
                    router.callGroup(target, request, timeout: timeout) {
                        attempt.finish(Self.outcome($0, isMarked: sdk.takesSystemPayloads))
                    }
                }
            } catch {
                attempt.finish(Self.outcome(.failure(error)))
            }
        }
    }

    /// Checks the request like one that comes over the wire.
    private static func request(in start: Temporal.StartOperationRequest, _ namespace: String, _ router: Router)
        throws(GRPCStatus) -> Request
    {
        let bytes = (try? Temporal.Payload(decoding: start.payload))?.data ?? []
        if let refusal = bytes.withUnsafeBytes({ router.requestCheck(Request.methodPath)?($0) }) {
            throw refusal.status
        }
        guard var request = try? Request(decoding: bytes) else {
            throw GRPCStatus(.invalidArgument, "the input is no request of \(SystemEndpoint.operation)")
        }
        guard request.namespace.isEmpty || request.namespace.isExactly(namespace) else {
            throw GRPCStatus(.invalidArgument, "the request names another namespace than '\(namespace)': leave it out")
        }
        guard request.requestID.isEmpty else {
            throw GRPCStatus(.invalidArgument, "RequestID should not be set on the request")
        }
        (request.namespace, request.requestID) = (namespace, start.requestID)
        request.searchAttributes?.dropServerNames()
        request.links += start.links.compactMap { $0.link?.encoded() }
        return request
    }

    private static func outcome(_ result: Result<Request.Answer, GRPCStatus>, isMarked: Bool = true) -> NexusOutcome {
        switch result {
        case .success(let answer):
            let type = "temporal.api.workflowservice.v1.\(SystemEndpoint.operation)Response"
            var payload = Temporal.Payload(
                metadata: [
                    "encoding": Array("binary/protobuf".utf8), "messageType": Array(type.utf8),
                ],
                data: answer.encoded())
            // SDKs keep a system payload from the user's codec.
            if isMarked { payload.metadata["__temporal_system_payload"] = Array("true".utf8) }
            return NexusOutcome(
                kind: .completed, content: payload.encoded(), links: answer.signalLink.map { [$0.encoded()] } ?? [])
        case .failure(let status):
            let type =
                switch status.code {
                case .invalidArgument, .failedPrecondition: "BAD_REQUEST"
                case .notFound: "NOT_FOUND"
                case .alreadyExists: "CONFLICT"
                default: "UNAVAILABLE"
                }
            return .handlerError(type: type, message: status.message)
        }
    }
}
