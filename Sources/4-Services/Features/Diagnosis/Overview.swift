import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralStorage
import RaftoralTemporalMessages
import RaftoralWorkflows

// The part of the overview that is about workflows.
extension WaitSurvey {
    /// Problems that the overview explains. It counts the others.
    static let problemCountMax = 100
    /// Workflow types that the overview lists.
    static let typeCountMax = 200
    /// Workflow types that the overview names for one problem.
    static let namedTypeCountMax = 10

    /// With the findings and the types that the overview only counts.
    /// - Parameter names: of the namespaces of the survey.
    func report(_ names: [Namespace.Number: String], schedules: [ScheduleTrouble], ofNamespaces: [Finding] = [])
        throws(StorageError)
        -> (overview: GetOverviewResponse, findings: [Finding], types: [TypeReport])
    {
        var overview = GetOverviewResponse(
            cluster: ClusterReport(), stuckQuery: Explanation.query(WaitReason.stuck),
            nowMilliseconds: pollers.nowMilliseconds,
            learnsAboutWorkers: pollers.hasLeader && !pollers.isComplete)
        let problems = groupedProblems
        for entries in problems.prefix(Self.problemCountMax) { overview.problems.append(try problem(entries, names)) }
        overview.omittedProblemCount = UInt32(problems.count - overview.problems.count)
        let ofWorkflows = countedEntries.filter { $0.group.section.kind == .workflow }
        let ofActivities = countedEntries.filter { $0.group.section.kind == .activity }
        overview.stuckCount = Self.count(ofWorkflows.filter(\.reason.isStuck))
        overview.stuckActivityCount = Self.count(ofActivities.filter(\.reason.isStuck))
        let ofOperations = countedEntries.filter { $0.group.section.kind == .operation }
        overview.stuckOperationCount = Self.count(ofOperations.filter(\.reason.isStuck))
        overview.waiting = WaitReason.all.filter { !$0.isStuck }.map { reason in
            WaitCount(
                reason: reason, count: Self.count(ofWorkflows.filter { $0.reason == reason }),
                query: Explanation.query([reason]))
        }.filter { $0.count > 0 }
        let types = try typeReports(names)
        overview.types = Array(types.prefix(Self.typeCountMax))
        overview.omittedTypeCount = UInt32(types.count - overview.types.count)
        overview.outcomeCount = types.reduce(0) { $0 &+ $1.outcomeCount }
        for namespace in names.keys {
            overview.runningCount += try runningCount(of: .workflow, in: namespace)
            overview.runningActivityCount += try runningCount(of: .activity, in: namespace)
            overview.runningOperationCount += try runningCount(of: .operation, in: namespace)
        }
        overview.stuckProblemCount = UInt32(problems.count)
        try addCallbackProblems(to: &overview, names)
        var findings = try findings(names, types, schedules) + ofNamespaces
        for (namespace, name) in names.ordered(by: { $0.key < $1.key }) {
            let ofKeys = try keyFindings(in: namespace, name: name)
            findings += ofKeys.findings
            if ofKeys.mayCrossShards { overview.namespacesWithKeyWaits.append(name) }
        }
        try add(findings, to: &overview)
        if unexamined.contains(where: \.group.kind.mayBeStuck) || types.count == Self.groupCountMax
            || findings.contains(where: \.isCut)
        {
            overview.isIncomplete = true
        }
        overview.judge()
        return (overview, findings, types)
    }

    /// Has each waiting run once.
    var countedEntries: [Entry] { entries + unexamined }

    func runningCount(of kind: RunKind, in namespace: Namespace.Number) throws(StorageError) -> UInt64 {
        let sql = "SELECT sum(count) FROM run_counts WHERE namespace = ? AND status = 1"
        return UInt64(clamping: try database.number(sql, .int(kind.section(of: namespace))))
    }

    static func count(_ entries: [Entry]) -> UInt64 {
        entries.reduce(0) { $0 + UInt64(clamping: $1.group.count) }
    }

    /// The largest first; each with its oldest group first.
    var groupedProblems: [[Entry]] {
        let stuck = entries.filter(\.reason.isStuck).ordered {
            ($0.oldest?.sinceMilliseconds ?? 0, $0.group.id) < ($1.oldest?.sinceMilliseconds ?? 0, $1.group.id)
        }
        var (places, problems): ([UTF8Key: Int], [[Entry]]) = ([:], [])
        for entry in stuck {
            let key = UTF8Key("\(entry.group.section) \(entry.query)")
            if let place = places[key] {
                problems[place].append(entry)
            } else {
                places[key] = problems.count
                problems.append([entry])
            }
        }
        return problems.map { (count: Self.count($0), entries: $0) }.ordered { $0.count > $1.count }.map(\.entries)
    }

    private func problem(_ entries: [Entry], _ names: [Namespace.Number: String]) throws(StorageError)
        -> WorkflowProblem
    {
        let (group, reason) = (entries[0].group, entries[0].reason)
        var run: Execution?
        if let oldest = entries[0].oldest { run = try self.run(oldest.run) }
        let wait = run?.wait(awaitedMessage: nil)
        var explanation = Explanation(group, reason, wait, self)
        explanation.isOfFunction = run?.sdk.isOfFunction == true
        let hasManyNames = entries[0].selection == .allNames
        let hasOtherNames =
            reason == .stepPaused
            && run?.pausedSteps.contains {
                !$0.attributes.activityType.name.isExactly(group.activity) && $0.pauseCause.isExactly(group.cause)
            } == true
        let hasOneName =
            QueueName(group).isForActivities && !hasManyNames && !hasOtherNames && unpolledVersions[group.id] == nil
        let summary =
            (hasManyNames ? "Runs with differently named steps or signals are stuck alike. The oldest: " : "")
            + explanation.summary
        var problem = WorkflowProblem(
            reason: reason, namespace: names[group.namespace] ?? "", count: Self.count(entries),
            summary: summary, remedy: explanation.remedy,
            sinceMilliseconds: entries[0].oldest?.sinceMilliseconds ?? 0, query: entries[0].query,
            workflowTypes: Set(entries.map { UTF8Key($0.group.type) }).ordered().prefix(Self.namedTypeCountMax).map(
                \.text),
            taskQueue: group.section.kind == .operation ? "" : group.queue,
            similarTaskQueue: explanation.similarQueue ?? "",
            activityType: hasOneName ? wait?.name ?? "" : "", cause: group.cause,
            failureMessage: wait?.message ?? "", attempt: wait?.attempt ?? 0, buildID: wait?.buildID ?? "",
            isOfOperations: group.section.kind == .operation, isOfActivities: group.section.kind == .activity,
            workflowID: run?.request.workflowID ?? "", runID: run?.state.runID ?? "")
        problem.runTitle = run?.title ?? ""
        // The user has started the root, and may never have seen the id of its descendant.
        if let run, run.state.parent != nil, let root = run.state.root {
            problem.runTitle = "\(RunTitle(run).text) (under \(RunTitle(workflowID: root.workflowID).text))"
        }
        return problem
    }

    /// Those with most stuck runs first, then those with most running ones.
    private func typeReports(_ names: [Namespace.Number: String]) throws(StorageError) -> [TypeReport] {
        struct Key: Hashable {
            let namespace: Int64
            let type: UTF8Key
        }
        var reports: [Key: TypeReport] = [:]
        let zeros = [UInt64](repeating: 0, count: Int(RecentEnds.periodCount))
        func change(_ namespace: Int64, _ type: String, _ body: (inout TypeReport) -> Void) {
            let key = Key(namespace: namespace, type: UTF8Key(type))
            guard let name = names[Namespace.Number(clamping: namespace)],
                reports[key] != nil || reports.count < Self.groupCountMax
            else { return }
            body(
                &reports[key, default: TypeReport(namespace: name, type: type, endedCounts: zeros, failedCounts: zeros)]
            )
        }
        for entry in entries where entry.reason.isStuck && entry.group.section.kind == .workflow {
            change(Int64(entry.group.namespace), entry.group.type) {
                $0.stuckCount += UInt64(clamping: entry.group.count)
            }
        }
        for namespace in names.keys.ordered().map(Int64.init) {
            try database.each("SELECT type, status, count FROM run_counts WHERE namespace = ?", [.integer(namespace)]) {
                row in
                let count = UInt64(clamping: row.integer(2))
                change(namespace, row.text(0)) {
                    switch Temporal.WorkflowExecutionStatus(rawValue: Int32(clamping: row.integer(1))) {
                    case .running: $0.runningCount += count
                    case .completed: $0.completedCount += count
                    case .failed, .timedOut: $0.failedCount += count
                    default: break
                    }
                }
            }
        }
        let last = pollers.nowMilliseconds / RecentEnds.periodMilliseconds
        let first = last - RecentEnds.periodCount + 1
        try database.each(
            "SELECT namespace, type, period, ended, failed FROM recent_ends WHERE period BETWEEN ? AND ?",
            [.integer(first), .integer(last)]
        ) { row in
            change(row.integer(0), row.text(1)) {
                $0.endedCounts[Int(row.integer(2) - first)] = UInt64(clamping: row.integer(3))
                $0.failedCounts[Int(row.integer(2) - first)] = UInt64(clamping: row.integer(4))
            }
        }
        try database.each(
            "SELECT namespace, type, sum(count) FROM recent_outcomes WHERE period BETWEEN ? AND ? GROUP BY 1, 2",
            [.integer(first), .integer(last)]
        ) { row in change(row.integer(0), row.text(1)) { $0.outcomeCount = row.number(2) } }
        for namespace in names.keys.ordered() {
            for fresh in try UnjudgedFailures.withinGrace(in: namespace, at: pollers.nowMilliseconds, database)
            where (first...last).contains(fresh.period) {
                let index = Int(fresh.period - first)
                change(Int64(namespace), fresh.type) {
                    $0.failedCounts[index] -= min(fresh.count, $0.failedCounts[index])
                }
            }
        }
        return reports.ordered {
            ($1.value.stuckCount, $1.value.runningCount, $0.key.type, $0.key.namespace)
                < ($0.value.stuckCount, $0.value.runningCount, $1.key.type, $1.key.namespace)
        }.map(\.value)
    }
}
