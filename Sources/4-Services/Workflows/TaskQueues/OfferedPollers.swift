import RaftoralBase
import RaftoralCluster
import RaftoralEngine

/// A worker that gets a task if the command that it is named in leads to one.
enum OfferedPoller {
    case waiting(Poller)
    /// Nobody knows whether the command was applied, and the worker waits no more, or for something else.
    case released
}

/// The workers that commands under way name, by request ids that this type makes.
struct OfferedPollers {
    private struct Key: Hashable {
        let id: UTF8Key

        /// An id ends with a counter, which no caller chooses.
        func _rawHashValue(seed: Int) -> Int {
            var text = id.text
            let end = text.withUTF8 { bytes in bytes.suffix(4).reduce(UInt64(0)) { $0 << 8 | UInt64($1) } }
            return end.mixed(seed: seed)
        }
    }

    /// So many digits of base 32 hold 64 bits, and a string of this length needs no allocation.
    private static let digitCount = 13

    private var pollers: [Key: OfferedPoller] = [:]
    private var lastNumber: UInt64?

    var count: Int { pollers.count }
    var values: [OfferedPoller] { Array(pollers.values) }
    var requestIDs: [String] { pollers.keys.map(\.id.text).ordered() }

    subscript(requestID: String) -> OfferedPoller? {
        get { pollers[Key(id: UTF8Key(requestID))] }
        set { pollers[Key(id: UTF8Key(requestID))] = newValue }
    }

    mutating func removeValue(forKey requestID: String) -> OfferedPoller? {
        pollers.isEmpty ? nil : pollers.removeValue(forKey: Key(id: UTF8Key(requestID)))
    }

    /// Ends the offer of a worker that still waits. An abandoned offer stays.
    mutating func takeWaiting(_ requestID: String) -> Poller? {
        guard !pollers.isEmpty, case .waiting(let poller)? = self[requestID] else { return nil }
        self[requestID] = nil
        return poller
    }

    /// Returns a new request id. For a forwarded poll it begins with the poll's id, by which the next leader recognizes the poll.
    mutating func add(_ poller: Poller, on node: NodeContext) -> String {
        let number = (lastNumber ?? Self.firstNumber(on: node)) &+ 1
        lastNumber = number
        var id = String(unsafeUninitializedCapacity: Self.digitCount) { text in
            for place in 0..<Self.digitCount {
                let digit = UInt8(truncatingIfNeeded: number &>> UInt64(5 * place)) & 31
                text[Self.digitCount - 1 - place] = digit &+ (digit < 10 ? UInt8(ascii: "0") : UInt8(ascii: "a") - 10)
            }
            return Self.digitCount
        }
        if !poller.call.callID.isEmpty { id = PollCopy(poller.call).text + "/" + id }
        self[id] = .waiting(poller)
        return id
    }

    /// Each incarnation of each node counts from its own random point among 2^64.
    private static func firstNumber(on node: NodeContext) -> UInt64 {
        var hash = StableHash()
        hash.add(node.makeRequestID())
        return hash.mixed
    }
}
