import RaftoralBase

/// The file of a state store while no checkpoint changes it. It serves as an image on a disk that has no space for a copy.
package struct FrozenStore: Sendable {
    /// Has the image. What is written to it stays in memory.
    package let disk: any Disk
    /// Set by the reader when it has finished, or by the store when its journal cannot wait. Bytes that are read later are invalid.
    package let thaw = Cancellation()
    private let storePath: String

    init(_ path: String, on disk: any Disk) { (storePath, self.disk) = (path, OverlayDisk(disk)) }

    /// Checks every page, and shows the file at `path` of `disk`, without its journal. Blocks.
    package func show(at path: String, group: GroupID, schema: StateSchema) throws(StorageError) -> StateHead {
        try StatePages.check(storePath, disk)
        try onDisk { () throws(DiskError) in try disk.rename(storePath, to: path) }
        let database = try StateDatabase(path, disk: disk, cacheByteCount: 1 << 20)
        defer { database.close() }
        guard let stored = try StateRows(database: database, schema: schema).load(group: group) else {
            throw .damaged(file: path, offset: 0, reason: "it holds no state")
        }
        return stored.head
    }

    /// Why the image is invalid; nil while the file is frozen.
    package var failure: StorageError? {
        guard thaw.isSet else { return nil }
        let reason = "the disk has no space for a copy, and too much was written while the store itself was read"
        return .noSpace(DiskError(kind: .noSpace, operation: "copy", path: storePath, reason: reason))
    }
}
