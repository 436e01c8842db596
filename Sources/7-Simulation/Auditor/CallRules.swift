import RaftoralTemporalMessages

// Durable and Once: the calls of clients and workers against the histories.
extension Auditor {
    /// For this long the runs of a chain recognize a signal of an earlier one. A wrong clock can shorten it, so event times count.
    private static let rememberedMilliseconds: Int64 = 60_000

    func checkCalls(_ evidence: Evidence) {
        for call in calls {
            let traces = evidence.traces(of: call.effect)
            if call.isRefused, let trace = traces.first {
                report(
                    .refusedNeverActs, of: trace.run.workflowID,
                    "\(call.effect) is in \(trace.run.name)")
            }
            if traces.isEmpty, call.mustAct, call.acknowledgedAt != nil, let id = call.workflowID,
                !incompleteIDs.contains(id)
            {
                report(.acknowledgedActs, of: id, "no run of \(id) has \(call.effect)")
            }
            for (place, later) in traces.enumerated() {
                for earlier in traces[..<place] where isDoubled(call, earlier, later, evidence) {
                    report(
                        rule(against: call, actingIn: earlier.run, later.run), of: later.run.workflowID,
                        "\(call.effect), sent \(call.sentCount) times, is event \(earlier.event.eventID) of "
                            + "\(earlier.run.name), and event \(later.event.eventID) of run \(later.run.runID)")
                }
            }
            if let attempt = call.attempt { for trace in traces { checkResult(trace, of: attempt) } }
            if call.keepsSignals { for trace in traces { checkSignals(keptBy: trace.run, evidence) } }
        }
        checkReadings(evidence)
    }

    private func rule(against call: Call, actingIn first: Run, _ second: Run) -> Rule {
        guard call.effect.kind == .update, call.sentCount > 1, first.runID != second.runID
        else { return .actsOnce }
        let isContinued =
            first.end?.eventType == .workflowExecutionContinuedAsNew
            && second.start.continuedExecutionRunID == first.runID
        return isContinued && call.sentCount == call.sentBackCount + 1 ? .updatesOutlastSplits : .updatesActOnce
    }

    /// A repetition may act again where the cluster no longer remembers the id of its request, as the manual states.
    private func isDoubled(_ call: Call, _ earlier: Evidence.Trace, _ later: Evidence.Trace, _ evidence: Evidence)
        -> Bool
    {
        let (first, second, kind) = (earlier.run, later.run, call.effect.kind)
        guard first.workflowID == second.workflowID, !revivedIDs.contains(first.workflowID) else { return false }
        // A run remembers only its newest pause.
        if first.runID == second.runID { return call.sentCount == 1 || kind != .pause && kind != .unpause }
        guard !earlier.isInherited, !later.isInherited else { return false }
        switch kind {
        case .decision, .result: return true
        case .update:
            // A reset admits again the updates after its point.
            guard first.origin == nil, second.origin == nil else { return false }
            // No node can tell an answer that was lost from one that has arrived.
            let isFree = call.hasChosenID && (call.isRepeated || call.sentCount > call.sentBackCount + 1)
            // The memory goes with a deleted run, and a reset may exclude the update.
            let isForgotten =
                incompleteIDs.contains(first.workflowID)
                || evidence.runs(of: first.workflowID).contains {
                    (first.beginTime...max(first.beginTime, second.beginTime)).contains($0.beginTime)
                        && ($0.origin != nil || deletedRunIDs.contains($0.runID))
                }
            return !isFree && !isForgotten
        case .start, .reset:
            let isBetween = { (run: Run) in
                run.runID != first.runID && run.runID != second.runID
                    && (first.beginTime...second.beginTime).contains(run.beginTime)
            }
            return call.sentCount == 1 && call.workflowID != nil
                || !evidence.runs(of: first.workflowID).contains(where: isBetween)
                    && !deletedRunIDs.contains(first.runID) && !incompleteIDs.contains(first.workflowID)
        case .signal:
            return call.sentCount == 1
                || first.start.firstExecutionRunID == second.start.firstExecutionRunID
                    && later.event.time - earlier.event.time < Self.rememberedMilliseconds
                    && !evidence.runs(of: first.workflowID).contains { $0.origin != nil }
                    && !incompleteIDs.contains(first.workflowID)
        case .cancellation, .termination, .pause, .unpause: return call.sentCount == 1 && call.workflowID != nil
        }
    }

    private func checkSignals(keptBy run: Run, _ evidence: Evidence) {
        guard let base = run.origin.flatMap({ evidence[$0.baseRunID] }), !revivedIDs.contains(run.workflowID) else {
            return
        }
        let kept = Set(run.signals)
        let chain = sequence(first: base) {
            $0.end?.eventType == .workflowExecutionContinuedAsNew ? $0.nextRunID.flatMap { evidence[$0] } : nil
        }
        for former in chain.prefix(while: { !self.deletedRunIDs.contains($0.runID) || $0.runID == base.runID }) {
            guard let lost = former.signals.first(where: { !kept.contains($0) }) else { continue }
            report(.resetsKeepSignals, "\(run.name) lacks signal \(lost.prefix(40)) of run \(former.runID)")
        }
    }

    private func checkReadings(_ evidence: Evidence) {
        let signals = Dictionary(grouping: calls.filter { $0.effect.kind == .signal }, by: \.workflowID)
        for reading in readings {
            for call in signals[evidence[reading.runID]?.workflowID] ?? []
            where !reading.signals.contains(call.effect.tag) {
                guard let time = call.acknowledgedAt, time < reading.askedAt, call.mustAct,
                    call.sentCount == 1 || evidence[reading.runID]?.isRaced == true,
                    call.workflowID != nil,
                    let trace = evidence.traces(of: call.effect).first(where: { $0.run.runID == reading.runID }),
                    !revivedIDs.contains(trace.run.workflowID)
                else { continue }
                report(.readsAreCurrent, "a query of \(trace.run.name) misses \(call.effect)")
            }
        }
    }

    func checkRuns(_ evidence: Evidence) {
        for (runID, id) in knownRuns.sorted(by: <)
        where evidence[runID] == nil && !deletedRunIDs.contains(runID) && !revivedIDs.contains(id) {
            report(.runsStay, "run \(runID) of \(id) is gone")
        }
        var previous: [String: Run] = [:]
        for run in evidence.runs where !revivedIDs.contains(run.workflowID) {
            guard let earlier = previous.updateValue(run, forKey: run.workflowID),
                earlier.end?.time ?? .max > run.beginTime
            else { continue }
            report(.oneOpenRun, "\(run.name) begins while run \(earlier.runID) is open")
        }
    }
}
