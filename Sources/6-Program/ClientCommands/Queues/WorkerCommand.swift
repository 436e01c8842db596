import RaftoralArguments
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// `raftoral worker …`, by the calls of Temporal's API.
package struct WorkerCommand: NamedCommand {
    package static let info = CommandInfo(
        name: "worker", summary: "List workers.", subcommands: [List.self])

    struct List: ClientCommand {
        static let info = CommandInfo(
            name: "list", summary: "List the workers that send heartbeats, with their hosts and versions.",
            details:
                "Older SDKs send no worker heartbeats. 'raftoral queue describe' shows all workers that poll a queue.")

        @Include var options: ClientOptions
        @Option("--query -q", help: "A filter, such as \"TaskQueue = 'orders'\".") var query: String = ""
        @Include var scope: NamespaceOption

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let pages = try await client.pages(next: \.nextPageToken) {
                Temporal.ListWorkersRequest(namespace: scope.name, nextPageToken: $0, query: query)
            }
            let views = pages.flatMap(\.workers).map(WorkerView.init)
            client.list("workers", views, ["WORKER", "TASK QUEUE", "STATUS", "HOST", "SDK", "DEPLOYMENT", "BUILD"]) {
                [$0.identity, $0.taskQueue, $0.status, $0.host, $0.sdk, $0.deployment, $0.build]
            }
        }
    }
}

private struct WorkerView: Encodable {
    var identity, taskQueue, status, host, sdk, deployment, build: String

    init(_ info: Temporal.WorkerListInfo) {
        let version = (try? Temporal.WorkerDeploymentVersion(decoding: info.deploymentVersion)) ?? .init()
        (identity, taskQueue, status) = (info.workerIdentity, info.taskQueue, "\(info.status)")
        (host, sdk) = (info.hostName, "\(info.sdkName) \(info.sdkVersion)")
        (deployment, build) = (version.deploymentName, version.buildID)
    }
}
