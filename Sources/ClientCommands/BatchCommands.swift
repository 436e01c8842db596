import ArgumentParser
import FoundationEssentials
import RaftoralBase
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// `raftoral batch …`, by the calls of Temporal's API.
package struct BatchCommand: ParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "batch", abstract: "Act on many workflows at once.",
        discussion: "A batch job runs in the cluster, survives its leader, and acts once on each workflow.",
        subcommands: [Start.self, Describe.self, List.self, Stop.self])

    package init() {}

    enum Action: String, CaseIterable, ExpressibleByArgument {
        case terminate, cancel, signal, delete
        case resetToFirstTask = "reset-to-first-task"
        case resetToLastTask = "reset-to-last-task"
        case unpauseActivities = "unpause-activities"
        case resetActivities = "reset-activities"
    }

    struct Start: ClientCommand {
        static let configuration = CommandConfiguration(
            abstract: "Start a batch job.",
            discussion:
                "For example: raftoral batch start cancel --query \"WorkflowType = 'Import'\" --reason outdated --yes")

        @OptionGroup var options: ClientOptions
        @OptionGroup var scope: NamespaceOption
        @Argument(help: "What to do to each workflow.") var action: Action
        @Option(name: .shortAndLong, help: "The runs that match this list filter of Temporal.") var query: String = ""
        @Option(help: "Instead, the newest run of this workflow. May be repeated.") var id: [String] = []
        @Option(help: "Why. Stored with the job, and with the runs that it ends.") var reason: String
        @Option(help: "The name of the signal.") var signal: String = ""
        @Option(parsing: .unconditional, help: "The value of the signal, as JSON.") var value: String?
        @Option(help: "Runs each second. (default: 500)") var rate: Float?
        @Option(help: "An id for the job. A repetition with the same one has no effect.") var job: String?
        @Flag(name: .shortAndLong, help: "Confirm the job. Without it, it only counts.") var yes = false
        @Flag(help: "Show the progress until the job has ended.") var wait = false
        @Flag(help: "Terminate, cancel or delete activities without a workflow instead.") var activities = false

        func validate() throws {
            guard !activities || [.terminate, .cancel, .delete].contains(action) else {
                throw ValidationError("--activities is for the actions terminate, cancel and delete.")
            }
            guard query.isEmpty != id.isEmpty else { throw ValidationError("Give either --query or --id.") }
            guard (action == .signal) != signal.isEmpty, action == .signal || value == nil else {
                throw ValidationError("The action 'signal' needs --signal, and only it takes --signal and --value.")
            }
            _ = try value.map { try WorkflowInput.argument($0) }
        }

        private func operation() throws(ClientFailure) -> Temporal.StartBatchOperationRequest.Operation {
            let identity = "raftoral"
            switch action {
            case .terminate where activities: return .terminateActivitiesOperation(.init(identity: identity))
            case .cancel where activities: return .cancelActivitiesOperation(.init(identity: identity))
            case .delete where activities: return .deleteActivitiesOperation(.init())
            case .terminate: return .terminationOperation(.init(identity: identity))
            case .cancel: return .cancellationOperation(.init(identity: identity))
            case .delete: return .deletionOperation(.init(identity: identity))
            case .resetToFirstTask: return .resetOperation(.init(resetType: .firstWorkflowTask, identity: identity))
            case .resetToLastTask: return .resetOperation(.init(resetType: .lastWorkflowTask, identity: identity))
            case .unpauseActivities:
                return .unpauseActivitiesOperation(.init(identity: identity, activity: .matchAll(true)))
            case .resetActivities:
                return .resetActivitiesOperation(.init(identity: identity, activity: .matchAll(true)))
            case .signal:
                let input = value == nil ? [] : try WorkflowInput.payloads(value, orFile: nil)
                return .signalOperation(.init(signal: signal, input: input, identity: identity))
            }
        }

        /// Counts what the job would act on.
        private func matchCount(_ client: ClusterClient) async throws(ClientFailure) -> Int64 {
            // First, so that a mistake is reported for the filter as it was typed.
            let all = try await count(query, client)
            switch action {
            case .delete: return all
            // A node of an earlier release finds no run with this name, and its jobs do reset them all.
            case .resetToFirstTask, .resetToLastTask:
                return max(0, all - (try await count("(\(query)) AND RaftoralHasSuccessor = true", client)))
            default: return try await count("(\(query)) AND CloseTime IS NULL", client)
            }
        }

        private func count(_ query: String, _ client: ClusterClient) async throws(ClientFailure) -> Int64 {
            if activities {
                return try await client.call(
                    Temporal.CountActivityExecutionsRequest(namespace: scope.name, query: query)
                ).count
            }
            return try await client.call(Temporal.CountWorkflowExecutionsRequest(namespace: scope.name, query: query))
                .count
        }

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            guard yes else {
                let count = id.isEmpty ? try await matchCount(client) : Int64(Set(id).count)
                let noun = action == .resetToFirstTask || action == .resetToLastTask ? "workflows" : "runs"
                throw ClientFailure("\(count) \(noun) match, and nothing was done. Confirm the job with --yes.")
            }
            let request = Temporal.StartBatchOperationRequest(
                namespace: scope.name, visibilityQuery: query, jobID: job ?? UUID().uuidString.lowercased(),
                reason: reason,
                executions: id.map { .init(workflowID: $0) }, maxOperationsPerSecond: rate ?? 0,
                operation: try operation())
            try await client.write(request)
            try await client.show(job: request.jobID, in: scope, waits: wait)
        }
    }

    struct Describe: ClientCommand {
        static let configuration = CommandConfiguration(abstract: "Show how far a batch job has come.")

        @OptionGroup var options: ClientOptions
        @OptionGroup var scope: NamespaceOption
        @Argument(help: "The job's id.") var job: String
        @Flag(help: "Show the progress until the job has ended.") var wait = false

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            try await client.show(job: job, in: scope, waits: wait)
        }
    }

    struct List: ClientCommand {
        static let configuration = CommandConfiguration(abstract: "List the batch jobs, the newest first.")

        @OptionGroup var options: ClientOptions
        @OptionGroup var scope: NamespaceOption

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let request = Temporal.ListBatchOperationsRequest(namespace: scope.name, pageSize: .max)
            let jobs = try await client.call(request).operationInfo.map {
                ["job": $0.jobID, "action": "\($0.operationType)", "state": "\($0.state)"]
            }
            client.list("jobs", jobs, ["JOB", "ACTION", "STATE"]) { job in
                ["job", "action", "state"].map { job[$0] ?? "" }
            }
        }
    }

    struct Stop: ClientCommand {
        static let configuration = CommandConfiguration(abstract: "Stop a batch job. What it has done stays done.")

        @OptionGroup var options: ClientOptions
        @OptionGroup var scope: NamespaceOption
        @Argument(help: "The job's id.") var job: String
        @Option(help: "Why. Stored with the job.") var reason: String

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let request = Temporal.StopBatchOperationRequest(
                namespace: scope.name, jobID: job, reason: reason, identity: "raftoral")
            try await client.write(request)
            try await client.show(job: job, in: scope, waits: false)
        }
    }
}

extension ClusterClient {
    fileprivate func show(job: String, in scope: NamespaceOption, waits: Bool) async throws(ClientFailure) {
        let request = Temporal.DescribeBatchOperationRequest(namespace: scope.name, jobID: job)
        var view = JobView(try await call(request))
        for round in 0... {
            guard waits, view.state == "running" else { break }
            if round % 10 == 0 { Console.error(view.line.escapingControls()) }
            await pause(.milliseconds(200))
            view = JobView(try await call(request))
        }
        report(view, view.line)
        guard waits, view.state == "failed" || view.failed > 0 else { return }
        throw ClientFailure("The batch job has not acted on all runs: \(view.reason)")
    }
}

private struct JobView: Encodable {
    var job, action, state, reason, query: String
    var total, completed, failed: Int64

    init(_ answer: Temporal.DescribeBatchOperationResponse) {
        (job, action, state) = (answer.jobID, "\(answer.operationType)", "\(answer.state)")
        (reason, query, total) = (answer.reason, answer.query, answer.totalOperationCount)
        (completed, failed) = (answer.completeOperationCount, answer.failureOperationCount)
    }

    var line: String { "batch job \(job): \(state); \(completed) of \(total) runs done, \(failed) failed; \(reason)" }
}
