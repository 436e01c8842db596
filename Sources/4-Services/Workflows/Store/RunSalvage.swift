import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralStorage

/// Brings the runs of a damaged store into a new one, and corrects what refers to those that cannot be read.
struct RunSalvage {
    private static let runCountPerTransaction = 1_000

    let target: StateDatabase
    let indexes: [any RunIndex.Type]

    /// Copies each run that can be read whole. The table and two of its indexes each say which runs there are.
    func copy(from source: StateDatabase) throws(StorageError) {
        // The version decides whether rows are packed, and plain ones might not fit on the disk.
        let version = try source.number("PRAGMA user_version")
        if version > EngineTables.schemaVersionOfLevel7 { try target.run("PRAGMA user_version = \(version)") }
        var all = ChunkedSortedSet<UInt64>()
        for list in ["NOT INDEXED", "INDEXED BY states_by_end", "INDEXED BY states_by_run_id"] {
            try Self.eachReadable("SELECT run FROM run_states \(list)", in: source) { _ = all.insert($0.number(0)) }
        }
        let reader = RunReader(source, group: .firstWorkflows)
        var lost: Set<UInt64> = []
        while !all.isEmpty {
            try write { writer throws(StorageError) in
                for _ in 0..<Self.runCountPerTransaction {
                    guard let index = all.first else { break }
                    _ = all.remove(index)
                    guard let (run, isRemembered) = try? reader.wholeRunToCopy(LogIndex(index)) else {
                        lost.insert(index)
                        continue
                    }
                    try writer.write(run.takeUnstored(isRemembered: isRemembered))
                    let mark = try source.number("SELECT superseded FROM run_states WHERE run = ?", .number(index))
                    if mark > 0 {
                        try target.execute(
                            "UPDATE run_states SET superseded = ? WHERE run = ?", .integer(mark), .number(index))
                    }
                }
            }
        }
        try supersedePredecessors(of: lost, source)
        try IDMarkRows.salvage(from: source, to: target)
    }

    /// As after a deletion, an earlier run must not become the newest of its workflow. Nor must an object look new.
    private func supersedePredecessors(of lost: Set<UInt64>, _ source: StateDatabase) throws(StorageError) {
        var names: [[StateValue]] = []
        var states: [StoredExecution] = []
        let sql = "SELECT namespace, workflow_id, run FROM run_states INDEXED BY states_by_workflow"
        try Self.eachReadable(sql, in: source) { row in
            guard lost.contains(row.number(2)) else { return }
            names.append([.integer(row.integer(0)), .text(row.text(1)), .integer(row.integer(2))])
            let section = RunSection(clamping: row.integer(0))
            guard section.kind == .object, let id = ObjectID(row.text(1)) else { return }
            let runID = RunID(group: .firstWorkflows, index: LogIndex(row.number(2)))
            states.append(ObjectState(lost: id, runID, in: section.namespace).run.takeUnstored())
        }
        try write { writer throws(StorageError) in
            try writer.write(all: states)
            for name in names {
                try target.execute(
                    "UPDATE run_states SET superseded = max(1, superseded) WHERE namespace = ? AND workflow_id = ? AND run < ? AND status != 1",
                    name)
            }
        }
    }

    /// Counts the runs of each version again, tells parents that their lost children have ended, and ends waits for lost runs.
    func reconcile() throws(StorageError) {
        let hasVersions = try target.hasTable("version_counts")
        if hasVersions { try target.run("DELETE FROM version_counts") }
        let reader = RunReader(target, group: .firstWorkflows)
        // An ended run with a deadline may have attempts that still count for their versions.
        var running = try reader.indexes(where: "status = 1 OR due_ms IS NOT NULL")[...]
        while !running.isEmpty {
            try write { writer throws(StorageError) in
                for index in running.prefix(Self.runCountPerTransaction) {
                    guard let run = try read(index, reader), let namespace = try namespace(of: run) else { continue }
                    if hasVersions { try countVersion(of: run) }
                    let hasLostTurns =
                        try run.outbox.awaitedRun.map { index throws(StorageError) in try read(index, reader) == nil }
                        == true
                    if hasLostTurns { run.outbox.take() }
                    guard try reportLostChildren(of: run, in: namespace) || hasLostTurns else { continue }
                    let sql = "SELECT remembered FROM run_states WHERE run = ?"
                    let isRemembered = try target.number(sql, .number(index.rawValue)) == 1
                    try writer.write(run.takeUnstored(isRemembered: isRemembered))
                }
            }
            running = running.dropFirst(Self.runCountPerTransaction)
        }
    }

    private func read(_ index: LogIndex, _ reader: RunReader) throws(StorageError) -> Execution? {
        do { return try reader.run(index, byteCountMax: 0) } catch {
            throw error as? StorageError ?? .damaged(file: target.path, offset: 0, reason: "\(error)")
        }
    }

    /// Nil if it is deleted.
    private func namespace(of run: Execution) throws(StorageError) -> NamespaceRecord? {
        let sql = "SELECT record IS NULL, record FROM namespaces WHERE number = ?"
        let row = try target.first(sql, [.int(run.state.namespace)]) {
            (isDeleted: $0.integer(0) == 1, record: $0.bytes(1))
        }
        guard let row else { return run.state.namespace == 0 ? NamespaceRecord(name: defaultNamespace) : nil }
        return row.isDeleted ? nil : try? NamespaceRecord(stored: row.record)
    }

    private func countVersion(of run: Execution) throws(StorageError) {
        for use in run.version.storedVersionUses {
            try target.execute(
                "INSERT INTO version_counts VALUES (?, ?, ?, 1) ON CONFLICT DO UPDATE SET count = count + 1",
                .int(run.state.namespace), .text(use.version.text), .integer(use.isPinned ? 1 : 0))
        }
    }

    /// A child is lost unless it runs, or has messages to deliver. A parent that has already got the end ignores a second one.
    private func reportLostChildren(of run: Execution, in namespace: NamespaceRecord) throws(StorageError) -> Bool {
        func isHere(_ id: String) -> Bool { namespace.hashRange.contains(namespace.hash(of: id)) }
        // The children of a held run may not have arrived, or may have ended on the source.
        if run.isHeld || !isHere(run.request.workflowID) { return false }
        var hasChanged = false
        for child in run.children.open where !child.execution.runID.isEmpty && isHere(child.execution.workflowID) {
            // The run may have joined the call of another parent.
            let isCall = namespace.hasObjects && ObjectID.isCall(child.execution.workflowID, type: child.workflowType)
            let activeCount = try target.number(
                """
                SELECT count(*) FROM run_states INDEXED BY states_by_workflow
                WHERE namespace = ? AND workflow_id = ? AND (parent_id = ? OR ?) AND (status = 1 OR due_ms IS NOT NULL)
                """, .int(run.state.namespace), .text(child.execution.workflowID),
                .text(run.state.request.workflowID), .integer(isCall ? 1 : 0))
            guard activeCount == 0 else { continue }
            run.children.reportLoss(of: child, in: namespace.name)
            hasChanged = true
        }
        // The borrower may be in another shard.
        guard run.slot.phase == .lent, run.children.open.allSatisfy({ isHere($0.execution.workflowID) }),
            try !hasBorrower(run)
        else { return hasChanged }
        run.slot.endLostLoan()
        return true
    }

    private func hasBorrower(_ parent: Execution) throws(StorageError) -> Bool {
        var isFound = false
        try target.eachState(
            "SELECT run, state FROM run_states WHERE namespace = ? AND parent_id = ? AND (status = 1 OR due_ms IS NOT NULL)",
            [.int(parent.state.namespace), .text(parent.state.request.workflowID)]
        ) { _, state in
            isFound = state?.hasBorrowedSlot(of: parent) == true
            return !isFound
        }
        return isFound
    }

    private func write(_ body: (inout RunWriter) throws(StorageError) -> Void) throws(StorageError) {
        try target.transaction { () throws(StorageError) in
            var writer = RunWriter(target, indexes: indexes)
            try body(&writer)
            try writer.finish()
        }
        try target.checkpoint()
    }

    /// The rows up to the first damaged page.
    private static func eachReadable(_ sql: String, in source: StateDatabase, _ body: (StateStatement) -> Void)
        throws(StorageError)
    {
        do { try source.each(sql, [], body) } catch { guard case .damaged = error else { throw error } }
    }
}
