import RaftoralBase
import RaftoralEngine
import RaftoralModel
import RaftoralStorage

/// Swift runs and their checkpoints in columns that SQL can read: for the views of a backup, and in `LegacyState`.
package enum SwiftRunRows {
    package static let runColumns = """
        (run INTEGER PRIMARY KEY, workflow_id TEXT NOT NULL, type TEXT NOT NULL, version INTEGER NOT NULL,
        status TEXT NOT NULL, status_code INTEGER NOT NULL, input_encoding TEXT NOT NULL, input BLOB NOT NULL,
        request_id TEXT NOT NULL, started_ms INTEGER NOT NULL, owner INTEGER NOT NULL,
        owner_incarnation INTEGER NOT NULL, epoch INTEGER NOT NULL, stalled TEXT NOT NULL,
        ended_ms INTEGER NOT NULL, ended_index INTEGER NOT NULL, result_encoding TEXT, result BLOB,
        failure TEXT NOT NULL, remembered INTEGER NOT NULL)
        """
    package static let recordColumns = """
        (run INTEGER NOT NULL, position INTEGER NOT NULL, kind TEXT NOT NULL, kind_code INTEGER NOT NULL,
        key TEXT NOT NULL, value_encoding TEXT, value BLOB, failure TEXT NOT NULL, attempt INTEGER NOT NULL,
        epoch INTEGER NOT NULL, log_index INTEGER NOT NULL, time_ms INTEGER NOT NULL,
        fire_at_ms INTEGER NOT NULL, pending INTEGER NOT NULL, PRIMARY KEY (run, position)) WITHOUT ROWID
        """

    /// - Parameter prefix: of the names of the tables `runs` and `records`.
    package static func statements(_ run: WorkflowRun, prefix: String) -> [EngineTables.Statement] {
        func columns(_ payload: Payload?) -> [StateValue] {
            payload.map { [.text($0.encoding), .bytes($0.data)] } ?? [.null, .null]
        }
        func row(_ table: String, _ values: [StateValue]...) -> EngineTables.Statement {
            let all = [.index(run.id.index)] + values.joined()
            return (
                "INSERT OR REPLACE INTO \(prefix)\(table) VALUES (?\(String(repeating: ", ?", count: all.count - 1)))",
                all
            )
        }
        let first = row(
            "runs",
            [
                .text(run.workflowID), .text(run.type), .int(run.version), .text("\(run.status)"),
                .int(run.status.rawValue),
            ], columns(run.input),
            [
                .text(run.requestID), .integer(run.startedMilliseconds), .number(run.owner.rawValue),
                .number(run.ownerIncarnation.rawValue), .number(run.epoch.rawValue), .text(run.stalled),
                .integer(run.endedMilliseconds), .number(run.endedIndex.rawValue),
            ], columns(run.result), [.text(run.failure), .integer(1)])
        return [first]
            + run.records.map { record in
                row(
                    "records",
                    [.int(record.position), .text("\(record.kind)"), .int(record.kind.rawValue), .text(record.key)],
                    columns(record.value),
                    [
                        .text(record.failure), .int(record.attempt), .number(record.epoch.rawValue),
                        .index(record.index), .integer(record.timeMilliseconds), .integer(record.fireAtMilliseconds),
                        .integer(record.isPending ? 1 : 0),
                    ])
            }
    }

    // MARK: - Backups

    /// Histories of Swift workflows for which a backup fills the views `workflows` and `steps` on a disk without space for a copy.
    private static let describedByteCountMax: Int64 = 16 << 20

    static var backupViews: Tables {
        var tables = Tables(creation: "", removal: "")
        tables.describeInBackup = { database throws(StorageError) in try describeRuns(in: database) }
        tables.descriptionRemoval = """
            DROP VIEW IF EXISTS workflows; DROP VIEW IF EXISTS steps;
            DROP TABLE IF EXISTS function_runs; DROP TABLE IF EXISTS function_records;
            """
        return tables
    }

    private static func describeRuns(in database: StateDatabase) throws(StorageError) {
        // Release 0.1.0 keeps the two tables when it restores a backup.
        try database.run(
            """
            DROP TABLE IF EXISTS function_runs; DROP TABLE IF EXISTS function_records;
            CREATE TABLE function_runs \(runColumns); CREATE TABLE function_records \(recordColumns);
            CREATE VIEW workflows AS SELECT
                run, workflow_id, type, version, status, CAST(input AS TEXT) AS input, CAST(result AS TEXT) AS result,
                failure, datetime(started_ms / 1000, 'unixepoch') AS started,
                iif(ended_ms > 0, datetime(ended_ms / 1000, 'unixepoch'), NULL) AS ended, owner, request_id
                FROM function_runs;
            CREATE VIEW steps AS SELECT
                run, workflow_id, position, kind, key AS step, CAST(value AS TEXT) AS value,
                function_records.failure AS failure, attempt, pending, datetime(time_ms / 1000, 'unixepoch') AS time
                FROM function_records JOIN function_runs USING (run);
            """)
        let reader = RunReader(database, group: .firstWorkflows)
        let isSwift = "queue = ? AND namespace NOT IN (SELECT number FROM namespaces WHERE record IS NULL)"
        let sql = "SELECT sum(history_bytes) FROM run_states WHERE \(isSwift)"
        let plainByteCount = try database.number(sql, .text(Execution.functionQueue))
        if plainByteCount > describedByteCountMax {
            // These rows are not packed, so they can be much larger than the store.
            let needed = UInt64(plainByteCount) + UInt64(plainByteCount) / 4 + SpaceReserve.scarceByteCount
            guard !database.isTrial, (try? database.requireSpace(for: needed, to: "describe")) != nil else {
                // Empty views would say that there are no workflows.
                return try database.run("DROP VIEW workflows; DROP VIEW steps;")
            }
        }
        for index in try reader.indexes(where: isSwift, [.text(Execution.functionQueue)]) {
            let run: WorkflowRun?
            do { run = try reader.run(index)?.wholeFunction } catch let error as StorageError { throw error } catch {
                continue
            }
            for row in run.map({ statements($0, prefix: "function_") }) ?? [] {
                try database.execute(row.sql, row.values)
            }
        }
    }
}
