import RaftoralRaft

/// Over index, term, kind and data, continued from entry to entry: tells states apart, and withstands no adversary.
package enum AppliedDigest {
    package static func extend(_ digest: UInt64, with entry: Entry) -> UInt64 {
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
