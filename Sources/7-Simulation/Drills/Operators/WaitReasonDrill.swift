import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// Keeps a run in each kind of wait. Single waits, filters, the overview and the queues agree on them, also once time has made
/// some of them stuck.
struct WaitReasonDrill: OperatorDrill {
    let client: Exercise

    private struct Run {
        let id: String
        var story = ""
        var reason: WaitReason
        var type = "Order"
        /// The activity that it waits for.
        var step = ""
        var attempt: Int32 = 0
        var cause = ""
        /// From its start until the planned end of the wait.
        var minutes: Int64 = 0
        var runID = ""

        var queue: String { step.isEmpty ? id : "\(id)/\(step)" }
        var isStuck: Bool {
            [WaitReason.noWorker, .workflowTaskFails, .activityFails, .backlog, .limit].contains(reason)
        }
    }

    /// The queued ones come last, so they are still young at the first check.
    private static let runs = [
        Run(id: "idle", story: "begin", reason: .signal),
        Run(id: "recovered", story: "crash, crash, begin", reason: .signal),
        Run(id: "sleeping", story: "begin day hour", reason: .timer, minutes: 60),
        Run(id: "delayed", reason: .delayedStart, minutes: 30),
        Run(id: "deciding", story: "crash, hang", reason: .workflowTask),
        Run(id: "halted", story: "pause", reason: .workflowPaused),
        Run(id: "working", story: "begin a b hour, pause a, take b", reason: .activity, step: "b", attempt: 1),
        Run(id: "resting", story: "begin a, retry a, retryLater a, pause a", reason: .paused, step: "a", attempt: 3),
        Run(id: "unlucky", story: "begin a, retryLater a", reason: .activity, step: "a", attempt: 2, minutes: 15),
        Run(
            id: "benign", story: "begin a, retry a, pollLater a", reason: .activity, step: "a", attempt: 3, minutes: 15),
        Run(
            id: "failing", story: "begin a, retry a, retryLater a", reason: .activityFails, step: "a", attempt: 3,
            cause: "Down", minutes: 15),
        Run(
            id: "alike", story: "begin a, retry a, retryLater a", reason: .activityFails, type: "Refund", step: "a",
            attempt: 3, cause: "Down", minutes: 15),
        Run(id: "changed", story: "diverge, diverge", reason: .workflowTaskFails, attempt: 3, cause: "non-determinism"),
        Run(id: "parent", story: "begin child hour, begin", reason: .child),
        Run(
            id: "parent-child", story: "crash, crash", reason: .workflowTaskFails, type: "Part", attempt: 3,
            cause: "Bug"),
        Run(id: "holder", story: "begin", reason: .signal, type: "Limited"),
        Run(id: "excess", reason: .queued, type: "Limited", cause: "running workflows"),
        Run(id: "crowded", story: "begin, signal", reason: .queued),
        Run(id: "unserved", story: "begin a", reason: .queued, step: "a", attempt: 1),
        Run(id: "sleepinq", reason: .queued),
    ]

    func play() async throws {
        try await client.send(SetLimitRequest(limit: .init(type: "Limited", count: 1), namespace: namespace))
        if try await client.send(ListQueuesRequest(namespace: namespace)).learnsAboutWorkers {
            try await client.sleep(milliseconds: 71_000)
        }
        let begin = try await client.send(GetWaitsRequest(namespace: namespace)).nowMilliseconds
        var runs: [Run] = []
        for var run in Self.runs {
            if run.type == "Part" {
                run.runID = try await info(run.id).firstRunID
            } else {
                let delay: Temporal.Duration? = run.reason == .delayedStart ? .init(seconds: 60 * run.minutes) : nil
                run.runID = try await start(run.id, type: run.type) { $0.workflowStartDelay = delay }
            }
            try await tell(run.id, run.story)
            runs.append(run)
        }
        let queued = client.now
        let phases: [(seconds: UInt64, changes: [String: WaitReason])] = [
            (6, [:]), (11, ["unserved": .noWorker, "sleepinq": .noWorker]), (55, [:]),
            (61, ["excess": .limit, "crowded": .backlog]),
        ]
        for (seconds, changes) in phases {
            try await client.sleep(milliseconds: (max(client.now, queued + .seconds(seconds)) - client.now) / 1_000_000)
            for place in runs.indices { runs[place].reason = changes[runs[place].id] ?? runs[place].reason }
            let waits = try await checkWaits(runs.shuffled(using: &client.random), since: begin)
            if seconds == 11 { try await checkQueues(waits) }
            if seconds == 61 { try await checkOverview(runs, waits) }
        }
    }

    private func checkWaits(_ runs: [Run], since begin: Int64) async throws -> [RunWait] {
        let found = try await client.send(GetWaitsRequest(namespace: namespace, runIDs: runs.map(\.runID)))
        try client.expect("the waiting runs", found.waits.map(\.workflowID), is: runs.map(\.id))
        for (run, wait) in zip(runs, found.waits) {
            var predicted = wait
            (predicted.runID, predicted.reason, predicted.isStuck) = (run.runID, run.reason, run.isStuck)
            (predicted.attempt, predicted.taskQueue) = (run.attempt, run.queue)
            predicted.activityID = run.step.isEmpty ? "" : "id-\(run.step)"
            try client.expect("the wait", wait, is: predicted)
            try client.expect(
                "the minutes of \(run.id)", max(0, wait.untilMilliseconds - begin + 1_000) / 60_000, is: run.minutes)
            try client.expect(
                "the stuck children of \(run.id)", wait.stuckChildren.map(\.workflowID),
                is: run.reason == .child ? ["parent-child"] : [])
            try client.require(
                !run.isStuck || (begin...found.nowMilliseconds).contains(wait.sinceMilliseconds),
                "\(wait) has a wrong beginning")
        }
        return found.waits
    }

    private func checkQueues(_ waits: [RunWait]) async throws {
        let queues = try await client.send(ListQueuesRequest(namespace: namespace)).queues
        try client.expect("the order of queues", queues.map(\.name), is: queues.map(\.name).sorted())
        let reports = [
            QueueReport(name: "crowded", backlogCount: 1, workerCount: 1), QueueReport(name: "idle", workerCount: 1),
            QueueReport(name: "sleepinq", backlogCount: 1, problem: .noWorker, similarTaskQueue: "sleeping"),
            QueueReport(name: "unserved/a", isForActivities: true, backlogCount: 1, problem: .noWorker),
        ]
        for var report in reports {
            let found = try present("the queue \(report.name)", queues.first { $0.name == report.name })
            try client.expect(
                "the pollers of \(report.name)", found.pollers.map(\.identity),
                is: report.workerCount > 0 ? ["worker"] : [])
            (report.pollers, report.dispatchRate) = (found.pollers, found.dispatchRate)
            report.oldestMilliseconds = waits.first { $0.taskQueue == found.name }?.sinceMilliseconds ?? 0
            try client.expect("the queue", found, is: report)
        }
    }

    private func checkOverview(_ runs: [Run], _ waits: [RunWait]) async throws {
        let stuck = runs.filter(\.isStuck)
        let found = try await overview(with: "the running and stuck runs", [runs.count, stuck.count]) {
            [Int($0.runningCount), Int($0.stuckCount)]
        }
        try client.expect("the health", found.health, is: .warning)
        try client.expect("the sizes of the problems", found.problems.map(\.count), is: [2, 1, 1, 1, 1, 1, 1])
        let summary = try present("the summary", found.summary?.namespaces.first { $0.name == namespace })
        try client.expect(
            "the summary", [summary.runningCount, summary.stuckCount, UInt64(summary.problemCount)],
            is: [found.runningCount, found.stuckCount, 7])
        try await expect(found.stuckQuery, finds: stuck.map(\.id))
        for run in stuck where run.id != "alike" {
            let problem = try present("the problem of \(run.id)", found.problems.first { $0.workflowID == run.id })
            let wait = try present("the wait", waits.first { $0.workflowID == run.id })
            let group = run.reason == .activityFails ? stuck.filter { $0.reason == .activityFails } : [run]
            let predicted = WorkflowProblem(
                reason: run.reason, namespace: namespace, count: UInt64(group.count), summary: problem.summary,
                remedy: problem.remedy,
                sinceMilliseconds: wait.sinceMilliseconds, query: wait.query, workflowTypes: group.map(\.type),
                taskQueue: run.queue,
                similarTaskQueue: problem.similarTaskQueue, activityType: run.step, cause: run.cause,
                failureMessage: ["Down": "a has no answer", "Bug": "code has no answer"][run.cause]
                    ?? problem.failureMessage,
                attempt: run.attempt, workflowID: run.id, runID: run.runID,
                runTitle: run.id == "parent-child" ? "parent-child (under parent)" : "")
            try client.expect("the problem", problem, is: predicted)
            try await expect(problem.query, finds: group.map(\.id))
        }
        try client.expect(
            "the runs that wait normally", found.waiting.map { Int($0.count) }.reduce(0, +),
            is: runs.count - stuck.count)
        for waiting in found.waiting {
            let ids = runs.filter { $0.reason == waiting.reason }.map(\.id)
            try client.expect("the count of \(waiting.reason)", Int(waiting.count), is: ids.count)
            try await expect(waiting.query, finds: ids)
        }
        try client.expect("the types", found.types.map(\.type), is: ["Order", "Limited", "Part", "Refund"])
        for report in found.types {
            let own = runs.filter { $0.type == report.type }
            try client.expect(
                "the runs of \(report.type)", [Int(report.runningCount), Int(report.stuckCount)],
                is: [own.count, own.count(where: \.isStuck)])
        }
    }
}
