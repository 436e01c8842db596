import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralStorage
import RaftoralTemporalMessages
import RaftoralWorkflows

/// Moves the runs of a state store of release 0.1.0 or 0.2.0 into the present tables. Each transaction moves some and deletes their old
/// rows, so the next start continues after a crash. No log entry has a part in it: every replica gets the same rows by itself.
///
/// A trial, as by `raftoral log verify`, writes to memory. So it moves only the runs that the release had in memory: its log needs no others.
///
/// 1. One transaction sets the version to 5, creates the empty table `migration`, and moves the types of
///    `search_attributes` into the namespace `default`.
/// 2. Each further transaction moves up to 5,000 runs (`runCountPerTransactionMax`) from the tables `executions` and
///    `execution_events`, or ended ones from `runs`, and deletes their old rows. A start that finds the table
///    `migration` continues here.
/// 3. The last one drops `migration` and the two old tables. If runs could not be decoded, these tables stay as
///    `unreadable_executions` and `unreadable_execution_events`.
/// 4. The old file cannot return space to the file system. So a compact copy that can takes its place, or does so at a
///    later start if the disk has no room for it.
struct StoreMigration {
    /// Runs that one transaction of a migration moves.
    private static let runCountPerTransactionMax = 5_000
    /// The histories of these runs.
    private static let byteCountPerTransactionMax = 32 << 20
    /// From this version on, Swift runs begin among the executions.
    private static let convertedVersion: Int64 = 4

    /// The first one with the present tables. Later versions need no migration.
    private static let version = EngineTables.schemaVersionOfLevel7

    let database: StateDatabase
    let indexes: [any RunIndex.Type]

    func perform(report: (String) -> Void) throws(StorageError) {
        if try !database.hasTable("migration") {
            let (version, group) = (
                try database.number("PRAGMA user_version"),
                try database.first("SELECT \"group\" FROM head") { $0.number(0) }
            )
            // The membership's store has the tables of its release, too, but they are empty.
            let hasOldTables = try database.hasTable("executions")
            guard group != GroupID.membership.rawValue,
                hasOldTables || group != nil && version < Self.version
            else { return }
            // The old and the new rows of one transaction, and a compact copy of the whole.
            if !database.isTrial { try database.requireSpace(for: try database.byteCount / 2 * 3, to: "migrate") }
            try database.transaction { () throws(StorageError) in try begin(from: version) }
        }
        let total =
            try database.number("SELECT count(*) FROM executions")
            + database.number("SELECT count(*) FROM runs WHERE remembered = 0")
        var done = 0
        for step in database.isTrial ? [moveExecution] : [moveExecution, moveEndedRun] {
            var last: Int64? = 0
            while last != nil {
                report("migrating \(database.path) to format \(Self.version): \(done) of \(total) runs")
                try database.transaction { () throws(StorageError) in
                    var (writer, byteCount) = (RunWriter(database, indexes: indexes), 0)
                    for _ in 0..<Self.runCountPerTransactionMax where byteCount < Self.byteCountPerTransactionMax {
                        guard let after = last, let (index, moved) = try step(after) else {
                            last = nil
                            break
                        }
                        (last, done, byteCount) = (index, done + 1, byteCount + (moved?.historyByteCount ?? 0))
                        if let moved { try writer.write(moved) }
                    }
                    try writer.finish()
                }
                try database.checkpoint()
            }
        }
        if database.isTrial { return }
        try database.transaction { () throws(StorageError) in try end(report) }
        try database.checkpoint()
        report("migrated \(done) runs of \(database.path)")
    }

    /// From this transaction on, earlier programs refuse the store.
    private func begin(from version: Int64) throws(StorageError) {
        try database.run(
            """
            CREATE TABLE migration (unused);
            CREATE TABLE IF NOT EXISTS executions (run INTEGER PRIMARY KEY, state BLOB, remembered INTEGER);
            CREATE TABLE IF NOT EXISTS execution_events (run INTEGER, first_event INTEGER, events BLOB);
            CREATE TABLE IF NOT EXISTS forgotten_executions (newest INTEGER);
            CREATE TABLE IF NOT EXISTS search_attributes (name TEXT, type INTEGER);
            DROP INDEX IF EXISTS executions_remembered; DROP INDEX IF EXISTS executions_forgotten;
            DROP INDEX IF EXISTS executions_by_workflow;
            PRAGMA user_version = \(Self.version);
            """)
        var state =
            try database.first("SELECT state FROM engine") { try? MachineState(stored: $0.bytes(0)) }.flatMap { $0 }
            ?? MachineState()
        state.newestForgotten = LogIndex(
            UInt64(bitPattern: try database.number("SELECT newest FROM forgotten_executions")))
        var namespace = NamespaceRecord(name: defaultNamespace)
        try database.each("SELECT name, type FROM search_attributes", []) { row in
            namespace.searchAttributes[row.text(0)] = Temporal.IndexedValueType(
                rawValue: Int32(clamping: row.integer(1)))
        }
        for row in [EngineTables.statement(state), EngineTables.statement(namespace: 0, namespace)] {
            try database.execute(row.sql, row.values)
        }
        if version < Self.convertedVersion { try database.run(LegacyState.takingStarts) }
        try database.run("DROP TABLE forgotten_executions; DROP TABLE search_attributes")
    }

    private func end(_ report: (String) -> Void) throws(StorageError) {
        let leftCount = try database.number("SELECT count(*) FROM executions")
        for table in ["executions", "execution_events"] {
            try database.run(
                leftCount == 0 ? "DROP TABLE \(table)" : "ALTER TABLE \(table) RENAME TO unreadable_\(table)")
        }
        if leftCount > 0 {
            report("\(leftCount) ended runs cannot be decoded: their rows are in the table unreadable_executions")
        }
        try database.run("DROP TABLE migration")
    }

    /// The next run of release 0.2.0, whose old rows are deleted. An ended one that cannot be decoded keeps them.
    private func moveExecution(after last: Int64) throws(StorageError) -> (Int64, StoredExecution?)? {
        let next = try database.first(
            "SELECT run, state, remembered FROM executions WHERE run > ? AND remembered >= ? ORDER BY run LIMIT 1",
            [.integer(last), .integer(database.isTrial ? 1 : 0)]
        ) {
            (index: $0.integer(0), state: $0.bytes(1), isRemembered: $0.integer(2) == 1)
        }
        guard let next else { return nil }
        var events: [UInt8] = []
        try database.each(
            "SELECT events FROM execution_events WHERE run = ? ORDER BY first_event", [.integer(next.index)]
        ) { events += $0.bytes(0) }
        let id = RunID(group: .firstWorkflows, index: LogIndex(UInt64(bitPattern: next.index)))
        guard let run = try? Execution(of: ExecutionState(stored: next.state), id: id, history: events, isStored: false)
        else {
            guard next.isRemembered else { return (next.index, nil) }
            throw .damaged(file: database.path, offset: 0, reason: "run \(id) cannot be decoded")
        }
        try database.execute("DELETE FROM executions WHERE run = ?", .integer(next.index))
        try database.execute("DELETE FROM execution_events WHERE run = ?", .integer(next.index))
        return (next.index, run.takeUnstored(isRemembered: next.isRemembered))
    }

    /// The next run of release 0.1.0 that has left memory. A row that is no valid run stays, and backups show it.
    private func moveEndedRun(after last: Int64) throws(StorageError) -> (Int64, StoredExecution?)? {
        let next = try database.first(
            "SELECT run FROM runs WHERE remembered = 0 AND run > ? ORDER BY run LIMIT 1", [.integer(last)]
        ) { $0.integer(0) }
        guard let next else { return nil }
        let found = try LegacyState.read(where: "run = ?", [.integer(next)], database, .firstWorkflows)
        guard let run = try? found.first?.get() else { return (next, nil) }
        for sql in LegacyState.deletions { try database.execute(sql, .integer(next)) }
        return (next, run.converted().takeUnstored())
    }
}
