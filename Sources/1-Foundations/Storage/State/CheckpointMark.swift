import RaftoralBase

/// Beside a state store, which write-ahead log is being copied into it: `FILE-checkpoint`.
///
/// Once a checkpoint has begun, the store is whole only together with that log. SQLite takes a damaged log for one that a
/// power cut has torn and reads the store without it, which before a checkpoint is right and after its beginning gives
/// old values. With the mark the two are distinguished. It stays when the checkpoint has ended: the log is empty then, and
/// the next one is another.
///
///     0 magic | 8 version u32 | 12 end of the last transaction u64 | 20 checksum of the log after its header u32
///     | 24 header of the log, 32 bytes | 56 checksum of all before u32
///
/// - If the log has this header, a checkpoint may have been interrupted, and the store is incomplete without the log.
///   Then the log must have this checksum; otherwise the node refuses to start.
/// - Any other log may end in an incomplete write. SQLite uses the part before it.
/// - A damaged header of the log is repaired from this file.
///
/// Before SQLite opens a store with a log that is not empty, the node writes the log again, unchanged, and synchronizes
/// it: the process before may have left it only in the page cache.
struct CheckpointMark: Equatable {
    static let suffix = "-checkpoint"
    private static let magic = Array("RAFTOCKP".utf8)
    private static let version: UInt32 = 1
    /// The journal is read in whole frames, so that each can be checked.
    private static let pieceByteCount = UInt64(256 * frameByteCount)
    private static let fileByteCount = 8 + 4 + 8 + 4 + logHeaderByteCount + 4
    static let logHeaderByteCount = 32
    static let frameByteCount = 24 + StateVFS.pageByteCount

    /// The header of the log.
    private var header: [UInt8]
    /// The end of the last transaction in the log.
    private var byteCount: UInt64
    /// CRC-32C of what is between the two.
    private var checksum: UInt32

    // MARK: Marking

    /// Durable when it returns: the log of the store at `path` is about to be copied into it. Without a log, or with an
    /// empty one, there is nothing to mark. Blocks.
    /// - Parameter frameCount: the pages in the log that are committed; nil for all that it holds.
    /// - Parameter vfs: knows what was written. A mark of damaged bytes would make the next start accept them.
    static func save(for path: String, frameCount: Int?, writtenBy vfs: StateVFS) throws(StorageError) {
        let (disk, known) = (vfs.disk, vfs.journalChecksums)
        let logPath = path + StateDatabase.writeAheadSuffix
        guard let log = try open(logPath, disk, .readWrite) else { return }
        defer { log.close() }
        var byteCount = try onDisk { () throws(DiskError) in try log.byteCount }
        if let frameCount { byteCount = min(byteCount, UInt64(logHeaderByteCount + frameCount * frameByteCount)) }
        guard byteCount > UInt64(logHeaderByteCount) else { return }
        try onDisk { () throws(DiskError) in try log.synchronizeData() }
        let sum =
            if let written = vfs.journalSum, written.end == byteCount { written.checksum } else {
                try checksum(of: log, logPath, upTo: byteCount, known)
            }
        let mark = CheckpointMark(
            header: try read(log, logPath, 0..<UInt64(logHeaderByteCount), known), byteCount: byteCount, checksum: sum)
        try onDisk { () throws(DiskError) in try write(mark.encoded(), to: path + suffix, disk) }
    }

    /// In place: a sector is written wholly or not at all.
    private static func write(_ bytes: [UInt8], to path: String, _ disk: any Disk) throws(DiskError) {
        let file: any DiskFile
        var isNew = false
        do throws(DiskError) { file = try disk.open(path, .readWrite) } catch {
            guard error.kind == .notFound else { throw error }
            file = try disk.open(path, .createNew)
            isNew = true
        }
        defer { file.close() }
        try file.write(bytes, at: 0)
        try file.synchronizeData()
        if isNew { try disk.synchronizeDirectory(parentDirectory(of: path)) }
    }

    // MARK: Checking

    /// Throws `.damaged` when a checkpoint of the store at `path` has begun and its log is not what it was then. A damaged
    /// header of the log is mended. Blocks.
    static func check(_ path: String, _ disk: any Disk) throws(StorageError) {
        let logPath = path + StateDatabase.writeAheadSuffix
        guard let mark = try load(path + suffix, disk), let log = try open(logPath, disk, .readWrite) else { return }
        defer { log.close() }
        let byteCount = try onDisk { () throws(DiskError) in try log.byteCount }
        guard byteCount >= UInt64(logHeaderByteCount) else { return }
        let isHeaderSame = try read(log, logPath, 0..<UInt64(logHeaderByteCount)) == mark.header
        var isSame = false
        if byteCount >= mark.byteCount {
            isSame = try checksum(of: log, logPath, upTo: mark.byteCount) == mark.checksum
        }
        switch (isHeaderSame, isSame) {
        case (true, true), (false, false): return
        case (false, true): try onDisk { () throws(DiskError) in try log.write(mark.header, at: 0) }
        case (true, false):
            throw .damaged(
                file: logPath, offset: UInt64(logHeaderByteCount),
                reason:
                    "it is not what it was when its pages began to be copied into \(path), which is not whole without it"
            )
        }
    }

    /// Nil when there is none, and when it is not readable: then the log is.
    private static func load(_ path: String, _ disk: any Disk) throws(StorageError) -> CheckpointMark? {
        guard let file = try open(path, disk, .readOnly) else { return nil }
        defer { file.close() }
        let byteCount = try onDisk { () throws(DiskError) in try file.byteCount }
        guard byteCount >= UInt64(fileByteCount) else { return nil }
        return try CheckpointMark(decoding: try read(file, path, 0..<UInt64(fileByteCount)), path: path)
    }

    // MARK: Bytes

    private func encoded() -> [UInt8] {
        var writer = ByteWriter(capacity: Self.fileByteCount)
        writer.append(raw: Self.magic)
        writer.append(fixed: Self.version)
        writer.append(fixed: byteCount)
        writer.append(fixed: checksum)
        writer.append(raw: header)
        writer.append(fixed: crc32c(writer.bytes))
        return writer.bytes
    }

    private init(header: [UInt8], byteCount: UInt64, checksum: UInt32) {
        self.header = header
        self.byteCount = byteCount
        self.checksum = checksum
    }

    private init?(decoding bytes: [UInt8], path: String) throws(StorageError) {
        let end = bytes.count - 4
        var sum = ByteReader(Array(bytes[end...]))
        var reader = ByteReader(Array(bytes[Self.magic.count..<end]))
        guard bytes.starts(with: Self.magic), (try? sum.fixed32()) == crc32c(Array(bytes[..<end])),
            let version = try? reader.fixed32(), let byteCount = try? reader.fixed64(),
            let checksum = try? reader.fixed32()
        else { return nil }
        guard version <= Self.version else {
            throw .newerVersion(file: path, found: version, known: Self.version)
        }
        self.init(header: Array(bytes[end - Self.logHeaderByteCount..<end]), byteCount: byteCount, checksum: checksum)
    }

    /// Nil when there is no such file.
    private static func open(
        _ path: String, _ disk: any Disk, _ mode: DiskOpenMode
    ) throws(StorageError) -> (any DiskFile)? {
        do throws(DiskError) { return try disk.open(path, mode) } catch {
            if error.kind == .notFound { return nil }
            throw StorageError(error)
        }
    }

    private static func read(
        _ file: any DiskFile, _ path: String, _ range: Range<UInt64>, _ known: JournalChecksums? = nil
    ) throws(StorageError) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: range.count)
        try onDisk { () throws(DiskError) in try file.readAll(into: &bytes, at: range.lowerBound, path: path) }
        try bytes.withUnsafeBytes { bytes in
            Result { () throws(StorageError) -> Void in try known?.check(bytes, at: range.lowerBound, of: path) }
        }.get()
        return bytes
    }

    /// Of what follows the header.
    private static func checksum(
        of log: any DiskFile, _ path: String, upTo end: UInt64, _ known: JournalChecksums? = nil
    ) throws(StorageError) -> UInt32 {
        var checksum: UInt32 = 0
        var offset = UInt64(logHeaderByteCount)
        while offset < end {
            let piece = try read(log, path, offset..<min(end, offset + pieceByteCount), known)
            checksum = StateFiles.checksumOf(piece, continuing: checksum)
            offset += UInt64(piece.count)
        }
        return checksum
    }
}
