import RaftoralBase
import RaftoralRaft

/// The payload of an entry that changes the `FenceState`.
///
/// It stands in place of a command: the byte 1, its kind (1 byte), and varints.
///
/// - 1, renewal: the proposer's lag bound in milliseconds (0: none), the number of members, and their ids.
/// - 2, release: the id of a former member whose lease has ended, and the index of its last renewal.
/// - 3, unbind: the index of the renewal that has lifted the bound. That entry is archived, or the archive is
///   abandoned.
/// - 4, stop: the length and the id of the cluster that a seal names; empty in a planned switch.
/// - 5, archive: the note (1 byte), the index that it names, and the place (4 bytes).
package enum FenceEntry: Equatable, Sendable {
    /// The proposer asks for a lease of this length. Without a bound, it states that it serves without a lease.
    /// `members` are those of the group, as the proposer knows them.
    case renewal(boundMilliseconds: UInt64?, members: [NodeID])
    /// A former member's lease from its renewal at this index has ended.
    case release(NodeID, renewal: LogIndex)
    /// No standby relies on the bound that the entry at this index has lifted.
    case unbind(lift: LogIndex)
    /// No later command takes effect. The successor is the cluster that a seal names; it is empty in a planned switch.
    case stop(successor: String)
    case archive(ArchiveMemory.Note, LogIndex, place: UInt32)

    /// No protobuf message begins with this byte, and no `VerifyMark`.
    private static let prefix: UInt8 = 1
    /// A renewal or a stop entry.
    private static let fenceEntryByteCountMax = 64 << 10
    /// The longest lease that an entry may state, so that sums of times cannot overflow.
    static let leaseMillisecondsMax: UInt64 = 365 * 86_400_000

    package var encoded: [UInt8] {
        var writer = ByteWriter(capacity: 32)
        writer.append(Self.prefix)
        switch self {
        case .renewal(let bound, let members):
            writer.append(UInt8(1))
            writer.append(varint: bound ?? 0)
            writer.append(varint: UInt64(members.count))
            for member in members { writer.append(varint: member.rawValue) }
        case .release(let node, let renewal):
            writer.append(UInt8(2))
            writer.append(varint: node.rawValue)
            writer.append(varint: renewal.rawValue)
        case .unbind(let lift):
            writer.append(UInt8(3))
            writer.append(varint: lift.rawValue)
        case .stop(let successor):
            writer.append(UInt8(4))
            writer.append(text: successor)
        case .archive(let note, let index, let place):
            writer.append(UInt8(5))
            writer.append(note.rawValue)
            writer.append(varint: index.rawValue)
            writer.append(fixed: place)
        }
        return writer.bytes
    }

    /// Returns nil for any other payload.
    package init?(_ payload: ArraySlice<UInt8>) {
        guard payload.first == Self.prefix, payload.count <= Self.fenceEntryByteCountMax else { return nil }
        var reader = ByteReader(Array(payload.dropFirst()))
        guard let entry = try? Self.read(&reader), (try? reader.end()) != nil else { return nil }
        self = entry
    }

    private static func read(_ reader: inout ByteReader) throws(MalformedBytes) -> FenceEntry {
        switch try reader.byte() {
        case 1:
            let bound = try readBound(&reader)
            var members: [NodeID] = []
            for _ in 0..<(try reader.count(minimumByteCount: 1)) { members.append(NodeID(try reader.varint())) }
            return .renewal(boundMilliseconds: bound, members: members)
        case 2: return .release(NodeID(try reader.varint()), renewal: LogIndex(try reader.varint()))
        case 3: return .unbind(lift: LogIndex(try reader.varint()))
        case 4: return .stop(successor: try reader.text())
        case 5:
            guard let note = ArchiveMemory.Note(rawValue: try reader.byte()) else { fallthrough }
            return .archive(note, LogIndex(try reader.varint()), place: try reader.fixed32())
        default: throw MalformedBytes(offset: 0, expected: "a kind of fence entry")
        }
    }

    static func readBound(_ reader: inout ByteReader) throws(MalformedBytes) -> UInt64? {
        let (offset, bound) = (reader.offset, try reader.varint())
        guard bound <= leaseMillisecondsMax else { throw MalformedBytes(offset: offset, expected: "a shorter bound") }
        return bound == 0 ? nil : bound
    }
}

extension Message {
    /// The part of these proposals that an overloaded leader still takes.
    var onlyFenceEntries: Message {
        var message = self
        message.entries = entries.filter { FenceEntry(ProposalEnvelope.payload(of: $0.data)) != nil }
        return message
    }
}
