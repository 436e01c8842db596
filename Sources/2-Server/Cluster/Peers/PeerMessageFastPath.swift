import RaftoralBase
import RaftoralMessages
import RaftoralProtobuf
import RaftoralRaft

// Nodes exchange more messages of Raft than of anything else, and most are of a few bytes: for them the way over the
// generated structs costs several times what the message does. What follows reads and writes the same bytes directly. It
// knows the plain messages only, those without a snapshot, of nodes whose disks are in order: for all else, and for
// whatever is wrong, it says nil, and the general way decides. A test holds that both ways agree.

extension RaftEnvelope {
    /// The bytes of an envelope from `message.from` to `peer` that carries the message; nil when it has a snapshot.
    package static func encoded(carrying peerMessage: PeerMessage, to peer: NodeID) -> [UInt8]? {
        let message = peerMessage.message
        guard message.snapshot == nil, peerMessage.snapshotPart == 0, peerMessage.snapshotPartCount == 0 else {
            return nil
        }
        var inner = byteCount(length: message.context.count)
        peerMessage.numbersAfterEntries { inner += byteCount($1) }
        peerMessage.numbersBeforeEntries { inner += byteCount($1) }
        for entry in message.entries {
            var length = byteCount(length: entry.data.count)
            entry.numbers { length += byteCount($1) }
            // An entry without fields still has its key and its length.
            inner += max(2, byteCount(length: length))
        }
        // A message of defaults only, which nobody sends, would be left out.
        guard inner > 0 else { return nil }
        let total = byteCount(length: inner) + byteCount(message.from.rawValue) + byteCount(peer.rawValue)
        return FieldWriter.encode(measuredByteCount: total) { writer in
            writer.put(EnvelopeField.toNodeID, peer.rawValue)
            writer.put(EnvelopeField.fromNodeID, message.from.rawValue)
            let messageMark = writer.count
            writer.put(PeerField.context, message.context)
            peerMessage.numbersAfterEntries { writer.put($0, $1) }
            for entry in message.entries.reversed() {
                let mark = writer.count
                writer.put(EntryField.data, entry.data)
                entry.numbers { writer.put($0, $1) }
                writer.putHeader(PeerField.entries, since: mark)
            }
            peerMessage.numbersBeforeEntries { writer.put($0, $1) }
            writer.putHeader(EnvelopeField.raftMessage, since: messageMark)
        }
    }

    /// Measures a field. All numbers of these fields are below 16, so a key has one byte.
    private static func byteCount(_ value: UInt64) -> Int {
        value == 0 ? 0 : 1 + FieldWriter.byteCount(ofVarint: value)
    }

    private static func byteCount(length: Int) -> Int { byteCount(UInt64(length)) + length }

    /// What `encoded(carrying:to:)` wrote; nil when the bytes are not certainly that.
    package static func carried(by bytes: UnsafeRawBufferPointer) -> (message: PeerMessage, to: NodeID)? {
        var reader = FastPathReader(bytes)
        guard let tag = reader.byte(), tag == key(bytes: EnvelopeField.raftMessage), let inner = reader.bytes() else {
            return nil
        }
        var from: UInt64 = 0
        var to: UInt64 = 0
        while let tag = reader.byte() {
            guard let value = reader.varint() else { return nil }
            switch tag {
            case key(varint: EnvelopeField.fromNodeID): from = value
            case key(varint: EnvelopeField.toNodeID): to = value
            default: return nil
            }
        }
        guard let message = FastPathReader.message(inner), message.message.from.rawValue == from else { return nil }
        return (message, NodeID(rawValue: to))
    }
}

// These visit the fields that are numbers, from the last to the first.
extension PeerMessage {
    @inline(__always)
    fileprivate func numbersAfterEntries(_ visit: (UInt64, UInt64) -> Void) {
        visit(PeerField.rejectHint, message.rejectHint.rawValue)
        visit(PeerField.reject, message.reject ? 1 : 0)
        visit(PeerField.vote, message.vote.rawValue)
        visit(PeerField.commit, message.commit.rawValue)
    }

    @inline(__always)
    fileprivate func numbersBeforeEntries(_ visit: (UInt64, UInt64) -> Void) {
        visit(PeerField.index, message.index.rawValue)
        visit(PeerField.logTerm, message.logTerm.rawValue)
        visit(PeerField.term, message.term.rawValue)
        visit(PeerField.from, message.from.rawValue)
        visit(PeerField.to, message.to.rawValue)
        visit(PeerField.kind, UInt64(message.kind.rawValue))
        visit(PeerField.groupID, group.rawValue)
    }
}

extension Entry {
    @inline(__always)
    fileprivate func numbers(_ visit: (UInt64, UInt64) -> Void) {
        visit(EntryField.kind, UInt64(kind.rawValue))
        visit(EntryField.index, index.rawValue)
        visit(EntryField.term, term.rawValue)
    }
}

@inline(__always) private func key(varint field: UInt64) -> UInt8 { UInt8(field << 3) }
@inline(__always) private func key(bytes field: UInt64) -> UInt8 { UInt8(field << 3 | 2) }

/// Reads protobuf fields; nil at anything that is not plain.
private struct FastPathReader {
    private let all: UnsafeRawBufferPointer
    private var offset = 0
    /// A Raft message or entry with more fields is left to protobuf-c, which bounds the memory of decoding.
    private static let fieldCountMax = 64

    init(_ bytes: UnsafeRawBufferPointer) { all = bytes }

    mutating func byte() -> UInt8? {
        guard offset < all.count else { return nil }
        defer { offset += 1 }
        return all[offset]
    }

    mutating func varint() -> UInt64? {
        var value: UInt64 = 0
        var shift: UInt64 = 0
        while let next = byte() {
            // Nine bytes hold every number that an identifier may have.
            guard shift < 63 else { return nil }
            value |= UInt64(next & 0x7F) << shift
            if next < 0x80 { return value }
            shift += 7
        }
        return nil
    }

    mutating func bytes() -> UnsafeRawBufferPointer? {
        guard let count = varint(), count <= UInt64(all.count - offset) else { return nil }
        defer { offset += Int(count) }
        return UnsafeRawBufferPointer(rebasing: all[offset..<offset + Int(count)])
    }

    private mutating func small<Code: RawRepresentable<UInt8>>(_ type: Code.Type) -> Code? {
        varint().flatMap { UInt8(exactly: $0) }.flatMap { Code(rawValue: $0) }
    }

    static func message(_ bytes: UnsafeRawBufferPointer) -> PeerMessage? {
        var reader = FastPathReader(bytes)
        var value = PeerMessage(group: .membership, message: Message(kind: .hup))
        var fieldCount = 0
        while let tag = reader.byte() {
            if tag == key(bytes: PeerField.entries) {
                guard let bytes = reader.bytes(), let entry = entry(bytes) else { return nil }
                value.message.entries.append(entry)
                continue
            }
            fieldCount += 1
            guard fieldCount <= fieldCountMax, reader.read(tag, into: &value) else { return nil }
        }
        return value
    }

    private mutating func read(_ tag: UInt8, into value: inout PeerMessage) -> Bool {
        if tag == key(varint: PeerField.kind) {
            guard let kind = small(MessageKind.self) else { return false }
            value.message.kind = kind
            return true
        }
        if tag == key(bytes: PeerField.context) {
            guard let bytes = bytes() else { return false }
            value.message.context = Array(bytes)
            return true
        }
        guard let number = varint() else { return false }
        switch tag {
        case key(varint: PeerField.groupID): value.group = GroupID(rawValue: number)
        case key(varint: PeerField.to): value.message.to = NodeID(rawValue: number)
        case key(varint: PeerField.from): value.message.from = NodeID(rawValue: number)
        case key(varint: PeerField.term): value.message.term = Term(rawValue: number)
        case key(varint: PeerField.logTerm): value.message.logTerm = Term(rawValue: number)
        case key(varint: PeerField.index): value.message.index = LogIndex(rawValue: number)
        case key(varint: PeerField.commit): value.message.commit = LogIndex(rawValue: number)
        case key(varint: PeerField.vote): value.message.vote = NodeID(rawValue: number)
        case key(varint: PeerField.reject): value.message.reject = number != 0
        case key(varint: PeerField.rejectHint): value.message.rejectHint = LogIndex(rawValue: number)
        default: return false
        }
        return true
    }

    private static func entry(_ bytes: UnsafeRawBufferPointer) -> Entry? {
        // The shortest that a log has: a term and an index. Shorter ones come at the general way's price.
        guard bytes.count >= 4 else { return nil }
        var reader = FastPathReader(bytes)
        var entry = Entry()
        var fieldCount = 0
        while let tag = reader.byte() {
            fieldCount += 1
            guard fieldCount <= fieldCountMax else { return nil }
            switch tag {
            case key(varint: EntryField.term):
                guard let number = reader.varint() else { return nil }
                entry.term = Term(rawValue: number)
            case key(varint: EntryField.index):
                guard let number = reader.varint() else { return nil }
                entry.index = LogIndex(rawValue: number)
            case key(varint: EntryField.kind):
                guard let kind = reader.small(EntryKind.self) else { return nil }
                entry.kind = kind
            case key(bytes: EntryField.data):
                guard let data = reader.bytes() else { return nil }
                entry.data = Array(data)
            default: return nil
            }
        }
        return entry
    }
}
