/// Where fingerprints stand in a sequence: hash tables with open addressing, cut into many small ones, so that none takes
/// long to grow. What has left the sequence stays until its table is made anew.
struct FingerprintIndex {
    fileprivate struct Table {
        /// Half of a fingerprint, never 0, above half of a sequence; 0: free. Their number is a power of two.
        var slots: [UInt64] = []
        var usedCount = 0
    }

    private static let tableCountBits: UInt64 = 8
    /// The smallest table of fingerprints of request ids.
    fileprivate static let slotCountMin = 16

    private var tables = [Table](repeating: Table(), count: 1 << Int(tableCountBits))

    private static func table(_ fingerprint: Fingerprint) -> Int {
        Int(truncatingIfNeeded: fingerprint.high >> (64 - tableCountBits))
    }

    private static func tag(_ fingerprint: Fingerprint) -> UInt64 { fingerprint.low >> 32 | 1 }

    fileprivate static func home(_ tag: UInt64, _ mask: Int) -> Int { Int(truncatingIfNeeded: tag >> 1) & mask }

    /// Sequences within `first..<end` whose fingerprints may be this one, until `visit` returns false.
    func forEachCandidate(_ fingerprint: Fingerprint, first: UInt64, end: UInt64, _ visit: (UInt64) -> Bool) {
        let tag = Self.tag(fingerprint)
        tables[Self.table(fingerprint)].slots.withUnsafeBufferPointer { slots in
            guard !slots.isEmpty else { return }
            let mask = slots.count - 1
            var index = Self.home(tag, mask)
            while slots[index] != 0 {
                if slots[index] >> 32 == tag, let sequence = Self.sequence(slots[index], first, end) {
                    guard visit(sequence) else { return }
                }
                index = (index + 1) & mask
            }
        }
    }

    /// Nil when it is none of `first..<end` any more.
    fileprivate static func sequence(_ slot: UInt64, _ first: UInt64, _ end: UInt64) -> UInt64? {
        let distance = UInt64(UInt32(truncatingIfNeeded: slot) &- UInt32(truncatingIfNeeded: first))
        return distance < end - first ? first + distance : nil
    }

    /// `sequence` comes after all that are known.
    mutating func insert(_ fingerprint: Fingerprint, _ sequence: UInt64, first: UInt64) {
        let table = Self.table(fingerprint)
        // A quarter stays free: it ends every search.
        if (tables[table].usedCount + 1) * 4 > tables[table].slots.count * 3 {
            tables[table].renew(first: first, end: sequence)
        }
        tables[table].put(Self.tag(fingerprint) << 32 | UInt64(UInt32(truncatingIfNeeded: sequence)))
    }
}

extension FingerprintIndex.Table {
    fileprivate mutating func put(_ slot: UInt64) {
        slots.withUnsafeMutableBufferPointer { slots in
            let mask = slots.count - 1
            var index = FingerprintIndex.home(slot >> 32, mask)
            while slots[index] != 0 { index = (index + 1) & mask }
            slots[index] = slot
        }
        usedCount += 1
    }

    /// With at least twice as many slots as it has fingerprints of `first..<end`.
    fileprivate mutating func renew(first: UInt64, end: UInt64) {
        let kept = slots.filter { $0 != 0 && FingerprintIndex.sequence($0, first, end) != nil }
        var count = FingerprintIndex.slotCountMin
        while count < 2 * (kept.count + 1) { count *= 2 }
        slots = [UInt64](repeating: 0, count: count)
        usedCount = 0
        for slot in kept { put(slot) }
    }
}
