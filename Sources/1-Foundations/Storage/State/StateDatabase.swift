import RaftoralCSQLite
import Glibc
import RaftoralBase

/// One connection to a SQLite database over a `StateVFS`. Used by one thread at a time.
package final class StateDatabase {
    package let path: String
    let vfs: StateVFS
    private let disk: any Disk
    private let journal: Journal
    /// Pages in the log beside the database up to the end of the last transaction of this connection; nil before it.
    private var loggedPageCount: Int?
    private var connection: OpaquePointer?
    private var statements: [String: StateStatement] = [:]
    package var showsTest: ShowsFunction.Test?
    /// Why a function of this program has ended the statement that called it.
    var functionFailure: StorageError?

    static let writeAheadSuffix = "-wal"

    enum Journal {
        /// Changes come in transactions, each wholly or not at all.
        case writeAhead
        /// For a new file that counts only once it is whole.
        case none
    }

    /// Opens the database, and creates it when it is missing.
    /// - Parameter hasReaders: other connections will read it.
    init(
        _ path: String, disk: any Disk, cacheByteCount: Int, journal: Journal = .writeAhead, hasReaders: Bool = false
    ) throws(StorageError) {
        self.path = path
        self.disk = disk
        self.journal = journal
        vfs = StateVFS(disk: disk, journalIndex: hasReaders ? JournalIndex() : nil)
        if journal == .writeAhead { try CheckpointMark.check(path, disk) }
        try rewriteAheadLog(disk)
        do throws(StorageError) {
            try open(SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE)
            // A single connection needs no shared memory for the log beside the database. Before anything reads it.
            if !hasReaders { try run("PRAGMA locking_mode = EXCLUSIVE") }
            var reserved = Int32(StateVFS.reservedByteCount)
            try check(sqlite3_file_control(connection, "main", SQLITE_FCNTL_RESERVE_BYTES, &reserved))
            try run("PRAGMA page_size = \(StateVFS.pageByteCount)")
            try configureMemory(cacheByteCount)
            // Only a file without tables can be given this mode ("PRAGMA Statements", auto_vacuum).
            if journal == .writeAhead, try number("PRAGMA page_count") == 0 { try run("PRAGMA auto_vacuum = 2") }
            try run("PRAGMA journal_mode = \(journal == .writeAhead ? "WAL" : "OFF")")
            try run("PRAGMA synchronous = FULL")
            try run("PRAGMA wal_autocheckpoint = 0")
            recordTransactions()
        } catch {
            close()
            throw error
        }
    }

    /// Opens another connection to a database that has readers. It has to be closed before that of the writer.
    init(reading path: String, disk: any Disk, _ index: JournalIndex?, cacheByteCount: Int) throws(StorageError) {
        (self.path, self.disk, journal) = (path, disk, .none)
        vfs = StateVFS(disk: disk, journalIndex: index)
        do throws(StorageError) {
            try open(SQLITE_OPEN_READONLY)
            raftoral_sqlite_keep_log(connection)
            try configureMemory(cacheByteCount)
        } catch {
            close()
            throw error
        }
    }

    /// Opens an empty database whose file, in `TMPDIR`, has no name, so that it vanishes even if the process is killed.
    package init(scratchCacheByteCount: Int) throws(StorageError) {
        let unused = MemoryDisk()
        (path, disk, journal) = ("a temporary file in TMPDIR", unused, .none)
        vfs = StateVFS(disk: unused, journalIndex: nil)
        try check(
            sqlite3_open_v2("", &connection, SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_NOMUTEX, nil))
        try run("PRAGMA cache_size = -\(scratchCacheByteCount / 1024); PRAGMA journal_mode = OFF; BEGIN")
    }

    private func open(_ flags: Int32) throws(StorageError) {
        try check(sqlite3_open_v2(Self.plain(path), &connection, flags | SQLITE_OPEN_NOMUTEX, vfs.name))
        sqlite3_extended_result_codes(connection, 1)
        // A checkpoint waits for the short reads that are under way.
        sqlite3_busy_timeout(connection, .max)
        try check(OwnsFunction.add(to: connection))
        try check(ShowsFunction.add(to: connection, of: self))
    }

    /// SQLite reads a name that begins with "file:" as a URI, and ":memory:" as no file at all.
    static func plain(_ path: String) -> String { path.hasPrefix("file:") || path.hasPrefix(":") ? "./" + path : path }

    private func configureMemory(_ cacheByteCount: Int) throws(StorageError) {
        try run("PRAGMA cache_size = -\(max(64, cacheByteCount / 1024)); PRAGMA temp_store = MEMORY")
    }

    deinit { close() }

    var isOpen: Bool { connection != nil }
    /// What is written stays in memory, and is discarded.
    package var isTrial: Bool { disk is OverlayDisk }
    var journalByteCount: Int { (loggedPageCount ?? 0) * CheckpointMark.frameByteCount }

    package func close() {
        statements = [:]
        // SQLite makes a checkpoint of what is left in the log.
        if connection != nil, journal == .writeAhead, (try? markCheckpoint()) == nil {
            raftoral_sqlite_keep_log(connection)
        }
        sqlite3_close_v2(connection)
        connection = nil
    }

    private func recordTransactions() {
        let context = Unmanaged.passUnretained(self).toOpaque()
        sqlite3_wal_hook(
            connection,
            { context, _, _, pageCount in
                guard let context else { return SQLITE_OK }
                Unmanaged<StateDatabase>.fromOpaque(context).takeUnretainedValue().loggedPageCount = Int(pageCount)
                return SQLITE_OK
            }, context)
    }

    private func markCheckpoint() throws(StorageError) {
        try CheckpointMark.save(for: path, frameCount: loggedPageCount, writtenBy: vfs)
    }

    /// What an earlier life wrote and could not synchronize can be read and is not on the disk: it is written once more
    /// before SQLite builds on it.
    private func rewriteAheadLog(_ disk: any Disk) throws(StorageError) {
        try onDisk { () throws(DiskError) in
            let file: any DiskFile
            do throws(DiskError) {
                file = try disk.open(path + Self.writeAheadSuffix, .readWrite)
            } catch {
                if error.kind == .notFound { return }
                throw error
            }
            defer { file.close() }
            let byteCount = try file.byteCount
            guard byteCount > 0 else { return }
            var offset: UInt64 = 0
            while offset < byteCount {
                var piece = [UInt8](repeating: 0, count: Int(min(byteCount - offset, 1 << 20)))
                try file.readAll(into: &piece, at: offset, path: path + Self.writeAheadSuffix)
                try file.write(piece, at: offset)
                offset += UInt64(piece.count)
            }
            try file.synchronizeData()
        }
    }

    /// SQLite notices pages that are missing at the end only when it needs them.
    func refuseShortened(_ disk: any Disk) throws(StorageError) {
        let (pageCount, byteCount) = try onDisk { () throws(DiskError) in
            let file = try disk.open(path, .readOnly)
            defer { file.close() }
            var header = [UInt8](repeating: 0, count: 32)
            try file.readAll(into: &header, at: 0, path: path)
            let count = header[28..<32].reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
            return (count, try file.byteCount)
        }
        guard byteCount >= pageCount * UInt64(StateVFS.pageByteCount) else {
            throw .damaged(file: path, offset: byteCount, reason: "it has had \(pageCount) pages")
        }
    }

    package func run(_ sql: String) throws(StorageError) { try check(sqlite3_exec(connection, sql, nil, nil, nil)) }

    /// What was committed is in the database itself afterwards, and the log beside it is empty.
    package func checkpoint() throws(StorageError) {
        try markCheckpoint()
        try check(sqlite3_wal_checkpoint_v2(connection, nil, SQLITE_CHECKPOINT_TRUNCATE, nil, nil))
        loggedPageCount = 0
    }

    /// Runs `body` in a transaction: all of it holds, or nothing.
    package func transaction(_ body: () throws(StorageError) -> Void) throws(StorageError) {
        try run("BEGIN IMMEDIATE")
        do throws(StorageError) {
            try body()
            try run("COMMIT")
        } catch {
            // SQLite may have rolled it back already.
            sqlite3_exec(connection, "ROLLBACK", nil, nil, nil)
            _ = vfs.takeFailure()
            throw error
        }
    }

    /// Runs `body`, which sees the database as it is at one moment. Its statements fail once `cancellation` is set.
    func reading<Output>(
        until cancellation: Cancellation? = nil, _ body: (StateDatabase) throws(StorageError) -> Output
    ) throws(StorageError) -> Output {
        try execute("BEGIN")
        if let cancellation {
            sqlite3_progress_handler(
                connection, 2_000,
                { $0.map { Unmanaged<Cancellation>.fromOpaque($0).takeUnretainedValue().isSet } == true ? 1 : 0 },
                Unmanaged.passUnretained(cancellation).toOpaque())
        }
        defer {
            withExtendedLifetime(cancellation) { sqlite3_progress_handler(connection, 0, nil, nil) }
            // A statement that is not reset would keep the transaction open, and checkpoints out.
            var next = sqlite3_next_stmt(connection, nil)
            while let open = next {
                sqlite3_reset(open)
                next = sqlite3_next_stmt(connection, open)
            }
            try? execute("ROLLBACK")
        }
        return try body(self)
    }

    /// `sql` is a constant: the connection keeps the statement.
    package func statement(_ sql: String) throws(StorageError) -> StateStatement {
        if let known = statements[sql] { return known }
        let statement = try prepare(sql)
        statements[sql] = statement
        return statement
    }

    /// SQLite takes one lock for the whole process at each allocation, only for its statistics (`SQLITE_CONFIG_MEMSTATUS`).
    /// A program that embeds a node may rely on them. Precondition: the process has one thread, and has not used SQLite.
    package static func skipMemoryStatistics() { raftoral_sqlite_skip_memory_statistics() }

    /// A statement that is not kept. It must not outlive the piece of work.
    package func prepare(_ sql: String, _ values: [StateValue] = []) throws(StorageError) -> StateStatement {
        var prepared: OpaquePointer?
        try check(sqlite3_prepare_v2(connection, sql, -1, &prepared, nil))
        guard let prepared else { throw refused(SQLITE_MISUSE) }
        let statement = StateStatement(prepared, database: self)
        try statement.bind(values)
        return statement
    }

    /// Calls `body` with each row of a query.
    package func each(
        _ sql: String, _ values: [StateValue] = [], _ body: (StateStatement) -> Void
    ) throws(StorageError) {
        let statement = try statement(sql)
        try statement.bind(values)
        defer { statement.reset() }
        while try statement.step() { body(statement) }
    }

    /// As the other `each`, for a `body` that checks the rows.
    @_disfavoredOverload
    package func each(_ sql: String, _ body: (StateStatement) throws -> Void) throws {
        var failure: (any Error)?
        try each(sql, []) { row in do { if failure == nil { try body(row) } } catch { failure = error } }
        if let failure { throw failure }
    }

    package func execute(_ sql: String, _ values: StateValue...) throws(StorageError) { try execute(sql, values) }

    package func execute(_ sql: String, _ values: [StateValue]) throws(StorageError) {
        let statement = try statement(sql)
        try statement.bind(values)
        while try statement.step() {}
    }

    /// One number; 0 when the query has no row.
    package func number(_ sql: String, _ values: StateValue...) throws(StorageError) -> Int64 {
        try first(sql, values) { $0.integer(0) } ?? 0
    }

    /// What `body` makes of the first row; nil when the query has none.
    package func first<Value>(
        _ sql: String, _ values: [StateValue] = [], _ body: (StateStatement) -> Value
    ) throws(StorageError) -> Value? {
        let statement = try statement(sql)
        try statement.bind(values)
        defer { statement.reset() }
        return try statement.step() ? body(statement) : nil
    }

    /// Returns what `body` makes of each row.
    package func all<Value>(
        _ sql: String, _ values: [StateValue] = [], _ body: (StateStatement) -> Value
    ) throws(StorageError) -> [Value] {
        var found: [Value] = []
        try each(sql, values) { found.append(body($0)) }
        return found
    }

    package func hasTable(_ name: String) throws(StorageError) -> Bool {
        try number("SELECT count(*) FROM sqlite_schema WHERE type = 'table' AND name = ?", .text(name)) > 0
    }

    /// The size of the file, once the journal has been copied into it.
    package var byteCount: UInt64 {
        get throws(StorageError) { UInt64(max(0, try number("PRAGMA page_count"))) * UInt64(StateVFS.pageByteCount) }
    }

    /// Refuses work that needs more disk space than is free.
    package func requireSpace(for byteCount: UInt64, to purpose: String) throws(StorageError) {
        try StateFiles.requireSpace(for: byteCount, at: path, disk, to: purpose)
    }

    func check(_ result: Int32) throws(StorageError) {
        guard result != SQLITE_OK, result != SQLITE_ROW, result != SQLITE_DONE else { return }
        throw refused(result)
    }

    private func refused(_ result: Int32) -> StorageError {
        if let failure = functionFailure.take() ?? vfs.takeFailure() { return failure }
        let reason = connection.map { String(cString: sqlite3_errmsg($0)) } ?? "error \(result)"
        switch result & 0xFF {
        case SQLITE_CORRUPT, SQLITE_NOTADB: return .damaged(file: path, offset: 0, reason: reason)
        case SQLITE_INTERRUPT: return .closed
        case SQLITE_FULL:
            return .noSpace(DiskError(kind: .noSpace, operation: "write", path: path, reason: reason))
        default: return .disk(DiskError(kind: .io, operation: "use", path: path, reason: reason))
        }
    }

    /// Replaces the file at `path` with a durable copy of the database.
    func copy(to path: String) throws(StorageError) {
        try StateFiles.remove(path, disk)
        try StateFiles.requireSpace(for: try byteCount, at: path, disk)
        let copy = try StateDatabase(path, disk: disk, cacheByteCount: 1 << 20, journal: .none)
        defer { copy.close() }
        guard let backup = sqlite3_backup_init(copy.connection, "main", connection, "main") else {
            throw copy.refused(SQLITE_ERROR)
        }
        let (step, end) = (sqlite3_backup_step(backup, -1), sqlite3_backup_finish(backup))
        guard step == SQLITE_DONE else { throw vfs.takeFailure() ?? copy.refused(step) }
        try copy.check(end)
        try onDisk { () throws(DiskError) in
            let file = try disk.open(path, .readWrite)
            defer { file.close() }
            try file.synchronizeData()
        }
    }
}
