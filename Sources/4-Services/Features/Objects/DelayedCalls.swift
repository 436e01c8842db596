import RaftoralBase
import RaftoralEngine
import RaftoralStorage
import RaftoralTemporalMessages
import RaftoralWorkflows

/// Finds the calls of one key that wait for their time. They are in the shard of the key, whoever has made them.
///
/// No index has only them. So it searches either all calls of the key or the open calls of the class, whichever are fewer.
struct DelayedCalls: Sendable {
    struct Call: Sendable {
        let run: LogIndex
        let runID: String
        let byteCount: Int64
    }

    /// Delayed calls that the deletion of an object ends. With more, it is refused.
    static let deletedCallCountMax = 1_000
    /// The histories of the delayed calls that the deletion of an object ends.
    static let deletedCallByteCountMax: Int64 = 8 << 20

    let object: ObjectID
    let namespace: Namespace.Number

    /// Returns those that are due first, and the number of all.
    func read(countMax: Int, from database: StateDatabase) throws(StorageError) -> (first: [Call], count: Int) {
        let values: [StateValue] = [.int(namespace), .text(object.workflowID(ofCall: "")), .text(object.className)]
        // UTF-8 has no byte 0xFF.
        let ofKey = "namespace = ?1 AND workflow_id > ?2 AND workflow_id < ?2 || x'FF'"
        let openCount = "coalesce((SELECT count FROM run_counts WHERE namespace = ?1 AND type = ?3 AND status = 1), 0)"
        let isKeySmaller =
            try database.all(
                "SELECT count(*) < \(openCount) FROM (SELECT 1 FROM run_states INDEXED BY states_by_workflow WHERE \(ofKey) LIMIT \(openCount))",
                values
            ) { $0.integer(0) } == [1]
        let rows = try database.all(
            """
            SELECT run, run_id, history_bytes, count(*) OVER () FROM run_states
            INDEXED BY \(isKeySmaller ? "states_by_workflow" : "states_by_type")
            WHERE \(ofKey) AND type = ?3 AND closed_ms = \(RunTables.openMilliseconds) AND execution_ms > started_ms
            AND run NOT IN (
                SELECT run FROM run_tasks WHERE namespace = ?1 AND queue = '' AND kind = \(Objects.placeKind) AND priority = 0
                AND fairness_key = ?4)
            ORDER BY execution_ms, run LIMIT ?5
            """, values + [StateValue.text(object.text), StateValue.int(countMax)]
        ) {
            (call: Call(run: LogIndex($0.number(0)), runID: $0.text(1), byteCount: $0.integer(2)), count: $0.integer(3))
        }
        return (rows.map(\.call), Int(rows.first?.count ?? 0))
    }
}
