import RaftoralBase

/// The status codes of gRPC. Raw values are those of `grpc-status`.
public enum GRPCCode: UInt8, Error, Sendable, CaseIterable {
    case ok = 0
    case cancelled
    case unknown
    case invalidArgument
    case deadlineExceeded
    case notFound
    case alreadyExists
    case permissionDenied
    case resourceExhausted
    case failedPrecondition
    case aborted
    case outOfRange
    case unimplemented
    case internalError
    case unavailable
    case dataLoss
    case unauthenticated
}

/// How a call ended. Thrown and returned where a call can fail.
public struct GRPCStatus: Error, Equatable, Sendable, CustomStringConvertible {
    /// What this process knows of a failure beyond its code. It is not sent, and statuses that differ only in it are equal.
    package enum Cause: Sendable {
        case other
        /// The server was not reached, or the connection broke during the call.
        case connection
        /// The server accepted the connection, but TLS or HTTP/2 did not begin.
        case handshake
        /// Another node does not accept this one as a node.
        case refusal
        case unknownNamespace
        /// One workflow is busy, and no limit of the server is reached.
        case busyWorkflow
        /// The key of an object has as many waiting calls as its namespace allows.
        case backlogFull
        /// The id belongs to another request.
        case idInUse
        /// No node has a Swift workflow of the type.
        case unknownType
        /// The cluster has stopped for a planned switch to its standby.
        case standbySwitch
        /// The group does not own the namespace or the run now. Between nodes a `Detour` says so.
        case moved
    }

    public var code: GRPCCode
    package var cause = Cause.other
    /// For people; any Unicode text. Over the wire it is cut after `messageByteCountMax` bytes.
    public var message: String

    public init(code: GRPCCode, message: String = "") {
        self.code = code
        self.message = message
    }

    public init(_ code: GRPCCode, _ message: String = "") { self.init(code: code, message: message) }

    package init(unavailable cause: Cause, _ message: String) {
        self.init(code: .unavailable, message: message)
        self.cause = cause
    }

    public static func == (left: Self, right: Self) -> Bool { left.code == right.code && left.message == right.message }

    public static let ok = GRPCStatus(code: .ok)
    /// The message of a status on the wire. A longer one is cut.
    public static let messageByteCountMax = 4_000

    public var isOK: Bool { code == .ok }
    public var description: String { message.isEmpty ? "\(code)" : "\(code): \(message)" }
}

extension GRPCStatus {
    /// What an HTTP answer means that carries no `grpc-status` (gRPC, "HTTP to gRPC Status Code Mapping").
    init(httpStatus: Int) {
        let code: GRPCCode =
            switch httpStatus {
            case 400: .internalError
            case 401: .unauthenticated
            case 403: .permissionDenied
            case 404: .unimplemented
            case 429, 502, 503, 504: .unavailable
            default: .unknown
            }
        self.init(code: code, message: "the answer is HTTP \(httpStatus) without a gRPC status")
    }

    /// What the peer's RST_STREAM means (gRPC over HTTP/2, "Errors").
    init(resetBy error: HTTP2ErrorCode) {
        let code: GRPCCode =
            switch error {
            case .refusedStream: .unavailable
            case .cancel: .cancelled
            case .enhanceYourCalm: .resourceExhausted
            case .inadequateSecurity: .permissionDenied
            case .streamClosed, .http11Required: .unknown
            default: .internalError
            }
        self.init(code: code, message: "the peer reset the stream: \(error)")
    }
}
