import RaftoralMessages
import RaftoralProtobuf
import RaftoralTransport

/// What an error tells programs besides its code and text: a `google.protobuf.Any`, sent within a `google.rpc.Status` in the
/// trailer `grpc-status-details-bin`.
struct StatusDetails {
    let encoded: [UInt8]

    init(encoded: [UInt8]) { self.encoded = encoded }

    init(_ type: String, _ message: [UInt8]) {
        var any = ProtobufWriter()
        any.text(1, "type.googleapis.com/" + type)
        any.bytes(2, message)
        encoded = any.bytes
    }

    func status(_ status: GRPCStatus) -> [UInt8] {
        var writer = ProtobufWriter()
        writer.number(1, UInt64(status.code.rawValue))
        writer.text(2, String(status.message.prefix(GRPCStatus.messageByteCountMax)))
        writer.bytes(3, encoded)
        return writer.bytes
    }
}

extension UnaryCall {
    static var detailsName: String { "grpc-status-details-bin" }

    func fail(_ status: GRPCStatus, details: StatusDetails?) {
        if let details { _ = responseTrailers.add(Self.detailsName, bytes: details.status(status)) }
        fail(status)
    }
}
