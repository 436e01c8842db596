import RaftoralBase
import RaftoralMessages
import RaftoralProtobuf
import RaftoralStorage
import RaftoralTemporalMessages

/// Finds the children of a move that are too old to be stored, although their parents still wait for their results.
/// Either of the two may come first, so a temporary file has both.
struct AwaitedChildren {
    /// Raising the retention would not help: what has expired in a namespace stays expired.
    static let problem =
        "its parent waits for its result, but it ended before the retention of the namespace here: "
        + "undo the move, let the parent get the result, and move again"

    private let database: StateDatabase

    init() throws {
        database = try StateDatabase(scratchCacheByteCount: 1 << 20)
        try database.run(
            """
            CREATE TABLE children (
                id TEXT, parent TEXT, event INTEGER, expired INTEGER, run TEXT, PRIMARY KEY (id, parent, event, run, expired))
            """)
    }

    /// Returns the children that this run shows to be both awaited and expired.
    func note(_ run: TransferredRun, _ outcome: ImportOutcome) throws -> [ForeignName] {
        if outcome == .held {
            return try Temporal.DescribeWorkflowExecutionResponse(decoding: run.description).pendingChildren.flatMap {
                try note(
                    ForeignName(workflowID: $0.workflowID, runID: $0.runID), of: run.workflowID, $0.initiatedID,
                    isExpired: false)
            }
        }
        guard outcome == .expired else { return [] }
        let child = SourceRun(ForeignName(workflowID: run.workflowID, runID: run.runID), history: run.history)
        guard let parent = child.parent, !child.hasSuccessor else { return [] }
        let first = ForeignName(workflowID: run.workflowID, runID: child.start.firstExecutionRunID)
        return try note(first, of: parent.workflowID, child.start.parentInitiatedEventID, isExpired: true)
    }

    /// A parent knows the first run of its child, or none before it has heard of the start.
    private func note(_ first: ForeignName, of parent: String, _ eventID: Int64, isExpired: Bool) throws
        -> [ForeignName]
    {
        let values: [StateValue] = [
            .text(first.workflowID), .text(parent), .integer(eventID), .integer(isExpired ? 1 : 0), .text(first.runID),
        ]
        try database.execute("REPLACE INTO children VALUES (?, ?, ?, ?, ?)", values)
        return try database.all(
            """
            SELECT id, max(run, ?5) FROM children
            WHERE id = ?1 AND parent = ?2 AND event = ?3 AND expired != ?4 AND (run IN (?5, '') OR ?5 = '') LIMIT 1
            """, values
        ) { ForeignName(workflowID: $0.text(0), runID: $0.text(1)) }
    }
}
