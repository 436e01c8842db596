import RaftoralBase
import RaftoralEngine
import RaftoralRouter
import RaftoralTemporalMessages

// What the server says of itself. Capabilities name only what is there: SDKs act on them.
extension TemporalService {
    /// Of the public API that is served, for clients that compare versions.
    private static let serverVersion = "1.32.0"
    private static let clusterName = "raftoral"

    func getSystemInfo(_ call: any ServiceCall, _ request: Temporal.GetSystemInfoRequest) {
        call.respond(
            Temporal.GetSystemInfoResponse(
                serverVersion: Self.serverVersion,
                capabilities: Temporal.GetSystemInfoResponse.Capabilities(
                    signalAndQueryHeader: true, internalErrorDifferentiation: true,
                    activityFailureIncludeHeartbeat: true,
                    encodedFailureAttributes: true, upsertMemo: true, eagerWorkflowStart: true, sdkMetadata: true,
                    countGroupByExecutionStatus: true)))
    }

    func getClusterInfo(_ call: any ServiceCall, _ request: Temporal.GetClusterInfoRequest) {
        call.respond(
            Temporal.GetClusterInfoResponse(
                supportedClients: [
                    "temporal-go": "<2.0.0", "temporal-java": "<2.0.0", "temporal-php": "<2.0.0",
                    "temporal-server": "<2.0.0",
                    "temporal-typescript": "<2.0.0", "temporal-cli": "<2.0.0", "temporal-ui": "<3.0.0",
                ],
                serverVersion: Self.serverVersion, clusterID: node.clusterID, clusterName: Self.clusterName,
                historyShardCount: 1, persistenceStore: "raftoral", visibilityStore: "raftoral"))
    }

    // MARK: - The one namespace

    private func namespace(named name: String) -> Temporal.DescribeNamespaceResponse {
        Temporal.DescribeNamespaceResponse(
            namespaceInfo: Temporal.NamespaceInfo(
                name: name, state: .registered, description: "All workflows of this cluster.",
                id: node.clusterID,
                capabilities: Temporal.NamespaceInfo.Capabilities(
                    eagerWorkflowStart: true, syncUpdate: true, asyncUpdate: true, workerHeartbeats: true,
                    workerPollCompleteOnShutdown: engine.rules.level >= Version.rulesLevel),
                limits: .init(
                    blobSizeLimitError: Int64(Validation.payloadByteCountMax),
                    memoSizeLimitError: Int64(Validation.payloadByteCountMax))),
            config: Temporal.NamespaceConfig(
                workflowExecutionRetentionTtl: Temporal.Duration(), historyArchivalState: .disabled,
                visibilityArchivalState: .disabled),
            replicationConfig: Temporal.NamespaceReplicationConfig(
                activeClusterName: Self.clusterName,
                clusters: [Temporal.ClusterReplicationConfig(clusterName: Self.clusterName)]))
    }

    func describeNamespace(_ call: any ServiceCall, _ request: Temporal.DescribeNamespaceRequest) {
        guard request.namespace.isEmpty != request.id.isEmpty else {
            return call.fail(.invalidArgument, "the request must have either the name or the id of a namespace")
        }
        let name = request.id.isEmpty ? request.namespace : request.id
        guard request.id == node.clusterID || name == Workflows.namespace || namespaceAliases.contains(name) else {
            return call.failForUnknownNamespace(name)
        }
        call.respond(namespace(named: namespaceAliases.contains(name) ? name : Workflows.namespace))
    }

    func listNamespaces(_ call: any ServiceCall, _ request: Temporal.ListNamespacesRequest) {
        let names = request.nextPageToken.isEmpty ? [Workflows.namespace] + namespaceAliases : []
        call.respond(Temporal.ListNamespacesResponse(namespaces: names.map(namespace(named:))))
    }
}

extension TemporalService {
    /// Further names of the one namespace.
    var namespaceAliases: [String] { node.configuration.development?.namespaces ?? [] }

    /// Applying knows no aliases. A command without a namespace means that of its workflow.
    func clearNamespaceAliases(in commands: inout [Temporal.Command]) {
        let aliases = namespaceAliases
        guard !aliases.isEmpty else { return }
        for index in commands.indices {
            switch commands[index].attributes {
            case .startChildWorkflowExecutionCommandAttributes(var child)? where aliases.contains(child.namespace):
                child.namespace = ""
                commands[index].attributes = .startChildWorkflowExecutionCommandAttributes(child)
            case .signalExternalWorkflowExecutionCommandAttributes(var signal)? where aliases.contains(signal.namespace):
                signal.namespace = ""
                commands[index].attributes = .signalExternalWorkflowExecutionCommandAttributes(signal)
            case .requestCancelExternalWorkflowExecutionCommandAttributes(var cancel)?
            where aliases.contains(cancel.namespace):
                cancel.namespace = ""
                commands[index].attributes = .requestCancelExternalWorkflowExecutionCommandAttributes(cancel)
            default: continue
            }
        }
    }
}
