import RaftoralBase

/// Marks a data directory as that of a standby, until it has an identity. Nodes refuse such a directory. All calls block.
///
/// The file consists of the magic, the standby's bytes, and the checksum of both.
package struct StandbyFile: Sendable {
    static let name = "standby-identity"
    static let temporaryName = "standby-identity.new"
    private static let magic = Array("RAFTOSB1".utf8)
    /// The file `standby-identity`.
    private static let byteCountMax: UInt64 = 1 << 20

    private let directory: String
    private let disk: any Disk

    package init(directory: String, disk: any Disk) {
        self.directory = directory
        self.disk = disk
    }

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
