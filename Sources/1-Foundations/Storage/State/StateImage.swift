import RaftoralBase

/// A state store that does not change while it is read. All methods block.
package protocol ImageSource: Sendable {
    /// What is written to the image on this disk does not reach the store.
    var disk: any Disk { get }
    /// No further read can succeed.
    var isOutdated: Bool { get }
    /// Makes the store appear at `path` of `disk`, without a journal.
    func show(at path: String, group: GroupID, schema: StateSchema) throws(StorageError) -> StateHead
    /// Throws if the bytes that were read until now may be invalid.
    func confirm() throws(StorageError)
    /// Names the store in an error about the image, if the store is the cause.
    func cause(of error: StorageError) -> StorageError
    func end()
}

extension ImageSource {
    /// Also moves a journal into the file.
    func readHead(at path: String, group: GroupID, schema: StateSchema) throws(StorageError) -> StateHead {
        let database = try StateDatabase(path, disk: disk, cacheByteCount: 1 << 20)
        defer { database.close() }
        try database.checkpoint()
        try? disk.remove(path + CheckpointMark.suffix)
        try database.refuseShortened(disk)
        guard let stored = try StateRows(database: database, schema: schema).load(group: group) else {
            throw .damaged(file: path, offset: 0, reason: "it holds no state")
        }
        return stored.head
    }
}

/// The file that another node, the archive or a backup gets of a state store. Every page is checked whenever it is read.
/// All methods block. After an error, only `remove` may be called.
package final class StateImage: @unchecked Sendable {
    // Sendable: one piece of work uses it at a time, and the loop only in between.
    package struct Piece: Sendable {
        package var bytes: [UInt8]
        package var isLast: Bool
        /// In the last piece of an image that was not measured: the beginning of the file, for which the pieces had zeros.
        package var head: [UInt8] = []
        /// With `head`: of all pieces, followed by it.
        package var totalChecksum: UInt32 = 0
    }

    package let source: any ImageSource
    private let path: String
    private var rewritten: RewrittenFile?
    private var measuredByteCount: UInt64 = 0
    package private(set) var isMeasured = false
    /// That of the store, until the image is measured.
    package private(set) var byteCount: UInt64 = 0
    /// CRC-32C of the file, once it is measured.
    package private(set) var checksum: UInt32 = 0

    package init(of source: any ImageSource, at path: String) { (self.source, self.path) = (source, path) }

    /// Such an image may be read without being measured.
    package var isRewritten: Bool { rewritten != nil }
    /// How far `measure` has come, up to `byteCount`.
    package var checkedByteCount: UInt64 { isMeasured ? byteCount : rewritten?.readByteCount ?? measuredByteCount }

    /// - Parameter backup: makes the image a backup.
    package func open(group: GroupID, schema: StateSchema, backup: BackupInfo?) throws(StorageError) -> StateHead {
        try confirmed { () throws(StorageError) in
            let head = try source.show(at: path, group: group, schema: schema)
            if let backup {
                rewritten = try BackupFile.describe(path, info: backup, schema: schema, disk: source.disk).map(
                    RewrittenFile.init)
            }
            byteCount = try StateFiles.byteCount(of: path, source.disk)
            return head
        }
    }

    /// Reads the next piece for the size and the checksum of the file.
    package func measure(byteCountMax: Int) throws(StorageError) {
        guard let piece = try read(at: measuredByteCount, byteCountMax: byteCountMax) else { return }
        (measuredByteCount, isMeasured) = (measuredByteCount + UInt64(piece.bytes.count), piece.isLast)
        if !isRewritten { checksum = StateFiles.checksumOf(piece.bytes, continuing: checksum) }
        if isMeasured, let end = rewritten?.end { (byteCount, checksum) = (end.byteCount, end.checksum) }
    }

    /// The piece is shorter only at the end of the file. Nil: this has come nearer to `offset`, and has to be called again.
    package func read(at offset: UInt64, byteCountMax: Int) throws(StorageError) -> Piece? {
        try confirmed { () throws(StorageError) in
            if isRewritten { return try readRewritten(at: offset, byteCountMax) }
            guard offset < byteCount else { return Piece(bytes: [], isLast: false) }
            let end = min(byteCount, offset + UInt64(byteCountMax))
            return Piece(bytes: try StatePages.read(offset..<end, of: path, source.disk), isLast: end == byteCount)
        }
    }

    private func readRewritten(at offset: UInt64, _ byteCountMax: Int) throws(StorageError) -> Piece? {
        guard let bytes = try rewritten?.read(at: offset, byteCountMax: byteCountMax) else { return nil }
        guard let end = rewritten?.end, !bytes.isEmpty else { return Piece(bytes: bytes, isLast: false) }
        var piece = Piece(bytes: bytes, isLast: offset + UInt64(bytes.count) == end.byteCount)
        if isMeasured, offset < end.head.count {
            let part = end.head[Int(offset)...].prefix(bytes.count)
            piece.bytes.replaceSubrange(0..<part.count, with: part)
        } else if !isMeasured, piece.isLast {
            (piece.head, piece.totalChecksum) = (
                end.head, StateFiles.checksumOf(end.head, continuing: end.checksumWithoutHead)
            )
        }
        return piece
    }

    private func confirmed<Value>(_ body: () throws(StorageError) -> Value) throws(StorageError) -> Value {
        let result = Result(catching: body)
        // A file that has changed meanwhile only looks damaged.
        try source.confirm()
        return try result.mapError(source.cause).get()
    }

    /// The next start deletes the files that this cannot.
    package func remove() {
        rewritten = nil
        source.end()
        try? StateFiles.remove(path, source.disk)
    }
}
