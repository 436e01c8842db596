/// The value of a header `authorization`. The calls of a connection share one while the value stays the same, so that a token is
/// neither copied nor examined for each of them.
///
/// Access control keeps its finding here, until the token expires or the rules or keys change. A proxy that mixes the
/// tokens of many callers on one connection causes a decoding and a hash for most calls, but no further check of a
/// signature.
package final class Authorization {
    static let name = "authorization"

    /// Printable ASCII.
    package let text: String
    /// What access control has found out about the value.
    package var finding: AnyObject? { didSet { principal = nil } }
    /// The owner of the token as histories record it, once the router has encoded it.
    package var principal: [UInt8]?
    /// The finding about the value that the connection sent before this one.
    package private(set) var earlierFinding: AnyObject?

    /// Returns nil for a value that `Metadata` does not take.
    init?(_ value: UnsafeRawBufferPointer, after earlier: Authorization? = nil) {
        guard Metadata.isLegal(value: value) else { return nil }
        text = String(decoding: value, as: UTF8.self)
        earlierFinding = earlier?.finding
    }

    func has(_ value: UnsafeRawBufferPointer) -> Bool {
        var text = text
        return text.withUTF8 { UnsafeRawBufferPointer($0).isSameSecret(as: value) }
    }
}

extension UnsafeRawBufferPointer {
    /// The time does not depend on the contents, because a proxy sends the tokens of several callers on one connection.
    /// OpenSSL's comparison goes byte by byte, which costs too much for each call.
    func isSameSecret(as other: UnsafeRawBufferPointer) -> Bool {
        guard count == other.count else { return false }
        guard let left = baseAddress, let right = other.baseAddress else { return true }
        var difference: UInt64 = 0
        for word in 0..<count / 8 {
            difference |=
                left.loadUnaligned(fromByteOffset: word &* 8, as: UInt64.self)
                ^ right.loadUnaligned(fromByteOffset: word &* 8, as: UInt64.self)
        }
        for index in (count & ~7)..<count { difference |= UInt64(self[index] ^ other[index]) }
        return difference == 0
    }
}
