import RaftoralBase
import RaftoralEngine
import RaftoralStorage
import RaftoralWorkflows

/// An attempt of a Nexus operation that is due, as a row of `run_tasks`. Such a row has no queue, and its endpoint in the place of the
/// fairness key: an endpoint may get another target while the attempt waits.
struct NexusRow: RunIndex, Sendable {
    /// The attempts of one namespace for one endpoint. They leave in order.
    struct Lane: Hashable, Comparable, Sendable {
        let namespace: Namespace.Number
        let endpoint: UTF8Key

        static func < (one: Self, other: Self) -> Bool {
            (one.namespace, one.endpoint) < (other.namespace, other.endpoint)
        }

        fileprivate var values: [StateValue] { [.int(namespace), .text(endpoint.text)] }
    }

    let lane: Lane
    let position: TaskPosition
    /// The column `poll` has `NexusAttempt.path`. It is null in rows that a program of protocol level 7 has written.
    let path: String

    /// The beginning of the path of a URL by which the leader tells the receivers behind one server apart.
    static let receiverPathByteCountMax = 200

    private static let kind: Int64 = 5
    private static let condition = "namespace = ? AND queue = '' AND kind = \(kind) AND priority = 0 AND fairness_key"

    static func addTaskRows(of run: Execution, to rows: inout [TaskRow]) {
        guard !run.state.operations.isEmpty || !run.state.callbacks.isEmpty else { return }
        rows += run.operations.nexusRows.map {
            TaskRow($0.lane.namespace, kind: kind, lane: $0.lane.endpoint.text, $0.position, poll: .text($0.path))
        }
        rows += run.callbacks.failingCallbackRows
    }

    /// Returns the lanes that have attempts. Each takes one seek.
    static func lanes(of namespaces: [Namespace.Number], in database: StateDatabase) throws(StorageError) -> [Lane] {
        var lanes: [Lane] = []
        for namespace in namespaces {
            var lane = Lane(namespace: namespace, endpoint: UTF8Key(""))
            while let next = try database.first(
                "SELECT fairness_key FROM run_tasks WHERE \(condition) > ? ORDER BY fairness_key LIMIT 1", lane.values,
                { UTF8Key($0.text(0)) })
            {
                lane = Lane(namespace: namespace, endpoint: next)
                lanes.append(lane)
            }
        }
        return lanes
    }

    /// Returns the oldest attempts of the lane.
    static func read(_ lane: Lane, _ owned: OwnedRows, count: Int, in database: StateDatabase) throws(StorageError)
        -> [Self]
    {
        try database.all(
            """
            SELECT due_ms, run, event, coalesce(poll, '') FROM run_tasks WHERE \(condition) = ? AND \(OwnedRows.ofTask)
            ORDER BY due_ms, run, event LIMIT ?
            """,
            lane.values + owned.taskValues + [.int(count)]
        ) { row in
            let position = TaskPosition(
                dueMilliseconds: row.integer(0), run: LogIndex(row.number(1)), scheduledEventID: row.integer(2))
            return Self(lane: lane, position: position, path: row.text(3))
        }
    }
}

extension OperationPart {
    var nexusRows: [NexusRow] {
        let own = open.compactMap { operation in
            dueAttempt(of: operation).map {
                NexusRow(
                    lane: .init(namespace: run.state.namespace, endpoint: UTF8Key(operation.endpointKey)),
                    position: .init(
                        dueMilliseconds: $0.milliseconds, run: run.id.index,
                        scheduledEventID: operation.scheduledEventID),
                    path: "\(operation.scheduled.service)/\(operation.scheduled.operation)".shortened(
                        to: NexusRow.receiverPathByteCountMax))
            }
        }
        return own + run.callbacks.callbackRows
    }
}
