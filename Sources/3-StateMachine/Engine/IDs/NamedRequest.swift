import RaftoralBase
import RaftoralProtobuf
import RaftoralTemporalMessages

/// A signal or an update, as far as its id concerns it. The two kinds have separate ids.
struct NamedRequest {
    let kind: RequestKind
    let id: String
    private let name: String
    private let input: ArraySlice<UInt8>
    private let header: [UInt8]

    init(_ signal: Temporal.WorkflowExecutionSignaledEventAttributes) {
        kind = .signal
        id = signal.requestID
        name = signal.signalName
        input = signal.input[...]
        header = signal.header
    }

    init(_ update: Temporal.Request) {
        let fields = NumberedFields(update.input[...])
        kind = .update
        id = update.meta?.updateID ?? ""
        name = fields.text(UpdateInputField.name)
        input = fields.bytes(UpdateInputField.args)
        header = Array(fields.bytes(UpdateInputField.header))
    }

    /// The sender says that its user has chosen the id. Such a sender compares the values itself if the node cannot.
    var isMarked: Bool { !header.isEmpty && HeaderFields(header)[SDKName.chosenIDHeader] != nil }

    /// Clients draw a UUID for each other request, and repeat it only for moments.
    var isChosen: Bool { !id.isEmpty && !name.hasPrefix(SDKName.reservedPrefix) && (!id.isDrawnID || isMarked) }

    var key: UInt64 { kind.key(of: id) }
    var digest: RequestDigest { RequestDigest(names: [name], payloads: input) }
}

public enum RequestKind: String, Sendable {
    case signal, update

    /// Runs store it in place of the id.
    func key(of id: String) -> UInt64 { Fingerprint(rawValue + id, key: SipKey(low: 0, high: 0)).low }
}

extension String {
    /// Whether it has the 32 hexadecimal digits of a UUID, with or without its hyphens.
    fileprivate var isDrawnID: Bool {
        func isDigit(_ byte: UInt8) -> Bool { (0x30...0x39).contains(byte) || (0x61...0x66).contains(byte | 0x20) }
        return utf8.count(where: isDigit) == 32
            && (utf8.count == 32 || utf8.count == 36 && utf8.count(where: { $0 == UInt8(ascii: "-") }) == 4)
    }
}

/// The first request under an id, in 24 bytes: its key, the three parts of its digest, and the id of its event, all little-endian.
/// A run keeps its records in one array of bytes, so that storing them is one copy.
struct IDRecord {
    static let byteCount = 24

    let digest: RequestDigest
    /// 0: the request has not entered the history yet.
    let eventID: Int64

    init(digest: RequestDigest, eventID: Int64) {
        self.digest = digest
        self.eventID = eventID
    }

    init?(key: UInt64, in records: [UInt8]) {
        guard let start = Self.offset(of: key, in: records) else { return nil }
        func word(at offset: Int) -> UInt32 {
            records.withUnsafeBytes {
                UInt32(littleEndian: $0.loadUnaligned(fromByteOffset: start + offset, as: UInt32.self))
            }
        }
        digest = RequestDigest(name: word(at: 8), input: word(at: 12), notes: word(at: 16))
        eventID = Int64(word(at: 20))
    }

    func encoded(key: UInt64) -> [UInt8] {
        let words = [
            UInt32(truncatingIfNeeded: key), UInt32(key >> 32), digest.name, digest.input, digest.notes,
            UInt32(clamping: eventID),
        ]
        return words.map(\.littleEndian).withUnsafeBytes { Array($0) }
    }

    static func offset(of key: UInt64, in records: [UInt8]) -> Int? {
        records.withUnsafeBytes { bytes in
            var offset = 0
            while offset + byteCount <= bytes.count {
                if bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self) == key.littleEndian { return offset }
                offset += byteCount
            }
            return nil
        }
    }
}
