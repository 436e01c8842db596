import RaftoralBase

/// A disk that shows a state store as it was at one moment, while the store continues to change.
///
/// Before a checkpoint overwrites a page for the first time, the old page goes to a sparse file in `backup/`. If that
/// fails, the image ends and the store continues.
package final class PinnedStore: ImageSource, Disk {
    package let head: StateHead
    private let file: PinnedFile
    private let path: String
    private let storePath: String
    private let base: any Disk
    private let onDamage: @Sendable (StorageError) -> Void

    /// Runs between two writes of the store. It copies only the journal. Blocks.
    init(_ rows: StateRows, group: GroupID, at path: String, onDamage: @escaping @Sendable (StorageError) -> Void)
        throws(StorageError)
    {
        let (database, disk) = (rows.database, rows.database.vfs.disk)
        guard let head = try rows.load(group: group)?.head else {
            throw .damaged(file: database.path, offset: 0, reason: "it holds no state")
        }
        (self.head, self.path, storePath, base, self.onDamage) = (head, path, database.path, disk, onDamage)
        do throws(StorageError) {
            try onDisk { () throws(DiskError) in try disk.createDirectory(parentDirectory(of: path)) }
            try StateFiles.remove(path, disk)
            try Self.copyJournal(of: database, to: path + StateDatabase.writeAheadSuffix, disk)
            file = try onDisk { () throws(DiskError) in try PinnedFile(of: database.path, at: path, disk: disk) }
        } catch {
            try? StateFiles.remove(path, disk)
            throw error
        }
        database.vfs.pins.append(file)
    }

    /// Waiting for a checkpoint instead could take as long as lists overlap.
    private static func copyJournal(of database: StateDatabase, to path: String, _ disk: any Disk) throws(StorageError)
    {
        guard database.journalByteCount > 0 else { return }
        let copy = try onDisk { () throws(DiskError) in try disk.open(path, .createNew) }
        defer { copy.close() }
        let (end, step) = (
            CheckpointMark.logHeaderByteCount + database.journalByteCount, Int(StatePages.pieceByteCount)
        )
        for offset in stride(from: 0, to: end, by: step) {
            let piece = try StateFiles.readPiece(
                database.path + StateDatabase.writeAheadSuffix, at: UInt64(offset),
                byteCountMax: min(step, end - offset), disk: disk)
            try onDisk { () throws(DiskError) in try copy.write(piece, at: UInt64(offset)) }
        }
    }

    // MARK: - ImageSource

    package var disk: any Disk { self }
    package var isOutdated: Bool { file.ended.isSet }

    package func show(at path: String, group: GroupID, schema: StateSchema) throws(StorageError) -> StateHead {
        // SQLite silently drops the part of a journal that follows damage.
        guard try readHead(at: path, group: group, schema: schema) == head else {
            throw .disk(
                DiskError(
                    kind: .io, operation: "copy", path: storePath, reason: "its journal could not be read completely"))
        }
        return head
    }

    package func confirm() throws(StorageError) {}

    package func cause(of error: StorageError) -> StorageError {
        guard case .damaged(let damaged, let offset, let reason) = error else { return error }
        let damage = StorageError.damaged(file: storePath, offset: offset, reason: reason)
        if damaged == path, file.ifShared(at: offset, { onDamage(damage) }) != nil { return damage }
        // The store has another page there by now, so only this image is lost.
        return .disk(DiskError(kind: .io, operation: "read", path: damaged, reason: "at byte \(offset), \(reason)"))
    }

    package func end() { file.end() }

    // MARK: - Disk

    package func open(_ path: String, _ mode: DiskOpenMode) throws(DiskError) -> any DiskFile {
        path == self.path || path == StateDatabase.plain(self.path) ? file : try base.open(path, mode)
    }

    package func createDirectory(_ path: String) throws(DiskError) { try base.createDirectory(path) }
    package func list(_ directory: String) throws(DiskError) -> [String] { try base.list(directory) }
    package func rename(_ from: String, to: String) throws(DiskError) { try base.rename(from, to: to) }
    package func remove(_ path: String) throws(DiskError) { try base.remove(path) }
    package func synchronizeDirectory(_ directory: String) throws(DiskError) {}
    package func lock(_ path: String) throws(DiskError) -> any DiskLock { try base.lock(path) }
    package func availableByteCount(_ directory: String) throws(DiskError) -> UInt64 {
        try base.availableByteCount(directory)
    }
}
