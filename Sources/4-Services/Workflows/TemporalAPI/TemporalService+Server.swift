import RaftoralBase
import RaftoralOperatorMessages
import RaftoralRouter
import RaftoralTemporalMessages

// What the server says of itself. Capabilities name only what is there: SDKs act on them.
extension TemporalService {
    /// Of the public API that is served, for clients that compare versions.
    private static let serverVersion = "1.32.0"

    func getSystemInfo(_ call: any ServiceCall, _ request: Temporal.GetSystemInfoRequest) {
        call.respond(
            Temporal.GetSystemInfoResponse(
                serverVersion: Self.serverVersion,
                capabilities: Temporal.GetSystemInfoResponse.Capabilities(
                    signalAndQueryHeader: true, internalErrorDifferentiation: true,
                    activityFailureIncludeHeartbeat: true, supportsSchedules: true,
                    encodedFailureAttributes: true, upsertMemo: true, eagerWorkflowStart: true, sdkMetadata: true,
                    countGroupByExecutionStatus: true, nexus: true)))
    }

    func getClusterInfo(_ call: any ServiceCall, _ request: Temporal.GetClusterInfoRequest) {
        call.respond(
            Temporal.GetClusterInfoResponse(
                supportedClients: [
                    "temporal-go": "<2.0.0", "temporal-java": "<2.0.0", "temporal-php": "<2.0.0",
                    "temporal-server": "<2.0.0",
                    "temporal-typescript": "<2.0.0", "temporal-cli": "<2.0.0", "temporal-ui": "<3.0.0",
                ],
                serverVersion: Self.serverVersion, clusterID: node.clusterID, clusterName: Workflows.clusterName,
                historyShardCount: 1, persistenceStore: "raftoral", visibilityStore: "raftoral"))
    }

    /// Nothing is replicated to other clusters, so this is the only one.
    func listClusters(_ call: any ServiceCall, _ request: Temporal.ListClustersRequest) {
        let own = Temporal.ClusterMetadata(
            clusterName: Workflows.clusterName, clusterID: node.clusterID, address: "\(node.address)",
            historyShardCount: 1, isConnectionEnabled: true)
        call.respond(Temporal.ListClustersResponse(clusters: [own]))
    }
}

extension Workflows {
    /// What Temporal's API calls the cluster. It is the default of Temporal's server, which scripts name when they create namespaces.
    package static let clusterName = "active"
}
