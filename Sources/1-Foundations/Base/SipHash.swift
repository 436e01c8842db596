/// SipHash-1-3 (Aumasson and Bernstein, 2012), which `Hasher` computes too. For a short text, most instructions of `Hasher` go
/// into its buffer and its calls.
struct SipHash {
    /// Derived from the random key of `Hasher`, so it is as secret as that.
    static let processKey = (
        UInt64(truncatingIfNeeded: "first half of the key".hashValue),
        UInt64(truncatingIfNeeded: "second half of the key".hashValue)
    )

    private var v0: UInt64 = 0x736F_6D65_7073_6575
    private var v1: UInt64 = 0x646F_7261_6E64_6F6D
    private var v2: UInt64 = 0x6C79_6765_6E65_7261
    private var v3: UInt64 = 0x7465_6462_7974_6573

    @inline(never)
    static func hash(_ bytes: UnsafeRawBufferPointer, key: (UInt64, UInt64)) -> UInt64 {
        var state = SipHash()
        state.v0 ^= key.0
        state.v1 ^= key.1
        state.v2 ^= key.0
        state.v3 ^= key.1
        var last = UInt64(truncatingIfNeeded: bytes.count) &<< 56
        if var next = bytes.baseAddress {
            let end = next + (bytes.count & ~7)
            while next != end {
                state.add(next.loadUnaligned(as: UInt64.self).littleEndian)
                next += 8
            }
            last |= end.loadPartialWord(byteCount: bytes.count & 7)
        }
        state.add(last)
        state.v2 ^= 0xFF
        state.round()
        state.round()
        state.round()
        return state.v0 ^ state.v1 ^ state.v2 ^ state.v3
    }

    @inline(__always)
    private mutating func add(_ word: UInt64) {
        v3 ^= word
        round()
        v0 ^= word
    }

    @inline(__always)
    private mutating func round() {
        v0 &+= v1
        v2 &+= v3
        v1 = Self.rotated(v1, by: 13) ^ v0
        v3 = Self.rotated(v3, by: 16) ^ v2
        v0 = Self.rotated(v0, by: 32) &+ v3
        v2 &+= v1
        v1 = Self.rotated(v1, by: 17) ^ v2
        v3 = Self.rotated(v3, by: 21) ^ v0
        v2 = Self.rotated(v2, by: 32)
    }

    @inline(__always)
    private static func rotated(_ word: UInt64, by count: UInt64) -> UInt64 { word &<< count | word &>> (64 &- count) }
}
