import RaftoralBase

/// Writes a message whose submessages get their lengths afterwards. Unlike `ProtobufWriter`, it also writes default values.
struct WireOutput {
    private(set) var bytes: [UInt8] = []

    mutating func number(_ field: UInt64, _ value: UInt64, fixedWidth: Int? = nil) {
        guard let fixedWidth else {
            bytes += Self.varints(field << 3, value)
            return
        }
        bytes += Self.varints(field << 3 | (fixedWidth == 8 ? 1 : 5), nil)
        withUnsafeBytes(of: value.littleEndian) { bytes.append(contentsOf: $0.prefix(fixedWidth)) }
    }

    mutating func bytes(_ field: UInt64, _ value: ArraySlice<UInt8>) {
        bytes += Self.varints(field << 3 | 2, UInt64(value.count))
        bytes += value
    }

    mutating func text(_ field: UInt64, _ value: String) { bytes(field, Array(value.utf8)[...]) }

    /// Fields that are encoded already.
    mutating func append(_ fields: ArraySlice<UInt8>) { bytes += fields }

    /// Makes one field of all that was written since there were `start` bytes.
    mutating func wrap(from start: Int, as field: UInt64) {
        bytes.insert(contentsOf: Self.varints(field << 3 | 2, UInt64(bytes.count - start)), at: start)
    }

    private static func varints(_ key: UInt64, _ value: UInt64?) -> [UInt8] {
        var writer = ByteWriter(capacity: 16)
        writer.append(varint: key)
        if let value { writer.append(varint: value) }
        return writer.bytes
    }
}
