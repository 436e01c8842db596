import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralStorage
import RaftoralTemporalMessages

/// A completion callback as its carrier gets it.
package struct CallbackTask {
    package let callback: PendingCallback
    package let outcome: NexusOutcome
    package let namespace: String
    package let workflowID: String
    /// 0: the run has not ended.
    package let closedMilliseconds: Int64
}

// A callback that is due is a row like an attempt of an operation. The origin of its URL takes the place of the endpoint, and its
// negated number that of the event.
extension NexusRow.Lane {
    var isOfCallbacks: Bool { endpoint.text.hasPrefix("http") }
}

extension TaskPosition {
    /// From 1; 0: it is not that of a callback.
    var callbackNumber: Int32 { Int32(clamping: max(0, -scheduledEventID)) }
}

extension PendingCallback {
    fileprivate var path: String {
        let segments = (callback.nexus?.url ?? "").prefix { $0 != "?" }.split(separator: "/").dropFirst(2)
        return segments.joined(separator: "/").shortened(to: NexusRow.receiverPathByteCountMax)
    }
}

extension Execution {
    var callbackRows: [NexusRow] {
        openCallbacks.compactMap { place in
            state.callbacks[place].dueAttempt.map {
                NexusRow(
                    lane: .init(namespace: state.namespace, endpoint: UTF8Key(state.callbacks[place].origin)),
                    position: TaskPosition(
                        dueMilliseconds: $0.milliseconds, run: id.index, scheduledEventID: -Int64(place + 1)),
                    path: state.callbacks[place].path)
            }
        }
    }

    /// Nil unless an attempt is due.
    func task(ofCallback number: Int32) -> (DueAttempt, NexusTask)? {
        let place = Int(number) - 1
        guard openCallbacks.contains(place), let due = state.callbacks[place].dueAttempt else { return nil }
        var task = NexusTask(request: .init(), timeoutMilliseconds: NexusTask.attemptMillisecondsMax)
        task.callback = CallbackTask(
            callback: state.callbacks[place], outcome: outcome(for: state.callbacks[place]), namespace: namespace,
            workflowID: request.workflowID, closedMilliseconds: state.closedMilliseconds)
        return (due, task)
    }

    var failingCallbackRows: [TaskRow] {
        openCallbacks.filter { state.callbacks[$0].attempts.endedCount >= 2 }.map { place in
            let callback = state.callbacks[place]
            let since = isRunning ? callback.registeredMilliseconds : state.closedMilliseconds
            return TaskRow(
                key: [
                    .integer(Int64(state.namespace)), .text(""), .integer(FailingCallbacks.kind), .integer(0),
                    .text(callback.origin), .integer(since), .number(id.index.rawValue), .integer(Int64(place)),
                ], content: NexusRow.noContent)
        }
    }
}

/// The callbacks of a namespace to one origin that have failed twice and are tried again. Each is a row of `run_tasks`.
package struct FailingCallbacks: Sendable {
    /// Failing callbacks of a namespace that a diagnosis counts.
    static let failingCallbackCountMax: Int64 = 100_000
    fileprivate static let kind: Int64 = 90
    private static let rows = "FROM run_tasks WHERE namespace = ? AND queue = '' AND kind = \(kind) AND priority = 0"

    package let namespace: Namespace.Number
    package let origin: String
    package let count: Int64

    /// The origins with most of them.
    package static func read(of namespace: Namespace.Number, count: Int, in database: StateDatabase)
        throws(StorageError) -> [Self]
    {
        var found: [Self] = []
        try database.each(
            "SELECT fairness_key, count(*) FROM (SELECT fairness_key \(rows) LIMIT ?) GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT ?",
            [.integer(Int64(namespace)), .integer(failingCallbackCountMax), .integer(Int64(count))]
        ) { found.append(Self(namespace: namespace, origin: $0.text(0), count: $0.integer(1))) }
        return found
    }

    package func oldest(_ count: Int, in database: StateDatabase) throws(StorageError)
        -> [(run: LogIndex, place: Int, sinceMilliseconds: Int64)]
    {
        var found: [(run: LogIndex, place: Int, sinceMilliseconds: Int64)] = []
        try database.each(
            "SELECT run, event, due_ms \(Self.rows) AND fairness_key = ? ORDER BY due_ms, run, event LIMIT ?",
            [.integer(Int64(namespace)), .text(origin), .integer(Int64(count))]
        ) { found.append((LogIndex($0.number(0)), Int($0.integer(1)), $0.integer(2))) }
        return found
    }
}
