import RaftoralAuditor
import RaftoralBase
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// After the plan, the operator ends what he has paused or held, and reads all runs until none changes or waits.
final class Settlement {
    private let clients: Clients
    private let plan: Plan
    private var endedRuns: [String: Run] = [:]

    /// The workers are at work, so these reasons would hide a fault.
    private static let poorExcuses: [WaitReason] = [.limit, .backlog, .noWorker, .workflowTaskFails, .activityFails]

    init(_ clients: Clients, _ plan: Plan) { (self.clients, self.plan) = (clients, plan) }

    private var caller: Caller { clients.caller }
    private var now: Nanoseconds { clients.outside.now }

    /// Returns nil if the runs cannot be read, or never come to rest.
    func settle() async -> [Run]? {
        var (since, previous) = ([Wait: Nanoseconds](), [String: Int]())
        var pause: UInt64 = 200
        let end = now + 4 * Probe.patience
        while now < end {
            await endSources()
            if let runs = await readAll(), let limit = await readLimit() {
                let waits = clients.auditor.waits(in: runs, limit: limit.first)
                since = Dictionary(waits.map { ($0, since[$0] ?? now) }) { first, _ in first }
                let lengths = Dictionary(runs.map { ($0.runID, $0.events.count) }) { first, _ in first }
                let isOverdue = { [now] (wait: Wait) in now - since[wait, default: now] > Probe.patience }
                if lengths == previous, waits.allSatisfy(isOverdue), !runs.contains(where: { $0.isOpen && $0.isPaused })
                {
                    await report(waits)
                    return runs
                }
                previous = lengths
                await unpause(runs, waits)
            }
            await caller.sleep(milliseconds: pause)
            pause = min(pause * 3 / 2, 20_000)
        }
        clients.auditor.report(.workContinues, "the runs cannot be read, or do not come to rest")
        return nil
    }

    /// A call whose outcome is unknown may still act, so each round does this again.
    private func endSources() async {
        if plan.has("createSchedule") {
            await caller.send(
                Temporal.DeleteScheduleRequest(namespace: defaultNamespace, scheduleID: Action.scheduleID))
        }
        if plan.has("revive", "moveAndUndo") { try? await TransferTools(clients, nil).releaseHeldRuns() }
    }

    private func unpause(_ runs: [Run], _ waits: [Wait]) async {
        for run in runs where run.isOpen {
            if run.isPaused {
                await caller.send(
                    Temporal.UnpauseWorkflowExecutionRequest(namespace: defaultNamespace, workflowID: run.workflowID))
            }
            guard plan.has("pauseActivities"), waits.contains(where: { $0.runID == run.runID }) else { continue }
            await caller.send(Temporal.UnpauseActivityRequest(unpausingAllOf: .init(workflowID: run.workflowID)))
        }
    }

    private func readLimit() async -> [Int]? {
        guard plan.has("limit") else { return [] }
        return try? await caller.send(ListLimitsRequest()).get().limits.map { Int($0.limit.count) }
    }

    private func readAll() async -> [Run]? {
        var request = Temporal.ListWorkflowExecutionsRequest(namespace: defaultNamespace)
        var runs: [Run] = []
        repeat {
            guard let page = try? await caller.send(request).get() else { return nil }
            for execution in page.executions.compactMap(\.execution) {
                if let ended = endedRuns[execution.runID] {
                    runs.append(ended)
                    continue
                }
                guard let events = await caller.history(of: execution) else { return nil }
                let run = Run(workflowID: execution.workflowID, runID: execution.runID, events: events)
                if !run.isOpen { endedRuns[run.runID] = run }
                runs.append(run)
            }
            request.nextPageToken = page.nextPageToken
        } while !request.nextPageToken.isEmpty
        return runs
    }

    private func report(_ waits: [Wait]) async {
        for wait in waits {
            let request = GetWaitsRequest(namespace: defaultNamespace, runIDs: [wait.runID])
            let shown = try? await caller.send(request).get().waits.first
            if let shown, shown.isStuck, !Self.poorExcuses.contains(shown.reason) { continue }
            clients.auditor.report(wait.rule, "\(wait), and the status is '\(shown?.summary ?? "")'")
        }
    }
}
