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
/// docs/internals/disk-format.md has the columns.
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
        let database = try StateDatabase(path, disk: disk, cacheByteCount: cacheByteCount)
        defer { database.close() }
        try database.transaction { () throws(StorageError) in
            try database.run(table)
            try database.execute(
                "INSERT INTO backup VALUES (1, ?, ?, ?, ?, ?, ?)", .integer(format), .text(info.clusterID),
                .number(info.node.rawValue), .text(info.program), .integer(info.createdMilliseconds),
                .bytes(info.directory))
            for tables in schema.tables { try tables.describeInBackup(database) }
        }
        // So that the one file is all of it, and whoever opens it need not write beside it.
        try database.run("PRAGMA journal_mode = DELETE")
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
    package static func read(
        _ path: String, group: GroupID, schema: StateSchema, disk: any Disk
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
        let about = try database.statement("SELECT cluster_id, node, program, created_ms, directory FROM backup")
        try about.bind([])
        defer { about.reset() }
        guard try about.step(), let state = try StateRows(database: database, schema: schema).load(group: group) else {
            throw .damaged(file: path, offset: 0, reason: "the backup was not completed")
        }
        return (
            state,
            BackupInfo(
                clusterID: about.text(0), node: NodeID(about.number(1)), program: about.text(2),
                createdMilliseconds: about.integer(3), directory: about.bytes(4))
        )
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

/// Writes a file under a temporary name, piece by piece, and gives it its own name once it is whole and durable.
public final class IncomingFile {
    private let path: String
    let temporaryPath: String
    private let disk: any Disk
    private let file: any DiskFile
    public private(set) var byteCount: UInt64 = 0
    public private(set) var checksum: UInt32 = 0

    public static let temporarySuffix = ".part"

    public init(_ path: String, disk: any Disk) throws(StorageError) {
        self.path = path
        self.disk = disk
        temporaryPath = path + Self.temporarySuffix
        file = try onDisk { [temporaryPath] () throws(DiskError) in
            do throws(DiskError) { try disk.remove(temporaryPath) } catch { if error.kind != .notFound { throw error } }
            return try disk.open(temporaryPath, .createNew)
        }
    }

    public func append(_ piece: [UInt8]) throws(StorageError) {
        try onDisk { () throws(DiskError) in try file.write(piece, at: byteCount) }
        byteCount += UInt64(piece.count)
        checksum = StateFiles.checksumOf(piece, continuing: checksum)
    }

    public func finish() throws(StorageError) {
        try onDisk { () throws(DiskError) in
            try file.synchronizeData()
            file.close()
            try disk.rename(temporaryPath, to: path)
            try disk.synchronizeDirectory(parentDirectory(of: path))
        }
    }

    func close() { file.close() }

    public func abandon() {
        file.close()
        try? disk.remove(temporaryPath)
    }
}
