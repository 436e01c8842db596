import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// The fenced runs of schedules. A fence makes a schedule start its next waiting action, so such runs must not all continue at once.
struct FencedActions {
    private struct Action {
        let name: ForeignName
        let startedMicroseconds: Int64
        let fencedMicroseconds: Int64
        let isSuccessor: Bool

        init(_ info: Temporal.WorkflowExecutionInfo) {
            name = info.name
            startedMicroseconds = info.startTime?.clampedMicroseconds ?? 0
            fencedMicroseconds = info.closedMicroseconds
            isSuccessor = !info.firstRunID.isEmpty && info.firstRunID != info.name.runID
        }
    }

    private var actions: [UTF8Key: [Action]]

    init(scheduleIDs: [String]) { actions = Dictionary(scheduleIDs.map { (UTF8Key($0), [Action]()) }) { $1 } }

    mutating func add(_ run: Temporal.WorkflowExecutionInfo) {
        let attributes = try? Temporal.SearchAttributes(decoding: run.searchAttributes)
        guard let id = Temporal.StartWorkflowExecutionRequest(searchAttributes: attributes).scheduleID else { return }
        actions[UTF8Key(id)]?.append(Action(run))
    }

    var startedByFences: [(run: ForeignName, cause: String)] {
        var found: [(run: ForeignName, cause: String)] = []
        for (id, runs) in actions {
            guard let first = runs.min(by: { $0.fencedMicroseconds < $1.fencedMicroseconds }) else { continue }
            let cause = "schedule '\(id.text)' started this run early, when the import terminated \(first.name.text)"
            for run in runs where run.startedMicroseconds > first.fencedMicroseconds && !run.isSuccessor {
                found.append((run.name, cause))
            }
        }
        return found
    }
}
