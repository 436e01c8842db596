import RaftoralBase
import RaftoralCSQLite

/// A value of a column.
package enum StateValue: Hashable, Sendable {
    case integer(Int64)
    case real(Double)
    case text(String)
    case bytes([UInt8])
    case null

    package static func number(_ value: UInt64) -> StateValue { .integer(Int64(bitPattern: value)) }
}

/// A prepared statement. Belongs to its database and ends with it.
package final class StateStatement {
    private let statement: OpaquePointer
    private unowned let database: StateDatabase

    init(_ statement: OpaquePointer, database: StateDatabase) {
        self.statement = statement
        self.database = database
    }

    deinit { sqlite3_finalize(statement) }

    package func reset() { sqlite3_reset(statement) }

    /// Begins anew with these as its first parameters. Further ones keep their values.
    package func bind(_ values: [StateValue]) throws(StorageError) {
        sqlite3_reset(statement)
        try bind(values, after: 0)
    }

    /// Sets the parameters that follow the first `boundCount`. Precondition: the statement is not in the middle of its rows.
    func bind(_ values: [StateValue], after boundCount: Int) throws(StorageError) {
        // SQLite makes a copy.
        let transient = unsafeBitCast(-1, to: sqlite3_destructor_type.self)
        for place in values.indices {
            let index = Int32(boundCount + place + 1)
            let result: Int32
            switch values[place] {
            case .integer(let number): result = sqlite3_bind_int64(statement, index, number)
            case .real(let number): result = sqlite3_bind_double(statement, index, number)
            case .text(var text):
                result = text.withUTF8 { utf8 in
                    utf8.withMemoryRebound(to: CChar.self) { bytes in
                        let empty: CChar = 0
                        return withUnsafePointer(to: empty) {
                            sqlite3_bind_text(
                                statement, index, bytes.baseAddress ?? $0, Int32(bytes.count), transient)
                        }
                    }
                }
            case .bytes(let bytes):
                result =
                    bytes.isEmpty
                    ? sqlite3_bind_zeroblob(statement, index, 0)
                    : bytes.withUnsafeBytes {
                        sqlite3_bind_blob64(statement, index, $0.baseAddress, UInt64($0.count), transient)
                    }
            case .null: result = sqlite3_bind_null(statement, index)
            }
            if result != SQLITE_OK { try database.check(result) }
        }
    }

    /// True when there is a row.
    package func step() throws(StorageError) -> Bool {
        let result = sqlite3_step(statement)
        if result == SQLITE_ROW { return true }
        // The error's text is that of the last call: it is taken before the reset.
        defer { sqlite3_reset(statement) }
        try database.check(result)
        return false
    }

    package func integer(_ column: Int32) -> Int64 { sqlite3_column_int64(statement, column) }
    package func number(_ column: Int32) -> UInt64 { UInt64(bitPattern: integer(column)) }
    package func isNull(_ column: Int32) -> Bool { sqlite3_column_type(statement, column) == SQLITE_NULL }

    package func bytes(_ column: Int32) -> [UInt8] {
        // The bytes before their count: the first call may convert.
        guard let start = sqlite3_column_blob(statement, column) else { return [] }
        return Array(UnsafeRawBufferPointer(start: start, count: Int(sqlite3_column_bytes(statement, column))))
    }

    package func text(_ column: Int32) -> String { String(decoding: bytes(column), as: UTF8.self) }

    /// Of all columns of the row.
    package var checksum: UInt32 {
        (0..<sqlite3_column_count(statement)).reduce(0) { sum, column in
            let value = bytes(column)
            return StateFiles.checksumOf(value, continuing: sum &+ UInt32(truncatingIfNeeded: value.count))
        }
    }
}

/// Tells work on another thread that nobody waits for it any more.
package final class Cancellation: @unchecked Sendable {
    // Sendable: `lock` guards the flag.
    private let lock = Lock()
    private var flag = false

    /// A long read waits in the line of this tenant. Nil stands for the node's own work.
    let tenant: UInt32?

    package init(tenant: UInt32? = nil) { self.tenant = tenant }

    package var isSet: Bool { lock.withLock { flag } }
    package func set() { lock.withLock { flag = true } }
}
