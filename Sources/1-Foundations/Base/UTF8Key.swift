import RaftoralLibC

/// Text that is equal only to the same bytes. `String` compares by Unicode equivalence, whose tables change between
/// versions of the standard library: replicas must not depend on them.
package struct UTF8Key: Hashable, Comparable, Sendable {
    package let text: String

    package init(_ text: String) { self.text = text }

    package static func == (left: UTF8Key, right: UTF8Key) -> Bool { left.text.isExactly(right.text) }

    package static func < (left: UTF8Key, right: UTF8Key) -> Bool {
        left.text.utf8.lexicographicallyPrecedes(right.text.utf8)
    }

    package func hash(into hasher: inout Hasher) {
        if text.isEmpty { return }
        let isContiguous: Void? = text.utf8.withContiguousStorageIfAvailable {
            hasher.combine(bytes: UnsafeRawBufferPointer($0))
        }
        if isContiguous == nil { for byte in text.utf8 { hasher.combine(byte) } }
    }

    /// `NumericIdentifier` explains this requirement.
    package func _rawHashValue(seed: Int) -> Int { mixed(seed: seed) }

    /// Callers choose these texts, so the hash has a secret key.
    package func mixed(seed: Int) -> Int {
        let key = (SipHash.processKey.0 ^ UInt64(truncatingIfNeeded: seed), SipHash.processKey.1)
        let hash = text.utf8.withContiguousStorageIfAvailable { SipHash.hash(UnsafeRawBufferPointer($0), key: key) }
        return Int(truncatingIfNeeded: hash ?? Array(text.utf8).withUnsafeBytes { SipHash.hash($0, key: key) })
    }
}

extension String {
    @inlinable @inline(__always)
    package func isExactly(_ other: String) -> Bool {
        // Short texts are within their two words, and copies of a long one point to the same storage.
        if unsafeBitCast(self, to: (UInt64, UInt64).self) == unsafeBitCast(other, to: (UInt64, UInt64).self) {
            return true
        }
        return utf8.count == other.utf8.count && hasBytes(of: other)
    }

    /// Precondition: both have the same length.
    @usableFromInline
    func hasBytes(of other: String) -> Bool {
        let isEqual = utf8.withContiguousStorageIfAvailable { left in
            other.utf8.withContiguousStorageIfAvailable { right in
                guard let left = left.baseAddress, let right = right.baseAddress else { return true }
                return memcmp(left, right, other.utf8.count) == 0
            }
        }
        return (isEqual ?? nil) ?? utf8.elementsEqual(other.utf8)
    }
}

extension String {
    /// Whether it has U+0000, which texts of messages cannot carry.
    package var hasNUL: Bool {
        let found = utf8.withContiguousStorageIfAvailable { bytes in
            bytes.baseAddress.map { memchr($0, 0, bytes.count) != nil } ?? false
        }
        return found ?? utf8.contains(0)
    }
}
