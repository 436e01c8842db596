import RaftoralArguments
import RaftoralBase
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages

/// `raftoral batch …`, by the calls of Temporal's API.
package struct BatchCommand: NamedCommand {
    package static let info = CommandInfo(
        name: "batch", summary: "Act on many workflows at once.",
        details: "A batch job runs in the cluster, continues after a leader change, and acts once on each workflow.",
        subcommands: [Start.self, Describe.self, List.self, Stop.self])

    struct Describe: ClientCommand {
        static let info = CommandInfo(
            name: "describe", summary: "Show the progress of a batch job.")

        @Include var options: ClientOptions
        @Include var scope: NamespaceOption
        @Argument(help: "The job's id.") var job: String
        @Flag(help: "Show the progress until the job has ended.") var wait = false

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            try await client.show(job: job, in: scope, waits: wait)
        }
    }

    struct List: ClientCommand {
        static let info = CommandInfo(
            name: "list", summary: "List the batch jobs, the newest first.")

        @Include var options: ClientOptions
        @Include var scope: NamespaceOption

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
        static let info = CommandInfo(
            name: "stop", summary: "Stop a batch job. Its completed actions are not undone.")

        @Include var options: ClientOptions
        @Include var scope: NamespaceOption
        @Argument(help: "The job's id.") var job: String
        @Option(help: "The reason, which is stored with the job.") var reason: String

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let request = Temporal.StopBatchOperationRequest(
                namespace: scope.name, jobID: job, reason: reason, identity: "raftoral")
            try await client.write(request)
            try await client.show(job: job, in: scope, waits: false)
        }
    }
}

extension ClusterClient {
    /// Without an answer the job may run all the same, and a repetition under a new id would act on its runs again.
    func start(job: String, _ request: some MethodRequest) async throws(ClientFailure) {
        do { try await write(request) } catch {
            guard error.mayPass || error.isTimeout else { throw error }
            throw error.adding(
                "The job may have started. To avoid a duplicate, retry the command with --job \(job.shellQuoted).")
        }
    }

    func show(job: String, in scope: NamespaceOption, waits: Bool) async throws(ClientFailure) {
        let request = Temporal.DescribeBatchOperationRequest(namespace: scope.name, jobID: job)
        func describe() async throws(ClientFailure) -> JobView {
            do { return JobView(try await call(request)) } catch {
                guard error.exit == .unavailable else { throw error }
                let command = shellCommand("batch describe" + typedConnectionFlags(), in: scope.name, about: job)
                throw error.adding("This does not stop the job. To see its progress: \(command)")
            }
        }
        var view = try await describe()
        for round in 0... {
            guard waits, view.state == "running" else { break }
            if round % 10 == 0 { Console.error(view.line.escapingControls()) }
            await pause(.milliseconds(200))
            view = try await describe()
        }
        report(view, view.line)
        guard waits, view.state == "failed" || view.failed > 0 else { return }
        let failure = ClientFailure(lines: ["The batch job has not acted on all runs: \(view.reason)"])
        throw view.action == "reset"
            ? failure.adding("'raftoral batch start repair --dry-run' shows why runs are skipped.") : failure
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

    var line: String {
        "batch job \(job): \(state); \(completed) of \(counted(total, "run")) done, \(failed) failed; \(reason)"
    }
}
