import RaftoralBase
import RaftoralRaft

/// Makes the state store of one group the first store of another, in the next set of data, without copying it.
///
/// A note in the next set names the store, which stays untouched until the identity says that this set is in use. Then `finish` moves
/// it, also after a crash. All calls block.
///
/// The note has the old and the new group (8 bytes each), and the new `configuration` of the store's head. The old set
/// of data is deleted only after `finish`.
package struct StoreMove: RecordFile {
    package static let name = "move"
    package static let magic = Array("RAFTOMV1".utf8)
    /// The file `move`.
    package static let byteCountMax: UInt64 = 1 << 16

    /// Of the state stores of the next set.
    package let directory: String
    package let disk: any Disk

    package init(directory: String, disk: any Disk) { (self.directory, self.disk) = (directory, disk) }

    /// Precondition: the store of `source` is closed, and at the index of `metadata`.
    package func prepare(from source: GroupID, to group: GroupID, _ metadata: SnapshotMetadata) throws(StorageError) {
        var note = ByteWriter()
        note.append(fixed: source.rawValue)
        note.append(fixed: group.rawValue)
        note.append(metadata)
        try save(note.bytes)
    }

    /// Does nothing without a note.
    func finish(from former: String) throws(StorageError) {
        guard let note = try load() else { return }
        var reader = ByteReader(note)
        guard let source = try? reader.fixed64(), let group = try? reader.fixed64(),
            let metadata = try? reader.snapshotMetadata()
        else { throw .damaged(file: path, offset: 0, reason: "the file ends too early") }
        let old = StateStore.path(of: GroupID(source), in: former)
        let new = StateStore.path(of: GroupID(group), in: directory)
        if try disk.names(in: former).contains("\(GroupID(source))\(StateStore.suffix)") {
            do throws(StorageError) {
                try Self.rewriteHead(of: old, as: GroupID(group), metadata, disk: disk)
            } catch {
                guard case .damaged(_, let offset, let reason) = error else { throw error }
                // The start fetches a store from another member.
                DamageNote(offset: offset, reason: reason).save(for: new, disk)
            }
            try onDisk { () throws(DiskError) in try disk.rename(old, to: new) }
        }
        try onDisk { () throws(DiskError) in
            try disk.synchronizeDirectory(directory)
            try disk.synchronizeDirectory(former)
            try disk.remove(path)
            try disk.synchronizeDirectory(directory)
        }
    }

    /// Gives a closed store another group and other voters. It leaves the journal empty, so that the file can be renamed alone.
    /// A store that is not at the index of `metadata` keeps its group, so whoever loads it as `group` is refused.
    package static func rewriteHead(of file: String, as group: GroupID, _ metadata: SnapshotMetadata, disk: any Disk)
        throws(StorageError)
    {
        var configuration = ByteWriter()
        configuration.append(metadata)
        let database = try StateDatabase(file, disk: disk, cacheByteCount: 1 << 20)
        defer { database.close() }
        try database.checkpoint()
        try database.transaction { () throws(StorageError) in
            try database.execute(
                "UPDATE head SET \"group\" = ?, configuration = ? WHERE applied_index = ?", .number(group.rawValue),
                .bytes(configuration.bytes), .number(metadata.index.rawValue))
        }
        try database.checkpoint()
    }
}
