import RaftoralBase
import RaftoralCNGHTTP2

/// A stream of HTTP/2 that carries a request which is not gRPC.
final class HTTP2Exchange: HTTP2Stream, HTTPCarrier {
    /// Nil after the answer.
    private(set) var exchange: HTTPExchange?
    private var body: [UInt8] = []
    private var isBodyWanted = false

    /// Precondition: the stream has its connection.
    func begin(_ head: HTTPRequestHead, _ handler: (HTTPExchange) -> Void) {
        guard let connection else { return }
        let exchange = HTTPExchange(head, on: self, connection.transport, context)
        self.exchange = exchange
        handler(exchange)
    }

    // MARK: The request

    func startBody() {
        isBodyWanted = true
        if isPeerDone { return receiveEnd() }
        openFullWindow()
        context.timers.set(self, at: context.clock.now + .milliseconds(HTTPExchange.bodyMillisecondsMax))
    }

    override func receive(_ chunk: UnsafeRawBufferPointer) {
        _ = settle(received: chunk.count, isPaused: false)
        guard isBodyWanted, let exchange, let connection else { return }
        let byteCountMax = context.limits.messageByteCountMax
        guard body.count + chunk.count <= byteCountMax else { return exchange.refuse(.bodyTooLarge(byteCountMax)) }
        guard connection.hasRoomForCall(byteCount: chunk.count) else { return exchange.refuse(.noRoom) }
        connection.charge(chunk.count, to: self)
        body.append(contentsOf: chunk)
    }

    override func receiveEnd() {
        guard isBodyWanted else { return }
        let whole = body
        stopBody()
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
        context.hasRoomForOutput(ofConnection: (connection?.heldOutputByteCount ?? 0) + byteCount)
    }

    func send(_ response: HTTPResponse) {
        exchange = nil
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
        open?.cancel()
    }
}
