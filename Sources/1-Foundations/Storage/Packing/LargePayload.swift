import Glibc
import RaftoralCChecksum

/// The data of a `Payload` within an encoded message. It is found by its shape, so the search also covers fields that this program
/// does not know. A wrong guess only costs space, because bytes are shared only after they have been compared.
package struct LargePayload {
    package let range: Range<Int>
    /// The length and the checksum.
    package let key: Int64

    private static let depthMax = 16
    /// How the entry `encoding` of the metadata begins.
    private static let encodingKey = Array("\n\u{8}encoding".utf8)

    /// Returns them in ascending order.
    package static func all(in message: [UInt8]) -> [LargePayload] {
        var found: [LargePayload] = []
        message.withUnsafeBytes { search($0, at: 0, depth: 0, &found) }
        return found
    }

    /// `==` would compare byte by byte.
    package static func areEqual(_ one: ArraySlice<UInt8>, _ other: ArraySlice<UInt8>) -> Bool {
        one.withUnsafeBytes { one in
            other.withUnsafeBytes { other in
                guard one.count == other.count, let left = one.baseAddress, let right = other.baseAddress else {
                    return false
                }
                return memcmp(left, right, one.count) == 0
            }
        }
    }

    private static func search(_ message: UnsafeRawBufferPointer, at base: Int, depth: Int, _ found: inout [Self]) {
        var (input, hasEncoding) = (RowInput(message), false)
        while message.count - input.offset > PackedRow.sharedPayloadByteCountMin, let tag = input.varint(), tag >= 8 {
            switch tag & 7 {
            case 0: input.skipVarint()
            case 1: _ = input.take(8)
            case 5: _ = input.take(4)
            case 2:
                guard let value = input.string() else { return }
                if depth > 0, tag >> 3 == 1, value.starts(with: encodingKey) { hasEncoding = true }
                guard value.count >= PackedRow.sharedPayloadByteCountMin else { continue }
                let (start, count) = (base + input.offset - value.count, found.count)
                if !hasEncoding, depth < depthMax { search(value, at: start, depth: depth + 1, &found) }
                // The data is field 2, also in a payload without metadata.
                guard depth > 0, tag >> 3 == 2, found.count == count else { continue }
                let key = Int64(value.count) << 32 | Int64(raftoral_crc32c(0, value.baseAddress, value.count))
                found.append(LargePayload(range: start..<start + value.count, key: key))
            default: return
            }
        }
    }
}
