import RaftoralBase
import RaftoralStorage
import RaftoralTemporalMessages

/// Every run that a cut-over knows of, in a temporary file. A repeated command builds it again from the lists and the journal.
final class RunCatalog {
    enum State: String {
        /// Another run names it, and no list has shown it.
        case mentioned
        /// The source has it, and the cluster does not.
        case running, ended
        /// The journal has it at the stage of that name.
        case saved, fenced, failed
        /// It has ended on the source, and the cluster has it.
        case copied
        /// It ended longer ago than the cluster retains runs.
        case expired
        /// It does not come for another reason.
        case left

        var isFenced: Bool { self == .fenced || self == .failed }
        var isHeld: Bool { self == .saved || isFenced }
        var isOpen: Bool { self == .running || self == .saved }
    }

    struct Row {
        let name: ForeignName
        let state: State
        let closedMicroseconds: Int64
        fileprivate let number: Int64
    }

    /// Conditions on a row of the table `runs`.
    enum Filter {
        static let open = "state IN ('running', 'saved')"
        static let pending = "state IN ('mentioned', 'running', 'saved', 'ended')"
        static let paused = "state IN ('saved', 'fenced')"
        static let terminated = "status = \(Temporal.WorkflowExecutionStatus.terminated.rawValue)"
        /// The source has terminated the run, and it continues or has continued in the cluster.
        static let moved =
            "(state = 'fenced' OR state = 'copied' AND \(terminated) AND \(here("h.status != runs.status")))"
        fileprivate static let taken = "(state IN ('fenced', 'failed') OR \(terminated))"
        static let familyHead = """
            \(open) AND NOT EXISTS (SELECT 1 FROM runs p WHERE p.id = runs.parent_id AND p.run = runs.parent_run AND p.\(open))
            """
        static let besideFailed = """
            state = 'fenced' AND ((parent_id, parent_run) IN (SELECT id, run FROM runs WHERE state = 'failed')
                OR (id, run) IN (SELECT parent_id, parent_run FROM runs WHERE state = 'failed'))
            """
        /// Old lists have no lengths.
        static let different = """
            state = 'copied' AND NOT \(terminated)
                AND \(here("h.status != runs.status OR h.length != runs.length AND min(h.length, runs.length) > 0"))
            """

        static func state(_ state: State) -> String { "state = '\(state.rawValue)'" }
        /// The cluster lists the run, as the row `h`.
        static func here(_ condition: String = "1") -> String {
            "EXISTS (SELECT 1 FROM here h WHERE h.id = runs.id AND h.run = runs.run AND (\(condition)))"
        }
    }

    private let database: StateDatabase

    init() throws {
        database = try StateDatabase(scratchCacheByteCount: 8 << 20)
        try database.run(
            """
            CREATE TABLE runs (
                id TEXT, run TEXT, state TEXT, status INTEGER DEFAULT 0, length INTEGER DEFAULT 0, closed INTEGER DEFAULT \(Int64.max),
                parent_id TEXT DEFAULT '', parent_run TEXT DEFAULT '', queue TEXT DEFAULT '', due INTEGER DEFAULT 0,
                busy INTEGER DEFAULT 0, checked_length INTEGER DEFAULT -1, type TEXT DEFAULT '', UNIQUE (id, run));
            CREATE INDEX by_state ON runs (state, id, closed);
            CREATE INDEX by_queue ON runs (queue) WHERE \(Filter.open);
            CREATE INDEX by_fence ON runs (id) WHERE \(Filter.taken);
            CREATE INDEX by_due ON runs (due) WHERE due = 1;
            CREATE TABLE here (id TEXT, run TEXT, status INTEGER, length INTEGER, type TEXT, PRIMARY KEY (id, run)) WITHOUT ROWID;
            """)
    }

    /// Records what the cluster lists.
    func noteHere(_ info: Temporal.WorkflowExecutionInfo) throws {
        try database.execute("REPLACE INTO here VALUES (?, ?, ?, ?, ?)", info.values + [.text(info.type.name)])
    }

    /// Records what the source lists or describes. A list that lags does not make an ended run look running again.
    func note(_ info: Temporal.WorkflowExecutionInfo) throws {
        try mention([info.name])
        let next = info.isRunning ? "'running'" : "CASE WHEN \(Filter.here()) THEN 'copied' ELSE 'ended' END"
        try database.execute(
            """
            UPDATE runs SET status = ?3, length = ?4, closed = ?5, queue = ?6, type = ?9,
                state = CASE WHEN state IN ('mentioned', 'running') THEN \(next) ELSE state END,
                parent_id = CASE parent_run WHEN '' THEN ?7 ELSE parent_id END,
                parent_run = CASE parent_run WHEN '' THEN ?8 ELSE parent_run END
            WHERE id = ?1 AND run = ?2 AND closed = \(Int64.max)
            """,
            info.values + [.integer(info.closedMicroseconds), .text(info.taskQueue)]
                + (info.parentExecution ?? ForeignName()).values + [.text(info.type.name)])
    }

    func mention(_ names: [ForeignName]) throws {
        for name in names {
            try database.execute("INSERT OR IGNORE INTO runs (id, run, state) VALUES (?, ?, 'mentioned')", name.values)
        }
    }

    func set(_ name: ForeignName, _ state: State) throws { try update(name, "state = ?3", [.text(state.rawValue)]) }
    func set(_ name: ForeignName, isBusy: Bool) throws { try update(name, "busy = ?3", [.integer(isBusy ? 1 : 0)]) }
    func set(_ name: ForeignName, checkedLength: Int64) throws {
        try update(name, "checked_length = ?3", [.integer(checkedLength)])
    }
    func set(_ name: ForeignName, parent: ForeignName) throws {
        try update(name, "parent_id = ?3, parent_run = ?4", parent.values)
    }

    func state(of name: ForeignName?) throws -> State? {
        try rows("id = ? AND run = ?", (name ?? ForeignName()).values).first?.state
    }
    func matches(_ name: ForeignName, _ filter: String) throws -> Bool {
        try !rows("id = ? AND run = ? AND \(filter)", name.values).isEmpty
    }

    func count(_ filter: String) throws -> Int { Int(try database.number("SELECT count(*) FROM runs WHERE \(filter)")) }
    /// The workflow types that live in the cluster, and of which the source has no further run that ends after `microseconds`.
    /// - Parameter trustsCopies: the ended runs in the cluster are from an import that was finished.
    func movedTypes(after microseconds: Int64, trustsCopies: Bool) throws -> [String] {
        try database.all(
            """
            SELECT DISTINCT type FROM here h
            WHERE (?2 OR NOT EXISTS (SELECT 1 FROM runs r WHERE r.id = h.id AND r.run = h.run AND r.status = h.status))
            AND type NOT IN (SELECT type FROM runs WHERE state IN ('running', 'ended') AND closed > ?1) ORDER BY type
            """, [.integer(microseconds), .integer(trustsCopies ? 1 : 0)]
        ) { $0.text(0) }
    }

    /// Some runs that have yet to move from a task queue. Only one that has had a workflow task, and is not paused,
    /// passes a query to a worker.
    func samples(of queue: String) throws -> [Row] {
        let paused = Temporal.WorkflowExecutionStatus.paused.rawValue
        return try rows(
            "queue = ? AND \(Filter.open) AND status != \(paused) ORDER BY checked_length > 3 DESC LIMIT 4",
            [.text(queue)])
    }

    /// The next ended runs to copy. Those of one workflow come oldest first.
    func nextEnded() throws -> [Row] { try rows("state = 'ended' ORDER BY id, closed LIMIT 32") }

    func held(workflowID: String) throws -> Row? {
        try rows("state IN ('saved', 'fenced', 'failed') AND id = ? LIMIT 1", [.text(workflowID)]).first
    }

    /// The newest other run of the workflow that this import or an earlier one has taken from the source.
    func moved(beside name: ForeignName) throws -> Row? {
        try rows(
            """
            id = ? AND run != ? AND \(Filter.taken) AND (state = 'failed' OR \(Filter.moved)) ORDER BY closed DESC LIMIT 1
            """, name.values, "INDEXED BY by_fence"
        ).first
    }

    /// Makes the runs that match now the ones that `nextDue` returns, and counts them.
    func makeDue(_ filter: String) throws -> Int {
        try database.execute("UPDATE runs SET due = 1 WHERE \(filter)")
        return try count("due = 1")
    }

    func nextDue() throws -> Row? {
        guard let row = try rows("due = 1 LIMIT 1").first else { return nil }
        try update(row.name, "due = 0", [])
        return row
    }

    /// The first run that matches and was added after `last`.
    func next(_ filter: String, after last: Row?) throws -> Row? {
        try rows("rowid > ? AND (\(filter)) ORDER BY rowid LIMIT 1", [.integer(last?.number ?? 0)], "NOT INDEXED").first
    }

    private func update(_ name: ForeignName, _ changes: String, _ values: [StateValue]) throws {
        try database.execute("UPDATE runs SET \(changes) WHERE id = ?1 AND run = ?2", name.values + values)
    }

    private func rows(_ filter: String, _ values: [StateValue] = [], _ plan: String = "") throws -> [Row] {
        try database.all("SELECT id, run, state, closed, rowid FROM runs \(plan) WHERE \(filter)", values) {
            Row(
                name: ForeignName(workflowID: $0.text(0), runID: $0.text(1)),
                state: State(rawValue: $0.text(2)) ?? .left,
                closedMicroseconds: $0.integer(3), number: $0.integer(4))
        }
    }
}

extension Temporal.WorkflowExecution {
    fileprivate var values: [StateValue] { [.text(workflowID), .text(runID)] }
}

extension Temporal.WorkflowExecutionInfo {
    fileprivate var values: [StateValue] { name.values + [.integer(Int64(status.rawValue)), .integer(historyLength)] }
}
