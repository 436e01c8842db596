import RaftoralBase
import RaftoralProtoJSON
import RaftoralRouter
import RaftoralTransport

/// A call over HTTP, as the router and the handlers see it. Its answer is JSON.
final class HTTPCall: ServiceCall {
    /// The deadline of a call over HTTP without the header `grpc-timeout`. Long polls end earlier.
    static let timeoutMillisecondsDefault: UInt64 = 70_000
    /// The latest deadline of a call over HTTP.
    static let timeoutMillisecondsMax: UInt64 = 3_600_000

    var onCancel: (() -> Void)?
    private(set) var isCancelled = false
    let deadline: Nanoseconds?
    var principal: [UInt8] = []
    private(set) var isRepeated = false

    private let exchange: HTTPExchange
    private let caller: Caller
    private let answerType: MessageType?
    private let transcoder: Transcoder
    private var timer: (any ScheduledTimer)?
    private var hasEnded = false
    /// Passes the request to the router. It stays as long as the call may have to run again.
    private var deliver: (() -> Void)?
    private var isPostponed = false

    init(
        _ exchange: HTTPExchange, of caller: Caller, answer: MessageType?, _ transcoder: Transcoder, _ clock: any Clock
    ) {
        self.exchange = exchange
        self.caller = caller
        self.transcoder = transcoder
        answerType = answer
        let timeout = min(
            exchange.timeout ?? .milliseconds(Self.timeoutMillisecondsDefault),
            .milliseconds(Self.timeoutMillisecondsMax))
        deadline = clock.now + timeout
        timer = clock.schedule(after: timeout) { [weak self] in
            let reason = "no answer within \(timeout / 1_000_000) ms; the header grpc-timeout sets another time"
            self?.giveUp(GRPCStatus(.deadlineExceeded, reason))
        }
        // The exchange keeps the call until its end.
        exchange.onCancel = { self.giveUp(GRPCStatus(.cancelled)) }
        exchange.onDismissal = { self.giveUp($0) }
    }

    var origin: Caller? { caller }
    var audited: AuditedCall? { exchange.audited }
    var trace: TraceContext? { TraceContext(caller.metadata) }
    var supportedFeatures: String { caller.metadata["supported-features"] ?? "" }
    var clientName: String { caller.metadata["client-name"] ?? "" }
    var obstacleToWaiting: GRPCStatus? { exchange.obstacleToWaiting }

    func begin(_ method: Method, request: [UInt8], in router: Router) {
        if method.isRepeatable { deliver = { [self] in router.receive(self, of: method, request: request) } }
        router.receive(self, of: method, request: request)
    }

    func forbidRepetition() { deliver = nil }

    func postpones(answerByteCount: Int) -> Bool {
        guard let deliver else { return isPostponed }
        isPostponed = exchange.postpones(answerByteCount: answerByteCount) { [self] in
            isPostponed = false
            isRepeated = true
            deliver()
        }
        if isPostponed { (self.deliver, onCancel) = (nil, nil) }
        return isPostponed
    }

    func respond(_ bytes: [UInt8]) {
        guard !hasEnded, !postpones(answerByteCount: bytes.count) else { return }
        exchange.record?.didSucceed(answer: bytes)
        guard let answerType else { return fail(.internalError, "the answer of \(caller.path) has no descriptor") }
        do throws(JSONFailure) {
            let body = try transcoder.json(answerType, message: bytes)
            end()
            exchange.respond(HTTPResponse(status: 200, fields: HTTPResponse.jsonFields, body: body))
        } catch {
            fail(.internalError, "the call was carried out, but its answer cannot be written as JSON: \(error)")
        }
    }

    func fail(_ status: GRPCStatus) { fail(status, details: nil) }

    func fail(_ status: GRPCStatus, details: StatusDetails?) {
        guard !hasEnded else { return }
        end()
        let details = details ?? (caller.path.hasPrefix("/temporal.") ? .usual(for: status) : nil)
        exchange.fail(status, details: details, transcoder)
    }

    private func giveUp(_ status: GRPCStatus) {
        guard !hasEnded else { return }
        isCancelled = true
        let notify = onCancel
        fail(status)
        notify?()
    }

    private func end() {
        hasEnded = true
        timer?.cancel()
        (onCancel, timer, deliver) = (nil, nil, nil)
    }
}

extension HTTPExchange {
    func fail(_ status: GRPCStatus, details: StatusDetails? = nil, _ transcoder: Transcoder) {
        var response = HTTPResponse(
            status: status.code.httpStatus, fields: HTTPResponse.jsonFields,
            body: transcoder.json(status, details: details?.all))
        if status.code == .unauthenticated { response.fields.append(("www-authenticate", "Bearer")) }
        respond(response, as: status.code)
    }
}

extension GRPCCode {
    /// As google/rpc/code.proto maps it.
    fileprivate var httpStatus: Int {
        switch self {
        case .ok: 200
        case .invalidArgument, .failedPrecondition, .outOfRange: 400
        case .unauthenticated: 401
        case .permissionDenied: 403
        case .notFound: 404
        case .alreadyExists, .aborted: 409
        case .resourceExhausted: 429
        case .cancelled: 499
        case .unknown, .internalError, .dataLoss: 500
        case .unimplemented: 501
        case .unavailable: 503
        case .deadlineExceeded: 504
        }
    }
}
