import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralModel
import RaftoralStorage
import RaftoralWorkflows

// The tables of release 0.1.0. They have its runs until the log has converted them.
//
// - `runs`: a run of a Swift workflow in the format of version 0.1.0. `run` is the index of the entry that started it.
// - `records`: a checkpoint of such a run.
// - `traces`: the trace context of such a run: `traceparent`, a space, `tracestate`.
// - `answers`: the answer to a request about a variable, in the order of `sequence`. Used until the group has settings.
extension LegacyState {
    package static var tables: Tables {
        var tables = Tables(
            creation: """
                CREATE TABLE IF NOT EXISTS runs \(SwiftRunRows.runColumns);
                CREATE INDEX IF NOT EXISTS runs_remembered ON runs (run) WHERE remembered = 1;
                CREATE TABLE IF NOT EXISTS records \(SwiftRunRows.recordColumns);
                CREATE TABLE IF NOT EXISTS traces (run INTEGER PRIMARY KEY, trace TEXT NOT NULL);
                CREATE TABLE IF NOT EXISTS answers (
                    sequence INTEGER PRIMARY KEY, kind_code INTEGER NOT NULL, request_id TEXT NOT NULL,
                    flag INTEGER NOT NULL, revision INTEGER NOT NULL);
                CREATE TABLE IF NOT EXISTS former_starts (only INTEGER PRIMARY KEY CHECK (only = 1));
                """,
            removal: """
                DELETE FROM records WHERE run IN (SELECT run FROM runs WHERE remembered = 1);
                DELETE FROM traces WHERE run IN (SELECT run FROM runs WHERE remembered = 1);
                DELETE FROM runs WHERE remembered = 1; DELETE FROM answers; DELETE FROM former_starts;
                """)
        tables.describeInBackup = { database throws(StorageError) in
            try database.run(
                "INSERT INTO function_runs SELECT * FROM runs; INSERT INTO function_records SELECT * FROM records")
        }
        return tables
    }

    package static func migrate(_ database: StateDatabase, indexes: [any RunIndex.Type], report: (String) -> Void)
        throws(StorageError)
    {
        try StoreMigration(database: database, indexes: indexes).perform(report: report)
        try UsageRecount.performIfStale(in: database, report: report)
    }

    /// The one row of this table says that Swift runs still begin in the former format.
    static let takingStarts = "INSERT OR IGNORE INTO former_starts VALUES (1)"
    static let deletions = ["runs", "records", "traces"].map { "DELETE FROM \($0) WHERE run = ?" }

    // MARK: - Writing

    package func fill(_ batch: inout StateBatch, from engine: ExecutionMachine) {
        if isInStore || batch.replacesMachine {
            fillRuns(&batch)
            fillAnswers(&batch)
            batch.execute(takesStarts && engine.formerRuns != nil ? Self.takingStarts : "DELETE FROM former_starts")
        }
        isInStore = engine.formerRuns != nil
    }

    private func fillRuns(_ batch: inout StateBatch) {
        if batch.replacesMachine { runs.changed.merge(runs.all) { $1 } }
        for (index, run) in runs.changed.ordered(by: { $0.key < $1.key }) {
            for row in SwiftRunRows.statements(run, prefix: "") {
                batch.execute(row.sql, row.values)
            }
            guard let trace = run.trace else { continue }
            batch.execute("INSERT OR REPLACE INTO traces VALUES (?, ?)", .index(index), .text("\(trace)"))
        }
        for index in runs.handedOver { for sql in Self.deletions { batch.execute(sql, .index(index)) } }
        (runs.changed, runs.handedOver) = ([:], [])
    }

    private func fillAnswers(_ batch: inout StateBatch) {
        for sequence in max(batch.replacesMachine ? 0 : firstUnstoredAnswer, answers.first)..<answers.end {
            let request = answers.order[Int(sequence - answers.first)]
            let (flag, revision): (Bool, UInt64) =
                switch answers[request] {
                case .variable(let revision): (false, revision)
                case .swapped(let isSwapped, let revision): (isSwapped, revision)
                default: (answers[request] == .deleted(existed: true), 0)
                }
            batch.execute(
                "INSERT OR REPLACE INTO answers VALUES (?, ?, ?, ?, ?)", .number(sequence), .int(request.kind.rawValue),
                .text(request.id.text), .integer(flag ? 1 : 0), .number(revision))
        }
        firstUnstoredAnswer = answers.end
        batch.execute("DELETE FROM answers WHERE sequence < ?", .number(answers.first))
        batch.execute("UPDATE head SET first_answer = ?", .number(answers.first))
    }

    // MARK: - Reading

    func load(from database: StateDatabase, into engine: ExecutionMachine) throws {
        try runs.restore(try Self.read(where: "remembered = 1", [], database, engine.group).map { try $0.get() })
        answers = RequestAnswers(first: UInt64(bitPattern: try database.number("SELECT first_answer FROM head")))
        try database.each("SELECT sequence, kind_code, request_id, flag, revision FROM answers ORDER BY sequence") {
            row in
            guard let kind = VariableRequestKind(rawValue: UInt8(clamping: row.integer(1))),
                row.number(0) == answers.end
            else { throw ImpossibleContent("answer \(row.number(0)) is out of order or of an unknown kind") }
            let answer = kind.result(flag: row.integer(3) != 0, revision: row.number(4))
            answers.remember(.init(kind: kind, id: UTF8Key(row.text(2))), answer, countMax: .max)
        }
        firstUnstoredAnswer = answers.end
    }

    /// Runs with their records, in the order of their starts.
    static func read(
        where condition: String, _ values: [StateValue], _ database: StateDatabase, _ group: GroupID
    ) throws(StorageError) -> [Result<WorkflowRun, any Error>] {
        var found: [Result<WorkflowRun, any Error>] = []
        try database.each(
            "SELECT runs.*, trace FROM runs LEFT JOIN traces USING (run) WHERE \(condition) ORDER BY run", values
        ) { row in found.append(Result { try WorkflowRun(row, group) }) }
        for (place, result) in found.enumerated() {
            guard let run = try? result.get() else { continue }
            try database.each("SELECT * FROM records WHERE run = ? ORDER BY position", [.index(run.id.index)]) {
                do { try run.restore(HistoryEvent($0)) } catch { found[place] = .failure(error) }
            }
        }
        return found
    }
}

extension WorkflowRun {
    /// From the columns of `SwiftRunRows.runColumns`, and the trace.
    fileprivate convenience init(_ row: StateStatement, _ group: GroupID) throws(ImpossibleContent) {
        guard let status = WorkflowStatus(rawValue: UInt32(clamping: row.integer(5))) else {
            throw ImpossibleContent("status \(row.integer(5)) of run \(row.number(0))")
        }
        self.init(
            Command.Start(
                workflowID: row.text(1), type: row.text(2), version: UInt32(clamping: row.integer(3)),
                input: row.payload(6) ?? Payload(data: []), owner: NodeID(row.number(10)),
                ownerIncarnation: Incarnation(row.number(11)), requestID: row.text(8), trace: TraceContext(row.text(20))
            ),
            ApplyContext(group: group, index: LogIndex(row.number(0)), timeMilliseconds: row.integer(9)))
        try restore(
            status: status, epoch: Epoch(row.number(12)), stalled: row.text(13), endedMilliseconds: row.integer(14),
            endedIndex: LogIndex(row.number(15)), result: row.payload(16), failure: row.text(18))
    }
}

extension HistoryEvent {
    /// From the columns of `SwiftRunRows.recordColumns`.
    fileprivate init(_ row: StateStatement) throws(ImpossibleContent) {
        guard let kind = HistoryEventKind(rawValue: UInt8(clamping: row.integer(3))) else {
            throw ImpossibleContent("a record of kind \(row.integer(3))")
        }
        self.init(
            position: UInt32(clamping: row.integer(1)), kind: kind, key: row.text(4), value: row.payload(5),
            failure: row.text(7), attempt: UInt32(clamping: row.integer(8)), epoch: Epoch(row.number(9)),
            index: LogIndex(row.number(10)), timeMilliseconds: row.integer(11), fireAtMilliseconds: row.integer(12),
            isPending: row.integer(13) != 0)
    }
}

extension StateStatement {
    /// The encoding in this column, and the data in the next.
    fileprivate func payload(_ column: Int32) -> Payload? {
        isNull(column) ? nil : Payload(encoding: text(column), data: bytes(column + 1))
    }
}
