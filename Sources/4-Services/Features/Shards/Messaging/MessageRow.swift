import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralStorage
import RaftoralWorkflows

/// An unanswered message to another shard, as a row of `run_tasks`. It has half of the receiver's hash in the place of the time, so
/// the rows for one shard are adjacent whatever the ranges are. Its id is in the place of the event.
struct MessageRow: RunIndex, Sendable {
    private let receiver: Int64
    let run: LogIndex

    private static let kind: Int64 = 94
    private static let condition =
        "namespace = ? AND queue = '' AND kind = \(kind) AND priority = 0 AND fairness_key = ''"

    private static func column(_ hash: UInt64) -> Int64 { Int64(hash >> 1) }

    static func before(_ range: HashRange) -> Self { Self(receiver: column(range.first), run: 0) }

    static func addTaskRows(of run: Execution, to rows: inout [TaskRow]) {
        for remote in run.outbox.remote {
            let position = TaskPosition(
                dueMilliseconds: column(remote.key.receiverHash), run: run.id.index, scheduledEventID: remote.key.id)
            rows.append(TaskRow(run.state.namespace, kind: kind, lane: "", position))
        }
    }

    /// The next rows for receivers in the range.
    func following(count: Int, in range: HashRange, of namespace: Namespace.Number, _ database: StateDatabase)
        throws(StorageError) -> [Self]
    {
        try database.all(
            "SELECT due_ms, run FROM run_tasks WHERE \(Self.condition) AND (due_ms, run) > (?, ?) AND due_ms <= ? ORDER BY due_ms, run LIMIT ?",
            [
                .int(namespace), .integer(receiver), .number(run.rawValue), .integer(Self.column(range.last)),
                .int(count),
            ]
        ) { Self(receiver: $0.integer(0), run: LogIndex($0.number(1))) }
    }

    /// Those of the messages that no run has.
    static func absent(_ keys: [MessageKey], of namespace: Namespace.Number, in database: StateDatabase)
        throws(StorageError) -> [MessageKey]
    {
        var absent = Set(keys.map(\.id))
        for hash in Set(keys.map(\.receiverHash)).ordered() {
            let rows = try database.statement("SELECT event FROM run_tasks WHERE \(condition) AND due_ms = ?")
            try rows.bind([.int(namespace), .integer(column(hash))])
            defer { rows.reset() }
            while try rows.step() { absent.remove(rows.integer(0)) }
        }
        return keys.filter { absent.contains($0.id) }
    }
}
