import RaftoralInnerLoops
import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralProtobuf
import RaftoralStorage
import RaftoralTemporalMessages
import RaftoralWorkflows

// Why single runs wait.
extension WaitSurvey {
    /// Children of a run that are checked for a stuck one.
    private static let checkedChildCountMax: Int64 = 2_000
    /// Children of a run that wait for the key of an object, and are checked for a stuck holder.
    private static let checkedCallCountMax = 8
    /// The number of `summary` in `temporal.api.sdk.v1.UserMetadata`.
    private static let summaryField: UInt64 = 1

    var reasonsByGroup: [Int64: WaitReason] {
        Dictionary(entries.map { ($0.group.id, $0.reason) }) { first, _ in first }
    }

    /// - Parameter ids: as either API has them.
    func waits(of ids: [String], in namespace: Namespace.Number, group: GroupID) throws(StorageError) -> [RunWait] {
        let reasons = reasonsByGroup
        var waits: [RunWait] = []
        for id in ids {
            let reader = RunReader(database, group: group)
            let name = try reader.name(ofShortID: id) ?? .runID(UTF8Key(id))
            guard let index = try reader.index(of: name), let run = try run(index),
                run.state.namespace == namespace, var wait = try wait(of: run, reasons)
            else { continue }
            wait.runID = id
            if !run.children.open.isEmpty {
                wait.stuckChildren = try stuckChildren(of: wait.workflowID, run.state.runID, in: namespace, reasons)
                if pollers.shards[namespace] != nil { wait.runUUID = run.state.runID }
            }
            waits.append(wait)
        }
        return waits
    }

    /// Returns those of the runs of other shards that have a stuck child here.
    func withStuckChildren(_ parents: [RunWait], in namespace: Namespace.Number) throws(StorageError) -> [RunWait] {
        let reasons = reasonsByGroup
        return try parents.map { parent throws(StorageError) in
            RunWait(
                stuckChildren: try stuckChildren(of: parent.workflowID, parent.runUUID, in: namespace, reasons),
                runUUID: parent.runUUID)
        }.filter { !$0.stuckChildren.isEmpty }
    }

    func wait(of run: Execution, _ reasons: [Int64: WaitReason]) throws(StorageError) -> RunWait? {
        let message = try database.first(
            "SELECT message FROM run_waits WHERE run = ? AND message IS NOT NULL", [.index(run.id.index)]
        ) { $0.text(0) }
        guard var wait = run.wait(awaitedMessage: message) else { return nil }
        let said = try summary(ofEvent: wait.describingEventID(in: run), of: run)
        if wait.kind == .timer { wait.name = said }
        let group = WaitGroup(wait, of: run.state)
        let reason = reasons[group.id] ?? WaitReason(wait.kind)
        let explanation = Explanation(group, reason, wait, self)
        var answer = RunWait(
            runID: run.state.runID, workflowID: run.request.workflowID, reason: reason, isStuck: reason.isStuck,
            summary: run.sdk.format > 0 && !said.isEmpty ? said.shortened(to: 200) : explanation.summary,
            remedy: explanation.remedy, sinceMilliseconds: wait.sinceMilliseconds,
            untilMilliseconds: wait.untilMilliseconds, attempt: wait.attempt, activityID: wait.activityID,
            taskQueue: wait.queue, query: Explanation.query(group, reason), cause: group.cause)
        if wait.kind == .key { (answer.summary, answer.remedy, _) = try explainKey(of: run, reasons) }
        return answer
    }

    /// What the workflow has said of its wait. Empty: nothing, or a codec has encoded it.
    private func summary(ofEvent id: Int64?, of run: Execution) throws(StorageError) -> String {
        guard let id, id > 0, !run.isSwiftWorkflow else { return "" }
        let piece: EventLog.Piece?
        do {
            piece = try RunReader(database, group: run.id.group).events(of: run.id.index, from: id, byteCountMax: 0)
                .first
        } catch let error as StorageError { throw error } catch { return "" }
        let event = NumberedFields((piece?.bytes ?? [])[...]).parts(HistoryField.events).first {
            $0.number(EventField.eventID) == UInt64(clamping: id)
        }
        let bytes = event?.parts(EventField.userMetadata).last?.bytes(Self.summaryField) ?? []
        guard let summary = try? Temporal.Payload(decoding: Array(bytes)),
            summary.metadata["encoding"] == Array("json/plain".utf8),
            case .text(let text)? = IndexedValues.values(of: summary).first?.1
        else { return "" }
        return text.firstLine
    }

    /// Returns at most one.
    private func stuckChildren(
        of workflowID: String, _ runID: String, in namespace: Namespace.Number, _ reasons: [Int64: WaitReason]
    ) throws(StorageError) -> [StuckChild] {
        guard reasons.values.contains(where: \.isStuck) else { return [] }
        var found: LogIndex?
        var calls: [LogIndex] = []
        try database.each(
            """
            SELECT run, wait FROM run_states AS r INDEXED BY states_by_parent CROSS JOIN run_waits USING (run)
            WHERE r.namespace = ? AND parent_id IS NOT NULL AND parent_id = ? AND closed_ms = ? AND parent_run_id = ? LIMIT ?
            """,
            [
                .int(namespace), .text(workflowID), .integer(RunTables.openMilliseconds),
                .text(runID), .integer(Self.checkedChildCountMax),
            ]
        ) { row in
            let reason = reasons[row.integer(1)]
            if found == nil, reason?.isStuck == true { found = LogIndex(row.number(0)) }
            if reason == .key { calls.append(LogIndex(row.number(0))) }
        }
        for index in calls.prefix(Self.checkedCallCountMax) where found == nil {
            if let call = try run(index), try explainKey(of: call, reasons).isHolderStuck { found = index }
        }
        guard let found, let child = try run(found), let wait = try wait(of: child, reasons) else { return [] }
        return [
            StuckChild(
                runID: wait.runID, workflowID: wait.workflowID, reason: wait.reason,
                summary: wait.isStuck ? wait.summary : "It waits for \(wait.summary)",
                remedy: wait.remedy)
        ]
    }
}

extension Wait {
    fileprivate func describingEventID(in run: Execution) -> Int64? {
        if kind == .signal { return run.sdk.waitEventID }
        guard kind == .timer else { return nil }
        return run.timers.open.first { $0.fireMilliseconds == untilMilliseconds }?.startedEventID
    }
}
