import RaftoralTemporalMessages

// Messages: what workflows have sent each other. A worker tags each message and child with a number that only rises.
extension Auditor {
    private struct Arrival {
        let number: Int
        let sender: Run
        let trace: Evidence.Trace
    }

    func checkMessages(_ evidence: Evidence) {
        var arrivals: [[String]: [Arrival]] = [:]
        for run in evidence.runs where !revivedIDs.contains(run.workflowID) {
            for step in run.steps {
                guard let signal = step.signal, let receiver = signal.workflowExecution?.workflowID,
                    !revivedIDs.contains(receiver)
                else { continue }
                let traces = evidence.traces(of: Effect(.signal, signal.signalName))
                let own = traces.filter { !$0.isInherited }
                let text = "signal \(signal.signalName) of \(run.name)"
                if own.count > 1 || Set(traces.map(\.run.runID)).count < traces.count {
                    report(.messagesArriveOnce, "\(text) is in \(traces.map(\.run.name))")
                }
                if step.end?.eventType == .signalExternalWorkflowExecutionFailed, !evidence.wasReset(run),
                    let trace = traces.first
                {
                    report(.messagesArriveOnce, "\(text) has failed, and is in \(trace.run.name)")
                }
                if step.end?.eventType == .externalWorkflowExecutionSignaled, traces.isEmpty,
                    !incompleteIDs.contains(receiver)
                {
                    report(.messagesArriveOnce, "\(text) has succeeded, and no run of \(receiver) has it")
                }
                guard !run.isCopied(step.begin), let trace = own.first, let number = Int(signal.signalName.dropFirst())
                else { continue }
                arrivals[[run.workflowID, receiver], default: []].append(
                    Arrival(number: number, sender: run, trace: trace))
            }
        }
        for (pair, messages) in arrivals.sorted(by: { $0.key.lexicographicallyPrecedes($1.key) }) {
            let sent = messages.sorted { $0.number < $1.number }
            for (first, second) in zip(sent, sent.dropFirst()) where second.trace.precedes(first.trace) {
                report(
                    .messagesKeepOrder, of: pair[0],
                    "signal w\(second.number) of \(second.sender.name) overtakes w\(first.number) in \(second.trace.run.name)"
                )
            }
        }
    }

    func checkChildren(_ evidence: Evidence) {
        for parent in evidence.runs where !revivedIDs.contains(parent.workflowID) {
            for step in parent.steps {
                guard let order = step.child, !revivedIDs.contains(order.workflowID) else { continue }
                let tag = Run.tag(inInput: order.input)
                let begun = evidence.traces(of: Effect(.start, tag)).map(\.run)
                let text = "child \(tag) of \(parent.name)"
                if begun.count > 1 { report(.messagesArriveOnce, "\(text) has begun as \(begun.map(\.name))") }
                if step.end?.eventType == .startChildWorkflowExecutionFailed, !evidence.wasReset(parent), !step.mayJoin,
                    let child = begun.first
                {
                    report(.messagesArriveOnce, "the start of \(text) has failed, and has begun \(child.name)")
                }
                if step.childRunID != nil, begun.isEmpty, !incompleteIDs.contains(order.workflowID) {
                    report(.messagesArriveOnce, "\(text) has no run")
                }
                // A reset spares the children of its base.
                guard let child = begun.first, child.hasHadTask, order.parentClosePolicy != .abandon,
                    !incompleteIDs.contains(parent.workflowID),
                    evidence.parents(of: tag, in: parent.workflowID).allSatisfy({
                        $0.step.childRunID == nil && !$0.run.isOpen && evidence.reset(ending: $0.run) == nil
                    })
                else { continue }
                report(
                    .orphansRest, of: child.workflowID,
                    "\(child.name) has had a task, and \(parent.name) has ended without its start")
            }
        }
    }
}

extension Evidence {
    /// A repair sends a failed message again.
    func wasReset(_ run: Run) -> Bool {
        runs(of: run.workflowID).contains { $0.origin?.baseRunID == run.runID }
    }

    /// The runs that have initiated this child: one, and its resets.
    func parents(of tag: String, in workflowID: String) -> [(run: Run, step: Run.Step)] {
        runs(of: workflowID).compactMap { run in
            run.steps.first { $0.child.map { Run.tag(inInput: $0.input) } == tag }.map { (run, $0) }
        }
    }

    /// The run of the reset that has terminated this one.
    func reset(ending run: Run) -> Run? {
        run.terminationReason.flatMap { reason in
            traces(of: Effect(.reset, reason)).map(\.run).first {
                $0.workflowID == run.workflowID && $0.runID != run.runID && $0.beginTime == run.end?.time
            }
        }
    }

    /// The runs whose end applies the parent close policy to this child, with that policy.
    func closedParents(of child: Run) -> [(run: Run, policy: Temporal.ParentClosePolicy)] {
        guard let parentID = child.start.parentWorkflowExecution?.workflowID else { return [] }
        return runs(of: parentID).compactMap { run in
            func stepOfChild(in run: Run) -> Run.Step? {
                run.steps.first {
                    $0.child?.workflowID == child.workflowID && $0.end == nil && !$0.isJoined
                        && ($0.childRunID.map { $0 == child.start.firstExecutionRunID }
                            ?? ($0.child?.input == (self[child.start.firstExecutionRunID] ?? child).start.input))
                }
            }
            guard !run.isOpen, let step = stepOfChild(in: run), let order = step.child else { return nil }
            // A reset spares the children of its base, and those that its run takes over.
            if let next = reset(ending: run),
                next.origin?.baseRunID == run.runID
                    || next.steps.contains(where: {
                        $0.child?.input == order.input && $0.end.map(next.isInherited) != true
                    })
            {
                return nil
            }
            return (run, order.parentClosePolicy)
        }
    }
}

extension Evidence.Trace {
    /// Two runs of a workflow may have events of the same time.
    fileprivate func precedes(_ other: Self) -> Bool {
        run.runID == other.run.runID ? event.eventID < other.event.eventID : event.time < other.event.time
    }
}
