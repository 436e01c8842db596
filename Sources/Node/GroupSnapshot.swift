import RaftoralBase
import RaftoralRaft
import RaftoralStorage

/// The data of the snapshot that a cluster begins with: the digest of all entries up to it, and the machine.
struct GroupSnapshot {
    private static let version: UInt8 = 1
    var digest: UInt64
    var machine: [UInt8]

    init(digest: UInt64, machine: [UInt8]) {
        self.digest = digest
        self.machine = machine
    }

    func encoded() -> [UInt8] {
        var writer = ByteWriter(capacity: machine.count + 16)
        writer.append(Self.version)
        writer.append(fixed: digest)
        writer.append(string: machine)
        return writer.bytes
    }

    init(decoding bytes: [UInt8]) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        guard try reader.byte() == Self.version else {
            throw MalformedBytes(offset: 0, expected: "group snapshot version \(Self.version)")
        }
        digest = try reader.fixed64()
        machine = try reader.string()
        try reader.end()
    }
}

/// Over index, term, kind and data, continued from entry to entry: tells states apart, and withstands no adversary.
enum AppliedDigest {
    static func extend(_ digest: UInt64, with entry: Entry) -> UInt64 {
        var hash = digest ^ 0xCBF2_9CE4_8422_2325
        func mix(_ word: UInt64) {
            hash = (hash ^ word) &* 0x9E37_79B9_7F4A_7C15
            hash ^= hash >> 32
        }
        mix(entry.index.rawValue)
        mix(entry.term.rawValue)
        mix(UInt64(entry.kind.rawValue) << 56 | UInt64(entry.data.count))
        entry.data.withUnsafeBytes { bytes in
            var index = 0
            while index + 8 <= bytes.count {
                mix(UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: index, as: UInt64.self)))
                index += 8
            }
            var rest: UInt64 = 0
            for byte in bytes[index...] { rest = rest << 8 | UInt64(byte) }
            mix(rest)
        }
        return hash
    }
}

/// What the data directory held for a group.
struct GroupRecovery {
    /// Without data when the state store has it.
    var snapshot: Snapshot?
    var stored: StoredState?
    var hardState = HardState()
    var entries: [Entry] = []
}
