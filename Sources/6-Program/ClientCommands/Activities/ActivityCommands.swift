import FoundationEssentials
import RaftoralArguments
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages

/// `raftoral activity …`, by the calls of Temporal's API.
package struct ActivityCommand: NamedCommand {
    package static let info = CommandInfo(
        name: "activity", summary: "Manage standalone activities and the activities of workflows.",
        details:
            "With --workflow, the commands pause, unpause, reset and update act on the activities of that workflow.",
        subcommands: [
            Start.self, Result.self, Describe.self, List.self, Count.self, Cancel.self, Terminate.self, Pause.self,
            Unpause.self, Reset.self, Update.self, Delete.self, Lost.self,
        ])

    struct Target: ArgumentGroup {
        @Argument(help: "The activity's id.") var id: String
        @Option("--run --run-id", help: "The run's id. Default: the newest run.") var runID: String = ""
        @Include var scope: NamespaceOption

        func send(_ request: some MethodRequest, _ outcome: String, _ client: ClusterClient) async throws(ClientFailure)
        {
            try await client.write(request)
            client.report(["activityID": id], "activity \(id) \(outcome)")
        }
    }

    struct Start: ClientCommand {
        static let info = CommandInfo(
            name: "start", summary: "Start a standalone activity. By default, an attempt may take 10 minutes.",
            details:
                "For example: raftoral activity start --type resize --task-queue images --input '\"a.png\"' --wait",
            requiredFlags: ["task-queue"])

        @Include var options: ClientOptions
        @Include var scope: NamespaceOption
        @Option(help: "The type of the activity.") var type: String
        @Option(help: "The activity's id. Default: a generated id.") var id: String?
        @Include var arguments: InputOptions
        @Include var settings: ActivitySettings
        @Option(help: .duration("Wait this long before the first attempt."), transform: TimeSpan.precise)
        var delay: TimeSpan?
        @Flag(help: "Wait for the result and print it.") var wait = false

        func validate() throws {
            if settings.taskQueue == nil {
                throw UsageError("Missing expected argument '--task-queue <task-queue>'")
            }
        }

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let values = settings.values()
            let request = Temporal.StartActivityExecutionRequest(
                namespace: scope.name, requestID: UUID().uuidString, activityID: id ?? UUID().uuidString.lowercased(),
                activityType: .init(name: type), taskQueue: values.taskQueue,
                scheduleToCloseTimeout: values.scheduleToCloseTimeout,
                scheduleToStartTimeout: values.scheduleToStartTimeout,
                startToCloseTimeout: values.startToCloseTimeout ?? values.scheduleToCloseTimeout
                    ?? Temporal.Duration(seconds: 600),
                heartbeatTimeout: values.heartbeatTimeout, retryPolicy: values.retryPolicy,
                input: try arguments.payloads(),
                priority: values.priority ?? [], startDelay: delay?.duration)
            let (id, runID) = (request.activityID, try await client.write(request).runID)
            if !wait || options.output == .table {
                client.report(["activityID": id, "runID": runID], "▶ \(id), run \(runID)")
            }
            if wait { try await client.printResult(ofActivity: id, run: runID, in: scope) }
        }
    }

    struct Result: ClientCommand {
        static let info = CommandInfo(
            name: "result", summary: "Wait for an activity to finish and print its result.")

        @Include var options: ClientOptions
        @Include var target: Target

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            try await client.printResult(ofActivity: target.id, run: target.runID, in: target.scope)
        }
    }

    struct Describe: ClientCommand {
        static let info = CommandInfo(
            name: "describe", summary: "Show an activity, and why it waits.")

        @Include var options: ClientOptions
        @Include var target: Target

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let view = try await client.activity(target.id, run: target.runID, in: target.scope)
            guard options.output == .table else { return Console.json(view) }
            for line in view.lines { Console.show(line) }
        }
    }

    struct List: ClientCommand {
        static let info = CommandInfo(
            name: "list", summary: "List standalone activities: the open ones first, newest first.")

        @Include var options: ClientOptions
        @Include var scope: NamespaceOption
        @Option("--query -q", help: "A filter, such as \"ActivityType = 'resize'\".") var query: String = ""
        @Option(help: "The maximum number of activities to list, up to 1000.") var limit: Int32 = 100

        func validate() throws {
            guard (1...1_000).contains(limit) else { throw UsageError("--limit must be from 1 to 1000.") }
        }

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let page = try await client.call(
                Temporal.ListActivityExecutionsRequest(namespace: scope.name, pageSize: limit, query: query))
            await client.warnOfUnknownNames(in: query, of: .activities, scope.name)
            let open = page.executions.filter { $0.closeTime == nil }.map(\.runID)
            let waits = await client.waits(ofRuns: open, in: scope.namespace)
            let views = page.executions.map { ActivityView($0, waits) }
            client.list("activities", views, ["ACTIVITY", "TYPE", "QUEUE", "STATUS", "AGE", "WAITS FOR"]) {
                [
                    $0.activityID, $0.type, $0.taskQueue, $0.status,
                    age($0.startedMilliseconds, waits.nowMilliseconds), waits[$0.runID].map(waits.text) ?? "",
                ]
            }
        }
    }

    struct Count: ClientCommand {
        static let info = CommandInfo(name: "count", summary: "Count activities.")

        @Include var options: ClientOptions
        @Include var scope: NamespaceOption
        @Option("--query -q", help: "A filter, which may end in GROUP BY ExecutionStatus.") var query: String =
            ""

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let answer = try await client.call(
                Temporal.CountActivityExecutionsRequest(namespace: scope.name, query: query))
            await client.warnOfUnknownNames(in: query, of: .activities, scope.name)
            CountView(answer.count, groups: answer.groups.map { ($0.groupValues, $0.count) }).show(options.output)
        }
    }

    struct Cancel: ClientCommand {
        static let info = CommandInfo(
            name: "cancel", summary: "Cancel an activity. A running attempt is asked to end.")

        @Include var options: ClientOptions
        @Include var target: Target
        @Option(help: "The reason, which is stored with the activity.") var reason: String = ""

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let request = Temporal.RequestCancelActivityExecutionRequest(
                namespace: target.scope.name, activityID: target.id, runID: target.runID, identity: "raftoral",
                requestID: UUID().uuidString, reason: reason)
            try await target.send(request, "is asked to end", client)
        }
    }

    struct Terminate: ClientCommand {
        static let info = CommandInfo(name: "terminate", summary: "End an activity at once.")

        @Include var options: ClientOptions
        @Include var target: Target
        @Option(help: "The reason, which is stored with the activity.") var reason: String = ""

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let request = Temporal.TerminateActivityExecutionRequest(
                namespace: target.scope.name, activityID: target.id, runID: target.runID, identity: "raftoral",
                requestID: UUID().uuidString, reason: reason)
            try await target.send(request, "is terminated", client)
        }
    }

    struct Delete: ClientCommand {
        static let info = CommandInfo(
            name: "delete", summary: "Terminate an activity unless it has ended, and remove it.")

        @Include var options: ClientOptions
        @Include var target: Target

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let request = Temporal.DeleteActivityExecutionRequest(
                namespace: target.scope.name, activityID: target.id, runID: target.runID)
            try await target.send(request, "is deleted", client)
        }
    }
}
