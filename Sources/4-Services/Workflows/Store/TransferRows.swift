import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralStorage
import RaftoralTemporalMessages

/// The rows of `run_tasks` that find held runs, and attempts that were under way when their run was imported.
package enum TransferRows {
    /// `event` has the stage, and `poll` the holder.
    private static let heldKind: Int64 = 92
    /// `due_ms` has the id of the event that scheduled the activity.
    private static let attemptKind: Int64 = 93
    private static let unqueued = "t.queue = '' AND t.priority = 0 AND t.fairness_key = ''"
    private static let ofHold = "\(unqueued) AND t.kind = \(heldKind) AND t.due_ms = 0"

    static func add(of run: Execution, to rows: inout [TaskRow]) {
        guard run.isHeld || run.hold.isImported && run.isRunning else { return }
        if let hold = run.hold.current {
            let position = TaskPosition(
                dueMilliseconds: 0, run: run.id.index, scheduledEventID: Int64(hold.stage.rawValue))
            rows.append(TaskRow(run.state.namespace, kind: heldKind, lane: "", position, poll: .text(hold.holder)))
        }
        for activity in run.activities.open where run.token(of: activity).isOfImportedAttempt {
            let position = TaskPosition(
                dueMilliseconds: activity.scheduledEventID, run: run.id.index, scheduledEventID: 0)
            rows.append(TaskRow(run.state.namespace, kind: attemptKind, lane: "", position))
        }
    }

    /// A condition on the row of `run_states` that has this alias.
    package static func isHeld(_ alias: String) -> String {
        "EXISTS (SELECT 1 FROM run_tasks t WHERE t.namespace = \(alias).namespace & \(RunSection.highestNamespace) AND \(ofHold) AND t.run = \(alias).run)"
    }

    /// In the order of the log. An empty `stages`, `holder` or `workflowID` matches all.
    package static func held(
        in namespace: Namespace.Number, stages: [RunStage], holder: String = "", workflowID: String = "",
        after run: LogIndex, count: Int, _ database: StateDatabase
    ) throws(StorageError) -> [(run: LogIndex, execution: Temporal.WorkflowExecution)] {
        let mask = stages.reduce(Int64(stages.isEmpty ? -1 : 0)) { $0 | Int64(1) << $1.rawValue }
        let tables =
            workflowID.isEmpty
            ? "run_tasks t CROSS JOIN run_states s ON ?5 = ''"
            : "run_states s INDEXED BY states_by_workflow CROSS JOIN run_tasks t ON s.workflow_id = ?5"
                + (ObjectID(workflowID) == nil
                    ? " AND s.namespace = ?1 AND s.closed_ms = \(RunTables.openMilliseconds)"
                    : " AND s.namespace IN (?1, ?1 + \(RunKind.object.section(of: 0)))")
        return try database.all(
            """
            SELECT t.run, s.workflow_id, s.run_id FROM \(tables) WHERE s.run = t.run AND t.namespace = ?1 AND \(ofHold)
            AND t.run > ?2 AND (?3 >> t.event) & 1 AND ?4 IN ('', t.poll) ORDER BY t.run LIMIT ?6
            """, [.int(namespace), .index(run), .integer(mask), .text(holder), .text(workflowID), .int(count)]
        ) { (LogIndex($0.number(0)), Temporal.WorkflowExecution(workflowID: $0.text(1), runID: $0.text(2))) }
    }

    static func hasAttempt(ofEvent id: Int64, in namespace: Namespace.Number, _ database: StateDatabase)
        throws(StorageError) -> Bool
    {
        try database.number(
            "SELECT 1 FROM run_tasks t WHERE t.namespace = ? AND \(unqueued) AND t.kind = \(attemptKind) AND t.due_ms = ? LIMIT 1",
            .int(namespace), .integer(id)) == 1
    }
}
