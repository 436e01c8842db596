import ArgumentParser
import FoundationEssentials
import RaftoralEngine
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// `raftoral schedule …`, by the calls of Temporal's API.
package struct ScheduleCommand: ParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "schedule", abstract: "Start workflows at set times.",
        subcommands: [
            Create.self, List.self, Describe.self, Pause.self, Unpause.self, Trigger.self, Backfill.self, Delete.self,
        ])

    package init() {}

    struct Target: ParsableArguments {
        @Argument(help: "The schedule's id.") var id: String
        @OptionGroup var scope: NamespaceOption
    }

    struct Create: ClientCommand {
        static let configuration = CommandConfiguration(
            abstract: "Create a schedule.",
            discussion: "Without --cron and --every it acts only on triggers.")

        @OptionGroup var options: ClientOptions
        @OptionGroup var target: Target
        @Option(help: "The type of the workflow that it starts.") var type: String
        @Option(help: "The task queue of a Temporal workflow. Without it, the workflow is a Swift one.")
        var taskQueue: String?
        @Option(help: "The beginning of the workflows' ids. Without it, the schedule's id.") var workflowID: String?
        @Option(parsing: .unconditional, help: "The input, as JSON.") var input: String?
        @Option(help: "A file with the input, as JSON; - for standard input.") var inputFile: String?
        @Option(help: "A cron string, such as '0 6 * * MON'. May be repeated.") var cron: [String] = []
        @Option(help: "An interval, such as 90s or 12h, counted from 1970.", transform: TimeSpan.argument)
        var every: TimeSpan?
        @Option(help: "The zone of the cron strings, such as Europe/Berlin. (default: UTC)") var timeZone: String = ""
        @Option(help: "Delays each action by up to this time.", transform: TimeSpan.argument) var jitter: TimeSpan?
        @Option(help: "What happens while the last run has not ended.") var overlap = Overlap.skip
        @Option(
            help: "Actions that an outage delays by more are dropped. (default: 365d)", transform: TimeSpan.argument)
        var catchUpWindow: TimeSpan?
        @Flag(help: "Pause when a run fails or times out.") var pauseOnFailure = false
        @Flag(help: "Begin paused.") var paused = false

        func validate() throws { try WorkflowInput.validate(input, orFile: inputFile) }

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            var action = Temporal.NewWorkflowExecutionInfo(
                workflowID: workflowID ?? target.id, workflowType: .init(name: type),
                taskQueue: .init(name: taskQueue ?? Execution.functionQueue, kind: .normal))
            // A Temporal workflow may take no argument.
            if taskQueue == nil || input != nil || inputFile != nil {
                action.input = try WorkflowInput.payloads(input, orFile: inputFile)
            }
            let spec = Temporal.ScheduleSpec(
                cronString: cron, interval: every.map { [.init(interval: .init(seconds: $0.seconds))] } ?? [],
                jitter: jitter.map { .init(seconds: $0.seconds) }, timezoneName: timeZone)
            let policies = Temporal.SchedulePolicies(
                overlapPolicy: overlap.policy, catchupWindow: catchUpWindow.map { .init(seconds: $0.seconds) },
                pauseOnFailure: pauseOnFailure)
            let schedule = Temporal.Schedule(
                spec: spec, action: .init(startWorkflow: action), policies: policies, state: .init(paused: paused))
            try await client.write(
                Temporal.CreateScheduleRequest(
                    namespace: target.scope.namespace, scheduleID: target.id, schedule: schedule,
                    requestID: UUID().uuidString))
            try await client.confirm(target, "is created")
        }
    }

    struct List: ClientCommand {
        static let configuration = CommandConfiguration(abstract: "List the schedules, the newest first.")

        @OptionGroup var options: ClientOptions
        @OptionGroup var scope: NamespaceOption
        @Option(help: "A filter, such as \"ScheduleId STARTS_WITH 'report'\".") var query: String = ""

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let pages = try await client.pages(next: \.nextPageToken) {
                Temporal.ListSchedulesRequest(namespace: scope.namespace, nextPageToken: $0, query: query)
            }
            let views = pages.flatMap(\.schedules).map { ScheduleView($0.scheduleID, $0.info ?? .init()) }
            client.list("schedules", views, ["SCHEDULE", "TYPE", "STATE", "NEXT", "LAST"]) {
                [$0.id, $0.type, $0.state, $0.next.first ?? "", $0.recent.last?.time ?? ""]
            }
        }
    }

    struct Describe: ClientCommand {
        static let configuration = CommandConfiguration(abstract: "Show a schedule, with its last and next actions.")

        @OptionGroup var options: ClientOptions
        @OptionGroup var target: Target

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let view = try await client.schedule(target)
            guard options.output == .table else { return Console.json(view) }
            for line in view.lines { Console.show(line) }
        }
    }

    struct Pause: ClientCommand {
        static let configuration = CommandConfiguration(
            abstract: "Pause a schedule. Its times within the pause are not made up.")

        @OptionGroup var options: ClientOptions
        @OptionGroup var target: Target
        @Option(help: "Why; it replaces the schedule's notes.") var reason: String = ""

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            try await client.patch(target, .init(pause: reason.isEmpty ? "paused by an operator" : reason), "is paused")
        }
    }

    struct Unpause: ClientCommand {
        static let configuration = CommandConfiguration(abstract: "Let a paused schedule continue.")

        @OptionGroup var options: ClientOptions
        @OptionGroup var target: Target
        @Option(help: "Why; it replaces the schedule's notes.") var reason: String = ""

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            try await client.patch(
                target, .init(unpause: reason.isEmpty ? "unpaused by an operator" : reason), "is unpaused")
        }
    }

    struct Trigger: ClientCommand {
        static let configuration = CommandConfiguration(abstract: "Act once now, also if the schedule is paused.")

        @OptionGroup var options: ClientOptions
        @OptionGroup var target: Target
        @Option(help: "Instead of the schedule's policy.") var overlap: Overlap?

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let trigger = Temporal.TriggerImmediatelyRequest(overlapPolicy: overlap?.policy ?? .unspecified)
            try await client.patch(target, .init(triggerImmediately: trigger), "is triggered")
        }
    }

    struct Backfill: ClientCommand {
        static let configuration = CommandConfiguration(
            abstract: "Act now for all times of the schedule within a span, with both its ends.")

        @OptionGroup var options: ClientOptions
        @OptionGroup var target: Target
        @Option(help: "The start, such as 2026-01-31T00:00:00Z.", transform: Temporal.Timestamp.argument)
        var from: Temporal.Timestamp
        @Option(help: "The end.", transform: Temporal.Timestamp.argument) var to: Temporal.Timestamp
        @Option(help: "What happens while the last run has not ended.") var overlap = Overlap.bufferAll

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let backfill = Temporal.BackfillRequest(startTime: from, endTime: to, overlapPolicy: overlap.policy)
            try await client.patch(target, .init(backfillRequest: [backfill]), "has begun its backfill")
        }
    }

    struct Delete: ClientCommand {
        static let configuration = CommandConfiguration(abstract: "Delete a schedule. Its workflows stay.")

        @OptionGroup var options: ClientOptions
        @OptionGroup var target: Target

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            _ = try await client.schedule(target)
            try await client.delete(
                Temporal.DeleteScheduleRequest(namespace: target.scope.namespace, scheduleID: target.id))
            client.report(["id": target.id], "✓ schedule \(target.id) is deleted")
        }
    }
}

extension ClusterClient {
    fileprivate func schedule(_ target: ScheduleCommand.Target) async throws(ClientFailure) -> ScheduleView {
        let request = Temporal.DescribeScheduleRequest(namespace: target.scope.namespace, scheduleID: target.id)
        return ScheduleView(target.id, try await call(request))
    }

    fileprivate func patch(_ target: ScheduleCommand.Target, _ patch: Temporal.SchedulePatch, _ change: String)
        async throws(ClientFailure)
    {
        try await write(
            Temporal.PatchScheduleRequest(
                namespace: target.scope.namespace, scheduleID: target.id, patch: patch, requestID: UUID().uuidString))
        try await confirm(target, change)
    }

    fileprivate func confirm(_ target: ScheduleCommand.Target, _ change: String) async throws(ClientFailure) {
        let view = try await schedule(target)
        let next = view.paused ? "" : view.next.first.map { "; next at \($0)" } ?? "; it has no next time"
        report(view, "✓ schedule \(target.id) \(change)\(next)")
    }
}

extension Temporal.Timestamp {
    fileprivate static func argument(_ text: String) throws -> Self {
        guard let microseconds = SearchAttributeValue.microseconds(Array(text.utf8)[...]) else {
            throw ValidationError("write a time such as 2026-01-31T12:00:00Z or 2026-01-31T13:00:00+01:00")
        }
        return Self(milliseconds: microseconds / 1_000)
    }
}
