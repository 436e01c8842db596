import RaftoralBase

/// The file of a state store while no checkpoint changes it. It serves as an image on a disk that has no space for a `PinnedStore`.
package struct FrozenStore: ImageSource {
    /// Has the image. What is written to it stays in memory.
    package let disk: any Disk
    /// Set by the reader when it has finished, or by the store when its journal cannot wait. Bytes that are read later are invalid.
    package let thaw = Cancellation()
    private let storePath: String

    init(_ path: String, on disk: any Disk) { (storePath, self.disk) = (path, OverlayDisk(disk)) }

    package var isOutdated: Bool { thaw.isSet }

    package func show(at path: String, group: GroupID, schema: StateSchema) throws(StorageError) -> StateHead {
        try onDisk { () throws(DiskError) in try disk.rename(storePath, to: path) }
        return try readHead(at: path, group: group, schema: schema)
    }

    package func confirm() throws(StorageError) {
        guard isOutdated else { return }
        let reason = "the disk has no space for a copy, and too much was written while the store itself was read"
        throw .noSpace(DiskError(kind: .noSpace, operation: "copy", path: storePath, reason: reason))
    }

    package func cause(of error: StorageError) -> StorageError {
        guard case .damaged(_, let offset, let reason) = error else { return error }
        return .damaged(file: storePath, offset: offset, reason: reason)
    }

    package func end() { thaw.set() }
}
