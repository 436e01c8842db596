import RaftoralBase

/// What an exchange travels on: a connection of HTTP/1.1, or a stream of HTTP/2.
protocol HTTPCarrier: AnyObject {
    /// Why there is no room for a long wait; nil when there is.
    var obstacleToWaiting: GRPCStatus? { get }
    func hasRoom(forOutput byteCount: Int) -> Bool
    /// Leads to `HTTPExchange.received`, unless the exchange ends before.
    func startBody()
    func send(_ response: HTTPResponse)
}

/// A request that is not gRPC, and its one answer; later ones are ignored. Confined to the loop.
///
/// The handler gets it with its head, and either answers at once or asks for the body. So nothing is buffered for a caller that
/// is refused. While a handler decides, the connection keeps only the beginning of the body.
package final class HTTPExchange {
    /// The time for the body of an HTTP request to arrive.
    static let bodyMillisecondsMax: UInt64 = 60_000

    package let head: HTTPRequestHead
    package let remoteAddress: HostPort
    /// The caller is gone, or the call was given up: an answer has no effect any more.
    package private(set) var isCancelled = false
    /// Called once when that happens before the answer.
    package var onCancel: (() -> Void)?
    /// Called when the server sends its clients away, if the method then fails (`Method.Dismissal`).
    package var onDismissal: ((GRPCStatus) -> Void)?
    /// Nil once the exchange has ended.
    package var record: (any CallRecord)?

    private let identity: TLSIdentity
    private let context: HTTP2Context
    private let startTime: Nanoseconds
    /// Nil after the answer.
    private var carrier: (any HTTPCarrier)?
    private var onBody: (([UInt8]) -> Void)?
    /// The method that the exchange counts as a call of.
    var route: Route?
    /// Of a read whose answer has had to wait.
    private var reservation: Reservation?
    /// The turn whose budget the answer has been counted for.
    private var answerTurn: UInt64 = 0

    init(_ head: HTTPRequestHead, on carrier: any HTTPCarrier, _ transport: any Connection, _ context: HTTP2Context) {
        self.head = head
        self.carrier = carrier
        self.context = context
        remoteAddress = transport.remoteAddress
        identity = (transport as? TLSConnection)?.identity ?? TLSIdentity()
        startTime = context.clock.now
    }

    package var obstacleToWaiting: GRPCStatus? { carrier?.obstacleToWaiting }

    /// Of the header `grpc-timeout`; nil without a valid one.
    package var timeout: Nanoseconds? {
        head["grpc-timeout"].flatMap { Array($0.utf8).withUnsafeBytes(GRPCTimeout.parse) }
    }

    package var source: RequestSource {
        let path = String(decoding: head.target.prefix { $0 != UInt8(ascii: "?") }, as: UTF8.self)
        return RequestSource(path: path, remoteAddress: remoteAddress, identity: identity, fields: head.fields)
    }

    /// The sender, as a caller of the method.
    package func caller(of path: String) -> Caller {
        var metadata = Metadata()
        for (name, value) in head.fields { metadata.add(name, value) }
        return Caller(path: path, identity: identity, metadata: metadata, remoteAddress: remoteAddress)
    }

    /// `completion` does not run if the exchange ends before the body is complete.
    package func readBody(_ completion: @escaping ([UInt8]) -> Void) {
        guard let carrier else { return }
        onBody = completion
        carrier.startBody()
    }

    /// Returns true if this is a read, and there is no room for such an answer now. Then `proceed` runs when there is, unless the
    /// exchange ends before. A read waits only once.
    package func postpones(answerByteCount byteCount: Int, until proceed: @escaping () -> Void) -> Bool {
        guard byteCount > WireLimits.callOverheadByteCount, route?.policy.isRepeatable == true, reservation == nil,
            let carrier, answerTurn != context.turnNumber
        else { return false }
        if context.admitsAnswer(byteCount: byteCount) {
            answerTurn = context.turnNumber
            return false
        }
        context.counters.postponedReadCount += 1
        let read = Reservation(byteCount: byteCount, proceed: proceed)
        reservation = read
        // The handler must have forgotten the call before it gets it again.
        context.postpone { [context] in context.repeatedReads.add(read, of: carrier) }
        return true
    }

    /// - Parameter code: what the call counts as in the metrics of its method, and in its record.
    package func respond(_ response: HTTPResponse, as code: GRPCCode = .ok) {
        guard let carrier else { return }
        var response = response
        if carrier.hasRoom(forOutput: response.body.count) {
            end(code)
        } else {
            context.counters.unreadOutputCount += 1
            response = HTTPRefusal.noRoomForAnswer.response
            end(.resourceExhausted)
        }
        response.complete(for: head.method, wallMilliseconds: context.clock.wallMilliseconds)
        carrier.send(response)
    }

    func received(body: [UInt8]) {
        let completion = onBody
        onBody = nil
        completion?(body)
    }

    func refuse(_ refusal: HTTPRefusal) {
        context.counters.refusedRequestCount += 1
        respond(refusal.response, as: refusal.code)
    }

    func dismiss(_ status: GRPCStatus) {
        if route?.policy.dismissal == .fails { onDismissal?(status) }
    }

    func cancel() {
        guard carrier != nil else { return }
        isCancelled = true
        let notify = onCancel
        end(.cancelled)
        notify?()
    }

    private func end(_ code: GRPCCode) {
        record.take()?.end(code)
        reservation.take()?.end()
        route?.metrics.ended(code, after: context.clock.now - startTime, isTimed: true)
        (carrier, onBody, onCancel, onDismissal) = (nil, nil, nil, nil)
    }
}

extension GRPCServer {
    package func countForeignRequest() { context.counters.foreignRequestCount += 1 }

    /// Counts the exchange as a call of the caller's method. Returns the status with which a call over gRPC would be refused.
    package func admit(_ exchange: HTTPExchange, of caller: Caller) -> GRPCStatus? {
        guard let route = Array(caller.path.utf8).withUnsafeBytes(routes.find) else {
            return GRPCStatus(.unimplemented, "unknown method \(caller.path)")
        }
        exchange.route = route
        route.metrics.startedCount += 1
        var caller = caller
        caller.need = route.policy.need
        return authorize?(caller) ?? (route.policy.dismissal == .fails ? dismissal?.status : nil)
    }
}
