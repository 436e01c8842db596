import RaftoralAuditor
import RaftoralBase
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// After the plan, the operator ends all pauses and holds, and reads all runs until none changes or waits.
final class Settlement {
    private let clients: Clients
    /// All words of the plan.
    private let words: Set<String>
    private let scheduleIDs: [String]
    private let namespaceSteps: [Plan.Step]
    /// The batch repairs of workflow types that have a limit.
    private let limitedJobIDs: [String]
    private var endedRuns: [String: Run] = [:]

    private static let longestTaskTimeout = Nanoseconds.seconds(660)
    /// The workers are at work, so these reasons would hide a fault.
    private static let poorExcuses: [WaitReason] = [
        .limit, .backlog, .noWorker, .workflowTaskFails, .activityFails, .noHandler, .operationFails, .otherShard,
        .lost, .stepPaused, .stepInDoubt,
    ]

    init(_ clients: Clients, _ plan: Plan) {
        (self.clients, words) = (clients, Set(plan.steps.flatMap(\.words)))
        scheduleIDs = plan.firstSteps(of: "createSchedule").map(\.cast.scheduleID)
        namespaceSteps = plan.firstSteps(of: "useNamespace")
        limitedJobIDs = plan.steps.filter {
            ($0.words[0] == "batch" && $0[1] == "repair" || $0.words[0] == "judgedJob")
                && plan.part(of: $0.cast).has("limit", "changeLimit")
        }.map(\.tag)
    }

    private func has(_ some: String...) -> Bool { some.contains(where: words.contains) }

    /// A last attempt that a disaster has left in doubt pauses, whatever it has chosen.
    private var mayPauseSteps: Bool { has("outage") || clients.outside.era > 0 || clients.auditor.recoveredAt > 0 }
    private var caller: Caller { clients.caller }
    private var now: Nanoseconds { clients.outside.now }

    /// Returns nil if the runs cannot be read, or never come to rest.
    func settle() async -> [Run]? {
        for step in namespaceSteps { await clients.useNamespace(step) }
        guard let runs = await awaitRest() else { return nil }
        guard !clients.auditor.findings.contains(where: { $0.rule.guarantee == .progress }) else { return runs }
        // What the last steps have damaged may show only when a run works again.
        for run in runs where run.isOpen {
            for _ in 0..<2 { await signal(run) }
        }
        return await awaitRest()
    }

    private func signal(_ run: Run) async {
        let tag = clients.outside.nextTag()
        let request = Temporal.SignalWorkflowExecutionRequest(
            namespace: defaultNamespace, workflowExecution: .init(workflowID: run.workflowID), signalName: tag,
            requestID: tag)
        await caller.send(request, noting: [clients.auditor.call(.signal, tag, on: run.workflowID)])
    }

    private func awaitRest() async -> [Run]? {
        var (since, previous) = ([Wait: Nanoseconds](), [String: Int]())
        var pause: UInt64 = 200
        let start = now
        var end = now + 4 * Probe.patience
        while now < end {
            await endSources()
            if now > start + Probe.patience { await stopLimitedJobs() }
            let (begin, heardRunIDs) = (now, clients.outside.runIDs)
            if await haveJobsEnded(), let runs = await readAll(), let limits = await readLimits() {
                let waits = clients.auditor.waits(in: runs, limits: limits)
                since = Dictionary(waits.map { ($0, since[$0] ?? now) }) { first, _ in first }
                let lengths = Dictionary(runs.map { ($0.runID, $0.events.count) }) { first, _ in first }
                let isOverdue = { [now] (wait: Wait) in now - since[wait, default: now] > Probe.patience }
                // The history does not show a task that only has updates. A Nexus handler may start a run after the list is read.
                if lengths == previous, !clients.auditor.hasAcknowledgedCalls(since: begin),
                    clients.outside.runIDs == heardRunIDs,
                    waits.allSatisfy(isOverdue), !runs.contains(where: { $0.isOpen && $0.isPaused })
                {
                    guard now < start + Self.longestTaskTimeout, await hasTaskWithLongTimeout(waits) else {
                        await report(waits, among: runs)
                        return runs
                    }
                    end = now + 4 * Probe.patience
                }
                previous = lengths
                await unpause(runs, waits)
            }
            await caller.sleep(milliseconds: pause)
            pause = min(pause * 3 / 2, 20_000)
        }
        clients.auditor.report(.workContinues, "the runs cannot be read, or they or a batch job do not come to rest")
        return nil
    }

    /// A call whose outcome is unknown may still act, so each round does this again.
    private func endSources() async {
        for id in scheduleIDs {
            await caller.send(Temporal.DeleteScheduleRequest(namespace: defaultNamespace, scheduleID: id))
        }
        if has("endpoint") { await caller.send(Temporal.CreateNexusEndpointRequest(spec: Handler.endpoint)) }
        if has("hooked") { await resendWebhooks() }
        if has("revive", "moveAndUndo") { try? await TransferTools(clients, nil).releaseHeldRuns() }
    }

    private func unpause(_ runs: [Run], _ waits: [Wait]) async {
        for run in runs where run.isOpen {
            if run.isPaused {
                await caller.send(
                    Temporal.UnpauseWorkflowExecutionRequest(namespace: defaultNamespace, workflowID: run.workflowID))
            }
            if mayPauseSteps, waits.contains(where: { $0.runID == run.runID }) { await retryPausedSteps(of: run) }
            guard has("pauseActivities"), waits.contains(where: { $0.runID == run.runID }) else { continue }
            await caller.send(Temporal.UnpauseActivityRequest(unpausingAllOf: .init(workflowID: run.workflowID)))
        }
    }

    private func retryPausedSteps(of run: Run) async {
        let request = GetPausedStepsRequest(workflowID: run.workflowID, runUUID: run.runID)
        for step in (try? await caller.send(request).get())?.steps ?? [] {
            clients.auditor.willRetry(step.activityID, pause: step.pauseID)
            await caller.send(AnswerStepRequest(retrying: step, of: run.workflowID, runUUID: run.runID))
        }
    }

    /// A repair waits for a slot, which idle runs never give up.
    private func stopLimitedJobs() async {
        for id in limitedJobIDs {
            await caller.send(
                Temporal.StopBatchOperationRequest(namespace: defaultNamespace, jobID: id, reason: "no slot"))
        }
    }

    private func haveJobsEnded() async -> Bool {
        guard has("batch", "answerAll", "dismissAll", "judgedJob", "race") else { return true }
        let jobs = try? await caller.send(
            Temporal.ListBatchOperationsRequest(namespace: defaultNamespace, pageSize: 1_000)
        ).get()
        return jobs?.operationInfo.allSatisfy { $0.state != .running } == true
    }

    private func resendWebhooks() async {
        var request = ResendCallbacksRequest(origin: Webhooks.origin)
        repeat {
            request.pageToken = (try? await caller.send(request).get())?.nextPageToken ?? ""
        } while !request.pageToken.isEmpty
    }

    /// Returns the limits by their workflow types.
    private func readLimits() async -> [String: Int]? {
        guard has("limit", "changeLimit") else { return [:] }
        return try? await caller.send(ListLimitsRequest()).get().limits.reduce(into: [:]) {
            $0[$1.limit.type] = Int($1.limit.count)
        }
    }

    private func readAll() async -> [Run]? {
        var request = Temporal.ListWorkflowExecutionsRequest(namespace: defaultNamespace)
        var runs: [Run] = []
        repeat {
            guard let page = try? await caller.send(request).get() else { return nil }
            for listed in page.executions {
                guard let execution = listed.execution else { continue }
                if let ended = endedRuns[execution.runID] {
                    clients.auditor.compare(listed, with: ended)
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

    /// A task that has failed often while its endpoint was gone has a timeout of minutes. Signals wait behind it.
    private func hasTaskWithLongTimeout(_ waits: [Wait]) async -> Bool {
        guard has("renewing") else { return false }
        for wait in waits {
            if await status(of: wait)?.summary.contains("\"work\" not found") == true { return true }
        }
        return false
    }

    private func status(of wait: Wait) async -> RunWait? {
        try? await caller.send(GetWaitsRequest(namespace: defaultNamespace, runIDs: [wait.runID])).get().waits.first
    }

    private func report(_ waits: [Wait], among runs: [Run]) async {
        for wait in waits {
            let shown = await status(of: wait)
            if let shown, shown.isStuck, !Self.poorExcuses.contains(shown.reason) { continue }
            if wait.mayBeLost, shown?.reason == .lost { continue }
            if ["revive", "restore", "afterOutage"].contains(where: words.contains),
                [.lost, .otherShard].contains(shown?.reason)
            {
                continue
            }
            let rivals = shown?.reason == .limit ? await describeLimit(of: wait, among: runs) : ""
            clients.auditor.report(
                wait.rule, of: wait.workflowID, "\(wait), and the status is '\(shown?.summary ?? "")'\(rivals)")
        }
    }

    /// The report shows the last events of each run that a finding names.
    private func describeLimit(of wait: Wait, among runs: [Run]) async -> String {
        let type = runs.first { $0.runID == wait.runID }?.type
        let limit = try? await caller.send(ListLimitsRequest()).get().limits.first { $0.limit.type == type }
        let open = runs.filter { $0.isOpen && $0.type == type }.map { "run \($0.runID) of \($0.workflowID)" }
        return ". Open: \(open.joined(separator: ", ")). \(limit.map { "\($0)" } ?? "")"
    }
}
