import RaftoralBase
import RaftoralCoreMessages
import RaftoralProtobuf
import RaftoralTransport

/// Typed calls to one node over one connection.
public final class NodeClient {
    public let target: HostPort
    private let channel: GRPCChannel
    private let executor: any LoopExecutor

    /// `name`: of which `target` is one address, if it is not a name itself.
    public convenience init(
        environment: Environment, limits: WireLimits, target: HostPort, name: HostPort? = nil, random: SeededRandom
    ) {
        self.init(
            GRPCChannel(environment, target: target, authority: name, receiver: nil, limits: limits, random: random),
            environment)
    }

    package init(_ channel: GRPCChannel, _ environment: Environment) {
        self.channel = channel
        target = channel.target
        executor = environment.executor
    }

    /// Nil `timeout`: waits as long as the node does. Fails with CANCELLED when the task is cancelled.
    public func call<Request: WireMessage, Response: WireMessage>(
        _ path: String, _ request: Request, _ response: Response.Type, timeout: Nanoseconds?
    ) async throws(GRPCStatus) -> Response {
        let result = await executor.outcome { completion in
            let sent = call(path, request, response, timeout: timeout) { result, _ in completion(result) }
            return { sent.cancel() }
        }
        return try result.get()
    }

    public func call<Request: WireMessage, Response: WireMessage>(
        _ path: String, _ request: Request, _ response: Response.Type, timeout: Nanoseconds?,
        completion: @escaping (Result<Response, GRPCStatus>) -> Void
    ) {
        call(path, request, response, timeout: timeout) { result, _ in completion(result) }
    }

    /// Tells besides whether the node may have received the request.
    @discardableResult
    func call<Request: WireMessage, Response: WireMessage>(
        _ path: String, _ request: Request, _ response: Response.Type, metadata: Metadata = Metadata(),
        timeout: Nanoseconds?, completion: @escaping (Result<Response, GRPCStatus>, _ wasSent: Bool) -> Void
    ) -> ClientCall {
        weak var sent: ClientCall?
        let call = channel.unary(path, request.encoded(), metadata: metadata, timeout: timeout) { result in
            let explained = result.mapError { $0.explained(by: sent) }
            completion(explained.flatMap(Self.decode), sent?.wasSent ?? true)
        }
        sent = call
        return call
    }

    public func close() { channel.close() }

    private static func decode<Response: WireMessage>(_ bytes: [UInt8]) -> Result<Response, GRPCStatus> {
        do throws(DecodingFailure) {
            return .success(try Response(decoding: bytes))
        } catch {
            return .failure(GRPCStatus(code: .internalError, message: "unreadable answer: \(error.description)"))
        }
    }
}

extension GRPCStatus {
    /// Returns the status with the cause that its details give. Only they tell a missing namespace from something that is missing
    /// in it, or a busy workflow from a busy server.
    package func explained(by call: ClientCall?) -> GRPCStatus {
        guard let details = call?.responseTrailers.bytes("grpc-status-details-bin").first else { return self }
        var status = self
        for detail in NumberedFields(details[...]).parts(StatusField.details) {
            let content = detail.bytes(AnyField.value)
            switch String(detail.text(AnyField.typeURL).split(separator: "/").last ?? "") {
            case "temporal.api.errordetails.v1.NamespaceNotFoundFailure": status.cause = .unknownNamespace
            // The field `cause` is `RESOURCE_EXHAUSTED_CAUSE_BUSY_WORKFLOW`.
            case "temporal.api.errordetails.v1.ResourceExhaustedFailure" where NumberedFields(content).number(1) == 5:
                status.cause = .busyWorkflow
            case ErrorReason.typeName:
                let reason = ErrorReason(errorInfo: content)
                if reason == .backlogFull { status.cause = .backlogFull }
                if reason == .idInUse { status.cause = .idInUse }
                if reason == .unknownType { status.cause = .unknownType }
                if reason == .standbySwitch { status.cause = .standbySwitch }
            default: continue
            }
        }
        return status
    }
}
