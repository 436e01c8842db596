import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralStorage
import RaftoralTemporalMessages

/// The engine's state as rows of the state store, and back; `RunTables` has its runs.
///
/// - `engine`: the only row: `state` is a `MachineState` of engine.proto, with the protocol level, the last split, and
///   the groups that this one has split from.
/// - `namespaces`: a namespace: its `number` (0: `default`), its `name`, and `record`, a `NamespaceRecord` with its
///   range of hashes, its retention and the types of its search attributes. A deleted or moved one has neither name nor
///   record, and stays until its runs are deleted. In group 1, the row -1 - `number` is the stub of a namespace that
///   lives in another group.
/// - `reset_pieces`: up to 1 MiB of what a reset needs of the ended runs that have continued its base run. The pieces
///   travel through the log ahead of the reset, which deletes them. If the reset does not come, they expire 30 s after
///   the last piece.
/// - `requests`: up to 1,024 answers to requests about variables, before the sequence number `up_to`. Each has 24
///   bytes: a fingerprint of the request id (SipHash-2-4, 16), and the answer (8): the revision, 1 bit for swapped or
///   existed, and 2 bits for the method.
/// - `origins`: which proposals of a node have been applied, as a window of bits.
package struct EngineTables {
    package typealias Statement = (sql: String, values: [StateValue])

    /// Has the tables of version 5, and the fields that protocol level 8 adds to their messages.
    package static let schemaVersion: Int64 = 6
    /// A store keeps this version below level 8, so that its node can still go back to release 0.3.0.
    package static let schemaVersionOfLevel7: Int64 = 5

    static let tables = Tables(
        creation: """
            CREATE TABLE IF NOT EXISTS variables (
                key TEXT PRIMARY KEY, value BLOB NOT NULL, revision INTEGER NOT NULL) WITHOUT ROWID;
            CREATE TABLE IF NOT EXISTS origins (node INTEGER PRIMARY KEY, window BLOB NOT NULL);
            CREATE TABLE IF NOT EXISTS requests (
                up_to INTEGER PRIMARY KEY, newest_ms INTEGER NOT NULL, entries BLOB NOT NULL);
            CREATE TABLE IF NOT EXISTS reset_pieces (
                log_index INTEGER PRIMARY KEY, time_ms INTEGER NOT NULL, run_id TEXT NOT NULL, content BLOB NOT NULL);
            CREATE TABLE IF NOT EXISTS engine (only INTEGER PRIMARY KEY CHECK (only = 1), state BLOB NOT NULL);
            CREATE TABLE IF NOT EXISTS namespaces (number INTEGER PRIMARY KEY, name TEXT, record BLOB);
            """,
        removal: """
            DELETE FROM reset_pieces; DELETE FROM variables; DELETE FROM requests; DELETE FROM origins; DELETE FROM engine;
            DELETE FROM namespaces WHERE record IS NOT NULL;
            """)

    /// The entries of the reset pieces that the store has. A piece never changes, so it is written once.
    private var storedPieces: [LogIndex]

    init(storing engine: ExecutionMachine? = nil) { storedPieces = engine?.resetPieces.all.map(\.index) ?? [] }

    // MARK: - Writing

    mutating func fill(_ batch: inout StateBatch, from engine: ExecutionMachine) {
        batch.schemaVersion = engine.rules.packsRows ? Self.schemaVersion : Self.schemaVersionOfLevel7
        batch.blob = engine.storedSettings
        let state = Self.statement(engine.storedState)
        batch.execute(state.sql, state.values)
        for (node, window) in engine.proposals.stored {
            batch.execute("INSERT OR REPLACE INTO origins VALUES (?, ?)", .number(node.rawValue), .bytes(window))
        }
        var namespaces = engine.takeChangedNamespaces()
        if batch.replacesMachine { namespaces += engine.namespaces.held.map { ($0.number, $0.record) } }
        for row in namespaces.map(Self.statement) { batch.execute(row.sql, row.values) }
        Self.fill(&batch, withStubsOf: engine)
        Self.fill(&batch, from: engine.variables)
        fill(&batch, from: engine.resetPieces.all)
    }

    package static func statement(_ state: MachineState) -> Statement {
        ("INSERT OR REPLACE INTO engine VALUES (1, ?)", [.bytes(state.encoded())])
    }

    /// A deleted namespace keeps a row without a record until its runs are deleted.
    package static func statement(namespace number: Namespace.Number, _ record: NamespaceRecord?) -> Statement {
        (
            "INSERT OR REPLACE INTO namespaces VALUES (?, ?, ?)",
            [.integer(Int64(number))] + (record.map { [.text($0.name), .bytes($0.encoded())] } ?? [.null, .null])
        )
    }

    /// A stub has a negative key, because the row of its number stays until the moved runs are deleted.
    private static func fill(_ batch: inout StateBatch, withStubsOf engine: ExecutionMachine) {
        var stubs = engine.takeChangedStubs()
        if batch.replacesMachine { stubs += engine.namespaces.stubs.all.map { ($0.number, $0) } }
        for (number, stub) in stubs {
            let key = StateValue.integer(-1 - Int64(number))
            guard let stub else {
                batch.execute("DELETE FROM namespaces WHERE number = ?", key)
                continue
            }
            batch.execute(
                "INSERT OR REPLACE INTO namespaces VALUES (?, ?, ?)", key, .text(stub.name), .bytes(stub.encoded()))
        }
    }

    private static func fill(_ batch: inout StateBatch, from variables: Variables) {
        let changes = variables.takeChanges(isWhole: batch.replacesMachine)
        batch.execute("UPDATE head SET revision = ?", .number(variables.revision))
        for (key, variable) in changes.variables {
            guard let variable else {
                batch.execute("DELETE FROM variables WHERE key = ?", .text(key))
                continue
            }
            batch.execute(
                "INSERT OR REPLACE INTO variables VALUES (?, ?, ?)", .text(key), .bytes(variable.value),
                .number(variable.revision))
        }
        for piece in changes.requests {
            batch.execute(
                "INSERT OR REPLACE INTO requests VALUES (?, ?, ?)", .number(piece.end),
                .integer(piece.newestMilliseconds),
                .bytes(piece.entries))
        }
        batch.execute("DELETE FROM requests WHERE up_to <= ?", .number(changes.firstRequest))
    }

    private mutating func fill(_ batch: inout StateBatch, from pieces: [StoredResetPiece]) {
        if batch.replacesMachine { storedPieces = [] }
        for index in storedPieces where !pieces.contains(where: { $0.index == index }) {
            batch.execute("DELETE FROM reset_pieces WHERE log_index = ?", .number(index.rawValue))
        }
        for piece in pieces where !storedPieces.contains(piece.index) {
            batch.execute(
                "INSERT INTO reset_pieces VALUES (?, ?, ?, ?)", .number(piece.index.rawValue),
                .integer(piece.timeMilliseconds),
                .text(piece.runID), .bytes(piece.content))
        }
        storedPieces = pieces.map(\.index)
    }

    // MARK: - Loading

    static func load(_ stored: StoredState, into engine: ExecutionMachine) throws {
        let database = stored.database
        let pieces = try database.all("SELECT log_index, time_ms, run_id, content FROM reset_pieces ORDER BY log_index")
        { row in
            StoredResetPiece(
                index: LogIndex(row.number(0)), timeMilliseconds: row.integer(1), runID: row.text(2),
                content: row.bytes(3))
        }
        guard
            let state = try database.first("SELECT state FROM engine", [], { try? MachineState(stored: $0.bytes(0)) })
                ?? nil
        else { throw ImpossibleContent("the state of the engine is missing or cannot be read") }
        var namespaces: [NamespaceRecord] = []
        try database.each("SELECT record FROM namespaces WHERE record IS NOT NULL") {
            namespaces.append(try NamespaceRecord(stored: $0.bytes(0)))
        }
        engine.restore(state, namespaces: namespaces, resetPieces: pieces)
        let reader = RunReader(database, group: engine.group)
        engine.restore(
            try reader.totals(of: engine.namespaces.held.map(\.number)),
            remembering: engine.rules.readsStore ? [] : try reader.rememberedRuns())
        do { try loadVariablesAndSettings(stored, into: engine) } catch let error as MalformedBytes {
            throw ImpossibleContent("the settings, requests or proposals: expected \(error.expected)")
        }
    }

    private static func loadVariablesAndSettings(_ stored: StoredState, into engine: ExecutionMachine) throws {
        let database = stored.database
        let variables = try database.all("SELECT key, value, revision FROM variables") { row in
            (row.text(0), Variable(value: row.bytes(1), revision: row.number(2)))
        }
        try engine.variables.restore(
            variables, revision: UInt64(bitPattern: try database.number("SELECT revision FROM head")))
        try database.each("SELECT node, window FROM origins") { row in
            var reader = ByteReader(row.bytes(1))
            try engine.proposals.restoreWindow(of: NodeID(row.number(0)), from: &reader)
            try reader.end()
        }
        guard let settings = stored.blob else { return }
        let requests = try database.all("SELECT up_to, newest_ms, entries FROM requests ORDER BY up_to") { row in
            RequestPiece(end: row.number(0), newestMilliseconds: row.integer(1), entries: row.bytes(2))
        }
        try engine.restore(storedSettings: settings, requests: requests)
    }
}

extension Temporal.WorkflowExecutionStatus {
    /// As filters and groups write it.
    package var name: String {
        switch self {
        case .running: "Running"
        case .completed: "Completed"
        case .failed: "Failed"
        case .canceled: "Canceled"
        case .terminated: "Terminated"
        case .continuedAsNew: "ContinuedAsNew"
        case .timedOut: "TimedOut"
        case .paused: "Paused"
        case .unspecified, .unrecognized: "Unspecified"
        }
    }
}
