import RaftoralBase
import RaftoralRaft
import RaftoralStorage

/// The file in which release 0.1.0 keeps the first state of a group. A start moves it into the state store; nothing writes one.
///
///     0 magic | 8 version u32 | 12 byte count of group and metadata u32 | 16 byte count of the data u64
///     | 24 checksum of the data u32 | 28 group u64 | metadata, as in `LogFormat` | checksum of all before u32 | data
///
/// The data is a version (1 byte, 1), the digest of the applied entries (8), and the state (string).
package struct SnapshotFile: FormerSnapshots {
    var group: GroupID
    var index: LogIndex

    static let magic: [UInt8] = Array("RAFTOSNP".utf8)
    static let version: UInt32 = 1
    static let suffix = ".snapshot"
    /// Magic, version, byte count of the metadata, byte count and checksum of the data.
    private static let fixedByteCount = 28
    /// The metadata of a snapshot file.
    private static let metadataByteCountMax = 1 << 20

    init(group: GroupID, index: LogIndex) {
        self.group = group
        self.index = index
    }

    var name: String { "\(group)-\(index)\(Self.suffix)" }

    init?(name: String) {
        guard name.hasSuffix(Self.suffix) else { return nil }
        let parts = name.dropLast(Self.suffix.count).split(separator: "-", omittingEmptySubsequences: false)
        guard parts.count == 2, let group = UInt64(parts[0]), let index = UInt64(parts[1]) else { return nil }
        self.init(group: GroupID(group), index: LogIndex(index))
        guard self.name == name else { return nil }
    }

    package static func newest(of group: GroupID, in directory: String, disk: any Disk) throws(StorageError)
        -> Snapshot?
    {
        let files = try disk.names(in: directory).compactMap(SnapshotFile.init(name:)).filter { $0.group == group }
        guard let newest = files.max(by: { $0.index < $1.index }) else { return nil }
        return try load(newest, directory: directory, disk: disk)
    }

    package static func removeAll(of group: GroupID, in directory: String, disk: any Disk) throws(StorageError) {
        for name in try disk.names(in: directory) where SnapshotFile(name: name)?.group == group {
            try onDisk { () throws(DiskError) in try disk.remove(filePath(directory, name)) }
        }
    }

    private static func load(
        _ name: SnapshotFile, directory: String, disk: any Disk
    ) throws(StorageError) -> Snapshot {
        let path = filePath(directory, name.name)
        let file = try onDisk { () throws(DiskError) in try disk.open(path, .readOnly) }
        defer { file.close() }
        let byteCount = try onDisk { () throws(DiskError) in try file.byteCount }
        func read(_ count: Int, at offset: Int) throws(StorageError) -> [UInt8] {
            guard UInt64(offset) + UInt64(count) <= byteCount else {
                throw .damaged(file: path, offset: byteCount, reason: "the file ends too early")
            }
            var bytes = [UInt8](repeating: 0, count: count)
            try onDisk { () throws(DiskError) in try file.readAll(into: &bytes, at: UInt64(offset), path: path) }
            return bytes
        }
        func damaged(_ offset: Int, _ reason: String) -> StorageError {
            .damaged(file: path, offset: UInt64(offset), reason: reason)
        }

        let fixed = try read(fixedByteCount, at: 0)
        guard fixed.starts(with: magic) else { throw damaged(0, "it does not begin as a snapshot does") }
        let (found, metadataByteCount, dataByteCount, dataChecksum) = fixed.withUnsafeBytes {
            (
                $0.load(UInt32.self, at: 8), Int($0.load(UInt32.self, at: 12)), $0.load(UInt64.self, at: 16),
                $0.load(UInt32.self, at: 24)
            )
        }
        guard metadataByteCount <= metadataByteCountMax else { throw damaged(12, "\(metadataByteCount) of metadata") }
        let header = try read(fixedByteCount + metadataByteCount + 4, at: 0)
        let checksum = header.withUnsafeBytes { $0.load(UInt32.self, at: $0.count - 4) }
        guard crc32c(Array(header.dropLast(4))) == checksum else {
            throw damaged(0, "the checksum of the header does not match")
        }
        guard found <= version else { throw .newerVersion(file: path, found: found, known: version) }
        guard dataByteCount == byteCount - UInt64(header.count) else {
            throw damaged(16, "\(dataByteCount) bytes of data in a file of \(byteCount)")
        }
        let data = try read(Int(dataByteCount), at: header.count)
        guard crc32c(data) == dataChecksum else {
            throw damaged(header.count, "the checksum of the data does not match")
        }
        do {
            var reader = ByteReader(Array(header[fixedByteCount..<header.count - 4]))
            let group = GroupID(try reader.fixed64())
            let metadata = try reader.snapshotMetadata()
            try reader.end()
            guard group == name.group, metadata.index == name.index else {
                throw damaged(fixedByteCount, "it holds the snapshot of group \(group) at \(metadata.index)")
            }
            return Snapshot(metadata: metadata, data: data)
        } catch let error as MalformedBytes {
            throw damaged(fixedByteCount + error.offset, "expected \(error.expected)")
        } catch let error as StorageError {
            throw error
        } catch {
            invariantBroken("reading metadata throws only these errors")
        }
    }
}
