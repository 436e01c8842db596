/// Two words that nobody outside of the cluster knows.
public struct SipKey: Equatable, Sendable {
    public var low: UInt64
    public var high: UInt64

    public init(low: UInt64, high: UInt64) {
        self.low = low
        self.high = high
    }
}

/// SipHash-2-4 with 128 bits (Aumasson, Bernstein 2012): without the key nobody finds two texts of one fingerprint.
struct Fingerprint: Equatable {
    var low: UInt64
    var high: UInt64

    init(low: UInt64, high: UInt64) {
        self.low = low
        self.high = high
    }

    init(_ text: String, key: SipKey) {
        let known = text.utf8.withContiguousStorageIfAvailable { Fingerprint(UnsafeRawBufferPointer($0), key: key) }
        self = known ?? Array(text.utf8).withUnsafeBytes { Fingerprint($0, key: key) }
    }

    /// Of a request of one kind: another kind has other fingerprints.
    init(_ requestID: String, kindCode: UInt8, key: SipKey) {
        self.init(requestID, key: SipKey(low: key.low ^ UInt64(kindCode), high: key.high))
    }

    init(_ bytes: UnsafeRawBufferPointer, key: SipKey) {
        var state = SipState(key)
        let end = bytes.count & ~7
        for index in stride(from: 0, to: end, by: 8) {
            state.mix(UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: index, as: UInt64.self)))
        }
        var last = UInt64(truncatingIfNeeded: bytes.count) << 56
        for index in end..<bytes.count { last |= UInt64(bytes[index]) << UInt64(8 * (index - end)) }
        state.mix(last)
        (low, high) = state.finish()
    }
}

private struct SipState {
    private var v0, v1, v2, v3: UInt64

    init(_ key: SipKey) {
        v0 = key.low ^ 0x736F_6D65_7073_6575
        v1 = key.high ^ 0x646F_7261_6E64_6F6D ^ 0xEE
        v2 = key.low ^ 0x6C79_6765_6E65_7261
        v3 = key.high ^ 0x7465_6462_7974_6573
    }

    mutating func mix(_ word: UInt64) {
        v3 ^= word
        round()
        round()
        v0 ^= word
    }

    mutating func finish() -> (UInt64, UInt64) {
        v2 ^= 0xEE
        for _ in 0..<4 { round() }
        let low = v0 ^ v1 ^ v2 ^ v3
        v1 ^= 0xDD
        for _ in 0..<4 { round() }
        return (low, v0 ^ v1 ^ v2 ^ v3)
    }

    private mutating func round() {
        v0 = v0 &+ v1
        v1 = Self.rotate(v1, 13) ^ v0
        v0 = Self.rotate(v0, 32)
        v2 = v2 &+ v3
        v3 = Self.rotate(v3, 16) ^ v2
        v0 = v0 &+ v3
        v3 = Self.rotate(v3, 21) ^ v0
        v2 = v2 &+ v1
        v1 = Self.rotate(v1, 17) ^ v2
        v2 = Self.rotate(v2, 32)
    }

    private static func rotate(_ word: UInt64, _ count: UInt64) -> UInt64 { word << count | word >> (64 - count) }
}
