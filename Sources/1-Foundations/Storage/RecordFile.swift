import RaftoralBase

/// A small file of a data directory that is replaced as a whole: a magic, the content, and the checksum of both. All calls block.
package protocol RecordFile {
    static var name: String { get }
    static var magic: [UInt8] { get }
    static var byteCountMax: UInt64 { get }
    var directory: String { get }
    var disk: any Disk { get }
}

extension RecordFile {
    static var temporaryName: String { name + ".new" }

    package var path: String { filePath(directory, Self.name) }

    /// Returns nil if there is no such file. It needs no lock, because the file is replaced as a whole.
    package func load() throws(StorageError) -> [UInt8]? {
        guard let bytes = try DataDirectory.readSmallFile(path, disk, byteCountMax: Self.byteCountMax) else {
            return nil
        }
        let content = Array(bytes.dropFirst(Self.magic.count).dropLast(4))
        guard bytes == Self.framed(content) else {
            throw .damaged(file: path, offset: 0, reason: "the magic or the checksum does not match")
        }
        return content
    }

    /// Replaces the file durably.
    package func save(_ content: [UInt8]) throws(StorageError) {
        try onDisk { () throws(DiskError) in
            try disk.replaceFile(path, with: [Self.framed(content)], by: filePath(directory, Self.temporaryName))
        }
    }

    private static func framed(_ content: [UInt8]) -> [UInt8] {
        var file = ByteWriter()
        for byte in magic + content { file.append(byte) }
        file.append(fixed: crc32c(file.bytes))
        return file.bytes
    }
}
