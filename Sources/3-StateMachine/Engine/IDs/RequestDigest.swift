import RaftoralBase
import RaftoralProtobuf

/// What tells two requests under one id apart. Runs store it, so its formulas must not change.
///
/// Each interface spells JSON in its own way. So white space, escapes and the order of an object's members do not count.
struct RequestDigest {
    /// The encodings in which equal values have equal bytes. A codec may encode one value differently each time.
    private static let plainEncodings: Set = [
        "json/plain", "json/protobuf", "binary/plain", "binary/protobuf", "binary/null", "raftoral/keywords",
    ]

    let name: UInt32
    let input: UInt32
    /// The notes of our SDKs have the types that JSON loses. 0: the input has none.
    let notes: UInt32
    /// A difference in the input means another value. It is not stored, because only the later request needs it.
    private(set) var isPlain = true

    init(name: UInt32, input: UInt32, notes: UInt32) {
        self.name = name
        self.input = input
        self.notes = notes
    }

    /// - Parameter payloads: `temporal.api.common.v1.Payloads`.
    init(names: [String], payloads: ArraySlice<UInt8>) {
        var (name, input, notes) = (StableHash(), StableHash(), StableHash())
        var hasNotes = false
        var isPlain = true
        for text in names {
            name.add(text)
            name.add(0)
        }
        for payload in NumberedFields(payloads).parts(PayloadsField.payloads) {
            let metadata = payload.parts(PayloadField.metadata)
            let encoding = metadata.last { $0.text(MapEntryField.key) == "encoding" }?.text(MapEntryField.value) ?? ""
            let noted = metadata.last {
                [SDKName.notesKey, SDKName.sealedNotesKey].contains($0.text(MapEntryField.key))
            }
            input.add(Self.hash(of: payload.bytes(PayloadField.data), encoding: encoding))
            notes.add(noted.map { JSONHash.value(of: $0.bytes(MapEntryField.value)) } ?? 0)
            hasNotes = hasNotes || noted != nil
            isPlain = isPlain && Self.plainEncodings.contains(encoding)
        }
        self.name = UInt32(truncatingIfNeeded: name.mixed)
        self.input = UInt32(truncatingIfNeeded: input.mixed)
        self.notes = hasNotes ? max(1, UInt32(truncatingIfNeeded: notes.mixed)) : 0
        self.isPlain = isPlain
    }

    private static func hash(of data: ArraySlice<UInt8>, encoding: String) -> UInt64 {
        if encoding == "binary/null" { return JSONHash.value(of: Array("null".utf8)[...]) }
        if encoding.hasPrefix("json/") { return JSONHash.value(of: data) }
        var hash = StableHash()
        hash.add(encoding)
        // Each upload of a value has another name.
        if encoding == SDKName.referenceEncoding, let checksum = JSONReader(data).member("sha256") {
            hash.add(checksum)
            return hash.mixed
        }
        for byte in data { hash.add(UInt64(byte)) }
        return hash.mixed
    }

    enum Likeness {
        case same
        case other
        /// The names are equal, and only a client with the codec can compare the inputs.
        case unknown
    }

    /// The command line and HTTP write no notes, so these count only if both requests have them.
    func likeness(to first: RequestDigest) -> Likeness {
        guard name == first.name else { return .other }
        if input == first.input, notes == first.notes || notes == 0 || first.notes == 0 { return .same }
        return isPlain ? .other : .unknown
    }
}
