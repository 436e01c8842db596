import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralStorage
import RaftoralTemporalMessages

/// The tables of runs. Only the store has all runs, so no batch replaces them.
///
/// - `run_states`: a run of any kind. `state` has all of it except the history, and the other columns serve indexes and
///   lists.
/// - `run_events`: a part of the history of a run: `events` is a `temporal.api.history.v1.History` whose first event
///   has the id `first_event`. It has up to 32 KiB (`eventRowByteCountMax`), or one event. The parts in order of
///   `first_event` are the whole history. In version 6, `events` may be packed.
/// - `slot_counts`: the sums of what limits count, by queue or type and by key (`kind` 0: attempts of activities, 1:
///   runs, 2: runs that wait).
/// - `run_counts`: the number of runs of a namespace, type and status.
///
/// Columns of `run_states`:
///
/// - `run`: the index of the entry that started the run.
/// - `namespace`: its *section*: the number of the namespace, plus 2^30 for a standalone activity, or 2^31 for a
///   standalone Nexus operation. Such an operation has its name in `type`, its endpoint in `queue` and its service in
///   `root_id`. `run_attributes`, `run_counts`, `run_waits` and `wait_groups` have the same; `run_tasks` and
///   `slot_counts` have the number alone.
/// - `workflow_id`, `run_id`, `type`, `queue`: the queue of a Swift workflow is `raftoral/functions`.
/// - `started_ms`, `execution_ms`: its start, and the time of its first task: Unix milliseconds.
/// - `parent_id`, `parent_run_id`, `root_id`, `root_run_id`: null without a parent.
/// - `request_id`: of a start by `StartWorkflow`; otherwise null.
/// - `superseded`: 1: a later run of the workflow id has been deleted. This one does not become the newest again. 2: an
///   import has put it out of order, and the search for the newest run skips it.
/// - `status`: a `WorkflowExecutionStatus` of Temporal's API; 1 is running.
/// - `closed_ms`, `closed_index`: the time and the entry of its end. While it runs, the time is the last second of the
///   year 9999, so that lists have it first.
/// - `event_count`, `history_bytes`, `checkpoint_count`: the size of its history.
/// - `due_ms`: when its next timer, timeout or message is due; null: never.
/// - `owner`, `owner_incarnation`: of a Swift run that has to execute; null while it is parked.
/// - `remembered`: below protocol level 7: 1 if entries can find the run, which is then in the memory of every node.
/// - `state`: an `ExecutionState` of engine.proto. In version 6 it may be packed.
///
/// A standalone activity has its id in `workflow_id`, and its type in `type`. Its history is an `ActivityTaskScheduled`
/// event. At its end, an event that ends a workflow adds the outcome; a timeout is a `WorkflowExecutionFailed`.
package enum RunTables {
    /// `closed_ms` of a run that has not ended: the last second of the year 9999. So lists have these runs first.
    package static let openMilliseconds: Int64 = 253_402_300_799_000

    /// The types of the runs that start the items of a map, and the children of a large call of Swift's `children`.
    package static let batchTypes = [SDKName.mapName, "raftoral/children"]
    /// Begins the workflow id of a map's batch: `map-UUID-from-N`.
    package static let batchPrefix = "map-"

    /// The row is of a call that a run has made, of a batch, or of an item of a map. Stores keep this text in the index
    /// `states_unfolded`, so another text needs another name of the index.
    package static let isFolded = """
        (parent_id IS NOT NULL AND (instr(workflow_id, '\(ObjectID.prefix)' || type || '/') = 1 \
        OR type IN ('\(batchTypes.joined(separator: "', '"))') \
        OR parent_id GLOB '\(batchPrefix)????????-????-????-????-????????????-from-[0-9]*'))
        """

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
        CREATE INDEX IF NOT EXISTS states_unfolded ON run_states (namespace, status, closed_ms) WHERE NOT \(isFolded);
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
            creation: creation + WaitRows.creation + RecentEnds.creation + UsageRows.creation + RowPacker.creation
                + IDMarkRows.creation,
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

    /// For people. `executions` and `execution_events` have the columns of the tables that a store of version 4 has under these names.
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
    /// The workflow has failed or timed out, and nobody has reset or dismissed it. An outcome is no open failure.
    package var hasOpenFailure: Bool { status != .terminated && isUnresolved && dismissal.isEmpty && !isOutcome }

    /// As `run_states` has it.
    package var listedEndMilliseconds: Int64 { status == .running ? RunTables.openMilliseconds : closedMilliseconds }
}
