import RaftoralBase
import RaftoralEngine
import RaftoralTemporalMessages
import RaftoralTransport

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
                    workerPollCompleteOnShutdown: (group.executions?.rules.level ?? 0) >= Version.rulesLevel),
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
        guard request.id == node.clusterID || check(name, call) else { return }
        call.respond(namespace(named: namespaceAliases.contains(name) ? name : Self.namespace))
    }

    func listNamespaces(_ call: any ServiceCall, _ request: Temporal.ListNamespacesRequest) {
        let names = request.nextPageToken.isEmpty ? [Self.namespace] + namespaceAliases : []
        call.respond(Temporal.ListNamespacesResponse(namespaces: names.map(namespace(named:))))
    }
}

/// `temporal.api.operatorservice.v1.OperatorService`: names and types of search attributes, for those who build filters from them.
/// A run may have others, too.
struct TemporalOperatorService: TemporalOperatorServiceHandler {
    let service: TemporalService

    static let system: [String: Temporal.IndexedValueType] = [
        "WorkflowId": .keyword, "RunId": .keyword, "WorkflowType": .keyword, "TaskQueue": .keyword,
        "ExecutionStatus": .keyword, "StartTime": .datetime, "CloseTime": .datetime, "ExecutionTime": .datetime,
        "HistoryLength": .int, "HistorySizeBytes": .int, "ExecutionDuration": .int,
    ]

    private static let types: [Temporal.IndexedValueType] = [
        .text, .keyword, .int, .double, .bool, .datetime, .keywordList,
    ]

    private static func problem(changing names: [String]) -> String? {
        if names.isEmpty { return "SearchAttributes are not set on request." }
        return names.filter { system[$0] != nil }.min().map { "search attribute \($0) is built in: use another name" }
    }

    func listSearchAttributes(_ call: any ServiceCall, _ request: Temporal.ListSearchAttributesRequest) {
        guard service.check(request.namespace, call) else { return }
        service.read(for: call) { machine in
            call.respond(
                Temporal.ListSearchAttributesResponse(
                    customAttributes: machine.searchAttributes, systemAttributes: Self.system))
        }
    }

    func addSearchAttributes(_ call: any ServiceCall, _ request: Temporal.AddSearchAttributesRequest) {
        guard service.check(request.namespace, call) else { return }
        let untyped = request.searchAttributes.filter { !Self.types.contains($0.value) }.keys.min()
        let problem =
            Self.problem(changing: Array(request.searchAttributes.keys))
            ?? untyped.map { "search attribute \($0) has no known type: give it one, such as Keyword" }
        guard service.accept(unless: problem, call) else { return }
        service.execute(.searchAttributes(.init(added: request.searchAttributes)), for: call) { _ in
            Temporal.AddSearchAttributesResponse()
        }
    }

    func removeSearchAttributes(_ call: any ServiceCall, _ request: Temporal.RemoveSearchAttributesRequest) {
        guard service.check(request.namespace, call) else { return }
        // Earlier releases let users register the names of built-in attributes.
        let unregistered = request.searchAttributes.filter { service.group.executions?.searchAttributes[$0] == nil }
        if unregistered.count == request.searchAttributes.count {
            guard service.accept(unless: Self.problem(changing: unregistered), call) else { return }
        }
        service.execute(.searchAttributes(.init(removed: request.searchAttributes)), for: call) { _ in
            Temporal.RemoveSearchAttributesResponse()
        }
    }
}
