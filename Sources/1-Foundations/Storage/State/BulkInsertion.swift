import RaftoralBase

/// Collects new rows of a table, and inserts many with one statement. SQLite then keeps its position in each index from one row to the
/// next, which saves two fifths of its work. Queries find the rows only after `flush`.
package struct BulkInsertion {
    /// New rows that the state store inserts with one statement.
    private static let insertedRowCountMax = 16

    private let database: StateDatabase
    private let columnCount: Int
    private let single: String
    private let bulk: String
    /// The arguments of `add`. Joining them would copy each value.
    private var pieces: [[StateValue]] = []
    private var valueCount = 0

    package init(into table: String, columnCount: Int, of database: StateDatabase) {
        (self.database, self.columnCount) = (database, columnCount)
        let row = "(?\(String(repeating: ",?", count: columnCount - 1)))"
        // Any error rolls the transaction back. Without OR FAIL, SQLite would copy pages so that it can undo the statement alone.
        single = "INSERT OR FAIL INTO \(table) VALUES \(row)"
        bulk = single + String(repeating: ",\(row)", count: Self.insertedRowCountMax - 1)
    }

    /// Adds the next columns of a row.
    package mutating func add(_ columns: [StateValue]) throws(StorageError) {
        pieces.append(columns)
        valueCount += columns.count
        if valueCount == columnCount * Self.insertedRowCountMax { try insert(by: bulk, parameterCount: valueCount) }
    }

    package mutating func flush() throws(StorageError) {
        if valueCount > 0 { try insert(by: single, parameterCount: columnCount) }
    }

    private mutating func insert(by sql: String, parameterCount: Int) throws(StorageError) {
        defer {
            pieces.removeAll(keepingCapacity: true)
            valueCount = 0
        }
        let statement = try database.statement(sql)
        var boundCount = 0
        for piece in pieces {
            try statement.bind(piece, after: boundCount)
            boundCount += piece.count
            guard boundCount == parameterCount else { continue }
            while try statement.step() {}
            boundCount = 0
        }
        invariant(boundCount == 0, "only whole rows are inserted")
    }
}
