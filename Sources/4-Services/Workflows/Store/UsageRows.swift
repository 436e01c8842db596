import RaftoralBase
import RaftoralEngine
import RaftoralStorage

/// The size of the histories of each namespace, as a sum that each batch adjusts.
///
/// Earlier releases change runs without the sums, also on an image that they get during a rolling upgrade. So each batch notes its
/// index in the row of the namespace -1, and a store at another index is counted again.
struct UsageRows {
    static let creation =
        "CREATE TABLE IF NOT EXISTS stored_bytes (namespace INTEGER PRIMARY KEY, count INTEGER NOT NULL);"
    static let confirmation = "INSERT OR REPLACE INTO stored_bytes SELECT -1, applied_index FROM head"

    /// Runs whose sizes are added up between two reports of progress, when a store of an earlier release is opened.
    private static let runCountPerReport = 500_000

    private var changes: [Namespace.Number: Int64] = [:]

    mutating func add(_ byteCount: Int64, to namespace: Namespace.Number) {
        changes[namespace, default: 0] += byteCount
    }

    mutating func write(to database: StateDatabase) throws(StorageError) {
        for (namespace, change) in changes.ordered(by: { $0.key < $1.key }) where change != 0 {
            try database.execute(
                "INSERT INTO stored_bytes VALUES (?, ?) ON CONFLICT DO UPDATE SET count = count + excluded.count",
                .int(namespace), .integer(change))
            guard change < 0 else { continue }
            try database.execute("DELETE FROM stored_bytes WHERE namespace = ? AND count = 0", .int(namespace))
        }
        changes = [:]
    }

    static func read(into totals: inout StoredTotals, from database: StateDatabase) throws(StorageError) {
        guard try database.hasTable("stored_bytes") else { return }
        try database.each("SELECT namespace, count FROM stored_bytes WHERE namespace >= 0", []) {
            totals.byteCounts[Namespace.Number(clamping: $0.integer(0))] = $0.integer(1)
        }
    }

    static func recountIfStale(_ database: StateDatabase, report: (String) -> Void) throws(StorageError) {
        let isStale = """
            SELECT (EXISTS (SELECT 1 FROM run_counts) OR EXISTS (SELECT 1 FROM stored_bytes WHERE namespace >= 0))
            AND NOT EXISTS (SELECT 1 FROM stored_bytes, head WHERE namespace = -1 AND count = applied_index)
            """
        guard !database.isTrial, try database.number(isStale) == 1 else { return }
        let total = try database.number("SELECT sum(count) FROM run_counts")
        var (sums, done) = (UsageRows(), 0)
        try database.each("SELECT namespace, history_bytes FROM run_states", []) { row in
            sums.add(row.integer(1), to: RunSection(clamping: row.integer(0)).namespace)
            done += 1
            if done.isMultiple(of: runCountPerReport) {
                report("adding up the histories in \(database.path): \(done) of \(total) runs")
            }
        }
        try database.transaction { () throws(StorageError) in
            try database.run("DELETE FROM stored_bytes")
            try sums.write(to: database)
            try database.run(confirmation)
        }
        try database.checkpoint()
    }
}
