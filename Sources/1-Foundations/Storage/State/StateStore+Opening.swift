import RaftoralBase
import RaftoralRaft

// Which file is the store of a group, and how another one takes its place.
extension StateStore {
    /// Opens the file of `group` in `directory` for reading; nil when there is none. The caller closes its database. A batch that was
    /// committed when a crash came is brought into the file, apart from that nothing changes. A note of damage is ignored: each
    /// page that is needed is checked, and the damaged one may not be among them. Blocks.
    package static func read(
        _ group: GroupID, directory: String, schema: StateSchema, disk: any Disk, limits: StateLimits = StateLimits()
    ) throws(StorageError) -> StoredState? {
        try openNewestAsItIs(group, directory, schema, disk, limits)?.load(group: group)
    }

    /// Makes a durable store in `next` out of the one in `directory`: `batch`, the newest changes, is written to it, and then
    /// only the rows stay that no machine has in memory. The store of a new cluster begins with that. The one in
    /// `directory` stays as it is, and nothing is left after an error. Blocks.
    /// - Parameter reload: gets the corrected state if rows were left behind. `batch` has to hold the whole machine for that.
    /// - Returns: the damage for which rows were left behind; nil if none were.
    @discardableResult
    package static func carryEvictedRows(
        of group: GroupID, from directory: String, to next: String, _ batch: StateBatch, schema: StateSchema,
        disk: any Disk, limits: StateLimits = StateLimits(), reload: (StoredState) throws -> Void = { _ in }
    ) throws(StorageError) -> StorageError? {
        let source = try openNewestAsItIs(group, directory, schema, disk, limits)
        defer { source?.database.close() }
        try onDisk { () throws(DiskError) in try disk.createDurableDirectory(next) }
        let path = path(of: group, in: next)
        var damage: StorageError?
        do throws(StorageError) {
            do throws(StorageError) { try source?.database.copy(to: path) } catch {
                try? StateFiles.remove(path, disk)
                guard case .damaged = error else { throw error }
                damage = error
            }
            let rows = try open(path, schema, disk, limits)
            defer { rows.database.close() }
            if let source, damage != nil {
                for tables in schema.tables { try tables.salvage(source.database, rows.database) }
            }
            try rows.apply(batch, group: group)
            if damage != nil {
                for tables in schema.tables { try tables.reconcile(rows.database) }
                do { try rows.load(group: group).map(reload) } catch {
                    throw error as? StorageError ?? .damaged(file: path, offset: 0, reason: "\(error)")
                }
            }
            try rows.database.transaction { () throws(StorageError) in try rows.removeHead() }
            try rows.database.checkpoint()
            try onDisk { () throws(DiskError) in try disk.synchronizeDirectory(next) }
        } catch {
            try StateFiles.remove(path, disk)
            throw error
        }
        return damage
    }

    /// The store, or the image that would take its place.
    private static func openNewestAsItIs(
        _ group: GroupID, _ directory: String, _ schema: StateSchema, _ disk: any Disk, _ limits: StateLimits
    ) throws(StorageError) -> StateRows? {
        var newest: StateRows?
        var index: LogIndex = 0
        let names = try disk.names(in: directory)
        if names.contains("\(group)\(suffix)") {
            let rows = try open(path(of: group, in: directory), schema, disk, limits)
            newest = rows
            index = try rows.load(group: group)?.head.metadata.index ?? 0
        }
        for image in names.compactMap(IncomingImage.init(name:)) where image.group == group && image.index > index {
            newest?.database.close()
            newest = try open(filePath(directory, image.name), schema, disk, limits)
            index = image.index
        }
        return newest
    }

    /// An image that another node sent takes the place of the store when it is newer: a crash came before it could.
    static func openNewest(
        _ group: GroupID, _ directory: String, _ schema: StateSchema, _ disk: any Disk, _ limits: StateLimits
    ) throws(StorageError) -> StateRows {
        let names = try onDisk { () throws(DiskError) in try disk.list(directory) }
        for name in names where IncomingImage.isPartial(name, of: group) {
            try onDisk { () throws(DiskError) in try disk.remove(filePath(directory, name)) }
        }
        let path = path(of: group, in: directory)
        let images = names.compactMap(IncomingImage.init(name:)).filter { $0.group == group }
        let rows = try open(path, schema, disk, limits)
        guard let newest = images.max(by: { $0.index < $1.index }) else { return rows }
        let known: LogIndex
        do throws(StorageError) {
            known = try rows.load(group: group)?.head.metadata.index ?? 0
        } catch {
            rows.database.close()
            throw error
        }
        guard newest.index > known else {
            for image in images { try StateFiles.remove(filePath(directory, image.name), disk) }
            return rows
        }
        try replace(rows.database, path, by: filePath(directory, newest.name), disk)
        for image in images where image != newest { try StateFiles.remove(filePath(directory, image.name), disk) }
        return try open(path, schema, disk, limits)
    }

    /// Closes the database, and gives the file at `image`, which is durable, its name. A crash leaves one or the other.
    static func replace(
        _ database: StateDatabase, _ path: String, by image: String, _ disk: any Disk
    ) throws(StorageError) {
        // The log beside it is empty from here on: SQLite would take what is in it for a part of the new file.
        if database.isOpen { try database.checkpoint() }
        database.close()
        try replace(path, by: image, disk)
    }

    /// Gives a durable image the place of a store that cannot be opened. Blocks.
    package static func replaceDamaged(
        _ group: GroupID, in directory: String, by image: String, _ damage: StorageError, disk: any Disk
    ) throws(StorageError) {
        let path = path(of: group, in: directory)
        // After a crash, the old file must not be used without its journal.
        if case .damaged(_, let offset, let reason) = damage {
            DamageNote(offset: offset, reason: reason).save(for: path, disk)
        }
        try replace(path, by: image, disk)
        for name in try disk.names(in: directory) where IncomingImage(name: name)?.group == group {
            try StateFiles.remove(filePath(directory, name), disk)
        }
    }

    private static func replace(_ path: String, by image: String, _ disk: any Disk) throws(StorageError) {
        func remove(_ suffix: String) throws(DiskError) -> Bool {
            do throws(DiskError) { try disk.remove(path + suffix) } catch {
                guard error.kind == .notFound else { throw error }
                return false
            }
            return true
        }
        try onDisk { () throws(DiskError) in
            for suffix in [StateDatabase.writeAheadSuffix, CheckpointMark.suffix] { _ = try remove(suffix) }
            try disk.synchronizeDirectory(parentDirectory(of: path))
            do throws(DiskError) { try disk.rename(image, to: path) } catch {
                // It has it already: an attempt before this one found no room after that.
                if error.kind != .notFound { throw error }
            }
            try disk.synchronizeDirectory(parentDirectory(of: path))
            if try remove(DamageNote.suffix) { try disk.synchronizeDirectory(parentDirectory(of: path)) }
        }
    }

    static func open(
        _ path: String, _ schema: StateSchema, _ disk: any Disk, _ limits: StateLimits
    ) throws(StorageError) -> StateRows {
        let database = try StateDatabase(path, disk: disk, cacheByteCount: limits.cacheByteCount, hasReaders: true)
        // A crash may have left committed transactions in the log beside the file.
        try database.checkpoint()
        try schema.prepare(database)
        try database.refuseShortened(disk)
        return StateRows(database: database, schema: schema)
    }

    /// A migrated file lacks `auto_vacuum`, so it cannot return space to the file system. A compact copy that can takes its place, if the disk
    /// has room for it; else at a later start.
    static func makeShrinkable(
        _ rows: StateRows, group: GroupID, _ disk: any Disk, _ limits: StateLimits
    ) throws(StorageError) -> StateRows {
        let (database, path) = (rows.database, rows.database.path)
        guard try database.number("PRAGMA auto_vacuum") == 0,
            try database.number("PRAGMA user_version") >= rows.schema.migratedVersion
        else { return rows }
        let copy = filePath(parentDirectory(of: path), "\(group)-compact\(IncomingFile.temporarySuffix)")
        do throws(StorageError) {
            try StateFiles.requireSpace(for: try database.byteCount, at: path, disk)
            try database.run("PRAGMA auto_vacuum = 2")
            try database.execute("VACUUM INTO ?", .text(StateDatabase.plain(copy)))
            try onDisk { () throws(DiskError) in
                let file = try disk.open(copy, .readWrite)
                defer { file.close() }
                try file.synchronizeData()
            }
        } catch {
            try StateFiles.remove(copy, disk)
            guard case .noSpace = error else { throw error }
            return rows
        }
        try replace(database, path, by: copy, disk)
        return try open(path, rows.schema, disk, limits)
    }
}

extension Disk {
    /// None when the directory does not exist.
    package func names(in directory: String) throws(StorageError) -> [String] {
        do throws(DiskError) { return try list(directory) } catch {
            if error.kind == .notFound { return [] }
            throw StorageError(error)
        }
    }
}
