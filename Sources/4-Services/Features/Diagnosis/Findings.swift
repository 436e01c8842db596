import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralStorage
import RaftoralTemporalMessages
import RaftoralWorkflows

/// A problem that is no wait of a run: work that was never begun or was given up, or soon will be.
struct Finding: Sendable {
    /// The gravest first, each with what the verdict says after the number 1 and after other numbers.
    static let kinds: [(reason: WaitReason, one: String, many: String)] = [
        (.import, "import is unfinished", "imports are unfinished"),
        (.deadlock, "workflow is in a deadlock", "workflows are in a deadlock"),
        (.keyBlocked, "key is blocked", "keys are blocked"),
        (.quota, "namespace has reached a quota", "namespaces have reached a quota"),
        (.scheduleStopped, "schedule is not starting workflows", "schedules are not starting workflows"),
        (.stepAbandoned, "cancelled step is unsettled", "cancelled steps are unsettled"),
        (.callbackLost, "callback was given up", "callbacks were given up"),
        (.terminated, "workflow was terminated at a limit", "workflows were terminated at a limit"),
        (.runsFail, "run has failed recently", "runs have failed recently"),
        (.nearLimit, "workflow is near a limit", "workflows are near a limit"),
        (.overridden, "override differs from the code", "overrides differ from the code"),
    ]

    var problem: WorkflowProblem
    /// The first few. Only a problem that the overview lists reads them.
    var runs: [(run: LogIndex, place: Int)] = []
    /// A limit has ended the search for its kind early.
    var isCut = false
}

extension WaitSurvey {
    /// Runs that the filter of a problem names, where only their ids can find them: the oldest ones.
    static let namedRunCountMax = 20
    /// For how long the verdict reports a workflow that the cluster has terminated, unless it is reset or deleted.
    static let terminationReportMillisecondsMax: Int64 = 86_400_000
    /// Problems of each kind, other than stuck runs, that the overview explains. It counts the others.
    static let findingCountMax = 20

    func findings(_ names: [Namespace.Number: String], _ types: [TypeReport], _ schedules: [ScheduleTrouble])
        throws(StorageError) -> [Finding]
    {
        var found = deadlocks.map { Finding($0, in: names[$0.namespace] ?? "") }
        found += schedules.compactMap { trouble in names[trouble.namespace].map { Finding(trouble, in: $0) } }
        found += types.compactMap { Finding(failuresOf: $0, now: pollers.nowMilliseconds) }
        let end = found.count + Self.groupCountMax
        for notice in [Notice.abandonedStep, .lostCallback, .terminated, .nearLimit] {
            let since = notice == .terminated ? pollers.nowMilliseconds &- Self.terminationReportMillisecondsMax : 0
            for namespace in names.keys.ordered() where found.count < end {
                let read = try notice.groups(
                    in: namespace, since: since, runCount: Self.namedRunCountMax, owned: owned(in: namespace), database)
                found += read.groups.map { Finding(notice, $0, in: names[namespace] ?? "") }
                if read.isCut || found.count >= end { found[found.count - 1].isCut = true }
            }
        }
        return found
    }

    func add(_ findings: [Finding], to overview: inout GetOverviewResponse) throws(StorageError) {
        for kind in Finding.kinds {
            let own = findings.filter { $0.problem.reason == kind.reason }
            guard !own.isEmpty else { continue }
            let count = own.reduce(0) { $0 + $1.problem.count }
            overview.findings.append(WaitCount(reason: kind.reason, count: count))
            for finding in own.prefix(Self.findingCountMax) { overview.problems.append(try problem(of: finding)) }
            overview.omittedProblemCount += UInt32(clamping: own.count - Self.findingCountMax)
            if kind.reason == .deadlock, let place = overview.waiting.firstIndex(where: { $0.reason == .child }) {
                overview.waiting[place].count -= min(count, overview.waiting[place].count)
                overview.waiting.removeAll { $0.count == 0 }
            }
        }
    }

    private func problem(of finding: Finding) throws(StorageError) -> WorkflowProblem {
        var problem = finding.problem
        guard let first = finding.runs.first, let run = try run(first.run) else { return problem }
        (problem.workflowID, problem.runID) = (run.request.workflowID, run.state.runID)
        (problem.query, problem.isOfActivities) = (try query(of: finding.runs.map(\.run)), run.kind == .activity)
        problem.sinceMilliseconds = run.state.closedMilliseconds
        guard problem.reason == .callbackLost, run.callbacks.all.indices.contains(first.place) else { return problem }
        let attempts = run.callbacks.all[first.place].attempts
        problem.failureMessage = ((try? Temporal.Failure(decoding: attempts.lastFailure))?.message ?? "").shortened(
            to: 200)
        problem.summary += Explanation.detail("", problem.failureMessage)
        (problem.attempt, problem.sinceMilliseconds) = (attempts.endedCount, attempts.endedMilliseconds)
        return problem
    }

    func query(of runs: [LogIndex]) throws(StorageError) -> String {
        var ids: [String] = []
        for index in Set(runs).ordered() {
            let sql = "SELECT run_id FROM run_states WHERE run = ?"
            if let id = try database.first(sql, [.index(index)], { $0.text(0) }) { ids.append(id) }
        }
        return Explanation.query(runIDs: ids)
    }
}

extension Finding {
    /// Failed runs of one type within a quarter of an hour that the verdict may report as a jump.
    static let failedRunCountMin: UInt64 = 5
    /// The last periods of `RecentEnds` that are compared with the others.
    private static let recentPeriodCount = 3

    fileprivate init(_ deadlock: Deadlock, in namespace: String) {
        problem = WorkflowProblem(deadlockOf: deadlock.type, count: deadlock.holders.count, in: namespace)
        runs = deadlock.holders.prefix(WaitSurvey.namedRunCountMax).map { ($0, 0) }
        isCut = deadlock.isCut
    }

    fileprivate init(_ trouble: ScheduleTrouble, in namespace: String) {
        let remedy =
            switch trouble.cause {
            case .runFailed, .cannotStart:
                "Fix the cause, and unpause the schedule. To leave it paused, pause it with a reason."
            case .restored: "Unpause the schedule when you want this cluster to start its workflows."
            case .awaitsRelease:
                "After the release it makes up these times as after an outage, and counts those that its policies drop. "
                    + "--skip-schedules-until leaves out those that the lost cluster has acted on."
            case .blocked: "End the workflow that blocks it, or give the schedule a timeout or another overlap policy."
            }
        problem = WorkflowProblem(
            reason: .scheduleStopped, namespace: namespace, count: 1,
            summary:
                "Schedule \"\(trouble.scheduleID.shortened(to: 100))\" is not starting workflows: \(trouble.detail.shortened(to: 300))",
            remedy: remedy, sinceMilliseconds: trouble.sinceMilliseconds,
            query: "TemporalScheduledById = \(Explanation.quoted(trouble.scheduleID))", cause: trouble.cause.rawValue,
            scheduleID: trouble.scheduleID, workflowID: trouble.workflowID)
    }

    /// A jump: lately a tenth of the runs has failed, and three times the share of the rest of the hour. From a half on the past does
    /// not matter, so that a lasting outage does not become normal.
    init?(failuresOf type: TypeReport, now: Int64) {
        func parts(_ counts: [UInt64]) -> (before: UInt64, lately: UInt64) {
            (counts.dropLast(Self.recentPeriodCount).reduce(0, +), counts.suffix(Self.recentPeriodCount).reduce(0, +))
        }
        let (ended, failed) = (parts(type.endedCounts), parts(type.failedCounts))
        let share = Double(failed.lately) / Double(max(1, ended.lately))
        let usual = Double(failed.before) / Double(max(1, ended.before))
        guard failed.lately >= Self.failedRunCountMin, share >= min(max(0.1, 3 * usual), 0.5) else { return nil }
        let first =
            (now / RecentEnds.periodMilliseconds - Int64(Self.recentPeriodCount - 1)) * RecentEnds.periodMilliseconds
        let before = ended.before == 0 ? "" : " Earlier in the hour: \(failed.before) of \(ended.before)."
        problem = WorkflowProblem(
            reason: .runsFail, namespace: type.namespace, count: failed.lately,
            summary:
                "\(failed.lately) of the last \(ended.lately) runs of \(type.type.shortened(to: 100)) have failed or timed out.\(before)",
            remedy:
                "Check their failures and the last deployment. 'raftoral status' says for each group of failures whether to retry it.",
            query: "WorkflowType = \(Explanation.quoted(type.type)) AND ExecutionStatus IN ('Failed', 'TimedOut')"
                + " AND CloseTime >= '\(CivilDate.text(seconds: max(0, first) / 1_000))'",
            workflowTypes: [type.type])
    }

    fileprivate init(_ notice: Notice, _ group: Notice.Group, in namespace: String) {
        let type = group.type.shortened(to: 100)
        problem = WorkflowProblem(
            namespace: namespace, count: group.count, workflowTypes: type.isEmpty ? [] : [group.type],
            cause: group.cause)
        runs = group.runs
        switch notice {
        case .lostCallback:
            problem.reason = .callbackLost
            problem.summary = "Callbacks to \(group.cause) were given up"
            problem.remedy =
                "Fix the receiver, and send them again with 'raftoral webhook resend'. Or accept the loss with 'raftoral webhook dismiss'."
        case .abandonedStep:
            problem.reason = .stepAbandoned
            if let operation = group.cause.skippedOperation {
                problem.summary = "Runs of \(type) have skipped \(operation), because its context was cancelled."
                problem.remedy =
                    "If it is a clean-up, do that by hand, and move it into ctx.cleanUp. If not, call ctx.throwIfCancelled() before it. "
                    + "Then run 'raftoral workflow dismiss'."
                break
            }
            problem.activityType = group.cause
            problem.summary =
                group.cause.isEmpty
                ? "Steps of \(type) were cancelled, and may have acted or were skipped."
                : "Step \(group.cause) of \(type) was cancelled, and may have acted."
            problem.remedy =
                "Find out for each run whether it has, and whether a compensation has undone it. Settle it, and run 'raftoral workflow dismiss'."
        case .nearLimit:
            problem.reason = .nearLimit
            problem.summary =
                "Runs of \(type) have reached \(RunLimit.nearPercentMin) % of their limit of \(group.cause)."
            let isRefused = [RunLimit.signals, .updates].contains { $0.rawValue == group.cause }
            problem.remedy =
                "Change their code to continue as new. At the limit, \(isRefused ? "further ones are refused" : "a run cannot continue")."
        case .terminated:
            problem.reason = .terminated
            problem.summary = "The cluster has terminated runs of \(type): \"\(group.cause)\""
            problem.remedy =
                "Change their code to continue as new earlier, or to pass smaller payloads. Then reset them, or delete them."
        }
    }
}

extension WorkflowProblem {
    init(deadlockOf type: String, count: Int, in namespace: String) {
        self.init(
            reason: .deadlock, namespace: namespace, count: UInt64(count),
            summary:
                "A deadlock: runs of \(type.shortened(to: 100)) hold all slots of their limit, and wait for children that wait for a limit.",
            remedy:
                "Waiting will not help. Raise the limit with 'raftoral limit set', or terminate one of these workflows.",
            workflowTypes: [type])
    }
}
