import RaftoralBase

/// The replicated part of the fence: which bound the archive may show, and whether the cluster has stopped.
///
/// An entry that comes late or twice is a benign race. It is ignored, or only makes a removed member's bound count for longer.
package struct FenceState: Equatable, Sendable {
    enum Phase: Equatable {
        /// The archive shows no bound, so a node may serve without a lease.
        case open
        /// All members have stated a bound, and new objects show it.
        case bounded
        /// Objects from this index on show no bound, but the archive may not have any of them yet.
        case lifted(LogIndex)
    }

    /// The newest renewal of a node.
    struct Record: Equatable {
        let node: NodeID
        let incarnation: Incarnation
        let boundMilliseconds: UInt64?
        let index: LogIndex
    }

    package struct Stop: Equatable, Sendable {
        package let index: LogIndex
        /// It is empty in a planned switch.
        package let successor: String
    }

    private(set) var phase = Phase.open
    private(set) var records: [Record] = []
    private(set) var archive = ArchiveMemory()
    package private(set) var stop: Stop?
    /// The time of the newest entry that the fence has taken. The cluster's time must not go back behind it.
    package private(set) var newestMilliseconds: Int64 = 0

    package init() {}

    /// The cluster has never had an archive.
    package var isEmpty: Bool { newestMilliseconds == 0 }

    subscript(node: NodeID) -> Record? { records.first { $0.node == node } }

    /// Returns the longest lease that any node may have; nil if one of the members may serve without a lease.
    func boundMilliseconds(members: [NodeID]) -> UInt64? {
        guard phase == .bounded, members.allSatisfy({ self[$0] != nil }) else { return nil }
        return records.compactMap(\.boundMilliseconds).max()
    }

    func letsServeWithoutLease(_ node: NodeID) -> Bool { phase == .open && self[node]?.boundMilliseconds == nil }

    // MARK: - Applying

    /// - Parameter content: nil for a command that follows the stop.
    /// - Returns: whether the change decides which nodes may serve, so that a restart should find it in the store.
    @discardableResult
    package mutating func apply(_ content: FenceEntry?, _ entry: AppliedEntry) -> Bool {
        newestMilliseconds = max(newestMilliseconds, entry.timeMilliseconds, 1)
        guard stop == nil, let content else { return false }
        let (phaseBefore, boundBefore) = (phase, self[entry.origin.node]?.boundMilliseconds)
        switch content {
        case .renewal(let bound, let members): renew(bound, members, entry)
        case .release(let node, let renewal): records.removeAll { $0.node == node && $0.index == renewal }
        case .unbind(let lift): if phase == .lifted(lift) { phase = .open }
        case .archive(let note, let index, let place): archive.take(note, naming: index, about: place, at: entry.index)
        case .stop(let successor): stop = Stop(index: entry.index, successor: successor)
        }
        return stop != nil || phase != phaseBefore || self[entry.origin.node]?.boundMilliseconds != boundBefore
    }

    private mutating func renew(_ bound: UInt64?, _ members: [NodeID], _ entry: AppliedEntry) {
        let (node, incarnation) = (entry.origin.node, entry.origin.incarnation)
        // An incarnation has one bound, and a delayed renewal must not replace that of a later one.
        if let known = self[node], known.incarnation > incarnation { return }
        records.removeAll { $0.node == node }
        records.append(Record(node: node, incarnation: incarnation, boundMilliseconds: bound, index: entry.index))
        if bound == nil {
            if phase == .bounded { phase = .lifted(entry.index) }
        } else if records.allSatisfy({ $0.boundMilliseconds != nil }), members.allSatisfy({ self[$0] != nil }) {
            phase = .bounded
        }
    }

    // MARK: - Storing

    package var encoded: [UInt8] {
        var writer = ByteWriter(capacity: 64)
        writer.append(signed: newestMilliseconds)
        switch phase {
        case .open: writer.append(UInt8(0))
        case .bounded: writer.append(UInt8(1))
        case .lifted(let index):
            writer.append(UInt8(2))
            writer.append(varint: index.rawValue)
        }
        writer.append(varint: UInt64(records.count))
        for record in records {
            writer.append(varint: record.node.rawValue)
            writer.append(varint: record.incarnation.rawValue)
            writer.append(varint: record.boundMilliseconds ?? 0)
            writer.append(varint: record.index.rawValue)
        }
        writer.append(varint: stop?.index.rawValue ?? 0)
        writer.append(text: stop?.successor ?? "")
        if archive != ArchiveMemory() { archive.write(to: &writer) }
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        newestMilliseconds = try reader.signed()
        switch try reader.byte() {
        case 0: phase = .open
        case 1: phase = .bounded
        case 2: phase = .lifted(LogIndex(try reader.varint()))
        default: throw MalformedBytes(offset: reader.offset - 1, expected: "a phase of the fence")
        }
        for _ in 0..<(try reader.count(minimumByteCount: 4)) {
            records.append(
                Record(
                    node: NodeID(try reader.varint()), incarnation: Incarnation(try reader.varint()),
                    boundMilliseconds: try FenceEntry.readBound(&reader), index: LogIndex(try reader.varint())))
        }
        let found = Stop(index: LogIndex(try reader.varint()), successor: try reader.text())
        stop = found.index > 0 ? found : nil
        if reader.offset < bytes.count { archive = try .read(from: &reader) }
        try reader.end()
    }
}
