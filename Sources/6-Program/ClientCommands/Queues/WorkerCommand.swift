import RaftoralArguments
import RaftoralBase
import RaftoralMessages

/// `raftoral worker …`
package struct WorkerCommand: NamedCommand {
    package static let info = CommandInfo(
        name: "worker", summary: "List and describe workers.", subcommands: [List.self, Describe.self])

    struct List: ClientCommand {
        static let info = CommandInfo(
            name: "list", summary: "List the workers with their apps, versions and load.",
            details: """
                A worker is gone if its heartbeats have ended without a stop. One that has stopped or is gone stays in the list for \
                a few minutes. Older SDKs send no heartbeats: 'raftoral queue describe' shows all workers that poll a queue.
                """)

        @Include var options: ClientOptions
        @Option("--query -q", help: "A filter, such as \"TaskQueue = 'orders'\".") var query: String = ""
        @Include var scope: NamespaceOption

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let header = ["WORKER", "APP OR QUEUE", "STATUS", "STEPS", "HOST", "SDK", "BUILD", "CODE"]
            let views = try await client.workers(query, in: scope)
            client.list("workers", views, header) { $0.cells }
        }
    }

    struct Describe: ClientCommand {
        static let info = CommandInfo(
            name: "describe", summary: "Show a worker with its queues, functions, objects and load.",
            details: "Workers may share a name, such as those of one process. Then it shows them all.")

        @Include var options: ClientOptions
        @Argument(help: "The worker's name, as 'raftoral worker list' shows it, or its key.") var worker: String
        @Include var scope: NamespaceOption

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let views = try await client.workers("", in: scope).filter { $0.identity == worker || $0.key == worker }
            guard !views.isEmpty else {
                throw ClientFailure(
                    "The worker '\(worker.escapingControls())' has sent no heartbeat lately. See 'raftoral worker list'.",
                    .notFound)
            }
            guard options.output == .table else { return Console.json(["workers": views]) }
            for line in views.map(\.lines).joined(separator: [""]) { Console.show(line) }
        }
    }
}

extension ClusterClient {
    /// By their queues and names. Those that have ended come last.
    fileprivate func workers(_ query: String, in scope: NamespaceOption) async throws(ClientFailure) -> [WorkerView] {
        let answers = try await pages(next: \.nextPageToken) {
            GetWorkersRequest(namespace: scope.name, query: query, pageToken: $0)
        }
        if answers.contains(where: \.learnsAboutWorkers) {
            Console.error("! The leader is new, so some workers may not have reported to it yet.")
        }
        let views = answers.flatMap { answer in answer.workers.map { WorkerView($0, now: answer.nowMilliseconds) } }
        func order(_ view: WorkerView) -> (Int, String, String) {
            (view.hasEnded ? 1 : 0, view.taskQueue, view.identity)
        }
        return views.ordered { order($0) < order($1) }
    }
}
