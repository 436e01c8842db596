import RaftoralCNGHTTP2
import RaftoralBase

/// What unary and streaming calls have in common at the server. Confined to the loop's thread.
public class ServerCall: HTTP2Stream {
    let route: Route
    private let captured: CapturedMetadata
    private let requestEncoding: MessageEncoding
    private let acceptsGzip: Bool
    private var isAnswerEncoded = false
    final private(set) var answer = ServerAnswer.nothing
    final private var status = GRPCStatus.ok
    final let startTime: Nanoseconds
    /// Of a unary call with a large request or answer.
    final var reservation: Reservation?

    /// When the caller stops waiting, by the server's clock.
    public final let deadline: Nanoseconds?
    public final let remoteAddress: HostPort
    /// The caller reset the call or is gone, or the deadline has passed: an answer has no effect any more.
    public final private(set) var isCancelled = false
    /// Called once when that happens before the call has been answered. A handler that sets it late looks at
    /// `isCancelled` first.
    public final var onCancel: (() -> Void)?
    /// Whether answers are compressed, for callers that understand it. Looked at for each message; what it is when the
    /// answer begins decides whether any can be.
    public final var compression = MessageCompression.inKind
    /// The last message that was handed over came compressed.
    public final internal(set) var isRequestCompressed = false
    /// Sent before the first message.
    public final var responseMetadata = Metadata()
    /// Sent with the status.
    public final var responseTrailers = Metadata()
    public final private(set) lazy var metadata = captured.decoded()
    /// Nil once the call has ended.
    package final var record: (any CallRecord)?
    /// The authenticated caller as histories record it. The router sets it.
    package final var principal: [UInt8] = []
    /// A long poll gets this instead of `UNAVAILABLE` when the server shuts down.
    package final var emptyAnswer: [UInt8]?

    public final var path: String { route.path }
    package final var need: RoutePolicy.Need { route.policy.need }
    package final var authorization: Authorization? { captured.authorization }

    /// The first text of this name in `metadata`, without decoding the other fields. It does not find `authorization`.
    package final func header(_ name: StaticString) -> String? { captured.firstText(name) }

    package final var caller: Caller {
        let identity = withConnection { ($0.transport as? TLSConnection)?.identity } ?? nil
        return Caller(of: route, identity: identity ?? TLSIdentity(), captured: captured, remoteAddress: remoteAddress)
    }

    init(_ headers: UnsafePointer<RequestHeaders>, route: Route, connection: ServerConnection) {
        self.route = route
        captured = headers.pointee.metadata
        requestEncoding = headers.pointee.encoding
        acceptsGzip = headers.pointee.acceptsGzip
        remoteAddress = connection.remoteAddress
        startTime = connection.context.clock.now
        route.metrics.startedCount += 1
        if case .after(let timeout) = headers.pointee.timeout {
            let (sum, overflow) = startTime.addingReportingOverflow(timeout)
            deadline = overflow ? nil : sum
        } else {
            deadline = nil
        }
        super.init(context: connection.context)
        reader.acceptsGzip = requestEncoding == .gzip
        if let byteCountMax = route.policy.requestByteCountMax { reader.messageByteCountMax = byteCountMax }
    }

    /// Why this call should not begin a long wait; nil when it may. Waits leave a part of the connection's memory for
    /// calls to those that would end them.
    package final var obstacleToWaiting: GRPCStatus? {
        withConnection { $0.hasRoomForWaiting ? nil : $0.tooManyCalls } ?? nil
    }

    package final var isCongested: Bool {
        (withConnection(\.heldOutputByteCount) ?? 0) >= context.limits.unreadAnswerByteCountMax
    }

    // MARK: Answering

    /// Sends the headers if that has not happened yet; false when the call is over.
    final func begin() -> Bool {
        switch answer.send() {
        case .ignore: return false
        case .queue: return true
        case .beginAndQueue: break
        }
        return withConnection { connection in
            var provider = dataProvider()
            isAnswerEncoded = acceptsGzip && isCompressing
            let usual = isAnswerEncoded ? GRPCHeaders.gzipResponse : GRPCHeaders.response
            if responseMetadata.isEmpty {
                nghttp2_submit_response(connection.session, streamID, usual.start, usual.count, &provider)
            } else {
                var fields = HeaderFields()
                fields.add(usual)
                fields.add(responseMetadata)
                fields.withFields { _ = nghttp2_submit_response(connection.session, streamID, $0, $1, &provider) }
            }
            connection.flushLater()
            return true
        } ?? false
    }

    private var isCompressing: Bool {
        switch compression {
        case .never: false
        case .inKind: requestEncoding == .gzip
        case .always: true
        }
    }

    final func queue(_ message: [UInt8]) {
        let packed = isAnswerEncoded ? message.withUnsafeBytes { compressed($0) } : nil
        outbox.append(message: packed ?? message, isCompressed: packed != nil)
    }

    final func queue(_ message: UnsafeRawBufferPointer) {
        if isAnswerEncoded, let packed = compressed(message) {
            outbox.append(message: packed, isCompressed: true)
        } else {
            outbox.append(message: message)
        }
    }

    /// Nil: it goes as it is.
    private final func compressed(_ message: UnsafeRawBufferPointer) -> [UInt8]? {
        switch compression {
        case .never: return nil
        case .always: return context.deflater.deflate(message)
        case .inKind:
            guard message.count >= context.limits.compressedByteCountMin,
                context.deflater.admit(message.count, turn: context.turnNumber),
                let packed = context.deflater.deflate(message), packed.count < message.count
            else { return nil }
            return packed
        }
    }

    /// Whether `byteCount` more may be sent. If not, the call has failed.
    final func admit(messageByteCount byteCount: Int) -> Bool {
        let limits = context.limits
        let byteCountMax = route.policy.answerByteCountMax ?? limits.messageByteCountMax
        if byteCount > byteCountMax {
            conclude(GRPCStatus(.resourceExhausted, "the answer has \(byteCount) bytes, more than \(byteCountMax)"))
            return false
        }
        if outbox.byteCount + byteCount > limits.streamOutputByteCountMax || !hasCapacityForOutput(byteCount) {
            context.counters.unreadOutputCount += 1
            outbox.removeAll()
            conclude(GRPCStatus(.resourceExhausted, "the caller does not read its answers fast enough"))
            return false
        }
        return true
    }

    private final func hasCapacityForOutput(_ byteCount: Int) -> Bool {
        context.hasRoomForOutput(ofConnection: (withConnection(\.heldOutputByteCount) ?? 0) + byteCount)
    }

    override final var isAnswered: Bool { answer == .ended }

    /// The status goes out after the messages that wait; nothing can be added.
    final func conclude(_ status: GRPCStatus, prepared: PreparedFailure? = nil) {
        if status.code == .unavailable, let emptyAnswer, answer == .nothing,
            (connection as? ServerConnection)?.isServerDraining == true,
            begin()
        {
            queue(emptyAnswer)
            return conclude(.ok)
        }
        let action = answer.finish()
        guard action != .ignore else { return }
        self.status = status
        if record != nil { record.take()?.end(status.code) }
        route.metrics.ended(status.code, after: context.clock.now - startTime, isTimed: route.isUnary)
        switch action {
        case .trailersOnly: submitTrailersOnly(prepared)
        case .trailers: end(with: .trailers)
        case .ignore: break
        }
        if reservation != nil { reservation.take()?.end() }
        stopReceiving()
        countOutput()
        if deadline != nil, outbox.byteCount == 0 {
            distantDeadline = nil
            context.timers.remove(self)
        }
        onCancel = nil
    }

    private final func submitTrailersOnly(_ prepared: PreparedFailure?) {
        guard let connection else { return }
        let fields = prepared?.fields ?? GRPCHeaders.trailersOnly(status, responseMetadata, responseTrailers)
        GRPCHeaders.submit(trailersOnly: fields, to: connection, streamID, isPeerDone: isPeerDone)
    }

    override final func submitTrailers() {
        _ = withConnection {
            GRPCHeaders.submitTrailers(status, responseTrailers, to: $0, streamID, isPeerDone: isPeerDone)
        }
    }

    // MARK: Failing

    final func status(for failure: MessageReader.Failure) -> GRPCStatus {
        switch failure {
        case .compressed where requestEncoding == .unknown:
            GRPCStatus(
                .unimplemented, "messages with this grpc-encoding are not supported: use \(MessageEncoding.accepted)")
        case .compressed:
            GRPCStatus(.internalError, "a message is flagged as compressed, but grpc-encoding is not set")
        case .unknownFlag(let flag):
            GRPCStatus(.internalError, "a message begins with the unknown flag \(flag)")
        case .tooLarge, .notGzip, .inflatesTooLarge, .noMemory:
            failure.status(byteCountMax: reader.messageByteCountMax)
        }
    }

    final func failOverloaded() {
        conclude(GRPCStatus(.resourceExhausted, "too many received bytes wait for their handlers"))
    }

    /// The handler is notified, once, and only when it still had something to say.
    final func cancel(_ status: GRPCStatus, prepared: PreparedFailure? = nil) {
        guard answer != .ended else { return }
        isCancelled = true
        let notify = onCancel
        outbox.removeAll()
        conclude(status, prepared: prepared)
        notify?()
    }

    override final func timerFired() {
        if answer == .ended {
            // Answered, but the caller has not taken the answer in time.
            reset(.cancel)
        } else {
            cancel(GRPCStatus(.deadlineExceeded, "the deadline passed before the answer"))
        }
    }

    override final func ended(_ closure: Closure) {
        cancel(GRPCStatus(.cancelled))
        finished()
    }

    /// The stream is gone: what refers to the handler can go too.
    func finished() {}
}
