import RaftoralBase
import RaftoralTemporalMessages

/// Judges the calls of objects and their callers, once all have ended.
package struct ObjectRules {
    let auditor: Auditor
    let notes: ObjectNotes
    let answers: ObjectNotes.Answers
    let evidence: Evidence

    package init(_ auditor: Auditor, _ notes: ObjectNotes, _ answers: ObjectNotes.Answers) {
        self.auditor = auditor
        self.notes = notes
        self.answers = answers
        evidence = Evidence(Array(answers.endedRuns.values))
    }

    package func check() {
        let objects = Dictionary(grouping: evidence.runs.compactMap { CallRecord($0) }, by: \.objectID)
        for (objectID, calls) in objects.sorted(by: { $0.key < $1.key }) {
            checkHolders(calls)
            StateRules(of: objectID, calls, self).check()
            for call in calls {
                checkOutcome(of: call)
                checkOrder(of: call, among: calls)
                checkBacklog(of: call, among: calls)
                checkID(of: call, among: calls)
            }
        }
        for run in evidence.runs where !notes.mayLoseMessages { checkResults(in: run) }
        for run in evidence.runs { checkCompensations(keptBy: run) }
        for (runID, id) in answers.starts.sorted(by: { $0.key < $1.key }) where evidence[runID] == nil {
            if !notes.mayLoseCalls { auditor.report(.acknowledgedActs, of: id, "run \(runID) of \(id) is gone") }
        }
    }

    /// The calls that a completed run has started, and that have not begun.
    package var missingCallIDs: [String] {
        guard !notes.mayLoseCalls, !notes.mayLoseMessages else { return [] }
        let completed = evidence.runs.filter { $0.end?.eventType == .workflowExecutionCompleted }
        return completed.flatMap(\.steps).compactMap { $0.child?.workflowID }.filter { evidence.runs(of: $0).isEmpty }
    }

    func report(_ rule: Rule, _ call: CallRecord, _ problem: String) {
        auditor.report(rule, of: call.run.workflowID, "\(call.run.name) \(problem)")
    }

    private func checkHolders(_ calls: [CallRecord]) {
        let holders: [(index: Int64, call: CallRecord)] = calls.compactMap { call in
            call.grant.map { ($0.index, call) }
        }
        let ordered = holders.sorted { ($0.index, $0.call.endIndex) < ($1.index, $1.call.endIndex) }
        for (former, next) in zip(ordered, ordered.dropFirst()) where next.index < former.call.endIndex {
            report(.oneCallHoldsKey, next.call, "has got the key of \(former.call.run.name)")
        }
    }

    private func checkOutcome(of call: CallRecord) {
        guard let grant = call.grant else {
            if call.run.origin == nil, call.hasWorked { report(.oneCallHoldsKey, call, "has run without its key") }
            return
        }
        if call.run.origin == nil, grant.time < call.run.beginTime + call.delayMilliseconds {
            report(.timesAreKept, call, "has got its key before its delay was over")
        }
        // The failures of methods have no type. Resets and deletions are refused where they would cause a conflict.
        let expected = call.run.tag == "garble" ? "BadState" : ""
        if let type = call.isCompleted ? "" : call.failureType, type != expected {
            report(.callsFailForCauses, call, "has the failure '\(type)' instead of '\(expected)'")
        }
    }

    /// A call from another shard joins its line only when its caller has recorded the start.
    private func joinsAtStart(_ call: CallRecord) -> Bool { call.isPrompt && (call.caller == nil || !notes.hasShards) }

    private func checkOrder(of call: CallRecord, among calls: [CallRecord]) {
        guard let grant = call.grant, call.run.origin == nil else { return }
        for other in calls where other.grant?.index ?? other.endIndex > grant.index {
            let isOlder = joinsAtStart(other) && other.beginIndex < call.beginIndex
            let isEarlierInCode =
                other.isPrompt && other.grant != nil && !notes.mayLoseMessages
                && other.caller?.runID == call.caller?.runID
                && other.run.start.parentInitiatedEventID < call.run.start.parentInitiatedEventID
            if isOlder || isEarlierInCode { report(.callsKeepOrder, call, "has overtaken \(other.run.name)") }
        }
    }

    private func checkBacklog(of call: CallRecord, among calls: [CallRecord]) {
        guard call.isPrompt, call.caller == nil else { return }
        let count = calls.count { joinsAtStart($0) && $0.beginIndex < call.beginIndex && call.beginIndex < $0.endIndex }
        if count > notes.backlogLimit { report(.limitsHold, call, "was accepted behind \(count) calls") }
    }

    private func checkID(of call: CallRecord, among calls: [CallRecord]) {
        let run = call.run
        guard !notes.doomedCallIDs.contains(run.workflowID) else { return }
        for former in calls where former.run.workflowID == run.workflowID && former.beginIndex < call.beginIndex {
            guard run.origin == nil else {
                if former.isCompleted, former.run.start.firstExecutionRunID == run.start.firstExecutionRunID {
                    report(.actsOnce, call, "repeats the completed \(former.run.name)")
                }
                continue
            }
            let age = run.beginTime - (former.run.end?.time ?? run.beginTime)
            if !notes.mayLoseCalls || age < 1_000 * ObjectNotes.shortRetentionSeconds {
                report(.actsOnce, call, "has begun \(age) ms after the end of \(former.run.name)")
            }
            guard let maker = former.caller?.workflowID, maker == call.caller?.workflowID, former.isCompleted,
                ObjectID.text(ofCall: maker) == nil, !notes.mayLoseMessages
            else { continue }
            report(.actsOnce, call, "repeats \(former.run.name) for run \(call.caller?.runID ?? "") of \(maker)")
        }
    }

    private func checkCompensations(keptBy run: Run) {
        guard let origin = run.origin, let base = evidence[origin.baseRunID] else { return }
        for event in base.events where event.eventID >= origin.eventID {
            guard case .startChildWorkflowExecutionInitiatedEventAttributes(let call) = event.attributes,
                call.control == ObjectNotes.compensationControl
            else { continue }
            auditor.report(.compensationsAreFinal, of: run.workflowID, "\(run.name) has lost \(call.workflowID)")
        }
    }

    private func checkResults(in run: Run) {
        for step in run.steps {
            guard let id = step.child?.workflowID else { continue }
            if step.end?.eventType == .startChildWorkflowExecutionFailed {
                auditor.report(.callsFailForCauses, of: id, "\(run.name) could neither start nor join \(id)")
            }
            guard case .childWorkflowExecutionCompletedEventAttributes(let end) = step.end?.attributes else { continue }
            let isTrue = evidence.runs(of: id).contains {
                guard case .workflowExecutionCompletedEventAttributes(let own) = $0.end?.attributes else {
                    return false
                }
                return own.result == end.result
            }
            if isTrue || notes.mayLoseCalls { continue }
            auditor.report(.resultsAreTrue, of: id, "\(run.name) has a result that \(id) has not returned")
        }
    }
}
