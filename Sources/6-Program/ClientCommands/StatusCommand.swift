import RaftoralArguments
import RaftoralBase
import RaftoralClusterClient
import RaftoralClusterViews
import RaftoralEngine
import RaftoralMessages

package struct StatusCommand: ClientCommand {
    /// The silent nodes that `raftoral status` asks itself before it reports a lost majority.
    private static let secondOpinionCountMax = 5
    /// The newest runs of a group on which `raftoral status` asks for advice.
    private static let advisedRunCountMax: UInt32 = 10
    package static let info = CommandInfo(
        name: "status",
        summary: "Show the health of the cluster, and which workflows are stuck or have failed.",
        details: """
            It covers all namespaces that you may read, unless --namespace names one. The exit code is 0 when all is well, \
            1 when it lists a problem or a failed function, or a node needs attention, and 4 when the cluster does not work.
            """)

    @Include package var options: ClientOptions
    @Option("--namespace -n", help: "Only this namespace.") var namespace: String = ""

    package init() {}

    package func run(_ client: ClusterClient) async throws(ClientFailure) {
        var overview = try await ask(client)
        if overview.health == .well, await listsFailedFunction(overview, client) { overview.health = .warning }
        if options.output == .json {
            Console.json(StatusView(overview))
        } else {
            show(overview, await advice(on: overview, client), timeOfDay: client.environment.clock.wallMilliseconds)
        }
        if overview.health != .well { throw ClientFailure("", overview.health == .down ? .unavailable : .failed) }
    }

    /// Outcomes are in no group, so somebody has to act on each function that is. Code on Temporal's SDKs cannot say which
    /// activities only read, so its ordinary failures are listed, too.
    private func listsFailedFunction(_ overview: GetOverviewResponse, _ client: ClusterClient) async -> Bool {
        for group in overview.failures {
            let request = GetTimelineRequest(
                namespace: group.namespace, workflowID: group.newest.workflowID, runUUID: group.newest.runID,
                pageSize: 1, isShallow: true)
            do { if try await client.timeline(request) != nil { return true } } catch { return true }
        }
        return false
    }

    /// A node cannot tell whether the others have ended or it is cut off from them, so they are asked as well.
    private func ask(_ client: ClusterClient) async throws(ClientFailure) -> GetOverviewResponse {
        let request = GetOverviewRequest(namespace: namespace, allNamespaces: namespace.isEmpty)
        var first = try await client.call(request)
        guard first.cluster.lacksMajority else { return await freshest(first, request, client) }
        let (asked, seen) = (first.cluster.answeringNodeID, first.cluster.verdict)
        for node in first.cluster.nodes.filter({ !$0.answers }).prefix(Self.secondOpinionCountMax) {
            // Not through the asked node, which does not reach it.
            let routes = client.routes(to: node.nodeID, at: node.address).map { NodeRoute($0.entry) }
            guard let (route, own) = await client.find(node.nodeID, in: first.cluster.clusterID, by: routes, timeout: 1)
            else { continue }
            guard own.members.contains(where: { $0.nodeID == asked }) else {
                first.cluster.notes = [
                    "Node \(node.nodeID) says that node \(asked) is not a member. If it was removed, stop it: what it acknowledges is lost."
                ]
                return first
            }
            if let other = try? await client.call(request, by: route, timeout: options.timeout),
                !other.cluster.lacksMajority
            {
                return other
            }
            first.cluster.verdict =
                "The nodes are cut off from each other. Node \(asked) sees this: \(seen)"
            first.cluster.notes = [
                "Node \(node.nodeID) runs at \(node.address), but node \(asked) does not reach it: repair the network between them."
            ]
        }
        return first
    }

    /// Asks the leader if the node's figures are out of date. The answer has the age of whichever are newer.
    private func freshest(_ first: GetOverviewResponse, _ request: GetOverviewRequest, _ client: ClusterClient) async
        -> GetOverviewResponse
    {
        let cluster = first.cluster
        guard first.stateMilliseconds > 0,
            let leader = cluster.nodes.first(where: { $0.isLeader && $0.nodeID != cluster.answeringNodeID }),
            let found = await client.find(leader.nodeID, at: leader.address, in: cluster.clusterID),
            var other = try? await client.call(request, by: found.route, timeout: options.timeout),
            other.stateMilliseconds == 0 || other.stateMilliseconds > first.stateMilliseconds
        else { return first }
        // The asked node may have problems that the leader does not see.
        if cluster.health != .well, other.cluster.health != .down {
            other.cluster = cluster
            other.health = cluster.health
        }
        return other
    }

    /// The node's advice on the groups that a repair might help. A group has none if the node cannot tell now.
    private func advice(on overview: GetOverviewResponse, _ client: ClusterClient) async -> [[String]: Advice] {
        var advice: [[String]: Advice] = [:]
        let groups =
            overview.failures.map { [$0.namespace, $0.query] }
            + overview.problems.filter { $0.mayNeedRepair && $0.count > 1 }.map { [$0.namespace, $0.query] }
        for group in groups where overview.cluster.health != .down && overview.stateMilliseconds == 0 {
            let request = PlanBatchRepairRequest(
                namespace: group[0], query: group[1], planCountMax: Self.advisedRunCountMax)
            do { advice[group] = try await client.call(request).advice } catch {
                // The other groups would wait as long.
                if error.exit == .unavailable { break }
            }
        }
        return advice
    }

    private func show(_ overview: GetOverviewResponse, _ advice: [[String]: Advice], timeOfDay: Int64) {
        let (cluster, now) = (overview.cluster, overview.nowMilliseconds)
        let backup =
            cluster.backupMilliseconds == 0 ? "" : " Last backup \(age(cluster.backupMilliseconds, timeOfDay)) ago."
        let archive =
            cluster.archiveMilliseconds == 0
            ? "" : " Archived until \(age(cluster.archiveMilliseconds, timeOfDay)) ago."
        Console.show("\(cluster.health.symbol) \(cluster.verdict)\(archive)\(backup)")
        for note in cluster.notes { Console.show("  • \(note)") }
        if overview.stateMilliseconds > 0 {
            Console.show("\(Health.warning.symbol) \(overview.datedVerdict)")
        } else {
            let health: Health =
                cluster.health != .down && overview.problems.isEmpty && overview.failedCount == 0 ? .well : .warning
            Console.show("\(health.symbol) \(overview.verdict)")
        }
        if overview.learnsAboutWorkers {
            Console.show(
                "  • The leader is new, and is still discovering workers. Queues without a worker appear within 70 s.")
        }
        if overview.holdsRestoredWork {
            Console.show("  • Schedules and single attempts of restored runs wait until you release them:")
            Console.show("    raftoral release\(typedConnectionFlags())")
        }
        for problem in overview.problems { show(problem, advice[[problem.namespace, problem.query]], now) }
        if overview.omittedProblemCount > 0 {
            Console.out("\nand \(counted(overview.omittedProblemCount, "smaller problem"))")
        }
        if !overview.failures.isEmpty { Console.out("\nFailed workflows:") }
        for group in overview.failures { show(group, advice[[group.namespace, group.query]], now) }
        if overview.omittedFailureCount > 0 {
            Console.out("\nand \(counted(overview.omittedFailureCount, "more group")) of failures")
        }
        if overview.outcomeCount > 0 {
            if !overview.problems.isEmpty || !overview.failures.isEmpty { Console.out("") }
            Console.show(overview.outcomeLine)
        }
        guard !overview.waiting.isEmpty else { return }
        let counts = overview.waiting.map { "\($0.count) \($0.reason.plural)" }.joined(separator: ", ")
        Console.out("\(overview.problems.isEmpty && overview.failures.isEmpty ? "" : "\n")Waiting normally: \(counts).")
    }

    private func show(_ problem: WorkflowProblem, _ advice: Advice?, _ now: Int64) {
        let facts = [
            problem.workflowTypes.joined(separator: ", "),
            problem.namespace == defaultNamespace ? "" : "namespace \(problem.namespace)",
            problem.sinceMilliseconds > 0 ? "for \(age(problem.sinceMilliseconds, now))" : "",
            problem.deadlineMilliseconds > now ? "\(age(now, problem.deadlineMilliseconds)) left" : "",
            problem.attempt > 1 ? "attempt \(problem.attempt)" : "",
            problem.buildID.isEmpty ? "" : "began with worker build \(problem.buildID)",
        ]
        let lines = ["→ \(problem.remedy)"] + problem.commands(advice)
        showGroup(
            "\(problem.count)", problem.summary,
            example: problem.runTitle.isEmpty ? problem.workflowID : problem.runTitle, facts: facts, lines)
    }

    private func show(_ group: FailureGroup, _ advice: Advice?, _ now: Int64) {
        let facts = [
            group.type, group.namespace == defaultNamespace ? "" : "namespace \(group.namespace)",
            "last failure \(age(group.lastMilliseconds, now)) ago",
        ]
        showGroup(
            "\(group.isEstimate ? "~" : "")\(group.count)", group.newest.summary, example: group.newest.workflowID,
            facts: facts,
            group.messageLines + group.lines(for: advice) + group.newest.adviceToPause(in: group.namespace))
    }

    private func showGroup(_ count: String, _ title: String, example: String, facts: [String], _ lines: [String]) {
        let indent = String(repeating: " ", count: max(3, count.count) + 2)
        Console.out("")
        Console.show("\(indent.dropLast(count.count + 2))\(count)  \(title)")
        let parts = [
            example.isEmpty || count == "1" ? example : "\(example) and others",
            facts.filter { !$0.isEmpty }.joined(separator: " · "),
        ]
        Console.show(indent + parts.filter { !$0.isEmpty }.joined(separator: ": "))
        for line in lines { Console.show(indent + line) }
    }
}

extension GetOverviewResponse {
    fileprivate var outcomeLine: String {
        let own = types.filter { $0.outcomeCount > 0 }.ordered { $0.outcomeCount > $1.outcomeCount }
        let counts = own.prefix(5).map { "\($0.outcomeCount) \($0.type)" } + (own.count > 5 ? ["others"] : [])
        return "Failed on purpose in the last hour, with nothing to do: \(outcomeCount)"
            + (counts.isEmpty ? "." : " (\(counts.joined(separator: ", "))).")
    }

    fileprivate var datedVerdict: String {
        guard stateMilliseconds > 0 else { return verdict }
        let time = stateMilliseconds > 1 ? "As of \(age(stateMilliseconds, nowMilliseconds)) ago" : "Last known"
        return "The current state of the workflows is unknown. \(time): \(verdict)"
    }
}

extension FailureGroup {
    /// None if the title has the message of all runs.
    fileprivate var messageLines: [String] {
        guard messages.count > 1 else { return [] }
        var lines = [
            "Their messages differ. To select one kind, add AND RaftoralFailureMessage = '…' to the filter:"
        ]
        func add(_ number: UInt64, _ text: String) {
            let width = max(0, "\(count)".count - "\(number)".count)
            lines.append(String(repeating: " ", count: width + 2) + "\(number)  \(text)")
        }
        var rest = count
        for message in messages {
            add(message.count, "\"\(message.text)\"")
            rest -= min(rest, message.count)
        }
        if rest > 0 { add(rest, "further runs") }
        return lines
    }

    fileprivate var retryCommand: String { job("repair --if-advised", reason: "retry") }

    private func job(_ action: String, reason: String) -> String {
        "\(shellCommand("batch start \(action)", in: namespace)) --query \(query.shellQuoted) --reason \(reason)\(typedConnectionFlags())"
    }

    fileprivate func lines(for advice: Advice?) -> [String] {
        let describe = shellCommand(
            "workflow describe" + typedConnectionFlags(), in: namespace, about: newest.workflowID)
        let list = shellCommand("workflow list" + typedConnectionFlags(), in: namespace)
        let commands = (count > 1 ? ["\(list) --query \(query.shellQuoted)"] : []) + [describe]
        guard let advice else { return commands }
        switch advice.action {
        case "repair":
            return [
                "→ \(advice.text). This command shows the plan, and --yes runs it:",
                retryCommand,
            ]
        // Only people know whether an order is settled, so no hint dismisses a whole group.
        default: return ["→ \(advice.text), as the description of each run says:"] + commands
        }
    }
}

extension RunFailure {
    /// At most one line.
    func adviceToPause(in namespace: String) -> [String] {
        guard hasUsedUpAttempts else { return [] }
        return [
            "The step has used up its attempts. To let such steps wait instead, choose on_max_attempts=\"pause\" in the app "
                + "(onMaxAttempts in TypeScript and Swift). If the code makes no choice, you can also run: "
                + "raftoral namespace update \(namespace.shellQuoted) --on-max-attempts pause\(typedConnectionFlags())"
        ]
    }
}

extension WorkflowProblem {
    fileprivate var mayNeedRepair: Bool { reason == .workflowTaskFails && cause == Wait.nonDeterminism }

    /// The next steps, for the user to copy.
    fileprivate func commands(_ advice: Advice?) -> [String] {
        func command(_ words: String, about id: String? = nil) -> String {
            shellCommand(words + typedConnectionFlags(), in: namespace, about: id)
        }
        if reason == .callbackLost { return ["\(command("webhook resend")) --origin \(cause.shellQuoted)"] }
        // The problem of the stuck run has the commands.
        if reason == .keyBlocked, cause == "stuck holder" { return [] }
        if reason == .scheduleStopped { return [command("schedule describe", about: scheduleID)] }
        if reason == .overridden { return [command("override lift", about: cause)] }
        if reason == .stepInDoubt || reason == .restored {
            return ["\(command("step list")) --query \(query.shellQuoted)"]
        }
        if reason == .stepAbandoned {
            let list = count > 1 ? ["\(command("workflow list")) --query \(query.shellQuoted)"] : []
            return list + [command("workflow dismiss --run \(runID.shellQuoted)", about: workflowID)]
        }
        if reason == .stepPaused {
            let job = command("batch start retry-steps --reason retry")
            let byCause = cause.isEmpty ? "" : " --cause=\(cause.shellQuoted)"
            let steps = activityType.isEmpty ? byCause : " --activity-type=\(activityType.shellQuoted)"
            return ["\(job)\(steps) --query \(query.shellQuoted)"]
        }
        let noun = isOfActivities ? "activity" : isOfOperations ? "operation" : "workflow"
        let jobs = cleanUp.map { ["\(command("batch start \($0)")) --query \(query.shellQuoted)"] } ?? []
        guard count > 1 else {
            guard !workflowID.isEmpty else { return [] }
            let preview = mayNeedRepair ? [command("workflow repair --dry-run", about: workflowID)] : []
            // The description of a key has the wait of its holder.
            if reason != .terminated, reason != .runsFail, let object = RunTitle(workflowID: workflowID).object,
                !object.className.hasPrefix("-")
            {
                return [command("object describe \(object.className.shellQuoted)", about: object.key)] + preview + jobs
            }
            return [command("\(noun) describe", about: workflowID)] + preview + jobs
        }
        var commands = ["\(noun) list"]
        if advice?.action == "repair" { commands.append("batch start repair --if-advised --reason retry") }
        return commands.map { "\(command($0)) --query \(query.shellQuoted)" } + jobs
    }

    /// For work that a deploy has left behind.
    private var cleanUp: String? {
        if reason == .workflowTaskFails, cause == Wait.unknownFunction { return "cancel --reason removed" }
        guard reason == .noWorker, cause.isEmpty, !activityType.isEmpty, !isOfActivities else { return nil }
        return "update-activities --reason moved --task-queue QUEUE --activity-type=\(activityType.shellQuoted)"
    }
}

/// From one time to another, in its largest unit: `14m`.
func age(_ earlier: Int64, _ later: Int64) -> String {
    let seconds = max(0, later &- earlier) / 1_000
    let unit = [("d", 86_400), ("h", 3_600), ("m", 60)].first { seconds >= 2 * $0.1 } ?? ("s", Int64(1))
    return "\(seconds / unit.1)\(unit.0)"
}

extension Health {
    fileprivate var symbol: String { self == .well ? "✓" : self == .down ? "✗" : "▲" }
}

extension WaitReason {
    /// After a number of runs.
    fileprivate var plural: String {
        switch self {
        case .queued: "in queues"
        case .workflowTask: "for workflow tasks"
        case .activity: "for activities"
        case .paused: "for paused activities"
        case .workflowPaused: "for the end of their pause"
        case .child: "for children"
        case .key: "for keys of objects"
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

    struct Message: Encodable {
        var text, query: String
        var count: UInt64
    }

    struct Failure: Encodable {
        var namespace, workflowType, summary, step, cause, workflowID, query, retryCommand: String
        var count: UInt64
        var isEstimate: Bool
        var firstMilliseconds, lastMilliseconds: Int64
        var messages: [Message]
    }

    struct Node: Encodable {
        var nodeID: UInt64
        var address, version: String
        var answers, isVoter, isLeader, isNonVoter: Bool
        var placement: String?
    }

    var health, verdict, clusterHealth, clusterVerdict: String
    var notes: [String]
    var nodes: [Node]
    var runningCount, stuckCount, runningActivityCount, stuckActivityCount: UInt64
    var problems: [Problem]
    var failures: [Failure]
    var failedCount, outcomeCount: UInt64
    var waiting: [String: UInt64]
    var learnsAboutWorkers, holdsRestoredWork, isIncomplete: Bool
    var archiveMilliseconds, backupMilliseconds, stateMilliseconds: Int64?

    init(_ overview: GetOverviewResponse) {
        (health, verdict) = (overview.health.name, overview.datedVerdict)
        stateMilliseconds = overview.stateMilliseconds == 0 ? nil : overview.stateMilliseconds
        (clusterHealth, clusterVerdict, notes) = (
            overview.cluster.health.name, overview.cluster.verdict, overview.cluster.notes
        )
        archiveMilliseconds = overview.cluster.archiveMilliseconds == 0 ? nil : overview.cluster.archiveMilliseconds
        backupMilliseconds = overview.cluster.backupMilliseconds == 0 ? nil : overview.cluster.backupMilliseconds
        nodes = overview.cluster.nodes.map {
            Node(
                nodeID: $0.nodeID.rawValue, address: $0.address, version: $0.version, answers: $0.answers,
                isVoter: $0.isVoter, isLeader: $0.isLeader, isNonVoter: $0.isNonVoter,
                placement: $0.placement.isEmpty ? nil : $0.placement)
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
        failedCount = overview.failedCount
        outcomeCount = overview.outcomeCount
        holdsRestoredWork = overview.holdsRestoredWork
        isIncomplete = overview.isIncomplete
        failures = overview.failures.map {
            Failure(
                namespace: $0.namespace, workflowType: $0.type, summary: $0.newest.summary, step: $0.newest.step,
                cause: $0.newest.cause,
                workflowID: $0.newest.workflowID, query: $0.query, retryCommand: $0.retryCommand, count: $0.count,
                isEstimate: $0.isEstimate,
                firstMilliseconds: $0.firstMilliseconds, lastMilliseconds: $0.lastMilliseconds,
                messages: $0.messages.map { one in Message(text: one.text, query: one.query, count: one.count) })
        }
        waiting = Dictionary(overview.waiting.map { ($0.reason.name, $0.count) }) { first, _ in first }
    }
}
