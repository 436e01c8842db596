import RaftoralCNGHTTP2

/// Feeds the bytes of a client to nghttp2 and collects the headers of each request. It spares nghttp2 the tokens and the header
/// blocks that the connection repeats.
final class RequestDecoder {
    /// Of the request that nghttp2 reads now. Behind a pointer, because every access to a struct within an object is checked for
    /// exclusivity while it lasts, and each field of each request would pay for that.
    private(set) var headers: UnsafeMutablePointer<RequestHeaders>
    /// The connection sets it when `headers` have led to a call.
    var isAccepted = false
    private(set) var known = KnownHeaders()

    private let decoded: UnsafeMutablePointer<RequestHeaders>
    private let routes: RouteTable
    private var routesVersion = 0
    private let byteCountMax: Int
    private var frames = HeaderFrames()
    /// Nil if the server authorizes nobody.
    private var filter: AuthorizationFilter?
    /// What the filter has taken out of the frame that nghttp2 reads now.
    private var filtered: Authorization?
    /// The last one that nghttp2 has decoded.
    private var authorization: Authorization?

    init(_ server: GRPCServer) {
        decoded = .allocate(capacity: 1)
        decoded.initialize(to: RequestHeaders())
        headers = decoded
        routes = server.routes
        byteCountMax = server.context.limits.headerListByteCountMax
        filter = server.authorize == nil ? nil : AuthorizationFilter()
    }

    deinit {
        decoded.deinitialize(count: 1)
        decoded.deallocate()
    }

    /// Returns a negative number for an error of nghttp2.
    func feed(_ bytes: UnsafeRawBufferPointer, to connection: HTTP2Connection) -> Int {
        if routesVersion != routes.version { known.removeAll() }
        routesVersion = routes.version
        var (offset, passed) = (0, 0)
        while let next = frames.next(in: bytes, from: &offset) {
            guard case .plain(let range) = next else {
                known.removeAll()
                continue
            }
            var result = pass(UnsafeRawBufferPointer(rebasing: bytes[passed..<range.lowerBound]), connection)
            if result >= 0 { result = feed(plain: UnsafeRawBufferPointer(rebasing: bytes[range]), connection) }
            guard result >= 0 else { return result }
            passed = range.upperBound
        }
        return pass(UnsafeRawBufferPointer(rebasing: bytes[passed...]), connection)
    }

    private func feed(plain frame: UnsafeRawBufferPointer, _ connection: HTTP2Connection) -> Int {
        guard let (shortened, token) = filter?.shorten(frame) else { return feed(frame, token: nil, connection) }
        filtered = token
        defer { filtered = nil }
        return shortened.withUnsafeBytes { feed($0, token: ObjectIdentifier(token), connection) }
    }

    private func feed(_ frame: UnsafeRawBufferPointer, token: ObjectIdentifier?, _ connection: HTTP2Connection) -> Int {
        if let found = known.find(frame, token: token) {
            (headers, connection.skipsFields) = (found, true)
            defer { (headers, connection.skipsFields) = (decoded, false) }
            return KnownHeaders.withSubstitute(for: frame) { pass($0, connection) }
        }
        isAccepted = false
        let result = pass(frame, connection)
        if !FieldCursor.keepsTable(frame) {
            known.removeAll()
        } else if isAccepted {
            known.add(frame, token: token, decoded.pointee)
        }
        return result
    }

    @inline(__always)
    private func pass(_ bytes: UnsafeRawBufferPointer, _ connection: HTTP2Connection) -> Int {
        guard let start = bytes.baseAddress, !bytes.isEmpty else { return 0 }
        return nghttp2_session_mem_recv(connection.session, start.assumingMemoryBound(to: UInt8.self), bytes.count)
    }

    // MARK: The fields that nghttp2 decodes

    func beginBlock() {
        decoded.pointee = RequestHeaders()
        if let filtered { decoded.pointee.add(filtered) }
    }

    func add(_ name: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) {
        if name == ":path" {
            decoded.pointee.setPath(value, routes.find(value))
        } else if name == "authorization", let shared = share(value) {
            decoded.pointee.add(shared)
        } else {
            decoded.pointee.add(name, value, byteCountMax: byteCountMax)
        }
    }

    private func share(_ value: UnsafeRawBufferPointer) -> Authorization? {
        guard decoded.pointee.metadata.authorization == nil, value.count <= byteCountMax else { return nil }
        if authorization?.has(value) != true { authorization = Authorization(value, after: authorization) }
        return authorization
    }
}
