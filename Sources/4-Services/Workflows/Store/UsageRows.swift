import RaftoralBase
import RaftoralEngine
import RaftoralStorage

/// The size of the histories of each namespace, as a sum that each batch adjusts.
///
/// A program of protocol level 7 changes runs without the sums, and a node can go back to it until the level rises. So each batch
/// notes its index in the row of the namespace -1, and a store at another index is counted again (`UsageRecount`).
package struct UsageRows {
    static let creation =
        "CREATE TABLE IF NOT EXISTS stored_bytes (namespace INTEGER PRIMARY KEY, count INTEGER NOT NULL);"
    package static let confirmation = "INSERT OR REPLACE INTO stored_bytes SELECT -1, applied_index FROM head"

    private var changes: [Namespace.Number: Int64] = [:]

    package init() {}

    package mutating func add(_ byteCount: Int64, to namespace: Namespace.Number) {
        changes[namespace, default: 0] += byteCount
    }

    package mutating func write(to database: StateDatabase) throws(StorageError) {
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
        try database.each("SELECT namespace, count FROM stored_bytes WHERE namespace >= 0", []) {
            totals.byteCounts[Namespace.Number(clamping: $0.integer(0))] = $0.integer(1)
        }
    }
}
