import RaftoralAuditor
import RaftoralBase
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// After the plan, all calls and callers have to end, and all keys to be free. Then the auditor judges them.
final class ObjectSettlement {
    private let app: ObjectApp
    private var openRuns: [Run] = []

    init(_ app: ObjectApp) { self.app = app }

    private var caller: Caller { app.clients.caller }
    private var rules: ObjectRules { ObjectRules(app.clients.auditor, app.notes, app.answers) }

    /// Returns all known runs, for the report.
    func settle() async -> [Run] {
        app.notes.mayLoseMessages = app.notes.hasShards && app.outside.era > 0
        var lastProgress = app.outside.now
        var pause: UInt64 = 200
        while true {
            let count = app.answers.endedRuns.count
            // The states come first, so that the runs include all their writers.
            let ofKeys = await problemOfKeys()
            let problem = await problemOfRuns() ?? ofKeys
            if count < app.answers.endedRuns.count {
                lastProgress = app.outside.now
            } else if problem == nil {
                rules.check()
                break
            } else if let problem, app.outside.now > lastProgress + Probe.patience {
                app.clients.auditor.report(.keysAreFreed, problem)
                break
            } else if app.outside.now > lastProgress + .seconds(20) {
                await endLostWaits()
            }
            await caller.sleep(milliseconds: pause)
            pause = min(2 * pause, 5_000)
        }
        app.isOver = true
        return openRuns + app.answers.endedRuns.values.sorted { $0.runID < $1.runID }
    }

    private func problemOfKeys() async -> String? {
        var stored: [String] = []
        for key in ObjectCode.keys.sorted() {
            guard let found = await app.read(key, isDescribed: true, by: caller) else { return "\(key) cannot be read" }
            guard found.holder == nil, found.waiterCount == 0 else { return "\(key) is busy: \(found)" }
            if found.stored?.state != nil { stored.append(key) }
        }
        let lists = [await app.list(onlyBusy: false), await app.list(onlyBusy: true)]
        return lists == [stored, []] ? nil : "the keys \(stored) have states and are free, but the lists are \(lists)"
    }

    private func problemOfRuns() async -> String? {
        let request = Temporal.ListWorkflowExecutionsRequest(namespace: ObjectCode.namespace, pageSize: 1_000)
        guard let listed = await caller.list(request) else { return "the calls cannot be listed" }
        openRuns = []
        for execution in listed {
            guard let run = await app.read(execution) else { return "\(execution.workflowID) cannot be read" }
            if run.isOpen { openRuns.append(run) }
        }
        guard openRuns.isEmpty else { return "these do not end: " + openRuns.map(\.name).joined(separator: ", ") }
        if let id = rules.missingCallIDs.first { return "\(id) was started, and has not begun" }
        guard app.expiresSoon, !app.notes.mayLoseMessages,
            let kept = listed.first(where: { ObjectID.text(ofCall: $0.workflowID) != nil })
        else { return nil }
        return "run \(kept.runID) of \(kept.workflowID) does not expire"
    }

    /// The operator terminates the runs whose partners a restore or a deletion may have taken.
    private func endLostWaits() async {
        for run in openRuns where run.events.contains(where: mayHaveLostPartner) {
            let execution = Temporal.WorkflowExecution(workflowID: run.workflowID, runID: run.runID)
            await caller.send(
                Temporal.TerminateWorkflowExecutionRequest(
                    namespace: ObjectCode.namespace, workflowExecution: execution))
        }
    }

    private func mayHaveLostPartner(_ event: Temporal.HistoryEvent) -> Bool {
        switch event.attributes {
        case .workflowExecutionStartedEventAttributes(let start):
            app.notes.mayLoseMessages && start.parentWorkflowExecution != nil
        case .startChildWorkflowExecutionInitiatedEventAttributes(let child):
            app.notes.mayLoseMessages || app.notes.doomedCallIDs.contains(child.workflowID)
        default: false
        }
    }
}

extension Caller {
    fileprivate func list(_ first: Temporal.ListWorkflowExecutionsRequest) async -> [Temporal.WorkflowExecution]? {
        var request = first
        var runs: [Temporal.WorkflowExecution] = []
        while let page = try? await send(request).get() {
            runs += page.executions.compactMap(\.execution)
            if page.nextPageToken.isEmpty { return runs }
            request.nextPageToken = page.nextPageToken
        }
        return nil
    }
}
