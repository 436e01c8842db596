import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralStorage
import RaftoralTemporalMessages

/// The tables of runs. Only the store has all runs, so no batch replaces them. docs/internals/disk-format.md describes the columns.
package enum RunTables {
    /// `closed_ms` of a run that has not ended: the last second of the year 9999. So lists have these runs first.
    package static let openMilliseconds: Int64 = 253_402_300_799_000

    /// Each index that lists use ends in `closed_ms`, and like all indexes in the rowid: that is the order of lists.
    private static let creation = """
        CREATE TABLE IF NOT EXISTS run_states (
            run INTEGER PRIMARY KEY, namespace INTEGER NOT NULL, workflow_id TEXT NOT NULL, run_id TEXT NOT NULL,
            type TEXT NOT NULL, queue TEXT NOT NULL, started_ms INTEGER NOT NULL, execution_ms INTEGER NOT NULL,
            parent_id TEXT, parent_run_id TEXT, root_id TEXT, root_run_id TEXT, request_id TEXT, superseded INTEGER NOT NULL,
            status INTEGER NOT NULL, closed_ms INTEGER NOT NULL, closed_index INTEGER NOT NULL,
            event_count INTEGER NOT NULL, history_bytes INTEGER NOT NULL, checkpoint_count INTEGER NOT NULL,
            due_ms INTEGER, owner INTEGER, owner_incarnation INTEGER, remembered INTEGER NOT NULL, state BLOB NOT NULL);
        CREATE INDEX IF NOT EXISTS states_by_end ON run_states (namespace, closed_ms);
        CREATE INDEX IF NOT EXISTS states_by_workflow ON run_states (namespace, workflow_id, closed_ms);
        CREATE INDEX IF NOT EXISTS states_by_type ON run_states (namespace, type, closed_ms);
        CREATE INDEX IF NOT EXISTS states_by_status ON run_states (namespace, status, closed_ms);
        CREATE INDEX IF NOT EXISTS states_by_parent ON run_states (namespace, parent_id, closed_ms) WHERE parent_id IS NOT NULL;
        CREATE INDEX IF NOT EXISTS states_by_root ON run_states (namespace, root_id, closed_ms) WHERE root_id IS NOT NULL;
        CREATE INDEX IF NOT EXISTS states_by_run_id ON run_states (run_id);
        CREATE INDEX IF NOT EXISTS states_by_request ON run_states (namespace, request_id) WHERE request_id IS NOT NULL;
        CREATE INDEX IF NOT EXISTS states_by_deadline ON run_states (due_ms) WHERE due_ms IS NOT NULL;
        CREATE INDEX IF NOT EXISTS states_by_owner ON run_states (owner, owner_incarnation) WHERE owner IS NOT NULL;
        CREATE INDEX IF NOT EXISTS states_by_memory ON run_states (remembered) WHERE remembered = 1;
        CREATE TABLE IF NOT EXISTS run_events (run INTEGER NOT NULL, first_event INTEGER NOT NULL, events BLOB NOT NULL);
        CREATE UNIQUE INDEX IF NOT EXISTS events_by_run ON run_events (run, first_event);
        CREATE TABLE IF NOT EXISTS run_tasks (
            namespace INTEGER, queue TEXT, kind INTEGER, priority INTEGER, fairness_key TEXT, due_ms INTEGER, run INTEGER,
            event INTEGER, attempt INTEGER NOT NULL, weight INTEGER NOT NULL, poll TEXT, token BLOB,
            pin TEXT, bucket INTEGER NOT NULL,
            PRIMARY KEY (namespace, queue, kind, priority, fairness_key, due_ms, run, event)) WITHOUT ROWID;
        CREATE TABLE IF NOT EXISTS slot_counts (
            namespace INTEGER, kind INTEGER, queue TEXT, key TEXT, count INTEGER NOT NULL,
            PRIMARY KEY (namespace, kind, queue, key)) WITHOUT ROWID;
        CREATE TABLE IF NOT EXISTS run_counts (
            namespace INTEGER, type TEXT, status INTEGER, count INTEGER NOT NULL, PRIMARY KEY (namespace, type, status)) WITHOUT ROWID;
        """

    static func tables(indexes: [any RunIndex.Type]) -> Tables {
        var tables = Tables(
            creation: creation + WaitRows.creation + RecentEnds.creation + UsageRows.creation + RowPacker.creation,
            removal: "")
        tables.salvage = { source, target throws(StorageError) in
            try RunSalvage(target: target, indexes: indexes).copy(from: source)
        }
        tables.reconcile = { target throws(StorageError) in try RunSalvage(target: target, indexes: indexes).reconcile()
        }
        tables.describeInBackup = { database throws(StorageError) in try database.run(views) }
        (tables.unpacking, tables.packing) = (BackupRows.unpacking, BackupRows.packing)
        tables.descriptionRemoval = "DROP VIEW IF EXISTS executions; DROP VIEW IF EXISTS execution_events;"
        return tables
    }

    /// For people. `executions` and `execution_events` have the columns of the tables that release 0.2.0 had under these names.
    private static let views = """
        CREATE VIEW executions AS SELECT
            run, workflow_id, run_id, type, CASE status \(statusCases) END AS status, started_ms,
            iif(status = 1, 0, closed_ms) AS closed_ms, state, remembered,
            iif(\(number) = 0, '\(defaultNamespace)', (SELECT name FROM namespaces WHERE number = \(number))) AS namespace,
            CASE namespace - \(number) \(kindCases) ELSE iif(queue = '\(Execution.functionQueue)', 'swift', 'temporal') END AS kind,
            queue, parent_id, event_count, history_bytes,
            datetime(started_ms / 1000, 'unixepoch') AS started,
            iif(status = 1, NULL, datetime(closed_ms / 1000, 'unixepoch')) AS ended
            FROM run_states WHERE \(number) NOT IN (SELECT number FROM namespaces WHERE record IS NULL);
        CREATE VIEW execution_events AS SELECT run, first_event, events FROM run_events;
        """

    /// Of the namespace, from the column that has the section.
    private static let number = "(namespace & \(RunSection.highestNamespace))"

    private static var kindCases: String {
        RunKind.allCases.dropFirst().map { "WHEN \($0.section(of: 0)) THEN '\($0.noun)'" }.joined(separator: " ")
    }

    private static var statusCases: String {
        (Int32(1)...8).map { "WHEN \($0) THEN '\(Temporal.WorkflowExecutionStatus(rawValue: $0).name)'" }.joined(
            separator: " ")
    }
}

/// Rows that a feature keeps for each run. They change in the transaction in which the run does, on the store's thread.
package protocol RunIndex: SendableMetatype {
    /// The run's new rows in `run_states` and `run_events` can be read here only if it `hasOpenFailure`.
    /// - Parameter old: nil for a new run.
    static func update(_ run: LogIndex, from old: ExecutionState?, to new: ExecutionState, in database: StateDatabase)
        throws(StorageError)
    static func remove(_ run: LogIndex, in database: StateDatabase) throws(StorageError)
    /// Adds the rows that the feature has in `run_tasks` for the run as it is.
    static func addTaskRows(of run: Execution, to rows: inout [TaskRow])
}

extension RunIndex {
    package static func update(_: LogIndex, from _: ExecutionState?, to _: ExecutionState, in _: StateDatabase)
        throws(StorageError)
    {}
    package static func remove(_: LogIndex, in _: StateDatabase) throws(StorageError) {}
    package static func addTaskRows(of _: Execution, to _: inout [TaskRow]) {}
}

extension ExecutionState {
    /// The workflow has failed or timed out, and nobody has reset it.
    package var hasOpenFailure: Bool {
        (status == .failed || status == .timedOut) && resetRun == 0 && kind == .workflow
    }

    /// As `run_states` has it.
    package var listedEndMilliseconds: Int64 { status == .running ? RunTables.openMilliseconds : closedMilliseconds }
}
