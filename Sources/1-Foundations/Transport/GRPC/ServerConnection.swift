import RaftoralCNGHTTP2
import RaftoralBase

/// One caller's connection: turns header blocks into calls.
final class ServerConnection: HTTP2Connection {
    private enum Drain { case none, noticed, announced }

    private let server: GRPCServer
    let decoder: RequestDecoder
    private var headers: UnsafeMutablePointer<RequestHeaders> { decoder.headers }
    private let headerListByteCountMax: Int
    private var drain = Drain.none
    /// It has carried a call of a client, as opposed to one of a node or an operator.
    private var isOfClient = false
    private var isCallerProbed = false
    private let isHostServed: Bool
    var isAtClientPort = false
    /// The place in the server's table; the server's alone to write.
    var index = 0
    /// What the caller had taken at the last look for stalled output, if something was waiting.
    private var takenByteCountMark: Int?

    init(_ transport: any Connection, server: GRPCServer) throws(HTTP2Failure) {
        self.server = server
        headerListByteCountMax = server.context.limits.headerListByteCountMax
        decoder = RequestDecoder(server)
        isHostServed = server.sourceFilter?.serves(host: transport.remoteAddress.host) ?? true
        try super.init(.server, transport: transport, context: server.context)
    }

    // MARK: Requests

    override func feedSession(_ bytes: UnsafeRawBufferPointer) -> Int { decoder.feed(bytes, to: self) }

    override func beginHeaders(_ category: nghttp2_headers_category) { decoder.beginBlock() }

    override func receiveHeader(_ name: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) {
        decoder.add(name, value)
    }

    override func endHeaders(
        _ streamID: Int32, _ stream: HTTP2Stream?, _ category: nghttp2_headers_category, isEnd: Bool
    ) {
        guard category == NGHTTP2_HCAT_REQUEST else {
            // Trailers of a request mean nothing to gRPC but its end.
            if isEnd { stream?.endReceiving() }
            return
        }
        newCallCount += 1
        guard headers.pointee.byteCount <= headerListByteCountMax else {
            return refuse(
                streamID, isEnd,
                GRPCStatus(
                    .resourceExhausted, "more than \(headerListByteCountMax) bytes of headers"))
        }
        guard hasRoomForCall(byteCount: newCallByteCount) else {
            context.counters.excessCallCount += 1
            return fail(streamID, isEnd, tooManyCalls)
        }
        if unread.refusesCalls, headers.pointee.route?.policy.need.role != .peer {
            context.counters.unreadOutputCount += 1
            return fail(streamID, isEnd, UnreadAnswers.refusal)
        }
        if !headers.pointee.isGRPC, headers.pointee.route == nil, server.serveHTTP != nil {
            return beginExchange(streamID, isEnd, server.begin)
        }
        switch headers.pointee.method {
        case .post: break
        case .get where !headers.pointee.isGRPC: return refuse(streamID, isEnd, .notFound)
        case .get, .missing, .other: return refuse(streamID, isEnd, .methodNotAllowed)
        }
        guard headers.pointee.isGRPC else { return refuse(streamID, isEnd, .unsupportedMediaType) }
        if !isHostServed || headers.pointee.isForwarded, let reason = server.sourceFilter?.refusal(of: source) {
            return refuse(streamID, isEnd, GRPCStatus(.permissionDenied, reason))
        }
        guard headers.pointee.timeout != .malformed else {
            return refuse(streamID, isEnd, GRPCStatus(.invalidArgument, "malformed grpc-timeout"))
        }
        guard let route = headers.pointee.route else {
            return refuse(streamID, isEnd, GRPCStatus(.unimplemented, "unknown method \(headers.pointee.shownPath)"))
        }
        if isAtClientPort, route.isOnlyForNodes {
            let reason = "this port is for clients, and \(route.path) is for nodes: call the node's --address"
            return refuse(streamID, isEnd, GRPCStatus(.unimplemented, reason))
        }
        let refusal = isAllowedByToken(route) ? nil : server.authorize?(caller(of: route))
        let undecided = refusal?.code == .unavailable && route.isUnary ? server.undecided : nil
        if let refusal, undecided == nil {
            route.metrics.startedCount += 1
            route.metrics.ended(refusal.code, after: 0, isTimed: false)
            return fail(streamID, isEnd, refusal)
        }
        if isMisdirected(route) {
            return refuse(streamID, isEnd, GRPCStatus(.permissionDenied, "the call is meant for another node"))
        }
        if route.policy.dismissal != .stays {
            isOfClient = true
            if let failure = server.dismissal {
                sendAway()
                if route.policy.dismissal == .fails { return fail(streamID, isEnd, failure.status, prepared: failure) }
            }
        }
        if route.policy.isCallerProbed { isCallerProbed = true }
        decoder.isAccepted = true
        open(route, streamID, isEnd, undecided)
    }

    /// Of the call whose headers have just come, without its request.
    private var newCallByteCount: Int { WireLimits.callOverheadByteCount + headers.pointee.metadata.byteCount }

    private func isMisdirected(_ route: Route) -> Bool {
        switch route.policy.need.role {
        case .peer, .peerOrReader, .peerOrAdmin:
            route.isUnary && server.receiver?.isMeant(by: headers.pointee.metadata) == false
        default: false
        }
    }

    private func isAllowedByToken(_ route: Route) -> Bool {
        guard let authorization = headers.pointee.metadata.authorization else { return false }
        return server.isAllowedByToken?(authorization, route.path, route.policy.need) ?? false
    }

    private var callerIdentity: TLSIdentity { (transport as? TLSConnection)?.identity ?? TLSIdentity() }

    private var source: RequestSource {
        RequestSource(
            path: headers.pointee.route?.path ?? headers.pointee.shownPath, remoteAddress: remoteAddress,
            identity: callerIdentity, fields: headers.pointee.httpHead.fields)
    }

    private func caller(of route: Route) -> Caller {
        Caller(of: route, identity: callerIdentity, captured: headers.pointee.metadata, remoteAddress: remoteAddress)
    }

    private func open(_ route: Route, _ streamID: Int32, _ isEnd: Bool, _ undecided: UndecidedCalls?) {
        if case .streaming(let handler) = route.kind {
            begin(ServerStream(headers, route: route, connection: self), streamID, isEnd) {
                $0.openFullWindow()
                handler($0)
            }
        } else {
            begin(UnaryCall(headers, route: route, connection: self), streamID, isEnd) {
                if let undecided { $0.undecided = undecided }
            }
        }
    }

    private func begin<Call: ServerCall>(
        _ call: Call, _ streamID: Int32, _ isEnd: Bool, _ handler: (Call) -> Void
    ) {
        if call.route.policy.isRecorded { call.record = server.makeRecord?(caller(of: call.route)) }
        add(call, id: streamID)
        charge(newCallByteCount, to: call)
        server.openCallCount += 1
        if let deadline = call.deadline { watch(call, until: deadline) }
        handler(call)
        if isEnd { call.endReceiving() }
    }

    private func beginExchange(_ streamID: Int32, _ isEnd: Bool, _ handler: (HTTPExchange) -> Void) {
        let stream = HTTP2Exchange(context: context)
        add(stream, id: streamID)
        charge(WireLimits.callOverheadByteCount + headers.pointee.byteCount, to: stream)
        server.openCallCount += 1
        stream.isPeerDone = isEnd
        stream.begin(headers.pointee.httpHead, handler)
    }

    private func refuse(_ streamID: Int32, _ isEnd: Bool, _ status: GRPCStatus) {
        context.counters.refusedRequestCount += 1
        fail(streamID, isEnd, status)
    }

    private func fail(_ streamID: Int32, _ isEnd: Bool, _ status: GRPCStatus, prepared: PreparedFailure? = nil) {
        if let route = headers.pointee.route { server.makeRecord?(caller(of: route))?.end(status.code) }
        let fields = prepared?.fields ?? GRPCHeaders.trailersOnly(status, Metadata(), Metadata())
        GRPCHeaders.submit(trailersOnly: fields, to: self, streamID, isPeerDone: isEnd)
    }

    private func refuse(_ streamID: Int32, _ isEnd: Bool, _ answer: PlainAnswer.Kind) {
        context.counters.refusedRequestCount += 1
        let stream = PlainAnswer(context: context)
        add(stream, id: streamID)
        charge(WireLimits.callOverheadByteCount, to: stream)
        server.openCallCount += 1
        stream.isPeerDone = isEnd
        stream.submit(answer)
    }

    override func streamLeft() {
        server.openCallCount -= 1
    }

    override func resetCost(_ stream: HTTP2Stream?) -> Nanoseconds {
        guard let call = stream as? ServerCall else { return flood.frameCost }
        return AbandonedCallCost(frameCost: flood.frameCost, limits: context.limits).cost(
            timeout: call.deadline.map { $0 - call.startTime }, lifetime: context.clock.now - call.startTime)
    }

    // MARK: The sweep

    /// A call with a later deadline gets its timer only after this time, because most calls end before. A PING by which a Go client
    /// measures bandwidth waits at most this long for its answer.
    static let sweepMilliseconds: UInt64 = 1_000
    private var sweepTimer: TimerAction?
    private var bandwidthPing = BandwidthPing()

    private func watch(_ call: ServerCall, until deadline: Nanoseconds) {
        guard deadline - call.startTime > .milliseconds(Self.sweepMilliseconds) else {
            return context.timers.set(call, at: deadline)
        }
        call.distantDeadline = deadline
        if sweepTimer == nil { sweepLater() }
    }

    private func sweepLater() {
        let timer = TimerAction { [self] in sweep() }
        sweepTimer = timer
        context.timers.set(timer, at: context.clock.now + .milliseconds(Self.sweepMilliseconds))
    }

    private func sweep() {
        sweepTimer = nil
        for stream in streams {
            if let deadline = stream.distantDeadline.take() { context.timers.set(stream, at: deadline) }
        }
        if bandwidthPing.takeOwed() { sendPing(BandwidthPing.payload, NGHTTP2_FLAG_ACK) }
    }

    override func pingReceived(_ payload: UInt64) {
        guard payload == BandwidthPing.payload, bandwidthPing.postpone() else { return super.pingReceived(payload) }
        if sweepTimer == nil { sweepLater() }
    }

    override func didSendData(byteCount: Int) {
        unread.didSendData()
        if bandwidthPing.didSend(byteCount: byteCount) { sendPing(BandwidthPing.payload, NGHTTP2_FLAG_ACK) }
    }

    // MARK: The end

    /// Tells the peer to open no more calls. What it opened before it learnt that is served (RFC 9113 §6.8): only after
    /// its answer to a PING the last stream is named.
    func startDrain() {
        guard drain == .none else { return }
        drain = .noticed
        nghttp2_submit_shutdown_notice(session)
        sendPing(Self.drainPayload)
        waitForPong()
    }

    /// Makes a client connect again. The GOAWAY goes first, so that it repeats its failed calls on the new connection.
    func dismiss(_ failure: PreparedFailure) {
        for case let stream as HTTP2Exchange in streams { stream.exchange?.dismiss(failure.status) }
        guard isOfClient || isAtClientPort else { return }
        sendAway()
        for case let call as ServerCall in streams where call.route.policy.dismissal == .fails {
            call.cancel(failure.status, prepared: failure)
        }
    }

    var isServerDraining: Bool { server.isDraining }

    private func sendAway() {
        guard drain == .none else { return }
        context.counters.dismissedConnectionCount += 1
        startDrain()
    }

    // MARK: Signs of life

    private static let probePayload: UInt64 = 3
    /// Those whose PINGs are not answered yet, in order.
    private var probes: [() -> Void] = []

    /// `answered` is called when the peer answers a PING, and not at all when the connection ends before.
    func probe(_ answered: @escaping () -> Void) {
        probes.append(answered)
        sendPing(Self.probePayload)
    }

    func probeCaller() {
        guard isCallerProbed, !streams.isEmpty, keepalive.wait == .quiet else { return }
        sendPing(Self.keepalivePayload)
        waitForPong(within: .milliseconds(context.limits.idleProbeTimeoutMilliseconds))
    }

    /// Closes an idle connection at once, with a GOAWAY: what the client has just sent it can send again elsewhere.
    func closeForAnother() {
        nghttp2_session_terminate_session(session, HTTP2ErrorCode.noError.rawValue)
        flush()
        abort("closed to make room for another connection")
    }

    override func pongReceived(_ payload: UInt64) {
        if payload == Self.probePayload, !probes.isEmpty { return probes.removeFirst()() }
        guard payload == Self.drainPayload, drain == .noticed else { return }
        drain = .announced
        isFarewellOwed = true
    }

    override func closed(_ reason: String) {
        if let timer = sweepTimer.take() { context.timers.remove(timer) }
        for queue in [context.clientRequests, context.workerRequests, context.repeatedReads] { queue.remove(self) }
        server.remove(self)
    }

    // MARK: Output that nobody takes

    func markOutput() { takenByteCountMark = heldOutputByteCount > 0 ? takenByteCount : nil }

    /// Something has waited since `markOutput`, and nothing was taken.
    var isOutputStalled: Bool {
        takenByteCountMark.map { heldOutputByteCount > 0 && takenByteCount <= $0 } ?? false
    }
}
