import RaftoralBase
import RaftoralCNGHTTP2

/// A stream of HTTP/2 that carries a request which is not gRPC.
final class HTTP2Exchange: HTTP2Stream, HTTPCarrier {
    /// Nil after the answer.
    private(set) var exchange: HTTPExchange?
    private var body: [UInt8] = []
    private var isBodyWanted = false
    private var isRead = false
    /// Of a large body.
    private var reservation: Reservation?

    /// Precondition: the stream has its connection.
    func begin(_ head: HTTPRequestHead, _ handler: (HTTPExchange) -> Void) {
        guard let connection else { return }
        let exchange = HTTPExchange(head, on: self, connection.transport, context)
        (self.exchange, isRead) = (exchange, head.method == "GET")
        handler(exchange)
        // The handler may ask for the body later. Until then the stream keeps what its first window lets in.
        if self.exchange != nil, !isPeerDone { isCreditWithheld = true }
    }

    // MARK: The request

    func startBody() {
        isBodyWanted = true
        if isPeerDone { return receiveEnd() }
        isCreditWithheld = true
        context.timers.set(self, at: context.clock.now + .milliseconds(HTTPExchange.bodyMillisecondsMax))
        reserveIfLarge()
    }

    override func receive(_ chunk: UnsafeRawBufferPointer) {
        _ = settle(received: chunk.count, isPaused: false)
        guard let exchange, let connection else { return }
        let byteCountMax = context.limits.messageByteCountMax
        guard body.count + chunk.count <= byteCountMax else { return exchange.refuse(.bodyTooLarge(byteCountMax)) }
        guard connection.hasRoomForCall(byteCount: chunk.count) else { return exchange.refuse(.noRoom) }
        connection.charge(chunk.count, to: self)
        body.append(contentsOf: chunk)
        if isBodyWanted { reserveIfLarge() }
    }

    private func reserveIfLarge() {
        let byteCountMax = context.limits.messageByteCountMax
        // A client need not fill its window to the last byte.
        guard let connection, reservation == nil, !isLastFrame,
            body.count > LargeMessageQueue.smallRequestByteCountMax / 2
        else {
            return
        }
        let new = Reservation(byteCount: byteCountMax) { [self] in widenWindow(by: byteCountMax) }
        reservation = new
        context.clientRequests.add(new, of: connection)
    }

    override func receiveEnd() {
        guard isBodyWanted else { return }
        let whole = body
        stopBody()
        reservation?.shrink(to: LargeMessageQueue.jsonExpansion * whole.count)
        exchange?.received(body: whole)
    }

    private func stopBody() {
        (body, isBodyWanted) = ([], false)
        context.timers.remove(self)
    }

    override func timerFired() { exchange?.refuse(.tooSlow) }

    // MARK: The answer

    var obstacleToWaiting: GRPCStatus? { connection.flatMap { $0.hasRoomForWaiting ? nil : $0.tooManyCalls } }

    func hasRoom(forOutput byteCount: Int) -> Bool {
        let heldByteCount = connection?.heldOutputByteCount ?? 0
        // The caller can repeat a read, so it need not wait in memory.
        if isRead, heldByteCount / 2 > context.limits.unreadAnswerByteCountMax { return false }
        return context.hasRoomForOutput(ofConnection: heldByteCount + byteCount)
    }

    func send(_ response: HTTPResponse) {
        exchange = nil
        reservation.take()?.end()
        stopBody()
        guard let connection else { return }
        var fields = HeaderFields()
        fields.add(":status", "\(response.status)".utf8)
        for (name, value) in response.fields { fields.add(name.utf8, value.utf8) }
        outbox.append(raw: response.body)
        var provider = dataProvider()
        fields.withFields { _ = nghttp2_submit_response(connection.session, streamID, $0, $1, &provider) }
        end(with: .endStream)
        if !isPeerDone { connection.resetWhenAnswered(streamID) }
    }

    override var isAnswered: Bool { exchange == nil }

    override func ended(_ closure: Closure) {
        let open = exchange
        exchange = nil
        reservation.take()?.end()
        open?.cancel()
    }
}
