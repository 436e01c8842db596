import ArgumentParser
import RaftoralBase
import RaftoralClusterClient
import RaftoralMessages

package struct StatusCommand: ClientCommand {
    package static let configuration = CommandConfiguration(
        commandName: "status", abstract: "Say whether all is well, or what is stuck and why.",
        discussion: """
            It covers all namespaces that you may read, unless --namespace names one. The exit code is 0 when all is well, \
            1 when it reports a problem or a node needs care, and 4 when the cluster does not work.
            """)

    @OptionGroup package var options: ClientOptions
    @Option(name: .shortAndLong, help: "Only this namespace.") var namespace: String = ""

    package init() {}

    package func run(_ client: ClusterClient) async throws(ClientFailure) {
        let overview = try await client.call(
            GetOverviewRequest(namespace: namespace, allNamespaces: namespace.isEmpty))
        if options.output == .json { Console.json(StatusView(overview)) } else { show(overview) }
        if overview.health != .well { throw ClientFailure("", overview.health == .down ? .unavailable : .failed) }
    }

    private func show(_ overview: GetOverviewResponse) {
        let (cluster, now) = (overview.cluster, overview.nowMilliseconds)
        let backup = cluster.backupMilliseconds == 0 ? "" : " Last backup \(age(cluster.backupMilliseconds, now)) ago."
        let archive =
            cluster.archiveMilliseconds == 0 ? "" : " Archived until \(age(cluster.archiveMilliseconds, now)) ago."
        Console.show("\(cluster.health.symbol) \(cluster.verdict)\(archive)\(backup)")
        for note in cluster.notes { Console.show("  • \(note)") }
        if cluster.health == .down {
            let time = overview.stateMilliseconds > 1 ? " \(age(overview.stateMilliseconds, now)) ago" : ""
            Console.show("As this node last knew it\(time): \(overview.verdict)")
        } else {
            Console.show("\((overview.problems.isEmpty ? Health.well : .warning).symbol) \(overview.verdict)")
        }
        if overview.learnsAboutWorkers {
            Console.show("  • The leader is new, and still learns about workers. Queues without one show within 70 s.")
        }
        for problem in overview.problems { show(problem, now) }
        if overview.omittedProblemCount > 0 { Console.out("\nand \(overview.omittedProblemCount) smaller problems") }
        guard !overview.waiting.isEmpty else { return }
        let counts = overview.waiting.map { "\($0.count) \($0.reason.plural)" }.joined(separator: ", ")
        Console.out("\(overview.problems.isEmpty ? "" : "\n")Waiting normally: \(counts).")
    }

    private func show(_ problem: WorkflowProblem, _ now: Int64) {
        let option = problem.namespace == defaultNamespace ? "" : " --namespace \(problem.namespace.shellQuoted)"
        let facts = [
            problem.workflowTypes.joined(separator: ", "), option.isEmpty ? "" : "namespace \(problem.namespace)",
            problem.sinceMilliseconds > 0 ? "for \(age(problem.sinceMilliseconds, now))" : "",
            problem.deadlineMilliseconds > now ? "\(age(now, problem.deadlineMilliseconds)) left" : "",
            problem.attempt > 1 ? "attempt \(problem.attempt)" : "",
            problem.buildID.isEmpty ? "" : "began with worker build \(problem.buildID)",
        ]
        let count = "\(problem.count)"
        let indent = String(repeating: " ", count: max(3, count.count) + 2)
        Console.out("")
        Console.show("\(indent.dropLast(count.count + 2))\(count)  \(problem.summary)")
        let parts = [
            problem.workflowID.isEmpty || problem.count == 1 ? problem.workflowID : "\(problem.workflowID) and others",
            facts.filter { !$0.isEmpty }.joined(separator: " · "),
        ]
        Console.show(indent + parts.filter { !$0.isEmpty }.joined(separator: ": "))
        Console.show("\(indent)→ \(problem.remedy)")
        if problem.reason == .callbackLost {
            Console.show("\(indent)raftoral webhook resend\(option) --origin \(problem.cause.shellQuoted)")
        } else if problem.reason == .scheduleStopped {
            Console.show("\(indent)raftoral schedule describe\(option) \(problem.scheduleID.shellQuoted)")
        } else if problem.count > 1 {
            let noun = problem.isOfActivities ? "activity" : problem.isOfOperations ? "operation" : "workflow"
            Console.show("\(indent)raftoral \(noun) list\(option) --query \(problem.query.shellQuoted)")
        }
    }
}

/// From one time to another, in its largest unit: `14m`.
func age(_ earlier: Int64, _ later: Int64) -> String {
    let seconds = max(0, later &- earlier) / 1_000
    let unit = [("d", 86_400), ("h", 3_600), ("m", 60)].first { seconds >= 2 * $0.1 } ?? ("s", Int64(1))
    return "\(seconds / unit.1)\(unit.0)"
}

extension String {
    /// One word for a POSIX shell, also for an interactive bash, which expands `!`.
    fileprivate var shellQuoted: String {
        if !isEmpty, allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "-_.".contains($0)) }) { return self }
        guard unicodeScalars.contains(where: "\"$`\\!".unicodeScalars.contains) else { return "\"\(self)\"" }
        return "'" + unicodeScalars.map { $0 == "'" ? "'\\''" : String($0) }.joined() + "'"
    }
}

extension Health {
    fileprivate var symbol: String { self == .well ? "✓" : self == .down ? "✗" : "▲" }
}

extension WaitReason {
    /// After a number of runs.
    fileprivate var plural: String {
        switch self {
        case .queued: "in queues"
        case .workflowTask: "for their code"
        case .activity: "for activities"
        case .paused: "for paused activities"
        case .workflowPaused: "for the end of their pause"
        case .child: "for children"
        case .operation: "for Nexus operations"
        case .timer: "for timers"
        case .delayedStart: "for their start time"
        case .signal: "for signals"
        default: "for other things"
        }
    }
}

private struct StatusView: Encodable {
    struct Problem: Encodable {
        var reason, namespace, summary, remedy, query, taskQueue, similarTaskQueue, activityType, cause,
            workflowID: String
        var workflowTypes: [String]
        var count: UInt64
        var sinceMilliseconds: Int64
        var isOfActivities: Bool
        var isOfOperations: Bool
        var scheduleID: String?
        var deadlineMilliseconds: Int64?
    }

    struct Node: Encodable {
        var nodeID: UInt64
        var address, version: String
        var answers, isVoter, isLeader, isNonVoter: Bool
    }

    var health, verdict, clusterHealth, clusterVerdict: String
    var notes: [String]
    var nodes: [Node]
    var runningCount, stuckCount, runningActivityCount, stuckActivityCount: UInt64
    var problems: [Problem]
    var waiting: [String: UInt64]
    var learnsAboutWorkers: Bool
    var archiveMilliseconds, backupMilliseconds: Int64?

    init(_ overview: GetOverviewResponse) {
        (health, verdict) = (overview.health.name, overview.verdict)
        (clusterHealth, clusterVerdict, notes) = (
            overview.cluster.health.name, overview.cluster.verdict, overview.cluster.notes
        )
        archiveMilliseconds = overview.cluster.archiveMilliseconds == 0 ? nil : overview.cluster.archiveMilliseconds
        backupMilliseconds = overview.cluster.backupMilliseconds == 0 ? nil : overview.cluster.backupMilliseconds
        nodes = overview.cluster.nodes.map {
            Node(
                nodeID: $0.nodeID.rawValue, address: $0.address, version: $0.version, answers: $0.answers,
                isVoter: $0.isVoter, isLeader: $0.isLeader, isNonVoter: $0.isNonVoter)
        }
        (runningCount, stuckCount, learnsAboutWorkers) = (
            overview.runningCount, overview.stuckCount, overview.learnsAboutWorkers
        )
        (runningActivityCount, stuckActivityCount) = (overview.runningActivityCount, overview.stuckActivityCount)
        problems = overview.problems.map {
            Problem(
                reason: $0.reason.name, namespace: $0.namespace, summary: $0.summary, remedy: $0.remedy,
                query: $0.query,
                taskQueue: $0.taskQueue, similarTaskQueue: $0.similarTaskQueue, activityType: $0.activityType,
                cause: $0.cause, workflowID: $0.workflowID, workflowTypes: $0.workflowTypes, count: $0.count,
                sinceMilliseconds: $0.sinceMilliseconds, isOfActivities: $0.isOfActivities,
                isOfOperations: $0.isOfOperations, scheduleID: $0.scheduleID.isEmpty ? nil : $0.scheduleID,
                deadlineMilliseconds: $0.deadlineMilliseconds == 0 ? nil : $0.deadlineMilliseconds)
        }
        waiting = Dictionary(overview.waiting.map { ($0.reason.name, $0.count) }) { first, _ in first }
    }
}
