import RaftoralBase
import RaftoralRaft

/// Tables of a state store that belong to one feature.
package struct Tables: Sendable {
    package typealias RowChanges = @Sendable (StateDatabase) throws(StorageError) -> [String: StoredRow.Change]

    /// `CREATE … IF NOT EXISTS` statements. Older files get the tables when they are opened.
    let creation: String
    /// Deletes the rows that a machine has in memory. Rows that only the store has stay.
    let removal: String
    /// Adds tables and views for people to a backup.
    package var describeInBackup: @Sendable (StateDatabase) throws(StorageError) -> Void = { _ in }
    /// The changes that make the rows of a store plain for a backup, by table. None if the store cannot have packed rows.
    package var unpacking: RowChanges = { _ in [:] }
    /// The reverse, for a restore.
    package var packing: RowChanges = { _ in [:] }
    /// Drops what `describeInBackup` adds.
    package var descriptionRemoval = ""
    /// Copies what can still be read of the rows that only the store has, from a damaged store into an empty one.
    package var salvage: @Sendable (_ from: StateDatabase, _ to: StateDatabase) throws(StorageError) -> Void = { _, _ in
    }
    /// Corrects what refers to rows that `salvage` has left out. The store has all other rows by then.
    package var reconcile: @Sendable (StateDatabase) throws(StorageError) -> Void = { _ in }

    package init(creation: String, removal: String) {
        self.creation = creation
        self.removal = removal
    }
}

/// The tables of a program's state stores. The stores of all groups have all of them.
///
/// The only row of `head` has the group, the applied index and term, the configuration (metadata as in `LogFormat`),
/// the digest over all applied entries, and the revision of the newest variable. Its column `machine` has the whole
/// state of group 0. For other groups it has the settings (string), the newest time (8), and the sequence number of the
/// first remembered request (varint).
package struct StateSchema: Sendable {
    /// The highest `StateBatch.schemaVersion` that the program can read.
    let version: Int64
    /// The version that `migrate` leaves.
    package var migratedVersion: Int64
    let tables: [Tables]
    /// Moves the rows of earlier versions into these tables, in transactions of its own. It continues where a crash has stopped it.
    package var migrate: @Sendable (StateDatabase) throws(StorageError) -> Void = { _ in }

    /// "RAFT": distinguishes the file from other databases.
    static let applicationID: Int64 = 0x5241_4654

    /// `revision` and `first_answer` are 0 unless the statements of a batch set them.
    private static let head = """
        CREATE TABLE head (
            only INTEGER PRIMARY KEY CHECK (only = 1),
            "group" INTEGER NOT NULL, applied_index INTEGER NOT NULL, applied_term INTEGER NOT NULL,
            configuration BLOB NOT NULL, digest INTEGER NOT NULL, revision INTEGER NOT NULL,
            first_answer INTEGER NOT NULL, machine BLOB);
        """

    package init(version: Int64, tables: [Tables]) {
        (self.version, migratedVersion) = (version, version)
        self.tables = tables
    }

    /// Creates the tables that are missing, and migrates. Refuses a file of a later version and files of other programs.
    func prepare(_ database: StateDatabase) throws(StorageError) {
        let found = try database.number("PRAGMA user_version")
        guard found <= version else {
            throw .newerVersion(file: database.path, found: UInt32(clamping: found), known: UInt32(version))
        }
        let countObjects = "SELECT count(*) FROM sqlite_schema"
        let objectCount = try database.number(countObjects)
        guard found > 0 || objectCount == 0 else {
            throw .damaged(file: database.path, offset: 60, reason: "it is not a state store")
        }
        guard try database.number("PRAGMA application_id") == Self.applicationID || found == 0 else {
            throw .damaged(file: database.path, offset: 68, reason: "it is not a state store")
        }
        try database.transaction { () throws(StorageError) in
            if found == 0 {
                try database.run(Self.head + "PRAGMA application_id = \(Self.applicationID); PRAGMA user_version = 1;")
            }
            for table in tables { try database.run(table.creation) }
        }
        if try database.number(countObjects) > objectCount { try database.checkpoint() }
        try migrate(database)
    }
}

/// An open state store: its head, and batches.
struct StateRows {
    let database: StateDatabase
    let schema: StateSchema

    func apply(_ batch: StateBatch, group: GroupID) throws(StorageError) {
        try database.transaction { () throws(StorageError) in
            if batch.replacesMachine { try removeMachine() }
            var configuration = ByteWriter()
            configuration.append(batch.head.metadata)
            try database.execute(
                "INSERT OR REPLACE INTO head VALUES (1, ?, ?, ?, ?, ?, 0, 0, ?)", .number(group.rawValue),
                .number(batch.head.metadata.index.rawValue), .number(batch.head.metadata.term.rawValue),
                .bytes(configuration.bytes), .number(batch.head.digest), batch.blob.map { .bytes($0) } ?? .null)
            // From this transaction on, older programs refuse the file. The steps choose the format of their rows by the version.
            if try database.number("PRAGMA user_version") < batch.schemaVersion {
                try database.run("PRAGMA user_version = \(batch.schemaVersion)")
            }
            for step in batch.steps {
                switch step {
                case .statement(let sql, let values): try database.execute(sql, values)
                case .work(let work): try work(database)
                }
            }
        }
    }

    private func removeMachine() throws(StorageError) { for table in schema.tables { try database.run(table.removal) } }

    /// The store is as before its first batch, except for the rows that no machine has in memory.
    func removeHead() throws(StorageError) {
        try removeMachine()
        try database.run("DELETE FROM head")
    }

    /// Nil as long as nothing was written.
    func load(group: GroupID) throws(StorageError) -> StoredState? {
        let head = try database.statement("SELECT \"group\", configuration, digest, machine FROM head")
        try head.bind([])
        defer { head.reset() }
        guard try head.step() else { return nil }
        guard head.number(0) == group.rawValue else {
            throw damaged("it holds group \(head.number(0)) and not \(group)")
        }
        return StoredState(
            head: StateHead(metadata: try metadata(head.bytes(1)), digest: head.number(2)),
            blob: head.isNull(3) ? nil : head.bytes(3), schemaVersion: try database.number("PRAGMA user_version"),
            database: database)
    }

    private func metadata(_ bytes: [UInt8]) throws(StorageError) -> SnapshotMetadata {
        do throws(MalformedBytes) {
            var reader = ByteReader(bytes)
            let metadata = try reader.snapshotMetadata()
            try reader.end()
            return metadata
        } catch {
            throw damaged("the configuration: expected \(error.expected)")
        }
    }

    private func damaged(_ reason: String) -> StorageError {
        .damaged(file: database.path, offset: 0, reason: reason)
    }
}
