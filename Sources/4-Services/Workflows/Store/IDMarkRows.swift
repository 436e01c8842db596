import RaftoralBase
import RaftoralEngine
import RaftoralStorage

/// The marks of workflow ids in the state store. `IDMarks` has their rules. Only the store has all of them.
///
/// - `id_marks`: `id` is a hash of the workflow id (SipHash-2-4, 16 bytes). `time_ms` is the end of a run, or with `is_deletion` the
///   time of its deletion. The table is empty below protocol level 12.
enum IDMarkRows {
    static let creation = """
        CREATE TABLE IF NOT EXISTS id_marks (
            namespace INTEGER, id BLOB, time_ms INTEGER NOT NULL, is_deletion INTEGER NOT NULL,
            PRIMARY KEY (namespace, id)) WITHOUT ROWID;
        CREATE INDEX IF NOT EXISTS marks_by_time ON id_marks (namespace, is_deletion, time_ms);
        """
    /// The marks of ids that `raftoral cluster verify` compares, from the newest.
    private static let verifiedMarkCountMax = 100_000

    private static let insertion = """
        INSERT INTO id_marks VALUES (?, ?, ?, ?) ON CONFLICT DO UPDATE SET time_ms = excluded.time_ms, is_deletion = excluded.is_deletion
        WHERE (excluded.time_ms, excluded.is_deletion) > (time_ms, is_deletion)
        """

    static func write(_ marks: [StoredIDMark], to database: StateDatabase) throws(StorageError) {
        for stored in marks {
            try database.execute(
                insertion, .int(stored.namespace), .bytes(IDMarks.hash(of: stored.workflowID)),
                .integer(stored.mark.milliseconds), .integer(stored.mark.isOfDeletion ? 1 : 0))
        }
    }

    /// Nil if the name is not that of a workflow id with a mark.
    static func mark(for name: RunName, in database: StateDatabase) throws(StorageError) -> IDMark? {
        guard name.mayHaveMark, case .newest(let namespace, let id) = name else { return nil }
        return try database.first(
            "SELECT time_ms, is_deletion FROM id_marks WHERE namespace = ? AND id = ?",
            [.int(namespace), .bytes(IDMarks.hash(of: id.text))]
        ) { IDMark(milliseconds: $0.integer(0), isOfDeletion: $0.integer(1) == 1) }
    }

    static func hasAny(in database: StateDatabase) throws(StorageError) -> Bool {
        try database.number("SELECT EXISTS (SELECT 1 FROM id_marks)") == 1
    }

    /// The values of `namespace`, `is_deletion` and the oldest `time_ms` that still counts, for both kinds of marks.
    private static func bounds(of expiry: MarkExpiry) -> [[StateValue]] {
        [
            [.int(expiry.namespace), .integer(0), .integer(expiry.endMilliseconds)],
            [.int(expiry.namespace), .integer(1), .integer(expiry.deletionMilliseconds)],
        ]
    }

    static func deleteExpired(_ expiry: MarkExpiry, in database: StateDatabase, _ budget: inout RunWriter.Budget)
        throws(StorageError)
    {
        for values in bounds(of: expiry) {
            try delete("is_deletion = ?2 AND time_ms < ?3", values, in: database, &budget)
        }
    }

    static func deleteAll(of namespace: Int64, in database: StateDatabase, _ budget: inout RunWriter.Budget)
        throws(StorageError)
    {
        try delete("true", [.integer(namespace)], in: database, &budget)
    }

    private static func delete(
        _ condition: String, _ values: [StateValue], in database: StateDatabase, _ budget: inout RunWriter.Budget
    ) throws(StorageError) {
        try database.execute(
            """
            DELETE FROM id_marks WHERE namespace = ?1 AND id IN (
                SELECT id FROM id_marks INDEXED BY marks_by_time WHERE namespace = ?1 AND \(condition) LIMIT ?)
            """, values + [.int(max(0, budget.runCount))])
        budget.runCount -= Int(try database.number("SELECT changes()"))
    }

    /// Leaves out the expired marks, which replicas delete at different times. It is 0 without marks.
    static func checksum(_ expiries: [MarkExpiry], in database: StateDatabase) throws(StorageError) -> UInt64 {
        var sum: UInt64 = 0
        var leftCount = verifiedMarkCountMax
        for values in expiries.flatMap(bounds) where leftCount > 0 {
            try database.each(
                """
                SELECT * FROM id_marks INDEXED BY marks_by_time WHERE namespace = ? AND is_deletion = ? AND time_ms >= ?
                ORDER BY time_ms DESC, id DESC LIMIT ?
                """, values + [.int(leftCount)]
            ) { row in
                sum &+= UInt64(row.checksum)
                leftCount -= 1
            }
        }
        return sum
    }

    /// Copies the marks of a damaged store, up to its first damaged page.
    static func salvage(from source: StateDatabase, to target: StateDatabase) throws(StorageError) {
        guard let rows = try? source.prepare("SELECT * FROM id_marks") else { return }
        defer { rows.reset() }
        try target.transaction { () throws(StorageError) in
            while (try? rows.step()) == true {
                try target.execute(
                    insertion, .integer(rows.integer(0)), .bytes(rows.bytes(1)), .integer(rows.integer(2)),
                    .integer(rows.integer(3)))
            }
        }
    }
}
