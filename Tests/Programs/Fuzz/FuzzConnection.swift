import RaftoralBase
import RaftoralTransport

/// A caller's connection whose bytes come from the fuzzer, the echo server behind it, and a loop of its own.
final class FuzzConnection: Connection, Clock, Turns {
    private final class Timer: ScheduledTimer { func cancel() {} }

    private final class Request: TurnRequest {
        let turn: () -> Void
        var isRequested = false
        init(_ turn: @escaping () -> Void) { self.turn = turn }
        func request() { isRequested = true }
        func unregister() { isRequested = false }
    }

    static let preface = Array("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".utf8) + [0, 0, 0, 4, 0, 0, 0, 0, 0]

    /// The bytes follow the preface and an empty SETTINGS frame, in two reads.
    static func serve(_ bytes: UnsafeRawBufferPointer) { serve(bytes, WireLimits()) }

    /// The bytes are the compressed message of a unary call, or, by the first of them, of a stream; the message begins as
    /// gzip does. The limits are small, so that all of them are met.
    static func serveCompressed(_ bytes: UnsafeRawBufferPointer) {
        guard let first = bytes.first else { return }
        let message: [UInt8] = [0x1F, 0x8B, 8] + bytes.dropFirst()
        let path = first & 1 == 0 ? "/e/U" : "/e/S"
        let fields = [
            (":method", "POST"), (":scheme", "http"), (":path", path), ("content-type", "application/grpc"),
            ("grpc-encoding", "gzip"), ("grpc-accept-encoding", "gzip"),
        ]
        // HPACK literals without indexing (RFC 7541 §6.2.2).
        var block: [UInt8] = []
        for (name, value) in fields {
            block.append(0)
            for text in [name, value] { block += [UInt8(text.utf8.count)] + Array(text.utf8) }
        }
        var data: [UInt8] = [1]
        withUnsafeBytes(of: UInt32(message.count).bigEndian) { data.append(contentsOf: $0) }
        data += message
        var frames = frame(1, flags: 4, block)
        var rest = data[...]
        while !rest.isEmpty {
            let part = rest.prefix(16 << 10)
            rest = rest.dropFirst(part.count)
            frames += frame(0, flags: rest.isEmpty ? 1 : 0, Array(part))
        }
        var limits = WireLimits()
        limits.messageByteCountMax = 8 << 10
        limits.inflatedByteCountPerTurnMax = 1 << 10
        limits.compressedByteCountMin = 16
        frames.withUnsafeBytes { serve($0, limits) }
    }

    /// Requests of HTTP/1.1. The first byte says whether the bytes continue a head or a body, and in which pieces they come.
    static func serveHTTP1(_ bytes: UnsafeRawBufferPointer) {
        guard let first = bytes.first else { return }
        let line = "POST /e HTTP/1.1\r\nHost: h\r\n"
        let starts = ["", line, line + "Transfer-Encoding: chunked\r\n\r\n", line + "Content-Length: 2\r\n\r\n"]
        let all = Array(starts[Int(first & 3)].utf8) + bytes.dropFirst()
        let size = 1 + Int(first >> 2) * Int(first >> 2)
        var limits = WireLimits()
        limits.messageByteCountMax = 1 << 10
        limits.headerListByteCountMax = 1 << 10
        let reads = stride(from: 0, to: all.count, by: size).map { Array(all[$0..<min($0 + size, all.count)]) }
        serve(reads: reads, limits)
    }

    /// On stream 1.
    private static func frame(_ type: UInt8, flags: UInt8, _ payload: [UInt8]) -> [UInt8] {
        let count = withUnsafeBytes(of: UInt32(payload.count).bigEndian) { Array($0.dropFirst()) }
        return count + [type, flags, 0, 0, 0, 1] + payload
    }

    private static func serve(_ bytes: UnsafeRawBufferPointer, _ limits: WireLimits) {
        serve(reads: [preface, Array(bytes[..<(bytes.count / 2)]), Array(bytes[(bytes.count / 2)...])], limits)
    }

    private static func serve(reads: [[UInt8]], _ limits: WireLimits) {
        let connection = FuzzConnection()
        let server = GRPCServer(clock: connection, turns: connection, limits: limits)
        server.unary("/e/U") { call, request in call.respond(request) }
        server.streaming("/e/S") { stream in
            stream.onMessage = { message in if !stream.send(message) { stream.isReadingPaused = true } }
            stream.onHalfClose = { stream.finish() }
        }
        // With this, the bytes pass the filter of authorizations.
        server.authorize = { $0.metadata["authorization"] == "x" ? GRPCStatus(.unauthenticated) : nil }
        server.serveHTTP = { exchange in
            precondition(exchange.head.target.count <= limits.headerListByteCountMax)
            // Some are refused before their body, and some are never answered.
            if exchange.head.method == "PUT" { return exchange.respond(HTTPResponse(status: 403, fields: [])) }
            exchange.readBody { body in
                precondition(body.count <= limits.messageByteCountMax)
                if exchange.head.method == "DELETE" { return }
                exchange.respond(HTTPResponse(status: 200, fields: [], body: body))
            }
        }
        server.accept(connection)
        connection.turn()
        for bytes in reads { bytes.withUnsafeBytes { connection.read($0) } }
        connection.close()
        connection.turn()
        precondition(server.connectionCount == 0 && server.openCallCount == 0, "nothing outlives its connection")
    }

    private var requests: [Request] = []
    private var isClosed = false

    private func read(_ bytes: UnsafeRawBufferPointer) {
        if !isClosed, !bytes.isEmpty { handler?.connectionDidRead(bytes) }
        turn()
    }

    /// Everything that is asked for, within reason.
    private func turn() {
        for _ in 0..<16 {
            for request in requests where request.isRequested {
                request.isRequested = false
                request.turn()
            }
        }
        if isClosed, let told = handler {
            handler = nil
            told.connectionDidClose(.closedLocally)
        }
    }

    var now: Nanoseconds { .seconds(1) }
    var wallMilliseconds: Int64 { 0 }
    func schedule(after delay: Nanoseconds, _ action: @escaping () -> Void) -> any ScheduledTimer { Timer() }

    func register(_ turn: @escaping () -> Void) -> any TurnRequest {
        let request = Request(turn)
        requests.append(request)
        return request
    }

    var remoteAddress: HostPort { HostPort(host: "127.0.0.1", port: 1) }
    var handler: (any ConnectionHandler)?
    func write(_ bytes: UnsafeRawBufferPointer) {}
    var bufferedByteCount: Int { 0 }
    var isReadingPaused = false
    func closeAfterFlush() { isClosed = true }
    func close() { isClosed = true }
}
