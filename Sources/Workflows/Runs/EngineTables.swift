import RaftoralBase
import RaftoralEngine
import RaftoralStorage
import RaftoralTemporalMessages

/// The engine's state as rows of the state store, and back. docs/internals/disk-format.md describes the columns.
package struct EngineTables {
    package typealias Statement = (sql: String, values: [StateValue])

    /// Of protocol level 7, which adds the table `engine`.
    static let schemaVersion: Int64 = 5
    /// From this version on, Swift runs are among the executions.
    package static let convertedSchemaVersion: Int64 = 4

    static let tables = Tables(
        creation: """
            CREATE TABLE IF NOT EXISTS variables (
                key TEXT PRIMARY KEY, value BLOB NOT NULL, revision INTEGER NOT NULL) WITHOUT ROWID;
            CREATE TABLE IF NOT EXISTS origins (node INTEGER PRIMARY KEY, window BLOB NOT NULL);
            CREATE TABLE IF NOT EXISTS requests (
                up_to INTEGER PRIMARY KEY, newest_ms INTEGER NOT NULL, entries BLOB NOT NULL);
            CREATE TABLE IF NOT EXISTS executions (
                run INTEGER PRIMARY KEY, workflow_id TEXT NOT NULL, run_id TEXT NOT NULL, type TEXT NOT NULL,
                status TEXT NOT NULL, started_ms INTEGER NOT NULL, closed_ms INTEGER NOT NULL, state BLOB NOT NULL,
                remembered INTEGER NOT NULL);
            CREATE INDEX IF NOT EXISTS executions_remembered ON executions (run) WHERE remembered = 1;
            CREATE INDEX IF NOT EXISTS executions_forgotten ON executions (run) WHERE remembered = 0;
            CREATE INDEX IF NOT EXISTS executions_by_workflow ON executions (workflow_id, run);
            CREATE TABLE IF NOT EXISTS forgotten_executions (
                only INTEGER PRIMARY KEY CHECK (only = 1), newest INTEGER NOT NULL);
            CREATE TABLE IF NOT EXISTS execution_events (
                run INTEGER NOT NULL, first_event INTEGER NOT NULL, events BLOB NOT NULL,
                PRIMARY KEY (run, first_event)) WITHOUT ROWID;
            CREATE TABLE IF NOT EXISTS reset_pieces (
                log_index INTEGER PRIMARY KEY, time_ms INTEGER NOT NULL, run_id TEXT NOT NULL, content BLOB NOT NULL);
            CREATE TABLE IF NOT EXISTS engine (only INTEGER PRIMARY KEY CHECK (only = 1), state BLOB NOT NULL);
            """,
        removal: """
            DELETE FROM execution_events WHERE run IN (SELECT run FROM executions WHERE remembered = 1);
            DELETE FROM executions WHERE remembered = 1; DELETE FROM forgotten_executions; DELETE FROM reset_pieces;
            DELETE FROM variables; DELETE FROM requests; DELETE FROM origins; DELETE FROM engine;
            """)

    /// The entries of the reset pieces that the store has. A piece never changes, so it is written once.
    private var storedPieces: [LogIndex]

    init(storing engine: ExecutionMachine? = nil) { storedPieces = engine?.resetPieces.all.map(\.index) ?? [] }

    // MARK: - Writing

    mutating func fill(_ batch: inout StateBatch, from engine: ExecutionMachine) {
        // The lowest version that holds the state, so that the programs of the cluster's level can read it.
        batch.schemaVersion = engine.storedState == nil ? Self.convertedSchemaVersion : Self.schemaVersion
        batch.blob = engine.storedSettings
        if let state = engine.storedState {
            batch.execute("INSERT OR REPLACE INTO engine VALUES (1, ?)", .bytes(state.encoded()))
        }
        for (node, window) in engine.proposals.stored {
            batch.execute("INSERT OR REPLACE INTO origins VALUES (?, ?)", .number(node.rawValue), .bytes(window))
        }
        Self.fillRuns(&batch, from: engine)
        Self.fill(&batch, from: engine.variables)
        fill(&batch, from: engine.resetPieces.all)
    }

    private static func fillRuns(_ batch: inout StateBatch, from engine: ExecutionMachine) {
        let changes = engine.takeChanges(isWhole: batch.replacesMachine)
        for run in changes.changed {
            for row in statements(run, isInMemory: true) { batch.execute(row.sql, row.values) }
        }
        for run in changes.forgotten {
            batch.execute("UPDATE executions SET remembered = 0 WHERE run = ?", .number(run.rawValue))
        }
        guard engine.newestForgotten > 0 else { return }
        batch.execute(
            "INSERT OR REPLACE INTO forgotten_executions VALUES (1, ?)", .number(engine.newestForgotten.rawValue))
    }

    /// The columns before the state are for lookups and for people.
    package static func statements(_ run: StoredExecution, isInMemory: Bool) -> [Statement] {
        let (state, index) = (run.state, StateValue.number(run.index.rawValue))
        let row: Statement = (
            "INSERT OR REPLACE INTO executions VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)",
            [
                index, .text(state.request.workflowID), .text(state.runID),
                .text(state.request.workflowType?.name ?? ""),
                .text(state.status.name), .integer(state.startedMilliseconds), .integer(state.closedMilliseconds),
                .bytes(state.encoded()), .integer(isInMemory ? 1 : 0),
            ]
        )
        guard !run.events.isEmpty else { return [row] }
        let events = [index, .integer(run.firstEventID), .bytes(run.events)]
        return [row, ("INSERT OR REPLACE INTO execution_events VALUES (?, ?, ?)", events)]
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
        var pieces: [StoredResetPiece] = []
        try database.each("SELECT log_index, time_ms, run_id, content FROM reset_pieces ORDER BY log_index") { row in
            pieces.append(
                StoredResetPiece(
                    index: LogIndex(row.number(0)), timeMilliseconds: row.integer(1), runID: row.text(2),
                    content: row.bytes(3)))
        }
        let newestEvicted = UInt64(bitPattern: try database.number("SELECT newest FROM forgotten_executions"))
        let runs = try runs(where: "remembered = 1 ORDER BY run", in: database).map {
            try $0.decoded(withEventsIn: database)
        }
        try engine.restore(runs, newestForgotten: LogIndex(newestEvicted), resetPieces: pieces)
        if stored.schemaVersion >= schemaVersion {
            var state: MachineState?
            try database.each("SELECT state FROM engine") { state = try? MachineState(stored: $0.bytes(0)) }
            guard let state else { throw ImpossibleContent("the state of the engine is missing or cannot be read") }
            engine.restore(state)
        }
        do { try loadVariablesAndSettings(stored, into: engine) } catch let error as MalformedBytes {
            throw ImpossibleContent("the settings, requests or proposals: expected \(error.expected)")
        }
    }

    private static func loadVariablesAndSettings(_ stored: StoredState, into engine: ExecutionMachine) throws {
        let database = stored.database
        var variables: [(key: String, variable: Variable)] = []
        try database.each("SELECT key, value, revision FROM variables") { row in
            variables.append((row.text(0), Variable(value: row.bytes(1), revision: row.number(2))))
        }
        try engine.variables.restore(
            variables, revision: UInt64(bitPattern: try database.number("SELECT revision FROM head")))
        try database.each("SELECT node, window FROM origins") { row in
            var reader = ByteReader(row.bytes(1))
            try engine.proposals.restoreWindow(of: NodeID(row.number(0)), from: &reader)
            try reader.end()
        }
        guard let settings = stored.blob else { return }
        var requests: [RequestPiece] = []
        try database.each("SELECT up_to, newest_ms, entries FROM requests ORDER BY up_to") { row in
            requests.append(RequestPiece(end: row.number(0), newestMilliseconds: row.integer(1), entries: row.bytes(2)))
        }
        try engine.restore(storedSettings: settings, requests: requests)
    }

    // MARK: - Looking up runs

    /// A row of `executions`.
    struct Row {
        let index: LogIndex
        let state: [UInt8]

        /// - Parameter database: nil for the run without its events.
        func decoded(withEventsIn database: StateDatabase?) throws -> StoredExecution {
            var events: [UInt8] = []
            try database?.each(
                "SELECT events FROM execution_events WHERE run = ? ORDER BY first_event", [.number(index.rawValue)]
            ) {
                events += $0.bytes(0)
            }
            do {
                return StoredExecution(
                    index: index, state: try ExecutionState(stored: state), firstEventID: 1, events: events)
            } catch {
                throw ImpossibleContent("the state of run \(index): \(error.description)")
            }
        }
    }

    /// - Parameter condition: SQL without any text of a user. That goes into `values`.
    static func runs(
        where condition: String, _ values: [StateValue] = [], in database: StateDatabase
    ) throws(StorageError) -> [Row] {
        var rows: [Row] = []
        try database.each("SELECT run, state FROM executions WHERE \(condition)", values) {
            rows.append(Row(index: LogIndex($0.number(0)), state: $0.bytes(1)))
        }
        return rows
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
