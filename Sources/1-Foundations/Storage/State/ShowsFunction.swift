import RaftoralBase
import RaftoralCSQLite

/// The SQL function `shows(run, name, values)`, for the attributes of a run that no table has. The user of a connection decides what
/// it means, by `StateDatabase.showsTest`. No table or view uses it, so other programs can read a store.
package enum ShowsFunction {
    package typealias Test = (StateDatabase, LogIndex, _ name: String, _ values: [UInt8]) throws(StorageError) -> Bool

    /// Returns the result code of SQLite.
    static func add(to connection: OpaquePointer?, of database: StateDatabase) -> Int32 {
        sqlite3_create_function_v2(
            connection, "shows", 3, SQLITE_UTF8, Unmanaged.passUnretained(database).toOpaque(),
            { context, _, values in ShowsFunction.answer(context, values) }, nil, nil, nil)
    }

    private static func answer(_ context: OpaquePointer?, _ values: UnsafeMutablePointer<OpaquePointer?>?) {
        guard let values, let owner = sqlite3_user_data(context) else { return }
        let database = Unmanaged<StateDatabase>.fromOpaque(owner).takeUnretainedValue()
        guard let test = database.showsTest else { return sqlite3_result_error_code(context, SQLITE_MISUSE) }
        let run = LogIndex(UInt64(truncatingIfNeeded: sqlite3_value_int64(values[0])))
        let name = String(decoding: bytes(values[1]), as: UTF8.self)
        do throws(StorageError) {
            sqlite3_result_int(context, try test(database, run, name, bytes(values[2])) ? 1 : 0)
        } catch {
            database.functionFailure = error
            sqlite3_result_error_code(context, SQLITE_ERROR)
        }
    }

    private static func bytes(_ value: OpaquePointer?) -> [UInt8] {
        guard let start = sqlite3_value_blob(value) else { return [] }
        return Array(UnsafeRawBufferPointer(start: start, count: Int(sqlite3_value_bytes(value))))
    }
}
