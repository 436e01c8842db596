import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralTemporalMessages

// What keeps a run with a consistent history from being imported.
extension RunBuilder {
    func requireValid(_ start: Temporal.WorkflowExecutionStartedEventAttributes) throws(ImportRefusal) {
        guard run.execution.isValid, run.state.firstRunID.isValidName, run.state.parent?.execution.isValid != false,
            start.workflowType.name.isValidName, start.taskQueue.name.isValidName,
            start.cronSchedule.utf8.count <= Validation.nameByteCountMax
        else { throw .damage("an id or a name is missing, or exceeds \(Validation.nameByteCountMax) bytes", at: 1) }
        guard start.workflowID.isEmpty || start.workflowID.isExactly(transferred.workflowID) else {
            throw .damage("the history is of another workflow", at: 1)
        }
        guard transferred.unrecorded?.isValid != false else { throw .damage("its unrecorded state is malformed") }
        guard start.attempt <= ForeignDescription.attemptCountMax else {
            throw .obstacle("the workflow has had more than \(ForeignDescription.attemptCountMax) attempts", at: 1)
        }
        guard (try? Temporal.Memo(decoding: start.memo)) != nil,
            (try? Temporal.SearchAttributes(decoding: start.searchAttributes)) != nil
        else { throw .damage("the memo or the search attributes are malformed", at: 1) }
        if history.events.last?.attributes?.nextRunID == transferred.runID || run.state.resetRunID == transferred.runID
        {
            throw .damage("the run is its own successor", at: Int64(history.events.count))
        }
    }

    /// One value that SDKs cannot read breaks every list that has its run.
    func requireListable() throws(ImportRefusal) {
        let request = run.request
        guard (try? Temporal.Priority(decoding: request.priority)) != nil,
            (request.memo?.fields ?? [:]).values.allSatisfy({ (try? Temporal.Payload(decoding: $0)) != nil })
        else { throw .damage("the memo or the priority is malformed") }
        try refuse(for: request.searchAttributes?.problem([:]) ?? Validation.payload(request.listedByteCount, "Memo"))
        guard run.openByteCount <= Execution.openByteCountMax, run.signals.byteCount <= SignalPart.signalIDByteCountMax
        else { throw .obstacle("the open activities and messages, or the request ids of the signals, are too large") }
    }

    func requireContinuable() throws(ImportRefusal) {
        let count = Int64(history.events.count)
        guard count < limits.eventCount, history.bytes.count < limits.historyByteCount else {
            throw .length(at: count, limits)
        }
        // The two events of a pending task may be missing. A first read may also be older than its description.
        let isLonger = description.info.historyLength > count + 2 || description.info.closeTime.validMilliseconds != nil
        if isLonger, !history.isFenced, transferred.stage == .fenced || transferred.stage == .copied {
            throw .damage("the history ends here, but the description says that it has more events", at: count)
        }
        if let id = check.startedID { throw .damage("events follow this workflow task before its end", at: id) }
        for work in [HistoryCheck.Work.operation, .attempt] {
            guard let id = check.open[work]?.min() else { continue }
            throw ImportRefusal("this \(work.rawValue) is open, and cannot move: import the run after its end", at: id)
        }
        try refuse(for: Validation.start(run.request, limits), at: 1)
        try requireValidWork()
        try requireNoTies()
    }

    private func requireValidWork() throws(ImportRefusal) {
        var activityIDs = Set<UTF8Key>()
        for activity in run.activities.open {
            let (options, id) = (activity.attributes, activity.eventID)
            guard !activity.id.isEmpty, activityIDs.insert(UTF8Key(activity.id)).inserted,
                !options.activityType.name.isEmpty, options.startToCloseTimeout.milliseconds > 0
            else { throw .damage("the activity lacks an id of its own, a type or a timeout", at: id) }
            try refuse(for: Validation.activity(options, limits), at: id)
            // The next attempt gets the details in one answer with the input.
            guard !activity.heartbeatDetails.isEmpty else { continue }
            let byteCount = activity.heartbeatDetails.count + history.events[Int(id) - 1].encoded().count
            if byteCount > Validation.answerByteCountMax {
                throw .obstacle("the heartbeat details are too large", at: id)
            }
        }
        for timer in run.timers.open { try refuse(for: Validation.name(timer.timerID, "TimerId"), at: timer.eventID) }
        for message in run.outbox.messages {
            guard case .startChild(let child)? = message.content else { continue }
            try refuse(
                for: Validation.start(child.request, limits) ?? child.searchAttributes?.problem([:]),
                at: message.initiatedEventID)
        }
    }

    /// Refuses a run that depends on something that stays on the source.
    private func requireNoTies() throws(ImportRefusal) {
        let open = Set(run.children.open.map(\.initiatedEventID) + run.outbox.messages.map(\.initiatedEventID))
        for event in history.events {
            let id = event.eventID
            switch event.attributes {
            case .workflowExecutionStartedEventAttributes(let start):
                try requireNoCaller(among: start.completionCallbacks, at: id)
                try requireOwn(start.parentWorkflowNamespace, of: "parent", at: id)
            case .workflowExecutionOptionsUpdatedEventAttributes(let options):
                try requireNoCaller(among: options.attachedCompletionCallbacks, at: id)
            case .startChildWorkflowExecutionInitiatedEventAttributes(let child) where open.contains(id):
                try requireOwn(child.namespace, of: "child", at: id)
            case .signalExternalWorkflowExecutionInitiatedEventAttributes(let signal) where open.contains(id):
                try requireOwn(signal.namespace, of: "receiver", at: id)
            case .requestCancelExternalWorkflowExecutionInitiatedEventAttributes(let cancel) where open.contains(id):
                try requireOwn(cancel.namespace, of: "receiver", at: id)
            case .workflowTaskCompletedEventAttributes(let end)
            where end.startedEventID == run.workflowTask.previousStartedEventID:
                let isVersioned = end.workerVersion?.useVersioning == true || end.versioningBehavior != .unspecified
                guard isVersioned, run.version.current?.version.isEmpty ?? true else { continue }
                throw .obstacle("the run is versioned by build ids, and Raftoral has only worker deployments", at: id)
            default: continue
            }
        }
        let waiting = description.response.callbacks.filter { $0.state != .succeeded && $0.state != .failed }
        try requireNoCaller(among: waiting.compactMap(\.callback) + run.updates.unacceptedCallbacks, at: 0)
    }

    /// Temporal's scheduler learns of the ends of its runs by an internal callback. Raftoral's needs none.
    private func requireNoCaller(among callbacks: [Temporal.Callback], at id: Int64) throws(ImportRefusal) {
        guard callbacks.contains(where: { $0.nexus != nil && $0.nexus?.url != "temporal://internal" }) else { return }
        throw .obstacle("the run has a completion callback, whose caller would fail at its termination", at: id)
    }

    private func requireOwn(_ namespace: String, of other: String, at id: Int64) throws(ImportRefusal) {
        guard !namespace.isEmpty, !transferred.sourceNamespace.isEmpty, namespace != transferred.sourceNamespace else {
            return
        }
        throw .obstacle("the \(other) is in another namespace, '\(namespace.shortened(to: 100))'", at: id)
    }

    private func refuse(for problem: String?, at id: Int64 = 0) throws(ImportRefusal) {
        if let problem { throw .obstacle(problem.hasSuffix(".") ? String(problem.dropLast()) : problem, at: id) }
    }
}
