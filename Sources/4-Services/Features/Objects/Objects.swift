import RaftoralBase
import RaftoralEngine
import RaftoralRouter
import RaftoralStorage
import RaftoralWorkflows

/// Objects: durable state for each key. Each call that holds or awaits a key has a row in `run_tasks`, so that a node loads
/// `KeyLines` without reading a run.
package final class Objects: Feature, RunIndex {
    /// `fairness_key` has the id of the object, and `due_ms` and `event` the place. `poll` is set for the holder, and `token` for a
    /// call that a move holds.
    static let placeKind: Int64 = 110

    package static var runIndex: (any RunIndex.Type)? { Self.self }

    package static func start(in workflows: Workflows, _ router: Router) {
        ObjectCalls(workflows: workflows).register(on: router)
        workflows.add(KeyGranter(workflows))
    }

    package init(_ stored: StoredState?, in engine: ExecutionMachine) throws {
        guard let database = stored?.database, engine.rules.hasObjects else { return }
        for namespace in engine.namespaces.held {
            try database.each(
                """
                SELECT fairness_key, due_ms, event, run, poll IS NOT NULL, token IS NOT NULL FROM run_tasks
                WHERE namespace = ? AND queue = '' AND kind = \(Self.placeKind)
                """, [.int(namespace.number)]
            ) { row in
                let place = KeyLines.Place(
                    milliseconds: row.integer(1), sequence: row.integer(2), run: LogIndex(row.number(3)),
                    hasKey: row.integer(4) == 1, isHeld: row.integer(5) == 1)
                engine.objects.restore(place, of: row.text(0), in: namespace)
            }
        }
    }

    package static func addTaskRows(of run: Execution, to rows: inout [TaskRow]) {
        guard let place = run.call.place, let objectID = run.call.objectID else { return }
        let position = TaskPosition(
            dueMilliseconds: place.milliseconds, run: place.run, scheduledEventID: place.sequence)
        rows.append(
            TaskRow(
                run.state.namespace, kind: placeKind, lane: objectID, position,
                poll: place.hasKey ? .text("holder") : .null, token: place.isHeld ? .text("held") : .null))
    }
}
