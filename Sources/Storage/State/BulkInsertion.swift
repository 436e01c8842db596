/// Collects new rows of a table, and inserts many with one statement. SQLite then keeps its position in each index from one row to the
/// next, which saves two fifths of its work. Queries find the rows only after `flush`.
package struct BulkInsertion {
    /// New rows that the state store inserts with one statement.
    private static let insertedRowCountMax = 16

    private let database: StateDatabase
    private let columnCount: Int
    private let single: String
    private let bulk: String
    private var values: [StateValue] = []

    package init(into table: String, columnCount: Int, of database: StateDatabase) {
        (self.database, self.columnCount) = (database, columnCount)
        let row = "(?\(String(repeating: ",?", count: columnCount - 1)))"
        // Any error rolls the transaction back. Without OR FAIL, SQLite would copy pages so that it can undo the statement alone.
        single = "INSERT OR FAIL INTO \(table) VALUES \(row)"
        bulk = single + String(repeating: ",\(row)", count: Self.insertedRowCountMax - 1)
    }

    /// Adds the next columns of a row.
    package mutating func add(_ columns: [StateValue]) throws(StorageError) {
        values += columns
        guard values.count == columnCount * Self.insertedRowCountMax else { return }
        defer { values.removeAll(keepingCapacity: true) }
        try database.execute(bulk, values)
    }

    package mutating func flush() throws(StorageError) {
        defer { values.removeAll(keepingCapacity: true) }
        for start in stride(from: 0, to: values.count, by: columnCount) {
            try database.execute(single, Array(values[start..<start + columnCount]))
        }
    }
}
