import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralStorage
import RaftoralWorkflows

// Why single runs wait.
extension WaitSurvey {
    /// Children of a run that are checked for a stuck one.
    private static let checkedChildCountMax: Int64 = 2_000

    /// - Parameter ids: as either API has them.
    func waits(of ids: [String], in namespace: Namespace.Number, group: GroupID) throws(StorageError) -> [RunWait] {
        let reasons = Dictionary(entries.map { ($0.group.id, $0.reason) }) { first, _ in first }
        var waits: [RunWait] = []
        for id in ids {
            let reader = RunReader(database, group: group)
            let name = try reader.name(ofShortID: id) ?? .runID(UTF8Key(id))
            guard let index = try reader.index(of: name), let run = try run(index),
                run.state.namespace == namespace, var wait = try wait(of: run, reasons)
            else { continue }
            wait.runID = id
            if !run.children.open.isEmpty, let child = try stuckChild(of: run, reasons) {
                wait.stuckChildren = [child]
            }
            waits.append(wait)
        }
        return waits
    }

    private func wait(of run: Execution, _ reasons: [Int64: WaitReason]) throws(StorageError) -> RunWait? {
        let message = try database.first(
            "SELECT message FROM run_waits WHERE run = ? AND message IS NOT NULL", [.index(run.id.index)]
        ) { $0.text(0) }
        guard let wait = run.wait(awaitedMessage: message) else { return nil }
        let group = WaitGroup(wait, of: run.state)
        let reason = reasons[group.id] ?? WaitReason(wait.kind)
        let explanation = Explanation(group, reason, wait, self)
        return RunWait(
            runID: run.state.runID, workflowID: run.request.workflowID, reason: reason, isStuck: reason.isStuck,
            summary: explanation.summary, remedy: explanation.remedy, sinceMilliseconds: wait.sinceMilliseconds,
            untilMilliseconds: wait.untilMilliseconds, attempt: wait.attempt, activityID: wait.activityID,
            taskQueue: wait.queue, query: Explanation.query(group, reason))
    }

    private func stuckChild(of parent: Execution, _ reasons: [Int64: WaitReason]) throws(StorageError) -> StuckChild? {
        guard reasons.values.contains(where: \.isStuck) else { return nil }
        var found: LogIndex?
        try database.each(
            """
            SELECT run, wait FROM run_states AS r INDEXED BY states_by_parent CROSS JOIN run_waits USING (run)
            WHERE r.namespace = ? AND parent_id IS NOT NULL AND parent_id = ? AND closed_ms = ? AND parent_run_id = ? LIMIT ?
            """,
            [
                .int(parent.state.namespace), .text(parent.request.workflowID), .integer(RunTables.openMilliseconds),
                .text(parent.state.runID), .integer(Self.checkedChildCountMax),
            ]
        ) { if found == nil, reasons[$0.integer(1)]?.isStuck == true { found = LogIndex($0.number(0)) } }
        guard let found, let child = try run(found), let wait = try wait(of: child, reasons) else { return nil }
        return StuckChild(
            runID: wait.runID, workflowID: wait.workflowID, reason: wait.reason, summary: wait.summary,
            remedy: wait.remedy)
    }
}
