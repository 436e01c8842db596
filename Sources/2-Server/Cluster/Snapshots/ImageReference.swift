import RaftoralBase

/// What a snapshot message carries in the place of a state: where its receiver finds an image of the state store.
struct ImageReference: Equatable {
    private static let version: UInt8 = 2
    var imageID: UInt64
    var byteCount: UInt64
    /// CRC-32C of the whole image.
    var checksum: UInt32

    init(imageID: UInt64, byteCount: UInt64, checksum: UInt32) {
        self.imageID = imageID
        self.byteCount = byteCount
        self.checksum = checksum
    }

    func encoded() -> [UInt8] {
        var writer = ByteWriter(capacity: 24)
        writer.append(Self.version)
        writer.append(fixed: imageID)
        writer.append(fixed: byteCount)
        writer.append(fixed: checksum)
        return writer.bytes
    }

    init(decoding bytes: [UInt8]) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        guard try reader.byte() == Self.version else {
            throw MalformedBytes(offset: 0, expected: "reference to an image, version \(Self.version)")
        }
        imageID = try reader.fixed64()
        byteCount = try reader.fixed64()
        checksum = try reader.fixed32()
        try reader.end()
    }
}
