import RaftoralProtobuf
import RaftoralTransport

/// What an error tells programs besides its code and text: a `google.protobuf.Any`, sent within a `google.rpc.Status` in the
/// trailer `grpc-status-details-bin`.
package struct StatusDetails: Sendable {
    package let encoded: [UInt8]
    /// A second `Any`, or empty. Temporal's SDKs read only the first one.
    package private(set) var further: [UInt8] = []

    package init(encoded: [UInt8], further: [UInt8] = []) {
        self.encoded = encoded
        self.further = further
    }

    package static func reason(_ reason: ErrorReason, _ metadata: [(key: String, value: String)] = []) -> Self {
        Self(ErrorReason.typeName, reason.errorInfo(metadata: metadata))
    }

    package func adding(_ other: Self) -> Self { Self(encoded: encoded, further: other.encoded) }

    package var all: [[UInt8]] { further.isEmpty ? [encoded] : [encoded, further] }

    package init(_ type: String, _ message: [UInt8]) {
        var any = [UInt8]()
        any.appendField(AnyField.typeURL, ("type.googleapis.com/" + type).utf8)
        any.appendField(AnyField.value, message)
        encoded = any
    }

    /// What Temporal's server sends with every status of this code.
    package static func usual(for status: GRPCStatus) -> Self? {
        switch status.code {
        case .notFound: Self("temporal.api.errordetails.v1.NotFoundFailure", [])
        // A message that is too large is refused by its gRPC library, which knows no details.
        case .resourceExhausted where !status.message.hasPrefix("grpc: "): overloaded
        default: nil
        }
    }

    /// This failure has the scope SYSTEM and the cause SYSTEM_OVERLOADED.
    static let overloaded = exhausted(scope: 2, cause: 3)
    /// This failure has the scope NAMESPACE and the cause RPS_LIMIT.
    static let rateLimited = exhausted(scope: 1, cause: 1)

    private static func exhausted(scope: UInt64, cause: UInt64) -> Self {
        let failure = FieldWriter.encode {
            $0.varint(ExhaustedField.scope, scope)
            $0.varint(ExhaustedField.cause, cause)
        }
        return Self("temporal.api.errordetails.v1.ResourceExhaustedFailure", failure)
    }

    package static func namespaceNotFound(_ name: String) -> Self {
        var failure = [UInt8]()
        failure.appendField(NamespaceNotFoundField.namespace, name.utf8)
        return Self("temporal.api.errordetails.v1.NamespaceNotFoundFailure", failure)
    }

    func prepare(_ failure: GRPCStatus) -> PreparedFailure {
        var trailers = Metadata()
        trailers.add(UnaryCall.detailsName, bytes: status(failure))
        return PreparedFailure(failure, trailers: trailers)
    }

    func status(_ status: GRPCStatus) -> [UInt8] {
        var output = [UInt8]()
        output.appendField(StatusField.code, varint: UInt64(status.code.rawValue))
        output.appendField(
            StatusField.message,
            String(decoding: status.message.utf8.prefix(GRPCStatus.messageByteCountMax), as: UTF8.self).utf8)
        for detail in all { output.appendField(StatusField.details, detail) }
        return output
    }
}

extension UnaryCall {
    static var detailsName: String { "grpc-status-details-bin" }

    package func fail(_ status: GRPCStatus, details: StatusDetails?) {
        let details = details ?? (path.hasPrefix("/temporal.") ? .usual(for: status) : nil)
        if let details { _ = responseTrailers.add(Self.detailsName, bytes: details.status(status)) }
        fail(status)
    }
}
