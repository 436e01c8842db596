import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralStorage

/// Checksums of a part of a store, which are equal on all replicas at one index. They leave out what depends on a node's batches: how
/// events are divided into rows, how rows are packed, and expired runs that are not deleted yet.
struct StateChecksums: Sendable {
    /// Runs that `raftoral cluster verify` compares at one index. The state store writes nothing while it reads them.
    static let verifiedRunCountMax = 10_000
    /// The states and histories of these runs, unless one run has more.
    private static let verifiedByteCountMax = 32 << 20
    /// The names of these runs.
    private static let verifiedNameByteCountMax = 2 << 20

    /// A node has all their rows in memory, which bounds them.
    private static let tables = [
        "engine", "namespaces WHERE record IS NOT NULL", "variables", "reset_pieces", "nexus_endpoints", "nexus_key",
        "batch_jobs", "deployments", "version_counts", "schedules", "schedule_definitions", "schedule_outcomes",
        "fence", "time_zones", "message_answers",
        "slot_counts WHERE namespace NOT IN (SELECT number FROM namespaces WHERE record IS NULL)",
    ]

    private let after: LogIndex
    private let markExpiries: [MarkExpiry]
    private var namespaces: [Namespace.Number: (name: String, expiry: Int64)] = [:]

    init(of engine: ExecutionMachine, after: LogIndex) {
        self.after = after
        markExpiries = engine.namespaces.held.map { $0.markExpiry(at: engine.newestMilliseconds) }
        for space in engine.namespaces.held {
            namespaces[space.number] = (space.name, space.expiry(at: engine.newestMilliseconds))
        }
    }

    func compute(in database: StateDatabase) throws(StorageError) -> GetChecksumsResponse {
        var result = GetChecksumsResponse()
        for rows in Self.tables where after == 0 {
            var table = TableChecksum(name: String(rows.prefix { $0 != " " }))
            guard try database.hasTable(table.name) else { continue }
            // A sum does not depend on the order of the rows.
            try database.each("SELECT * FROM \(rows)", []) { table.checksum &+= UInt64($0.checksum) }
            // A store of release 0.6.0 may lack this table, and must have the checksums of one with an empty table.
            if table.name != "message_answers" || table.checksum != 0 { result.tables.append(table) }
        }
        if after == 0 {
            var marks = TableChecksum(name: "id_marks")
            marks.checksum = try IDMarkRows.checksum(markExpiries, in: database)
            // Nodes of release 0.7 lack this table.
            if marks.checksum != 0 { result.tables.append(marks) }
        }
        try addRuns(to: &result, database)
        return result
    }

    private func addRuns(to result: inout GetChecksumsResponse, _ database: StateDatabase) throws(StorageError) {
        let rows = try database.prepare(
            """
            SELECT run, namespace, workflow_id, run_id, status != 1 AND due_ms IS NULL, closed_ms,
            type, status, event_count, history_bytes FROM run_states WHERE run > ? ORDER BY run
            """, [.integer(Int64(clamping: after.rawValue))])
        defer { rows.reset() }
        var (count, byteCount, nameByteCount) = (0, 0, 0)
        while result.lastIndex == 0, try rows.step() {
            let index = LogIndex(rows.number(0))
            count += 1
            if let space = namespaces[RunSection(clamping: rows.integer(1)).namespace],
                rows.integer(4) == 0 || rows.integer(5) >= space.expiry
                    || RunSection(clamping: rows.integer(1)).kind == .object
            {
                var run = RunChecksum(
                    index: index, namespaceName: space.name, workflowID: rows.text(2), uuid: rows.text(3),
                    state: rows.checksum)
                byteCount += try add("SELECT state FROM run_states WHERE run = ?", of: index, to: &run.state, database)
                let events = "SELECT events FROM run_events WHERE run = ? ORDER BY first_event"
                byteCount += try add(events, of: index, to: &run.history, database)
                nameByteCount += space.name.utf8.count + run.workflowID.utf8.count + run.uuid.utf8.count
                result.runs.append(run)
            }
            if count >= Self.verifiedRunCountMax || byteCount >= Self.verifiedByteCountMax
                || nameByteCount >= Self.verifiedNameByteCountMax
            {
                result.lastIndex = index
            }
        }
    }

    /// Returns the number of plain bytes. A malformed row counts as it is stored, and so shows as a difference.
    private func add(_ sql: String, of run: LogIndex, to checksum: inout UInt32, _ database: StateDatabase)
        throws(StorageError) -> Int
    {
        let rows = try database.statement(sql)
        try rows.bind([.index(run)])
        defer { rows.reset() }
        var (byteCount, budget) = (0, RowPacker.packedHistoryByteCountMax)
        while budget >= 0, try rows.step() {
            let stored = rows.bytes(0)
            let bytes = try database.unpacked(stored, of: run) ?? stored
            checksum = StateFiles.checksumOf(bytes, continuing: checksum)
            byteCount += bytes.count
            budget -= bytes.count - stored.count
        }
        return byteCount
    }
}

extension EngineMachine {
    package func checksums(after index: LogIndex)
        -> @Sendable (StateDatabase) throws(StorageError) -> GetChecksumsResponse
    {
        StateChecksums(of: engine, after: index).compute
    }
}
