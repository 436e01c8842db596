import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages
import RaftoralTransport

// The responses of Nexus over HTTP.
extension HTTPExchange {
    /// A worker chooses the type of a result, so the other fields keep browsers from running it. But Nexus callers take every
    /// `Content-*` header as a description of the result, so only a type that needs a security policy gets one.
    func answer(_ status: Int, _ fields: HTTPFields = [], _ content: NexusContent = .init(type: "", body: [])) {
        let usual = HTTPResponse.jsonFields.filter {
            content.isInert ? !$0.name.hasPrefix("content-") : $0.name != "content-type"
        }
        let type: HTTPFields = content.type.isEmpty ? [] : [("content-type", content.type)]
        if status < 300 { record?.didSucceed(answer: []) }
        respond(
            HTTPResponse(status: status, fields: usual + type + fields, body: content.body), as: Self.code(of: status))
    }

    private static func code(of status: Int) -> GRPCCode {
        switch status {
        case ..<300: .ok
        case 400: .invalidArgument
        case 401: .unauthenticated
        case 403: .permissionDenied
        case 404: .notFound
        case 408, 520: .deadlineExceeded
        case 409, 424: .aborted
        case 429: .resourceExhausted
        case 501: .unimplemented
        case 503: .unavailable
        default: .internalError
        }
    }

    func answer(_ outcome: NexusOutcome, isCancellation: Bool) {
        let links = NexusHeader.fields(ofEncoded: outcome.links)
        switch outcome.kind {
        case .completed where isCancellation: answer(202)
        case .completed: answer(200, links, NexusContent(payload: outcome.content))
        case .started: answer(201, links, Self.json(FlatJSON.object([("token", outcome.token), ("state", "running")])))
        default:
            let failure = try? Temporal.Failure(decoding: outcome.content)
            let cause = head[NexusHeader.failureSupport] == "true" ? [] : failure?.cause ?? []
            guard case .nexusHandlerFailureInfo(let info)? = failure?.failureInfo else {
                // SDKs wrap the error of an operation.
                var isWrapped = outcome.kind == .canceled
                if case .applicationFailureInfo(let info)? = failure?.failureInfo {
                    isWrapped = info.type == "OperationError"
                }
                var body = NexusFailureJSON(temporal: isWrapped && !cause.isEmpty ? cause : outcome.content)
                let status = outcome.kind == .retry || isCancellation ? 500 : 424
                if status == 424, head[NexusHeader.failureSupport] == "true" {
                    body = NexusFailureJSON(operationError: outcome.state, cause: body)
                }
                return answer(status, status == 424 ? [(NexusHeader.state, outcome.state)] : [], Self.json(body.json))
            }
            let retry: HTTPFields =
                info.retryBehavior == .unspecified
                ? [] : [(NexusHeader.retryable, "\(info.retryBehavior == .retryable)")]
            let body = NexusFailureJSON(temporal: cause.isEmpty ? outcome.content : cause).json
            answer(Self.status(of: info.type), retry, Self.json(body))
        }
    }

    /// - Parameter type: the type of a handler error.
    func fail(_ type: String, _ message: String) {
        let fields: HTTPFields = type == "UNAUTHENTICATED" ? [("www-authenticate", "Bearer")] : []
        answer(Self.status(of: type), fields, Self.json(NexusFailureJSON(handlerError: type, message).json))
    }

    func fail(_ status: GRPCStatus) {
        let type =
            switch status.code {
            case .invalidArgument, .failedPrecondition: "BAD_REQUEST"
            case .unauthenticated: "UNAUTHENTICATED"
            case .permissionDenied: "UNAUTHORIZED"
            case .notFound: "NOT_FOUND"
            case .resourceExhausted: "RESOURCE_EXHAUSTED"
            case .deadlineExceeded: "UPSTREAM_TIMEOUT"
            default: "UNAVAILABLE"
            }
        fail(type, status.message)
    }

    private static func status(of type: String) -> Int {
        NexusHeader.errorTypes.first { $0.type == type }?.status ?? 500
    }
    private static func json(_ body: [UInt8]) -> NexusContent { NexusContent(type: "application/json", body: body) }
}
