import RaftoralBase

/// What a backup says of itself.
public struct BackupInfo: Equatable, Sendable {
    public var clusterID: String
    /// Who made it, and with which version of the program.
    public var node: NodeID
    public var program: String
    public var createdMilliseconds: Int64
    /// The members of the cluster and the ids that are spent, in the cluster's own form.
    public var directory: [UInt8]

    public init(clusterID: String, node: NodeID, program: String, createdMilliseconds: Int64, directory: [UInt8]) {
        self.clusterID = clusterID
        self.node = node
        self.program = program
        self.createdMilliseconds = createdMilliseconds
        self.directory = directory
    }
}

/// A backup: a SQLite file with the tables of a state store, one more about itself, and views for people.
/// docs/internals/formats.md#backups has the columns.
///
/// It has no journal, and the checksums of a store. No row is packed, unless it is malformed. A backup of version 6 has
/// no free pages and no `auto_vacuum`.
///
/// A restore copies the file to `DATA/backup`, packs the rows of version 6 on the way, and then makes it the state
/// store of its group. It first drops the views, and deletes the row in `head` and all state that a node keeps in
/// memory; the runs stay in the file. The first transaction of the new cluster writes `head` and that state again.
public enum BackupFile {
    public static let format: Int64 = 1
    private static let cacheByteCount = 8 << 20

    private static let table = """
        CREATE TABLE backup (
            only INTEGER PRIMARY KEY CHECK (only = 1), format INTEGER NOT NULL, cluster_id TEXT NOT NULL,
            node INTEGER NOT NULL, program TEXT NOT NULL, created_ms INTEGER NOT NULL, directory BLOB NOT NULL);
        """

    /// Makes a backup of the image of a state store at `path`, in its place. Durable, with nothing beside it, when this
    /// returns. Blocks.
    package static func make(
        of path: String, info: BackupInfo, schema: StateSchema, disk: any Disk
    ) throws(StorageError) {
        var rewrite = try describe(path, info: info, schema: schema, disk: disk)
        try rewrite?.write(to: path, disk: disk)
    }

    /// Adds the table and the views of a backup to an image. Returns nil if that completes the backup, and otherwise the rewrite
    /// that unpacks its rows. After an error the image is unusable. Blocks.
    static func describe(_ path: String, info: BackupInfo, schema: StateSchema, disk: any Disk) throws(StorageError)
        -> DatabaseRewrite?
    {
        // Without a journal the one file is all of it, and a reader need not write beside it.
        let database = try StateDatabase(path, disk: disk, cacheByteCount: cacheByteCount, journal: .none)
        try database.transaction { () throws(StorageError) in
            try database.run(table)
            try database.execute(
                "INSERT INTO backup VALUES (1, ?, ?, ?, ?, ?, ?)", .integer(format), .text(info.clusterID),
                .number(info.node.rawValue), .text(info.program), .integer(info.createdMilliseconds),
                .bytes(info.directory))
            for tables in schema.tables { try tables.describeInBackup(database) }
        }
        return try rewrite(database, with: schema.tables.map { $0.unpacking }, isShrinkable: false)
    }

    private static func rewrite(_ database: StateDatabase, with makers: [Tables.RowChanges], isShrinkable: Bool)
        throws(StorageError) -> DatabaseRewrite?
    {
        var changes: [String: StoredRow.Change] = [:]
        for make in makers { changes.merge(try make(database)) { $1 } }
        return changes.isEmpty ? nil : try DatabaseRewrite(of: database, changes: changes, isShrinkable: isShrinkable)
    }

    /// Copies a backup to `path`, durably, and leaves the original as it is. Blocks.
    /// - Parameter schema: with it, the copy has packed rows if the store had them.
    static func copy(
        _ file: String, to path: String, schema: StateSchema?, disk: any Disk, progress: (_ percent: Int) -> Void
    ) throws(StorageError) {
        let byteCount = try StateFiles.byteCount(of: file, disk)
        var reported: UInt64 = 0
        func report(_ done: UInt64) {
            guard done >= reported + (256 << 20) else { return }
            reported = done
            progress(Int(done * 100 / max(1, byteCount)))
        }
        if let schema, var rewrite = try packing(of: file, shownAt: path, schema, disk) {
            try rewrite.write(to: path, disk: disk, progress: report)
            return try rewrite.refuseUnusedPages()
        }
        let copy = try IncomingFile(path, disk: disk)
        defer { copy.close() }
        for offset in stride(from: 0, to: byteCount, by: Int(StatePages.pieceByteCount)) {
            try copy.append(
                try StateFiles.readPiece(file, at: offset, byteCountMax: Int(StatePages.pieceByteCount), disk: disk))
            report(copy.byteCount)
        }
        try copy.finish()
    }

    /// Returns nil unless the file is a backup that was unpacked. `read` says what is wrong with other files.
    private static func packing(of file: String, shownAt path: String, _ schema: StateSchema, _ disk: any Disk)
        throws(StorageError) -> DatabaseRewrite?
    {
        // Under another name, SQLite finds no journal that may lie beside the file.
        let overlay = OverlayDisk(disk)
        try onDisk { () throws(DiskError) in try overlay.rename(file, to: path) }
        let database = try StateDatabase(path, disk: overlay, cacheByteCount: cacheByteCount, journal: .none)
        guard try database.hasTable("backup"), try database.number("SELECT format FROM backup") <= format,
            try database.number("PRAGMA user_version") <= schema.version, try database.number("PRAGMA auto_vacuum") == 0
        else { return nil }
        return try rewrite(database, with: schema.tables.map { $0.packing }, isShrinkable: true)
    }

    /// Makes the file of a state store out of a backup that `read` has checked, and moves it to `directory`, durably. It
    /// keeps only the rows that no machine has in memory: the first batch of the new cluster brings the
    /// others. Blocks.
    package static func makeStore(
        of path: String, group: GroupID, in directory: String, schema: StateSchema, disk: any Disk
    ) throws(StorageError) {
        try leaveEvictedRows(in: path, schema, disk)
        try onDisk { () throws(DiskError) in
            try disk.createDurableDirectory(directory)
            try disk.rename(path, to: StateStore.path(of: group, in: directory))
            try disk.synchronizeDirectory(directory)
        }
    }

    /// Opens a backup, checked to the last page. The caller closes its database. The file may be written to. Blocks.
    /// - Parameter group: nil takes the file of any group.
    package static func read(
        _ path: String, group: GroupID?, schema: StateSchema, disk: any Disk
    ) throws(StorageError) -> (state: StoredState, info: BackupInfo) {
        let database = try StateDatabase(path, disk: disk, cacheByteCount: cacheByteCount)
        let isBackup = "SELECT count(*) FROM sqlite_schema WHERE type = 'table' AND name = 'backup'"
        guard try database.number(isBackup) == 1 else {
            throw .damaged(file: path, offset: 0, reason: "it is not a backup")
        }
        let found = try database.number("SELECT format FROM backup")
        guard found <= format else {
            throw .newerVersion(file: path, found: UInt32(clamping: found), known: UInt32(format))
        }
        try schema.prepare(database)
        try database.refuseShortened(disk)
        try check(database)
        let wanted = if let group { group } else { try Self.group(in: database) }
        let about = try database.statement("SELECT cluster_id, node, program, created_ms, directory FROM backup")
        try about.bind([])
        defer { about.reset() }
        guard try about.step(), let state = try StateRows(database: database, schema: schema).load(group: wanted) else {
            throw .damaged(file: path, offset: 0, reason: "the backup was not completed")
        }
        return (
            state,
            BackupInfo(
                clusterID: about.text(0), node: NodeID(about.number(1)), program: about.text(2),
                createdMilliseconds: about.integer(3), directory: about.bytes(4))
        )
    }

    package static func group(in database: StateDatabase) throws(StorageError) -> GroupID {
        let found = GroupID(UInt64(bitPattern: try database.number("SELECT coalesce(max(\"group\"), 1) FROM head")))
        guard found != .membership, found != .spare else {
            throw .damaged(file: database.path, offset: 0, reason: "it holds no group of workflows")
        }
        return found
    }

    private static func leaveEvictedRows(in path: String, _ schema: StateSchema, _ disk: any Disk) throws(StorageError)
    {
        let database = try StateDatabase(path, disk: disk, cacheByteCount: cacheByteCount)
        defer { database.close() }
        try database.transaction { () throws(StorageError) in
            try database.run(schema.tables.map(\.descriptionRemoval).joined() + "DROP TABLE backup")
            try StateRows(database: database, schema: schema).removeHead()
        }
        try database.checkpoint()
    }

    private static func check(_ database: StateDatabase) throws(StorageError) {
        let check = try database.statement("PRAGMA quick_check(1)")
        try check.bind([])
        defer { check.reset() }
        guard try check.step(), check.text(0) == "ok" else {
            throw .damaged(file: database.path, offset: 0, reason: check.text(0))
        }
    }
}
