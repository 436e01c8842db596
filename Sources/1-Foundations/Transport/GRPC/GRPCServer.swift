import RaftoralBase

/// A gRPC server over cleartext HTTP/2: paths and their handlers, and the connections that were given to it.
///
/// Confined to the loop's thread. Handlers are called while bytes are read; what they answer goes out at the end of the
/// turn.
public final class GRPCServer {
    let context: HTTP2Context
    let routes = RouteTable()
    private var connections: [ServerConnection] = []
    /// Those that speak HTTP/1.1, or have not shown yet what they speak.
    private(set) var plainConnections: [HTTP1Connection] = []
    private var drainCompletion: (() -> Void)?
    private(set) var isDraining = false
    /// Where the next look for an idle connection begins.
    private var idleSearchIndex = 0
    private var drainTimer: TimerAction?
    private lazy var stallTimer = TimerAction { [weak self] in self?.cutStalled() }

    /// Asked before `authorize` and `serveHTTP`. Set it before the first connection. Nil: every address is served.
    package var sourceFilter: (any SourceFilter)?
    /// Asked before the handler of each call; a status refuses it. Nil: every call continues.
    public var authorize: ((Caller) -> GRPCStatus?)? { didSet { isAllowedByToken = nil } }
    /// This node. Unary calls that are meant for another one are refused.
    package var receiver: Receiver?
    /// A shortcut that needs no `Caller`: if it returns true, `authorize` is not asked. Set it after `authorize`.
    package var isAllowedByToken: ((Authorization, _ path: String, RoutePolicy.Need) -> Bool)?
    private(set) var undecided: UndecidedCalls?

    /// Makes the record of a call over gRPC (`RoutePolicy.isRecorded`).
    package var makeRecord: ((Caller) -> (any CallRecord)?)?

    /// Makes the record of a request over HTTP that `sourceFilter` refuses.
    package var makeHTTPRecord: ((Caller) -> (any CallRecord)?)?

    /// Gets the requests that are not gRPC, over HTTP/1.1 and HTTP/2. It answers or asks for the body before it returns.
    /// Nil: the server speaks gRPC only.
    package var serveHTTP: ((HTTPExchange) -> Void)?

    /// The server of an admin port has this one timeout: for silence, and for a request with its answer. It speaks no HTTP/2.
    var adminTimeout: Nanoseconds?

    /// While it is set, the server sends its clients away, and their calls fail with it (`Method.Dismissal`).
    package var dismissal: PreparedFailure? {
        didSet {
            // First, so that a client that is sent away finds the port closed.
            clientPort?.update()
            guard let dismissal, oldValue == nil else { return }
            for connection in connections { connection.dismiss(dismissal) }
            for connection in plainConnections { connection.dismiss(dismissal.status) }
        }
    }

    package internal(set) var clientPort: ClientPort?
    var takesClients: Bool { dismissal == nil && !isDraining }

    public internal(set) var openCallCount = 0
    public var connectionCount: Int { connections.count + plainConnections.count }

    public init(clock: any Clock, turns: any Turns, limits: WireLimits) {
        context = HTTP2Context(clock: clock, turns: turns, limits: limits)
        context.onOutputExceeded = { [unowned self] in outputExceeded() }
    }

    /// Serves `path`, `/package.Service/Method`, with one request and one answer. The request's bytes are valid during
    /// the call only; the answer may come later.
    public func unary(_ path: String, _ handler: @escaping (UnaryCall, UnsafeRawBufferPointer) -> Void) {
        routes.insert(Route(path: path, kind: .unary(handler)))
    }

    /// Serves `path` with streams of messages in one direction or both.
    public func streaming(_ path: String, _ handler: @escaping (ServerStream) -> Void) {
        routes.insert(Route(path: path, kind: .streaming(handler)))
    }

    /// Sets `authorize`. A unary call for which it says `UNAVAILABLE` waits for another answer (`UndecidedCalls`).
    package func authorizePatiently(by decide: @escaping (Caller) -> GRPCStatus?) {
        authorize = decide
        undecided = UndecidedCalls(clock: context.clock, authorize: decide)
    }

    /// Gives each path that is served so far its policy.
    package func setPolicies(_ policy: (_ path: String) -> RoutePolicy) {
        for (number, route) in routes.all.enumerated() {
            route.policy = policy(route.path)
            route.policy.need.pathNumber = number
        }
    }

    /// Sends a PING now, instead of after the keepalive interval, and closes the connections that do not answer soon
    /// (`RoutePolicy.isCallerProbed`).
    package func probeCallers() { for connection in connections { connection.probeCaller() } }

    /// Takes over a connection that a listener accepted. When there are too many, one without calls makes room for it.
    /// Closed at once when there is none, or while draining.
    public func accept(_ connection: any Connection) { accept(connection, isAtClientPort: false) }

    func accept(_ connection: any Connection, isAtClientPort: Bool) {
        guard !isDraining, connectionCount < context.limits.connectionCountMax || closeIdleConnection(),
            serveHTTP != nil || startHTTP2(on: connection, isAtClientPort) != nil
        else {
            context.counters.refusedConnectionCount += 1
            return connection.close()
        }
        context.counters.acceptedConnectionCount += 1
        guard serveHTTP != nil else { return }
        let accepted = HTTP1Connection(connection, server: self)
        accepted.isAtClientPort = isAtClientPort
        accepted.index = plainConnections.count
        plainConnections.append(accepted)
        connection.handler = accepted
    }

    private func startHTTP2(on connection: any Connection, _ isAtClientPort: Bool) -> ServerConnection? {
        guard let accepted = try? ServerConnection(connection, server: self) else { return nil }
        accepted.isAtClientPort = isAtClientPort
        accepted.index = connections.count
        connections.append(accepted)
        connection.handler = accepted
        return accepted
    }

    /// - Parameter bytes: all that the connection has read.
    func continueAsHTTP2(_ plain: HTTP1Connection, after bytes: UnsafeRawBufferPointer) {
        let connection = startHTTP2(on: plain.transport, plain.isAtClientPort)
        remove(plain)
        guard let connection else { return plain.transport.close() }
        connection.connectionDidRead(bytes)
        if isDraining || plain.isAtClientPort && !takesClients, connection.phase != .closed { connection.startDrain() }
    }

    /// An answer found no room beside what waits to be taken. Whoever takes nothing from now on has to go, so that
    /// callers who read are served.
    func outputExceeded() {
        guard stallTimer.timerIndex < 0 else { return }
        for connection in connections { connection.markOutput() }
        for connection in plainConnections { connection.markOutput() }
        context.timers.set(stallTimer, at: context.clock.now + .milliseconds(context.limits.stalledOutputMilliseconds))
    }

    private func cutStalled() {
        for connection in connections where connection.isOutputStalled {
            context.counters.stalledConnectionCount += 1
            connection.abort("the caller takes nothing, and its answers fill the node's memory")
        }
        for connection in plainConnections where connection.isOutputStalled {
            context.counters.stalledConnectionCount += 1
            connection.abort()
        }
    }

    /// A client connects again when it has a call. False: all that were looked at have calls.
    private func closeIdleConnection() -> Bool {
        for _ in 0..<min(connectionCount, context.limits.idleSearchCountMax) {
            idleSearchIndex = idleSearchIndex + 1 < connectionCount ? idleSearchIndex + 1 : 0
            if idleSearchIndex < connections.count {
                let candidate = connections[idleSearchIndex]
                guard candidate.streams.isEmpty else { continue }
                candidate.closeForAnother()
            } else {
                let candidate = plainConnections[idleSearchIndex - connections.count]
                guard candidate.isIdle else { continue }
                candidate.abort()
            }
            context.counters.evictedConnectionCount += 1
            return true
        }
        return false
    }

    var openConnections: [any Connection] { connections.map { $0.transport } }

    func remove(_ connection: ServerConnection) {
        let last = connections.removeLast()
        if last !== connection {
            connections[connection.index] = last
            last.index = connection.index
        }
        if connectionCount == 0 { drained() }
    }

    func remove(_ connection: HTTP1Connection) {
        let last = plainConnections.removeLast()
        if last !== connection {
            plainConnections[connection.index] = last
            last.index = connection.index
        }
        if connectionCount == 0 { drained() }
    }

    /// Tells every peer to open no more calls, lets the open ones finish, closes; what is left after `grace` is cut.
    /// `completion` runs when the last connection is closed, never before this call has returned.
    public func drain(grace: Nanoseconds, completion: @escaping () -> Void) {
        let earlier = drainCompletion
        drainCompletion = {
            earlier?()
            completion()
        }
        isDraining = true
        clientPort?.update()
        for connection in connections { connection.startDrain() }
        for connection in plainConnections { connection.startDrain() }
        if connectionCount == 0 { return drained() }
        let timer = TimerAction { [weak self] in self?.cut() }
        if let drainTimer { context.timers.remove(drainTimer) }
        drainTimer = timer
        context.timers.set(timer, at: context.clock.now + grace)
    }

    /// Fails the open calls of these paths.
    package func cancelCalls(with status: GRPCStatus, where isMeant: (_ path: String) -> Bool) {
        for connection in connections {
            for case let call as ServerCall in connection.streams where isMeant(call.route.path) { call.cancel(status) }
        }
    }

    private func cut() {
        for connection in connections { connection.abort("the server shuts down") }
        for connection in plainConnections { connection.abort() }
    }

    private func drained() {
        guard isDraining, let completion = drainCompletion else { return }
        drainCompletion = nil
        if let drainTimer { context.timers.remove(drainTimer) }
        // Nothing comes any more: release what the handlers hold.
        routes.removeAll()
        serveHTTP = nil
        context.postpone(completion)
    }
}
