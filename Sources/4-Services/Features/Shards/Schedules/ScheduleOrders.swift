import RaftoralWorkflows
import RaftoralOperatorMessages
import RaftoralRouter
import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralTemporalMessages

// How a schedule acts on workflows in other shards. It has one order in flight at most, and a start in flight counts as running.
//
// - A run reports its end or its reset to the home. The identity of its start names the schedule, so runs from before a
//   halving need no mark. A report has the run's index, because each run of a chain has its own outbox, and reports can
//   overtake each other.
// - A blocked schedule checks that its run exists. A recovery may have lost it. Two failed checks, 30 s apart, end the
//   wait.
extension ScheduleProgress {
    /// How often a schedule with a due time asks another shard whether the workflow that it waits for still exists.
    private static let checkIntervalMillisecondsMin: Int64 = 30_000
    /// How long a schedule rests when another shard has refused its start again and again.
    private static let refusalRestMillisecondsMax: Int64 = 16_000

    var order: PendingOrder? { remote?.order }

    /// The actions in the buffer and in the ranges, and one whose start is in flight.
    var waitingCount: Int { buffer.count + Int(rangedCount) + (order?.action == nil ? 0 : 1) }

    /// It waits for an answer, or for the report of a run that it has terminated.
    func awaitsOtherShard(in namespace: Namespace) -> Bool {
        guard case .terminate(let run) = operation else { return order != nil }
        return !namespace.owns(id: run.workflowID) && remoteRuns.refusalCount > 0
    }

    fileprivate var remoteRuns: RemoteRuns {
        get { remote ?? .init() }
        set { remote = newValue }
    }

    /// The shard of the running workflow has not found it. If that is still so at this time, no report is on its way.
    var nextCheckMilliseconds: Int64? {
        guard let remote, remote.missingMilliseconds > 0, running != nil else { return nil }
        return max(remote.missingMilliseconds, remote.checkedMilliseconds) + Self.checkIntervalMillisecondsMin
    }

    /// - Parameter command: nil to only ask whether the workflow runs.
    mutating func send(
        _ command: ExecutionCommand?, to run: ScheduledRun, for action: BufferedAction? = nil, _ entry: ScheduleEntry
    ) {
        var id = StableHash(seed: UInt64(bitPattern: entry.milliseconds))
        id.add(entry.index.rawValue)
        id.add(run.firstRunID)
        remoteRuns.order = PendingOrder(
            id: Int64(id.mixed >> 1),
            content: .init(workflowID: run.workflowID, firstRunID: run.firstRunID, command: command?.encoded() ?? []),
            action: action)
        remoteRuns.checkedMilliseconds = entry.milliseconds
    }

    /// A recovery of its group may have lost the run, which then never reports its end.
    mutating func checkRemoteRun(_ entry: ScheduleEntry) {
        guard let running, !entry.namespace.owns(id: running.workflowID), order == nil, operation == nil,
            entry.milliseconds
                >= max(nextCheckMilliseconds ?? 0, remoteRuns.checkedMilliseconds + Self.checkIntervalMillisecondsMin)
        else { return }
        send(nil, to: running, entry)
    }

    /// - Parameter idByteCountMax: of a workflow id.
    fileprivate mutating func conclude(with answer: OrderAnswer, idByteCountMax: Int = 0, at now: Int64, _ rules: Rules)
    {
        guard let order = remoteRuns.order.take() else { return }
        let run = Temporal.WorkflowExecution(workflowID: order.content.workflowID, runID: order.content.firstRunID)
        var rests = false
        if let action = order.action {
            buffer.insert(action, at: 0)
            rests = !take(answer, ofActionAt: 0, run, idByteCountMax: idByteCountMax, at: now, rules)
        } else if running?.firstRunID == run.runID {
            if answer.mustWait { running?.isCancelRequested = false }
            note(isMissing: answer.isMissing, at: now)
            // The report of a termination ends the rest.
            rests = running != nil && operation != nil
        }
        settle(at: now, rules, rests: rests)
        remoteRuns.refusalCount = rests ? min(remoteRuns.refusalCount, 16) + 1 : 0
        guard rests, operation != nil else { return }
        let rest = min(Self.restMilliseconds << (remoteRuns.refusalCount - 1), Self.refusalRestMillisecondsMax)
        dueMilliseconds = max(dueMilliseconds, min(now + rest, nextCollectionMilliseconds ?? .max))
    }

    private mutating func note(isMissing: Bool, at now: Int64) {
        let since = remoteRuns.missingMilliseconds > 0 ? remoteRuns.missingMilliseconds : now
        remoteRuns.missingMilliseconds = isMissing ? since : 0
        if isMissing, now - since >= Self.checkIntervalMillisecondsMin { running = nil }
    }

    /// Each run of a chain reports for itself, so a report can overtake that of an earlier run. False: this one was overtaken.
    fileprivate mutating func hear(_ report: ScheduleReport) -> Bool {
        var heard = remoteRuns.heard
        if heard.contains(where: { $0.firstRunID == report.firstRunID && $0.run > report.run }) {
            reached("a report to a schedule is overtaken by that of a later run")
            return false
        }
        heard.removeAll { $0.firstRunID == report.firstRunID }
        heard.append(HeardChain(firstRunID: report.firstRunID, run: report.run))
        remoteRuns.heard = heard.filter { $0.firstRunID == running?.firstRunID || hasStartedRecently($0.firstRunID) }
        return true
    }
}

extension Schedules: MessageSource {
    package var sendingNamespaces: [Namespace.Number] { senders.keys.ordered() }

    package func openMessages(in namespace: Namespace) -> [RemoteMessage] {
        (senders[namespace.number] ?? [:]).values.ordered().compactMap { self[$0]?.progress.order }.map {
            RemoteMessage(
                key: MessageKey(id: $0.id, receiverHash: namespace.hash(of: $0.content.workflowID)),
                message: OutgoingMessage(content: .scheduleOrder($0.content), function: FunctionState()),
                receiverID: $0.content.workflowID,
                sender: ParentExecution(execution: .init()))
        }
    }

    package func didAnswer(
        _ answer: MessageAnswer, in namespace: Namespace, at milliseconds: Int64, _ engine: ExecutionMachine
    ) {
        guard let number = senders[namespace.number]?[answer.id], var schedule = self[number] else { return }
        let room = engine.workflowIDByteCountMax(isSwiftWorkflow: schedule.definition.functionVersion > 0)
        schedule.progress.conclude(
            with: answer.order ?? .init(mustWait: true), idByteCountMax: room, at: milliseconds, rules)
        save(schedule)
        engine.changedIndex = engine.entryIndex
    }

    package func didHear(_ report: ScheduleReport, in namespace: Namespace.Number, at milliseconds: Int64) {
        guard var schedule = watcher(of: report.firstRunID, in: namespace) ?? self[report.scheduleID, in: namespace]
        else { return }
        // The report has overtaken the answer to the start.
        if let order = schedule.progress.order, order.action != nil, order.content.firstRunID == report.firstRunID {
            reached("a scheduled run's report overtakes the answer to its start")
            schedule.progress.conclude(with: OrderAnswer(), at: milliseconds, rules)
        }
        guard schedule.progress.hear(report) else { return }
        save(schedule)
        if report.status == .running {
            didResume(report, of: schedule, at: milliseconds)
        } else {
            didEnd(report, of: schedule, at: milliseconds)
        }
    }

    package func didNarrow(_ namespace: Namespace, from _: HashRange, in _: ExecutionMachine) {
        if !namespace.isHome { didDelete(namespace) }
    }
}

extension ScheduleCalls {
    /// The caller of a trigger may have seen the end of the last run, whose shard has not told the home yet. It would count as an overlap.
    func awaitReportOfEnd(to id: String, in name: String, for call: any ServiceCall, _ body: @escaping () -> Void) {
        guard workflows.engine.namespaces[name]?.isSpread == true else { return body() }
        workflows.read(for: call) { _ in awaitReportOfEnd(to: id, in: name, body) }
    }

    private func awaitReportOfEnd(to id: String, in name: String, _ body: @escaping () -> Void) {
        guard let namespace = workflows.engine.namespaces[name], let router = workflows.router else { return body() }
        func running() -> ScheduledRun? {
            workflows.engine[Schedules.self]?[id, in: namespace.number]?.progress.running
        }
        guard let chain = running(), !namespace.owns(id: chain.workflowID) else { return body() }
        let (clock, timeout) = (workflows.node.clock, Nanoseconds.milliseconds(Self.triggerWaitMillisecondsMax))
        let deadline = clock.now + timeout
        func wait() {
            guard running()?.firstRunID == chain.firstRunID, clock.now < deadline else { return body() }
            _ = clock.schedule(after: .milliseconds(10), wait)
        }
        let request = Temporal.DescribeWorkflowExecutionRequest(
            namespace: name, execution: .init(workflowID: chain.workflowID))
        router.call(request, timeout: timeout) { result in
            if (try? result.get())?.workflowExecutionInfo?.status == .running { body() } else { wait() }
        }
    }
}
