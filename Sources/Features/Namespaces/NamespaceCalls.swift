import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralOperatorMessages
import RaftoralRouter
import RaftoralTemporalMessages
import RaftoralWorkflows

/// The calls that register, describe, change and delete namespaces. The engine has their state.
package struct NamespaceCalls: FeatureCalls {
    let workflows: Workflows

    /// Namespaces on a page of their list, unless the caller asks for another number.
    private static let pageSizeDefault = 100
    /// Namespaces on a page of their list. With the longest descriptions, a page stays below the 4 MiB that clients accept.
    private static let pageSizeMax = 400

    private var node: NodeContext { workflows.node }
    private var coldStores: ColdStores {
        guard let stores = workflows.runs.exported as? ColdStores else {
            invariantBroken("each node has its cold stores")
        }
        return stores
    }
    private var rules: NamespaceRules {
        NamespaceRules(retentionMillisecondsMin: Int64(node.limits.workflow.retentionMillisecondsMin))
    }

    package static func start(in workflows: Workflows, _ router: Router) {
        let calls = Self(workflows: workflows)
        router.serve(calls.describeNamespace)
        router.serve(calls.listNamespaces)
        router.serve(calls.registerNamespace)
        router.serve(calls.updateNamespace)
        workflows.serve(Temporal.DeprecateNamespaceRequest.self) { _ in .updateNamespace(deprecates: true) }
        router.serve { [unowned router] (call, request: Temporal.DeleteNamespaceRequest) in
            calls.deleteNamespace(call, request, isClusterAdmin: router.caller(of: call, has: .admin, in: nil))
        }
        router.serve(QuotaCalls(workflows: workflows).setLimits)
        router.serve(QuotaCalls(workflows: workflows).getUsage)
        workflows.add(UsageWatch(workflows))
    }

    // MARK: - Reading

    /// Workers describe their namespace when they start, which has to work during an election, too.
    private var readsStale: Bool { workflows.group.leader == .none }

    private func id(of namespace: Namespace) -> String { namespace.number == 0 ? node.clusterID : namespace.record.id }

    private func find(name: String, id: String) -> Namespace? {
        let namespaces = workflows.engine.namespaces
        return id.isEmpty ? namespaces[name] : namespaces.all.first { self.id(of: $0) == id }
    }

    /// Nil: the call has failed.
    private func find(name: String, id: String, for call: any ServiceCall) -> Namespace? {
        let found = find(name: name, id: id)
        if found == nil { call.failForUnknownNamespace(id.isEmpty ? name : id) }
        return found
    }

    private func accept(name: String, id: String, _ call: any ServiceCall) -> Bool {
        guard name.isEmpty == id.isEmpty else { return true }
        return call.accept(
            unless: name.isEmpty
                ? "Namespace not set on request." : "the request must have either the name or the id of a namespace")
    }

    func describeNamespace(_ call: any ServiceCall, _ request: Temporal.DescribeNamespaceRequest) {
        guard accept(name: request.namespace, id: request.id, call) else { return }
        // SDKs do not retry `NOT_FOUND`, so it must not come from a state that is behind.
        workflows.read(stale: readsStale && find(name: request.namespace, id: request.id) != nil, for: call) { _ in
            if let namespace = find(name: request.namespace, id: request.id, for: call) {
                call.respond(description(of: namespace))
            }
        }
    }

    func listNamespaces(_ call: any ServiceCall, _ request: Temporal.ListNamespacesRequest) {
        let token = String(decoding: request.nextPageToken, as: UTF8.self)
        guard let first = token.isEmpty ? 0 : Namespace.Number(token) else {
            return call.refusePageToken(of: "namespaces")
        }
        let count = request.pageSize > 0 ? min(Int(request.pageSize), Self.pageSizeMax) : Self.pageSizeDefault
        workflows.read(stale: readsStale, for: call) { engine in
            let rest = engine.namespaces.all.drop { $0.number < first }
            call.respond(
                Temporal.ListNamespacesResponse(
                    namespaces: rest.prefix(count).map(description(of:)),
                    nextPageToken: rest.dropFirst(count).first.map { Array("\($0.number)".utf8) } ?? []))
        }
    }

    /// Capabilities name only what is there: SDKs act on them.
    private func description(of namespace: Namespace) -> Temporal.DescribeNamespaceResponse {
        let (record, rules) = (namespace.record, workflows.engine.rules)
        let limits = namespace.runLimits ?? .standard
        let retention =
            record.retentionMilliseconds == 0 ? NamespaceRules.foreverMilliseconds : record.retentionMilliseconds
        return .init(
            namespaceInfo: .init(
                name: record.name, state: record.isDeprecated ? .deprecated : .registered,
                description: record.description,
                ownerEmail: record.ownerEmail, data: record.data, id: id(of: namespace),
                capabilities: .init(
                    eagerWorkflowStart: true, syncUpdate: true, asyncUpdate: true, workerHeartbeats: true,
                    reportedProblemsSearchAttribute: rules.level >= Version.rulesLevel,
                    workflowPause: rules.level >= Version.rulesLevel,
                    standaloneActivities: rules.hasStandaloneActivities,
                    workerPollCompleteOnShutdown: rules.level >= Version.rulesLevel,
                    // Under a leader that gives no advice, workers would shrink to one poll and stay there.
                    pollerAutoscaling: rules.level >= Version.correctionsLevel,
                    standaloneNexusOperation: rules.hasNexus, workflowUpdateCallbacks: rules.hasNexus,
                    pollerAutoscalingAutoEnroll: rules.level >= Version.correctionsLevel
                        && node.configuration.enrollsWorkersInAutoscaling,
                    standaloneActivityStartDelay: rules.hasStandaloneActivities,
                    standaloneActivityBatchOperations: rules.hasStandaloneActivities,
                    standaloneActivityOperatorCommands: rules.hasStandaloneActivities),
                limits: .init(
                    blobSizeLimitError: limits.payloadByteCount,
                    memoSizeLimitError: limits.cappedPayloadByteCount),
                supportsSchedules: true),
            config: .init(
                workflowExecutionRetentionTtl: Temporal.Duration(milliseconds: retention),
                historyArchivalState: namespace.exportsRuns ? .enabled : .disabled,
                historyArchivalUri: record.coldStorage?.location ?? "", visibilityArchivalState: .disabled),
            replicationConfig: .init(
                activeClusterName: Workflows.clusterName, clusters: [.init(clusterName: Workflows.clusterName)],
                state: .normal))
    }

    // MARK: - Changing

    /// Nil keeps all runs. The test server does that, because a jump of its clock would delete results that a test has yet to read.
    private func retentionMilliseconds(_ asked: Temporal.Duration?) -> Int64? {
        node.configuration.development?.timeSkipping == nil ? NamespaceRules.milliseconds(asked) : nil
    }

    func registerNamespace(_ call: any ServiceCall, _ request: Temporal.RegisterNamespaceRequest) {
        guard call.accept(unless: rules.problem(request)) else { return }
        var record = NamespaceRecord(
            name: request.namespace, id: node.makeRunID(), description: request.description,
            ownerEmail: request.ownerEmail,
            data: request.data,
            retentionMilliseconds: retentionMilliseconds(request.workflowExecutionRetentionPeriod) ?? 0)
        func register(_ cold: ColdStorage?) {
            record.coldBox = cold.map { .coldStorage($0) }
            workflows.execute(.registerNamespace(record: record), in: defaultNamespace, for: call)
        }
        guard request.historyArchivalState == .enabled || !request.historyArchivalUri.isEmpty else {
            return register(nil)
        }
        workflows.read(for: call) { engine in
            // Programs register their namespace at each start, which must not leave a marker each time.
            guard engine.namespaces[record.name] == nil else {
                _ = call.succeeded(.success(.refused(.namespaceExists(record.name))))
                return
            }
            coldStores.prepare(
                request.historyArchivalState, uri: request.historyArchivalUri, for: record, call, register)
        }
    }

    func updateNamespace(_ call: any ServiceCall, _ request: Temporal.UpdateNamespaceRequest) {
        let name = request.namespaceName
        workflows.read(name, for: call) { namespace in
            guard call.accept(unless: rules.problem(request, namespace.record)) else { return }
            let info = request.updateInfo ?? .init()
            var update = ExecutionCommand.UpdateNamespace(
                description: info.description, ownerEmail: info.ownerEmail, data: info.data,
                retentionMilliseconds: request.config?.workflowExecutionRetentionTtl.map {
                    retentionMilliseconds($0) ?? -1
                } ?? 0,
                deprecates: info.state == .deprecated)
            let config = request.config ?? .init()
            coldStores.prepare(config.historyArchivalState, uri: config.historyArchivalUri, for: namespace.record, call)
            { cold in
                update.coldStorage = cold
                workflows.execute(.updateNamespace(update), in: name, for: call) { _ in
                    let now = description(of: workflows.engine.namespaces[name] ?? namespace)
                    return Temporal.UpdateNamespaceResponse(
                        namespaceInfo: now.namespaceInfo, config: now.config, replicationConfig: now.replicationConfig)
                }
            }
        }
    }

    func deleteNamespace(_ call: any ServiceCall, _ request: Temporal.DeleteNamespaceRequest, isClusterAdmin: Bool) {
        guard accept(name: request.namespace, id: request.namespaceID, call) else { return }
        workflows.read(for: call) { _ in
            guard let record = find(name: request.namespace, id: request.namespaceID, for: call)?.record else { return }
            // The admin of a namespace could register it again, without its limits.
            guard record.limits.isEmpty || isClusterAdmin else {
                return call.fail(
                    .permissionDenied,
                    "the namespace '\(record.name)' has quotas or limits: ask an admin of the whole cluster to delete it"
                )
            }
            LastCallbacks.deliver(of: record, workflows, for: call) {
                workflows.execute(.deleteNamespace(id: record.id), in: record.name, for: call) { _ in
                    // Temporal renames a namespace while it deletes its runs.
                    Temporal.DeleteNamespaceResponse(deletedNamespace: "\(record.name)-deleted-\(record.id.suffix(5))")
                }
            }
        }
    }
}
