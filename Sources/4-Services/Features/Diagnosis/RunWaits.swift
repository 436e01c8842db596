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
    /// The number of `summary` in `temporal.api.sdk.v1.UserMetadata`.
    private static let summaryField: UInt64 = 1

    var reasonsByGroup: [Int64: WaitReason] {
        Dictionary(entries.map { ($0.group.id, $0.reason) }) { first, _ in first }
    }

    /// - Parameter ids: as either API has them.
    func waits(of ids: [String], in namespace: Namespace.Number, _ extent: Explanation.Extent) throws(StorageError)
        -> [RunWait]
    {
        let reasons = reasonsByGroup
        var waits: [RunWait] = []
        for id in ids {
            let name = try reader.name(ofShortID: id) ?? .runID(UTF8Key(id))
            guard let index = try reader.index(of: name), let run = try run(index),
                run.state.namespace == namespace, var wait = try wait(of: run, reasons, extent)
            else { continue }
            wait.runID = id
            waits.append(wait)
        }
        waits = try withCauses(waits, in: namespace, extent)
        return pollers.shards[namespace] == nil ? waits.map(\.withoutSearch) : waits
    }

    /// The wait has what a `CauseSearch` begins with.
    func wait(of run: Execution, _ reasons: [Int64: WaitReason], _ extent: Explanation.Extent = .firstLine)
        throws(StorageError) -> RunWait?
    {
        let message = try database.first(
            "SELECT message FROM run_waits WHERE run = ? AND message IS NOT NULL", [.index(run.id.index)]
        ) { $0.text(0) }
        guard var wait = run.wait(awaitedMessage: message) else { return nil }
        let said = try summary(ofEvent: wait.describingEventID(in: run), of: run)
        if wait.kind == .timer { wait.name = said }
        let group = WaitGroup(wait, of: run.state)
        let reason = reasons[group.id] ?? WaitReason(wait.kind)
        var explanation = Explanation(group, reason, wait, self)
        explanation.extent = extent
        explanation.isOfFunction = run.sdk.isOfFunction
        if wait.kind == .child, RunTitle(workflowID: wait.name).object != nil,
            let index = try reader.index(of: .newest(run.state.namespace, UTF8Key(wait.name))),
            let call = try self.run(index)
        {
            explanation.partner = RunTitle(call)
        }
        var answer = RunWait(
            runID: run.state.runID, workflowID: run.request.workflowID, reason: reason, isStuck: reason.isStuck,
            summary: run.sdk.format > 0 && !said.isEmpty ? said.shortened(to: 200) : explanation.summary,
            remedy: explanation.remedy, sinceMilliseconds: wait.sinceMilliseconds,
            untilMilliseconds: wait.untilMilliseconds, attempt: wait.attempt, activityID: wait.activityID,
            taskQueue: wait.queue, query: Explanation.query(group, reason), cause: group.cause)
        if wait.kind == .key || !run.children.open.isEmpty { answer.runUUID = run.state.runID }
        if wait.kind == .key { try explainKey(of: run, in: &answer, reasons, extent) }
        return answer
    }

    /// Says which call holds the key that `waiter` waits for.
    private func explainKey(
        of waiter: Execution, in answer: inout RunWait, _ reasons: [Int64: WaitReason], _ extent: Explanation.Extent
    ) throws(StorageError) {
        answer.summary = ObjectID.keyName(waiter.call.objectID ?? "")
        guard let holder = try holder(ofKeyOf: waiter), !holder.call.waitsForKey,
            let wait = try wait(of: holder, reasons, extent)
        else { return }
        answer.summary += ". \(RunTitle(holder).phrase) holds it"
        answer.remedy = RunWait.endOfHolder
        let link = StuckChild(holder, wait, key: "")
        if wait.isStuck {
            answer.stuckChildren = [link]
        } else {
            answer.summary += ", and waits for \(wait.summary)"
            answer.remedy = "Wait for the holder, unless 'raftoral status' reports a problem. \(answer.remedy)"
            answer.awaitedRuns = [link]
        }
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
}

extension RunWait {
    static let endOfHolder =
        "Terminating the holder frees the key: it then stores no state, but its steps and calls are not undone."

    /// Without the fields that only nodes need.
    var withoutSearch: RunWait {
        var wait = self
        wait.runUUID = ""
        wait.awaitedRuns = []
        return wait
    }
}

extension Wait {
    fileprivate func describingEventID(in run: Execution) -> Int64? {
        if kind == .signal { return run.sdk.waitEventID }
        if kind == .child, RunTitle(workflowID: name).isBatch { return run.children.open.first?.initiatedEventID }
        guard kind == .timer else { return nil }
        return run.timers.open.first { $0.fireMilliseconds == untilMilliseconds }?.startedEventID
    }
}
