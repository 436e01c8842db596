import ArgumentParser
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// `raftoral worker …`, by the calls of Temporal's API.
package struct WorkerCommand: ParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "worker", abstract: "List workers.", subcommands: [List.self])

    package init() {}

    struct List: ClientCommand {
        static let configuration = CommandConfiguration(
            commandName: "list", abstract: "List the workers that send heartbeats, with their hosts and versions.",
            discussion:
                "Older SDKs send no worker heartbeats. 'raftoral queue describe' shows all workers that poll a queue.")

        @OptionGroup var options: ClientOptions
        @Option(name: .shortAndLong, help: "A filter, such as \"TaskQueue = 'orders'\".") var query: String = ""
        @OptionGroup var scope: NamespaceOption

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
