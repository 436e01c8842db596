import RaftoralBase
import RaftoralRaft

/// The tables of a state store, and how older ones become them. docs/internals/disk-format.md has the columns.
enum StateSchema {
    /// The newest that is known. A file has the first one until its machine has settings, the second one until it has a run that
    /// SDK workers advance, the third one until runs of functions are kept like those, and any of these until protocol level 7.
    static let version = StateBatch.engineSchemaVersion
    private static let firstVersion: Int64 = 1
    /// "RAFT": tells the file from other databases.
    static let applicationID: Int64 = 0x5241_4654

    private static let tables = """
        CREATE TABLE head (
            only INTEGER PRIMARY KEY CHECK (only = 1),
            "group" INTEGER NOT NULL, applied_index INTEGER NOT NULL, applied_term INTEGER NOT NULL,
            configuration BLOB NOT NULL, digest INTEGER NOT NULL, revision INTEGER NOT NULL,
            first_answer INTEGER NOT NULL, machine BLOB);
        CREATE TABLE runs (
            run INTEGER PRIMARY KEY, workflow_id TEXT NOT NULL, type TEXT NOT NULL, version INTEGER NOT NULL,
            status TEXT NOT NULL, status_code INTEGER NOT NULL, input_encoding TEXT NOT NULL, input BLOB NOT NULL,
            request_id TEXT NOT NULL, started_ms INTEGER NOT NULL, owner INTEGER NOT NULL,
            owner_incarnation INTEGER NOT NULL, epoch INTEGER NOT NULL, stalled TEXT NOT NULL,
            ended_ms INTEGER NOT NULL, ended_index INTEGER NOT NULL, result_encoding TEXT, result BLOB,
            failure TEXT NOT NULL, remembered INTEGER NOT NULL);
        CREATE INDEX runs_remembered ON runs (run) WHERE remembered = 1;
        CREATE INDEX runs_by_workflow ON runs (workflow_id, run);
        CREATE INDEX runs_by_type ON runs (type, run);
        CREATE INDEX runs_by_status ON runs (status_code, run);
        CREATE TABLE records (
            run INTEGER NOT NULL, position INTEGER NOT NULL, kind TEXT NOT NULL, kind_code INTEGER NOT NULL,
            key TEXT NOT NULL, value_encoding TEXT, value BLOB, failure TEXT NOT NULL, attempt INTEGER NOT NULL,
            epoch INTEGER NOT NULL, log_index INTEGER NOT NULL, time_ms INTEGER NOT NULL,
            fire_at_ms INTEGER NOT NULL, pending INTEGER NOT NULL, PRIMARY KEY (run, position)) WITHOUT ROWID;
        CREATE TABLE variables (
            key TEXT PRIMARY KEY, value BLOB NOT NULL, revision INTEGER NOT NULL) WITHOUT ROWID;
        CREATE TABLE answers (
            sequence INTEGER PRIMARY KEY, kind_code INTEGER NOT NULL, request_id TEXT NOT NULL,
            flag INTEGER NOT NULL, revision INTEGER NOT NULL);
        CREATE TABLE origins (node INTEGER PRIMARY KEY, window BLOB NOT NULL);
        """

    /// Stores that were made before there were traces get it when they are opened. To a program that does not know it, it
    /// is always empty: nothing has a trace before all members do.
    private static let traces = """
        CREATE TABLE IF NOT EXISTS traces (run INTEGER PRIMARY KEY, trace TEXT NOT NULL);
        """

    /// Likewise. Empty in a file of the first version.
    private static let requests = """
        CREATE TABLE IF NOT EXISTS requests (
            up_to INTEGER PRIMARY KEY, newest_ms INTEGER NOT NULL, entries BLOB NOT NULL);
        """

    /// Likewise. Empty in files of the first two versions.
    private static let executions = """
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
        CREATE TABLE IF NOT EXISTS search_attributes (name TEXT PRIMARY KEY, type INTEGER NOT NULL) WITHOUT ROWID;
        CREATE TABLE IF NOT EXISTS reset_pieces (
            log_index INTEGER PRIMARY KEY, time_ms INTEGER NOT NULL, run_id TEXT NOT NULL, content BLOB NOT NULL);
        CREATE TABLE IF NOT EXISTS engine (only INTEGER PRIMARY KEY CHECK (only = 1), state BLOB NOT NULL);
        """

    /// Creates the tables in a new file; refuses a file of a later version and files of other programs.
    static func prepare(_ database: StateDatabase) throws(StorageError) {
        let found = try database.number("PRAGMA user_version")
        guard found <= version else {
            throw .newerVersion(file: database.path, found: UInt32(clamping: found), known: UInt32(version))
        }
        if found == 0 {
            guard try database.number("SELECT count(*) FROM sqlite_schema") == 0 else {
                throw .damaged(file: database.path, offset: 60, reason: "it is not a state store")
            }
            try database.transaction { () throws(StorageError) in
                try database.run(tables)
                try database.run(traces)
                try database.run(requests)
                try database.run(executions)
                try database.run("PRAGMA application_id = \(applicationID)")
                try database.run("PRAGMA user_version = \(firstVersion)")
            }
            try database.checkpoint()
        }
        guard try database.number("PRAGMA application_id") == applicationID else {
            throw .damaged(file: database.path, offset: 68, reason: "it is not a state store")
        }
        if try database.number(
            "SELECT count(*) FROM sqlite_schema WHERE name IN ('traces', 'requests', 'reset_pieces', 'engine')")
            < 4
        {
            try database.run(traces)
            try database.run(requests)
            try database.run(executions)
            try database.checkpoint()
        }
    }

    /// From the transaction on that this is a part of, older programs refuse the file.
    static func raiseVersion(_ database: StateDatabase, to version: Int64) throws(StorageError) {
        guard try database.number("PRAGMA user_version") < version else { return }
        try database.run("PRAGMA user_version = \(version)")
    }
}

/// Reads and writes rows.
struct StateRows {
    let database: StateDatabase

    // MARK: Writing

    func apply(_ batch: StateBatch, group: GroupID) throws(StorageError) {
        try database.transaction { () throws(StorageError) in
            if batch.replacesMachine { try removeMachine() }
            for run in batch.runs { try write(run) }
            for record in batch.records { try write(record) }
            for run in batch.forgottenRuns {
                try database.execute("UPDATE runs SET remembered = 0 WHERE run = ?", .number(run.rawValue))
            }
            for run in batch.handedOverRuns {
                for table in ["runs", "records", "traces"] {
                    try database.execute("DELETE FROM \(table) WHERE run = ?", .number(run.rawValue))
                }
            }
            for key in batch.removedVariables {
                try database.execute("DELETE FROM variables WHERE key = ?", .text(key))
            }
            for variable in batch.variables {
                try database.execute(
                    "INSERT OR REPLACE INTO variables VALUES (?, ?, ?)", .text(variable.key), .bytes(variable.value),
                    .number(variable.revision))
            }
            for answer in batch.answers {
                try database.execute(
                    "INSERT OR REPLACE INTO answers VALUES (?, ?, ?, ?, ?)", .number(answer.sequence),
                    .integer(Int64(answer.kindCode)), .text(answer.requestID), .integer(answer.flag ? 1 : 0),
                    .number(answer.revision))
            }
            try database.execute("DELETE FROM answers WHERE sequence < ?", .number(batch.firstAnswer))
            for requests in batch.requests {
                try database.execute(
                    "INSERT OR REPLACE INTO requests VALUES (?, ?, ?)", .number(requests.end),
                    .integer(requests.newestMilliseconds), .bytes(requests.entries))
            }
            try database.execute("DELETE FROM requests WHERE up_to <= ?", .number(batch.firstRequest))
            for execution in batch.executions { try write(execution) }
            for run in batch.forgottenExecutions {
                try database.execute("UPDATE executions SET remembered = 0 WHERE run = ?", .number(run.rawValue))
            }
            if batch.newestForgottenExecution > 0 {
                try database.execute(
                    "INSERT OR REPLACE INTO forgotten_executions VALUES (1, ?)",
                    .number(batch.newestForgottenExecution.rawValue))
            }
            if let engine = batch.engine {
                try database.execute("INSERT OR REPLACE INTO engine VALUES (1, ?)", .bytes(engine))
            }
            try write(searchAttributes: batch.searchAttributes)
            try write(resetPieces: batch.resetPieces)
            if batch.schemaVersion > 1 { try StateSchema.raiseVersion(database, to: batch.schemaVersion) }
            for origin in batch.origins {
                try database.execute(
                    "INSERT OR REPLACE INTO origins VALUES (?, ?)", .number(origin.node.rawValue),
                    .bytes(origin.window))
            }
            try write(batch, group)
        }
    }

    private func removeMachine() throws(StorageError) {
        try database.run(
            """
            DELETE FROM records WHERE run IN (SELECT run FROM runs WHERE remembered = 1);
            DELETE FROM traces WHERE run IN (SELECT run FROM runs WHERE remembered = 1);
            DELETE FROM runs WHERE remembered = 1;
            DELETE FROM execution_events WHERE run IN (SELECT run FROM executions WHERE remembered = 1);
            DELETE FROM executions WHERE remembered = 1; DELETE FROM search_attributes; DELETE FROM forgotten_executions;
            DELETE FROM variables; DELETE FROM answers; DELETE FROM requests; DELETE FROM origins; DELETE FROM reset_pieces;
            DELETE FROM engine;
            """)
    }

    /// The store is as before its first batch, but for the ended runs that only a store knows.
    func removeHead() throws(StorageError) {
        try removeMachine()
        try database.run("DELETE FROM head")
    }

    private func write(_ batch: StateBatch, _ group: GroupID) throws(StorageError) {
        var configuration = ByteWriter()
        configuration.append(batch.head.metadata)
        try database.execute(
            "INSERT OR REPLACE INTO head VALUES (1, ?, ?, ?, ?, ?, ?, ?, ?)", .number(group.rawValue),
            .number(batch.head.metadata.index.rawValue), .number(batch.head.metadata.term.rawValue),
            .bytes(configuration.bytes), .number(batch.head.digest), .number(batch.head.revision),
            .number(batch.firstAnswer), batch.blob.map { .bytes($0) } ?? .null)
    }

    private func write(_ run: StoredRun, into table: String = "runs") throws(StorageError) {
        try database.execute(
            "INSERT OR REPLACE INTO \(table) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)",
            .number(run.index.rawValue), .text(run.workflowID), .text(run.type), .integer(Int64(run.version)),
            .text(run.status), .integer(Int64(run.statusCode)), .text(run.input.encoding), .bytes(run.input.data),
            .text(run.requestID), .integer(run.startedMilliseconds), .number(run.owner.rawValue),
            .number(run.ownerIncarnation.rawValue), .number(run.epoch.rawValue), .text(run.stalled),
            .integer(run.endedMilliseconds), .number(run.endedIndex.rawValue),
            run.result.map { .text($0.encoding) } ?? .null, run.result.map { .bytes($0.data) } ?? .null,
            .text(run.failure), .integer(run.isRemembered ? 1 : 0))
        guard !run.trace.isEmpty, table == "runs" else { return }
        try database.execute(
            "INSERT OR REPLACE INTO traces VALUES (?, ?)", .number(run.index.rawValue), .text(run.trace))
    }

    /// There are few of them, and they hardly ever change.
    private func write(searchAttributes: [String: Int32]) throws(StorageError) {
        guard try searchAttributes != self.searchAttributes() else { return }
        try database.run("DELETE FROM search_attributes")
        for (name, type) in searchAttributes.ordered(by: { $0.key < $1.key }) {
            try database.execute("INSERT INTO search_attributes VALUES (?, ?)", .text(name), .integer(Int64(type)))
        }
    }

    private func searchAttributes() throws(StorageError) -> [String: Int32] {
        var found: [String: Int32] = [:]
        try each("SELECT name, type FROM search_attributes") { found[$0.text(0)] = Int32(clamping: $0.integer(1)) }
        return found
    }

    private func write(_ execution: StoredExecutionRow) throws(StorageError) {
        try database.execute(
            "INSERT OR REPLACE INTO executions VALUES (?, ?, ?, ?, ?, ?, ?, ?, 1)", .number(execution.index.rawValue),
            .text(execution.workflowID), .text(execution.runID), .text(execution.type), .text(execution.status),
            .integer(execution.startedMilliseconds), .integer(execution.closedMilliseconds), .bytes(execution.state))
        guard !execution.events.isEmpty else { return }
        try database.execute(
            "INSERT OR REPLACE INTO execution_events VALUES (?, ?, ?)", .number(execution.index.rawValue),
            .integer(execution.firstEventID), .bytes(execution.events))
    }

    private func write(_ record: StoredRunRecord, into table: String = "records") throws(StorageError) {
        try database.execute(
            "INSERT OR REPLACE INTO \(table) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)",
            .number(record.run.rawValue), .integer(Int64(record.position)), .text(record.kind),
            .integer(Int64(record.kindCode)), .text(record.key), record.value.map { .text($0.encoding) } ?? .null,
            record.value.map { .bytes($0.data) } ?? .null, .text(record.failure), .integer(Int64(record.attempt)),
            .number(record.epoch.rawValue), .number(record.index.rawValue), .integer(record.timeMilliseconds),
            .integer(record.fireAtMilliseconds), .integer(record.isPending ? 1 : 0))
    }

    // MARK: Reading

    /// What the store is as of, with what else is in the same row; nil as long as nothing was written.
    func head(group: GroupID) throws(StorageError) -> StoredState? {
        let head = try database.statement(
            "SELECT \"group\", configuration, digest, revision, first_answer, machine FROM head")
        try head.bind([])
        defer { head.reset() }
        guard try head.step() else { return nil }
        guard head.number(0) == group.rawValue else {
            throw damaged("it holds group \(head.number(0)) and not \(group)")
        }
        var state = StoredState(
            head: StateHead(
                metadata: try metadata(head.bytes(1)), digest: head.number(2), revision: head.number(3)))
        state.schemaVersion = try database.number("PRAGMA user_version")
        state.firstAnswer = head.number(4)
        state.blob = head.isNull(5) ? nil : head.bytes(5)
        return state
    }

    /// Nil as long as nothing was written.
    func load(group: GroupID) throws(StorageError) -> StoredState? {
        guard var state = try head(group: group) else { return nil }
        state.runs = try runs(where: "remembered = 1 ORDER BY run", [])
        state.records = try records(
            where: "run IN (SELECT run FROM runs WHERE remembered = 1) ORDER BY run, position", [])
        try each("SELECT key, value, revision FROM variables ORDER BY key") { row in
            state.variables.append(StoredVariable(key: row.text(0), value: row.bytes(1), revision: row.number(2)))
        }
        try each("SELECT sequence, kind_code, request_id, flag, revision FROM answers ORDER BY sequence") { row in
            state.answers.append(
                StoredAnswer(
                    sequence: row.number(0), kindCode: UInt8(clamping: row.integer(1)), requestID: row.text(2),
                    flag: row.integer(3) != 0, revision: row.number(4)))
        }
        try each("SELECT up_to, newest_ms, entries FROM requests ORDER BY up_to") { row in
            state.requests.append(
                StoredRequests(end: row.number(0), newestMilliseconds: row.integer(1), entries: row.bytes(2)))
        }
        state.executions = try rememberedExecutions()
        state.newestForgottenExecution = LogIndex(
            rawValue: UInt64(bitPattern: try database.number("SELECT newest FROM forgotten_executions")))
        state.searchAttributes = try searchAttributes()
        state.resetPieces = try resetPieces()
        if state.schemaVersion >= StateBatch.engineSchemaVersion {
            try each("SELECT state FROM engine") { state.engine = $0.bytes(0) }
        }
        try each("SELECT node, window FROM origins ORDER BY node") { row in
            state.origins.append(StoredProposals(node: NodeID(row.number(0)), window: row.bytes(1)))
        }
        return state
    }

    /// Without their events.
    private func executions(
        where condition: String, _ values: [StateValue] = []
    ) throws(StorageError) -> [StoredExecutionRow] {
        var found: [StoredExecutionRow] = []
        try each(
            """
            SELECT run, workflow_id, run_id, type, status, started_ms, closed_ms, state FROM executions
            WHERE \(condition)
            """, values
        ) { row in
            found.append(
                StoredExecutionRow(
                    index: LogIndex(rawValue: row.number(0)), workflowID: row.text(1), runID: row.text(2),
                    type: row.text(3), status: row.text(4), startedMilliseconds: row.integer(5),
                    closedMilliseconds: row.integer(6), state: row.bytes(7), firstEventID: 1, events: []))
        }
        return found
    }

    /// With its events.
    func execution(_ wanted: WantedExecution) throws(StorageError) -> StoredExecutionRow? {
        let found =
            switch wanted {
            case .index(let index): try executions(where: "run = ?", [.number(index.rawValue)])
            case .workflow(let id, runID: ""):
                try executions(where: "workflow_id = ? ORDER BY run DESC LIMIT 1", [.text(id)])
            case .workflow(let id, let runID):
                try executions(where: "workflow_id = ? AND run_id = ?", [.text(id), .text(runID)])
            }
        guard var execution = found.first else { return nil }
        execution.events = try events(of: execution.index)
        return execution
    }

    private func events(of run: LogIndex) throws(StorageError) -> [UInt8] {
        var events: [UInt8] = []
        try each("SELECT events FROM execution_events WHERE run = ? ORDER BY first_event", [.number(run.rawValue)]) {
            events.append(contentsOf: $0.bytes(0))
        }
        return events
    }

    /// Adds the runs of functions to a backup in the tables from which its views read.
    func describeFunctions(_ read: BackupFile.FunctionReader) throws(StorageError) {
        var last: LogIndex = 0
        while true {
            let page = try executions(where: "run > ? ORDER BY run LIMIT 500", [.number(last.rawValue)])
            guard let end = page.last else { return }
            last = end.index
            for row in page {
                let function = try read(row) { () throws(StorageError) in try events(of: row.index) }
                guard let function else { continue }
                try write(function.run, into: "function_runs")
                for record in function.records { try write(record, into: "function_records") }
            }
        }
    }

    /// Runs that no machine remembers, newest first, without their events.
    func forgottenExecutions(before index: LogIndex?, limit: Int) throws(StorageError) -> [StoredExecutionRow] {
        try executions(
            where: "remembered = 0 AND run < ? ORDER BY run DESC LIMIT ?",
            [.integer(index.map { Int64(clamping: $0.rawValue) } ?? .max), .integer(Int64(limit))])
    }

    private func rememberedExecutions() throws(StorageError) -> [StoredExecutionRow] {
        var found = try executions(where: "remembered = 1 ORDER BY run")
        var place = 0
        try each(
            """
            SELECT run, events FROM execution_events WHERE run IN (SELECT run FROM executions WHERE remembered = 1)
            ORDER BY run, first_event
            """
        ) { row in
            while place < found.count, found[place].index.rawValue < row.number(0) { place += 1 }
            if place < found.count { found[place].events.append(contentsOf: row.bytes(1)) }
        }
        return found
    }

    private func metadata(_ bytes: [UInt8]) throws(StorageError) -> SnapshotMetadata {
        do throws(MalformedBytes) {
            var reader = ByteReader(bytes)
            let metadata = try reader.snapshotMetadata()
            try reader.end()
            return metadata
        } catch {
            throw damaged("the configuration: expected \(error.expected)")
        }
    }

    private func damaged(_ reason: String) -> StorageError {
        .damaged(file: database.path, offset: 0, reason: reason)
    }

    func each(
        _ sql: String, _ values: [StateValue] = [], _ body: (StateStatement) -> Void
    ) throws(StorageError) {
        let statement = try database.statement(sql)
        try statement.bind(values)
        defer { statement.reset() }
        while try statement.step() { body(statement) }
    }

    func runs(where condition: String, _ values: [StateValue]) throws(StorageError) -> [StoredRun] {
        var runs: [StoredRun] = []
        try each(
            """
            SELECT run, workflow_id, type, version, status, status_code, input_encoding, input, request_id, started_ms,
            owner, owner_incarnation, epoch, stalled, ended_ms, ended_index, result_encoding, result, failure,
            remembered, (SELECT trace FROM traces WHERE traces.run = runs.run) FROM runs WHERE \(condition)
            """, values
        ) { row in runs.append(StoredRun(row)) }
        return runs
    }

    func records(where condition: String, _ values: [StateValue]) throws(StorageError) -> [StoredRunRecord] {
        var records: [StoredRunRecord] = []
        try each(
            """
            SELECT run, position, kind, kind_code, key, value_encoding, value, failure, attempt, epoch, log_index,
            time_ms, fire_at_ms, pending FROM records WHERE \(condition)
            """, values
        ) { row in records.append(StoredRunRecord(row)) }
        return records
    }

    /// Newest first.
    func list(_ filter: RunFilter, limit: Int) throws(StorageError) -> [StoredRun] {
        var conditions = ["run < ?"]
        // Every index of a log is below 2^63.
        var values: [StateValue] = [.integer(filter.before.map { Int64(clamping: $0.rawValue) } ?? .max)]
        func require(_ condition: String, _ value: StateValue?) {
            guard let value else { return }
            conditions.append(condition)
            values.append(value)
        }
        require("type = ?", filter.type.map { .text($0) })
        require("status_code = ?", filter.statusCode.map { .integer(Int64($0)) })
        require("workflow_id = ?", filter.workflowID.map { .text($0) })
        values.append(.integer(Int64(limit)))
        return try runs(where: conditions.joined(separator: " AND ") + " ORDER BY run DESC LIMIT ?", values)
    }
}

extension StoredRun {
    fileprivate init(_ row: StateStatement) {
        self.init(
            index: LogIndex(row.number(0)), workflowID: row.text(1), type: row.text(2),
            version: UInt32(clamping: row.integer(3)), status: row.text(4),
            statusCode: UInt32(clamping: row.integer(5)),
            input: StoredPayload(encoding: row.text(6), data: row.bytes(7)), requestID: row.text(8),
            startedMilliseconds: row.integer(9), owner: NodeID(row.number(10)),
            ownerIncarnation: Incarnation(row.number(11)), epoch: Epoch(row.number(12)), stalled: row.text(13),
            endedMilliseconds: row.integer(14), endedIndex: LogIndex(row.number(15)),
            result: row.isNull(16) ? nil : StoredPayload(encoding: row.text(16), data: row.bytes(17)),
            failure: row.text(18), isRemembered: row.integer(19) != 0, trace: row.text(20))
    }
}

extension StoredRunRecord {
    fileprivate init(_ row: StateStatement) {
        self.init(
            run: LogIndex(row.number(0)), position: UInt32(clamping: row.integer(1)), kind: row.text(2),
            kindCode: UInt8(clamping: row.integer(3)), key: row.text(4),
            value: row.isNull(5) ? nil : StoredPayload(encoding: row.text(5), data: row.bytes(6)),
            failure: row.text(7), attempt: UInt32(clamping: row.integer(8)), epoch: Epoch(row.number(9)),
            index: LogIndex(row.number(10)), timeMilliseconds: row.integer(11), fireAtMilliseconds: row.integer(12),
            isPending: row.integer(13) != 0)
    }
}
