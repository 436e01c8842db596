import ArgumentParser
import FoundationEssentials
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages

/// `raftoral activity …`, by the calls of Temporal's API.
package struct ActivityCommand: ParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "activity", abstract: "Start and manage activities without a workflow.",
        subcommands: [
            Start.self, Result.self, Describe.self, List.self, Count.self, Cancel.self, Terminate.self, Pause.self,
            Unpause.self, Reset.self, Delete.self,
        ])

    package init() {}

    struct Target: ParsableArguments {
        @Argument(help: "The activity's id.") var id: String
        @Option(name: .customLong("run"), help: "The run's id. Default: the newest run.") var runID: String = ""
        @OptionGroup var scope: NamespaceOption

        func send(_ request: some MethodRequest, _ outcome: String, _ client: ClusterClient) async throws(ClientFailure)
        {
            try await client.write(request)
            client.report(["activityID": id], "activity \(id) \(outcome)")
        }
    }

    struct Start: ClientCommand {
        static let configuration = CommandConfiguration(
            abstract: "Start an activity.",
            discussion:
                "For example: raftoral activity start --type resize --task-queue images --input '\"a.png\"' --wait")

        @OptionGroup var options: ClientOptions
        @OptionGroup var scope: NamespaceOption
        @Option(help: "The type of the activity.") var type: String
        @Option(help: "The task queue of its workers.") var taskQueue: String
        @Option(help: "Its id. Default: a new one.") var id: String?
        @Option(parsing: .unconditional, help: "The input, as JSON.") var input: String?
        @Option(help: "A file with the input, as JSON; - for standard input.") var inputFile: String?
        @Option(help: "The time for one attempt. (default: 10m)", transform: TimeSpan.argument)
        var attemptTimeout: TimeSpan?
        @Option(help: "Attempts after which it has failed. Default: no limit.") var attempts: Int32?
        @Option(help: "No worker gets it before this time has passed.", transform: TimeSpan.argument)
        var delay: TimeSpan?
        @Option(help: "From 1 (first) to 5 (last). (default: 3)") var priority: Int32?
        @Flag(help: "Wait for the result and print it.") var wait = false

        func validate() throws { try WorkflowInput.validate(input, orFile: inputFile) }

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            var request = Temporal.StartActivityExecutionRequest(
                namespace: scope.name, requestID: UUID().uuidString, activityID: id ?? UUID().uuidString.lowercased(),
                activityType: .init(name: type), taskQueue: .init(name: taskQueue, kind: .normal),
                startToCloseTimeout: .init(seconds: attemptTimeout?.seconds ?? 600),
                retryPolicy: attempts.map { .init(maximumAttempts: $0) },
                priority: priority.map { Temporal.Priority(priorityKey: $0).encoded() } ?? [],
                startDelay: delay.map { .init(seconds: $0.seconds) })
            if input != nil || inputFile != nil {
                request.input = try WorkflowInput.payloads(input, orFile: inputFile)
            }
            let (id, runID) = (request.activityID, try await client.write(request).runID)
            if !wait || options.output == .table {
                client.report(["activityID": id, "runID": runID], "▶ \(id), run \(runID)")
            }
            if wait { try await client.printResult(ofActivity: id, run: runID, in: scope) }
        }
    }

    struct Result: ClientCommand {
        static let configuration = CommandConfiguration(
            abstract: "Wait for the end of an activity and print its result.")

        @OptionGroup var options: ClientOptions
        @OptionGroup var target: Target

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            try await client.printResult(ofActivity: target.id, run: target.runID, in: target.scope)
        }
    }

    struct Describe: ClientCommand {
        static let configuration = CommandConfiguration(abstract: "Show an activity, and why it waits.")

        @OptionGroup var options: ClientOptions
        @OptionGroup var target: Target

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let view = try await client.activity(target.id, run: target.runID, in: target.scope)
            guard options.output == .table else { return Console.json(view) }
            for line in view.lines { Console.show(line) }
        }
    }

    struct List: ClientCommand {
        static let configuration = CommandConfiguration(abstract: "List activities: the open ones first, newest first.")

        @OptionGroup var options: ClientOptions
        @OptionGroup var scope: NamespaceOption
        @Option(name: .shortAndLong, help: "A filter, such as \"ActivityType = 'resize'\".") var query: String = ""
        @Option(help: "The number of activities, up to 1000.") var limit: Int32 = 100

        func validate() throws {
            guard (1...1_000).contains(limit) else { throw ValidationError("--limit is from 1 to 1000.") }
        }

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let page = try await client.call(
                Temporal.ListActivityExecutionsRequest(namespace: scope.name, pageSize: limit, query: query))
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
        static let configuration = CommandConfiguration(abstract: "Count activities.")

        @OptionGroup var options: ClientOptions
        @OptionGroup var scope: NamespaceOption
        @Option(name: .shortAndLong, help: "A filter, which may end in GROUP BY ExecutionStatus.") var query: String =
            ""

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let answer = try await client.call(
                Temporal.CountActivityExecutionsRequest(namespace: scope.name, query: query))
            CountView(answer.count, groups: answer.groups.map { ($0.groupValues, $0.count) }).show(options.output)
        }
    }

    struct Cancel: ClientCommand {
        static let configuration = CommandConfiguration(
            abstract: "Cancel an activity. A running attempt is asked to end.")

        @OptionGroup var options: ClientOptions
        @OptionGroup var target: Target
        @Option(help: "Why.") var reason: String = ""

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let request = Temporal.RequestCancelActivityExecutionRequest(
                namespace: target.scope.name, activityID: target.id, runID: target.runID, identity: "raftoral",
                requestID: UUID().uuidString, reason: reason)
            try await target.send(request, "is asked to end", client)
        }
    }

    struct Terminate: ClientCommand {
        static let configuration = CommandConfiguration(abstract: "End an activity at once.")

        @OptionGroup var options: ClientOptions
        @OptionGroup var target: Target
        @Option(help: "Why.") var reason: String = ""

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let request = Temporal.TerminateActivityExecutionRequest(
                namespace: target.scope.name, activityID: target.id, runID: target.runID, identity: "raftoral",
                requestID: UUID().uuidString, reason: reason)
            try await target.send(request, "is terminated", client)
        }
    }

    struct Pause: ClientCommand {
        static let configuration = CommandConfiguration(abstract: "Let no further attempt of an activity begin.")

        @OptionGroup var options: ClientOptions
        @OptionGroup var target: Target

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let request = Temporal.PauseActivityExecutionRequest(
                namespace: target.scope.name, activityID: target.id, runID: target.runID, identity: "raftoral",
                requestID: UUID().uuidString)
            try await target.send(request, "is paused", client)
        }
    }

    struct Unpause: ClientCommand {
        static let configuration = CommandConfiguration(abstract: "Let a paused activity continue.")

        @OptionGroup var options: ClientOptions
        @OptionGroup var target: Target

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let request = Temporal.UnpauseActivityExecutionRequest(
                namespace: target.scope.name, activityID: target.id, runID: target.runID, requestID: UUID().uuidString)
            try await target.send(request, "continues", client)
        }
    }

    struct Reset: ClientCommand {
        static let configuration = CommandConfiguration(abstract: "Try an activity again now, from its first attempt.")

        @OptionGroup var options: ClientOptions
        @OptionGroup var target: Target

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let request = Temporal.ResetActivityExecutionRequest(
                namespace: target.scope.name, activityID: target.id, runID: target.runID, requestID: UUID().uuidString)
            try await target.send(request, "is reset", client)
        }
    }

    struct Delete: ClientCommand {
        static let configuration = CommandConfiguration(
            abstract: "Terminate an activity unless it has ended, and remove it.")

        @OptionGroup var options: ClientOptions
        @OptionGroup var target: Target

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let request = Temporal.DeleteActivityExecutionRequest(
                namespace: target.scope.name, activityID: target.id, runID: target.runID)
            try await target.send(request, "is deleted", client)
        }
    }
}
