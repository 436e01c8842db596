import RaftoralBase
import RaftoralCSQLite

/// The SQL function `owns(namespace name, workflow id, first, last, has objects)`: whether the hash of a workflow lies in a range.
/// No table or view uses it, so other programs can read a store.
enum OwnsFunction {
    /// Returns the result code of SQLite.
    static func add(to connection: OpaquePointer?) -> Int32 {
        sqlite3_create_function_v2(
            connection, "owns", 5, SQLITE_UTF8 | SQLITE_DETERMINISTIC, nil,
            { context, _, values in sqlite3_result_int(context, values.map(OwnsFunction.holds) == true ? 1 : 0) },
            nil, nil, nil)
    }

    private static func holds(for values: UnsafeMutablePointer<OpaquePointer?>) -> Bool {
        let first = UInt64(truncatingIfNeeded: sqlite3_value_int64(values[2]))
        let last = UInt64(truncatingIfNeeded: sqlite3_value_int64(values[3]))
        guard first > 0 || last < .max else { return true }
        let hash = StableHash.workflow(
            text(values[1]), in: text(values[0]), hasObjects: sqlite3_value_int64(values[4]) != 0)
        return first <= hash && hash <= last
    }

    private static func text(_ value: OpaquePointer?) -> String {
        guard let start = sqlite3_value_text(value) else { return "" }
        return String(
            decoding: UnsafeBufferPointer(start: start, count: Int(sqlite3_value_bytes(value))), as: UTF8.self)
    }
}
