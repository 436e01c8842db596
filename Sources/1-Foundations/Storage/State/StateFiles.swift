import RaftoralBase

/// The files of SQLite databases as files.
public enum StateFiles {
    /// Refuses at once what would fill the disk to the brim, which has others to serve.
    static func requireSpace(
        for byteCount: UInt64, at path: String, _ disk: any Disk, to purpose: String = "write"
    ) throws(StorageError) {
        let available = try onDisk { () throws(DiskError) in
            try disk.availableByteCount(parentDirectory(of: path))
        }
        guard available > byteCount else {
            throw .noSpace(
                DiskError(
                    kind: .noSpace, operation: purpose, path: path,
                    reason: "this needs \(byteCount) bytes, and \(available) are free"))
        }
    }

    /// Removes the file and what SQLite keeps beside it. Harmless when there is none. Blocks.
    public static func remove(_ path: String, _ disk: any Disk) throws(StorageError) {
        for suffix in ["", StateDatabase.writeAheadSuffix, CheckpointMark.suffix, "-journal"] {
            do throws(DiskError) { try disk.remove(path + suffix) } catch {
                if error.kind != .notFound { throw StorageError(error) }
            }
        }
    }

    /// Blocks.
    package static func byteCount(of path: String, _ disk: any Disk) throws(StorageError) -> UInt64 {
        try onDisk { () throws(DiskError) in
            let file = try disk.open(path, .readOnly)
            defer { file.close() }
            return try file.byteCount
        }
    }

    /// Fewer bytes at the end of the file only. Blocks.
    public static func readPiece(
        _ path: String, at offset: UInt64, byteCountMax: Int, disk: any Disk
    ) throws(StorageError) -> [UInt8] {
        try onDisk { () throws(DiskError) in
            let file = try disk.open(path, .readOnly)
            defer { file.close() }
            let byteCount = try file.byteCount
            guard offset < byteCount else { return [] }
            let count = Int(min(UInt64(byteCountMax), byteCount - offset))
            // `readAll` sets every byte, or throws.
            var piece = [UInt8](unsafeUninitializedCapacity: count) { $1 = count }
            try file.readAll(into: &piece, at: offset, path: path)
            return piece
        }
    }

    public static func checksumOf(_ bytes: [UInt8], continuing checksum: UInt32 = 0) -> UInt32 {
        bytes.withUnsafeBytes { crc32c($0, continuing: checksum) }
    }
}
