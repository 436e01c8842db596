import RaftoralBase
import RaftoralLibC

/// How the calls of one path differ from those of others.
package struct RoutePolicy {
    /// The role that a caller needs, and where.
    package struct Need {
        package var role = Method.Role.admin
        /// A role for any namespace will do until the request is read.
        package var isOfNamespace = false
        /// It tells the paths of one server apart, and counts from 0.
        package internal(set) var pathNumber = Int.max
    }

    package var need = Need()
    /// Nil: `WireLimits.messageByteCountMax`.
    package var requestByteCountMax: Int?
    package var answerByteCountMax: Int?
    package var dismissal = Method.Dismissal.stays
    /// `GRPCServer.probeCallers` checks the connections that have carried such a call.
    package var isCallerProbed = false
    /// Each call gets a `CallRecord`. Otherwise only those get one that are refused for their headers.
    package var isRecorded = false
    /// The handler changes nothing, so it may run again instead of keeping an answer in memory (`UnreadAnswers`).
    package var isRepeatable = false

    package init() {}
}

/// What answers the calls of one path.
final class Route {
    enum Kind {
        case unary((UnaryCall, UnsafeRawBufferPointer) -> Void)
        case streaming((ServerStream) -> Void)
    }

    let path: String
    let kind: Kind
    let metrics = RouteMetrics()
    var policy = RoutePolicy()
    /// The `ClientPort` refuses its calls.
    var isOnlyForNodes = false
    fileprivate let bytes: [UInt8]

    /// How long a stream lives says nothing of how fast it is.
    var isUnary: Bool { if case .unary = kind { true } else { false } }

    init(path: String, kind: Kind) {
        self.path = path
        self.kind = kind
        bytes = Array(path.utf8)
    }
}

/// The paths of a server, shared by its connections, found by the bytes of `:path` without making a string of them.
final class RouteTable {
    /// Open addressing; a power of two, at most half full.
    private var slots: [Route?] = Array(repeating: nil, count: 16)
    private var count = 0
    /// It changes whenever a path gets a route.
    private(set) var version = 0

    /// A path that is there already gets the new route.
    func insert(_ route: Route) {
        if 2 * (count + 1) > slots.count {
            let old = slots
            slots = Array(repeating: nil, count: 2 * old.count)
            for case let route? in old { slots[index(of: route)] = route }
        }
        let index = index(of: route)
        if slots[index] == nil { count += 1 }
        slots[index] = route
        version += 1
    }

    func removeAll() {
        slots = Array(repeating: nil, count: 16)
        count = 0
    }

    /// By their paths.
    var all: [Route] { slots.compactMap { $0 }.ordered { $0.path < $1.path } }

    func find(_ path: UnsafeRawBufferPointer) -> Route? { slots[index(of: path)] }

    private func index(of route: Route) -> Int { route.bytes.withUnsafeBytes { index(of: $0) } }

    /// Where `path` is, or would be.
    private func index(of path: UnsafeRawBufferPointer) -> Int {
        // Of the length and the last 24 bytes, in which the names of methods differ. The table holds our own paths only, so
        // nobody outside can make it degenerate.
        var hash = path.count
        for end in stride(from: path.count, through: max(8, path.count - 16), by: -8) {
            hash = path.loadUnaligned(fromByteOffset: end - 8, as: UInt64.self).mixed(seed: hash)
        }
        var index = hash & (slots.count - 1)
        while let route = slots[index], !isEqual(route.bytes, path) { index = (index + 1) & (slots.count - 1) }
        return index
    }

    private func isEqual(_ bytes: [UInt8], _ path: UnsafeRawBufferPointer) -> Bool {
        guard bytes.count == path.count, let start = path.baseAddress else { return bytes.isEmpty && path.isEmpty }
        return bytes.withUnsafeBytes { memcmp($0.baseAddress ?? start, start, path.count) == 0 }
    }
}
