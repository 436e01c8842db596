import RaftoralBase
import RaftoralCluster
import RaftoralClusterViews
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralRouter
import RaftoralTemporalMessages
import RaftoralWorkflows

/// The calls that register, describe, change and delete namespaces. The engine has their state.
package struct NamespaceCalls: FeatureCalls {
    let registry: Registry

    /// Namespaces on a page of their list, unless the caller asks for another number.
    private static let pageSizeDefault = 100
    /// Namespaces on a page of their list. With the longest descriptions, a page stays below the 4 MiB that clients accept.
    static let pageSizeMax = 400

    private var workflows: Workflows { registry.workflows }
    private var remote: RemoteNamespaces { RemoteNamespaces(registry: registry) }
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
        let calls = Self(registry: Registry(workflows: workflows, router: router))
        router.serve(calls.describeNamespace)
        router.serve(calls.listNamespaces)
        router.serve(calls.registerNamespace(_:_:))
        router.serve(calls.updateNamespace)
        router.serve { (call, request: Temporal.DeprecateNamespaceRequest) in
            workflows.changeSettings(.updateNamespace(deprecates: true), in: request.namespaceName, for: call)
        }
        router.serve { [unowned router] (call, request: Temporal.DeleteNamespaceRequest) in
            calls.deleteNamespace(call, request, isClusterAdmin: router.caller(of: call, has: .admin, in: nil))
        }
        router.serve(QuotaCalls(workflows: workflows).setLimits)
        router.serve(QuotaCalls(workflows: workflows).getUsage)
        router.serve(QuotaCalls(workflows: workflows).getWorkerLimits)
        workflows.add(UsageWatch(workflows))
    }

    // MARK: - Reading

    /// Workers describe their namespace when they start, which has to work during an election, too.
    private var readsStale: Bool { workflows.group.leader == .none }

    private func id(of record: NamespaceRecord) -> String { record.number == 0 ? node.clusterID : record.id }

    private func find(name: String, id: String) -> NamespaceRecord? {
        let namespaces = workflows.engine.namespaces
        guard !id.isEmpty else { return namespaces[name]?.record ?? namespaces.stubs[name] }
        return (namespaces.registered + workflows.group.membership.claimedStubs).first { self.id(of: $0) == id }
    }

    /// Returns the record of a namespace that this group owns, or a stub. Nil: the call has failed.
    private func find(name: String, id: String, for call: any ServiceCall) -> NamespaceRecord? {
        let (namespaces, found) = (workflows.engine.namespaces, find(name: name, id: id))
        if let found, found.isStub || namespaces[number: found.number] != nil { return found }
        if found != nil || id.isEmpty && namespaces.standing(of: name) == .frozen {
            call.failAsMoved()
        } else {
            call.failForUnknownNamespace(id.isEmpty ? name : id)
        }
        return nil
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
            guard let record = find(name: request.namespace, id: request.id, for: call) else { return }
            // The router follows a name to its group, but not an id.
            guard !record.isStub || request.namespace.isEmpty else { return call.failAsMoved() }
            resolve(record, for: call) { call.respond(description(of: $0)) }
        }
    }

    /// Replaces a stub with the record that its group has.
    private func resolve(
        _ record: NamespaceRecord, for call: any ServiceCall, _ body: @escaping (NamespaceRecord) -> Void
    ) {
        guard record.isStub else { return body(record) }
        registry.records(of: [record]) { found in
            if let whole = found[record.number] { return body(whole) }
            call.fail(.unavailable, "the group of the namespace '\(record.name)' does not report it: try again")
        }
    }

    func listNamespaces(_ call: any ServiceCall, _ request: Temporal.ListNamespacesRequest) {
        let token = String(decoding: request.nextPageToken, as: UTF8.self)
        guard let first = token.isEmpty ? 0 : Namespace.Number(token) else {
            return call.refusePageToken(of: "namespaces")
        }
        let count = request.pageSize > 0 ? min(Int(request.pageSize), Self.pageSizeMax) : Self.pageSizeDefault
        workflows.read(stale: readsStale, for: call) { engine in
            let rest = engine.namespaces.registered.drop { $0.number < first }
            let page = Array(rest.prefix(count))
            let next = rest.dropFirst(count).first.map { Array("\($0.number)".utf8) } ?? []
            registry.records(of: page.filter(\.isStub)) { found in
                call.respond(
                    Temporal.ListNamespacesResponse(
                        namespaces: page.map { description(of: found[$0.number] ?? $0) }, nextPageToken: next))
            }
        }
    }

    /// Capabilities name only what is there: SDKs act on them.
    private func description(of record: NamespaceRecord) -> Temporal.DescribeNamespaceResponse {
        // A group that is down must not fail the list for all.
        guard !record.isStub || record.stubTask == .creation else {
            let note = record.stubTask == .deletion ? "(it is being deleted)" : "(its group does not answer)"
            return .init(
                namespaceInfo: .init(name: record.name, state: .registered, description: note, id: id(of: record)),
                config: .init())
        }
        let limits = RunLimits(of: record)
        let retention =
            record.retentionMilliseconds == 0 ? NamespaceRules.foreverMilliseconds : record.retentionMilliseconds
        return .init(
            namespaceInfo: .init(
                name: record.name, state: record.isDeprecated ? .deprecated : .registered,
                description: record.description,
                ownerEmail: record.ownerEmail, data: record.data, id: id(of: record),
                capabilities: .init(
                    eagerWorkflowStart: true, syncUpdate: true, asyncUpdate: true, workerHeartbeats: true,
                    reportedProblemsSearchAttribute: true, workflowPause: true, standaloneActivities: true,
                    workerPollCompleteOnShutdown: true, pollerAutoscaling: true, standaloneNexusOperation: true,
                    workflowUpdateCallbacks: true,
                    pollerAutoscalingAutoEnroll: node.configuration.enrollsWorkersInAutoscaling,
                    standaloneActivityStartDelay: true, standaloneActivityBatchOperations: true,
                    standaloneActivityOperatorCommands: true),
                limits: .init(
                    blobSizeLimitError: limits.payloadByteCount,
                    memoSizeLimitError: limits.cappedPayloadByteCount),
                supportsSchedules: true),
            config: .init(
                workflowExecutionRetentionTtl: Temporal.Duration(milliseconds: retention),
                historyArchivalState: record.coldStorage?.isOn == true ? .enabled : .disabled,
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
        remote.findGroups(request.data[namespaceGroupKey], for: call) { registerNamespace(request, in: $0, for: call) }
    }

    private func registerNamespace(
        _ request: Temporal.RegisterNamespaceRequest, in groups: [GroupID], for call: any ServiceCall
    ) {
        var record = NamespaceRecord(
            name: request.namespace, id: node.makeRunID(), description: request.description,
            ownerEmail: request.ownerEmail,
            data: request.data,
            retentionMilliseconds: retentionMilliseconds(request.workflowExecutionRetentionPeriod) ?? 0)
        record.data[namespaceGroupKey] = nil
        let hasSeveralGroups = workflows.group.membership.hasSeveralGroups
        func register(_ cold: ColdStorage?) {
            record.coldBox = cold.map { .coldStorage($0) }
            guard !hasSeveralGroups else { return remote.register(record, in: groups, for: call) }
            workflows.execute(.registerNamespace(record: record), in: defaultNamespace, for: call)
        }
        let hasColdStorage = request.historyArchivalState == .enabled || !request.historyArchivalUri.isEmpty
        guard hasColdStorage || hasSeveralGroups else { return register(nil) }
        workflows.read(for: call) { engine in
            // Programs register their namespace at each start, which must not leave a marker each time.
            guard engine.namespaces.standing(of: record.name) == .unknown else {
                _ = call.succeeded(.success(.refused(.namespaceExists(record.name))))
                return
            }
            guard hasColdStorage else { return register(nil) }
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
                workflows.changeSettings(.updateNamespace(update), in: name, for: call) { _ in
                    let now = description(of: (workflows.engine.namespaces[name] ?? namespace).record)
                    return Temporal.UpdateNamespaceResponse(
                        namespaceInfo: now.namespaceInfo, config: now.config, replicationConfig: now.replicationConfig)
                }
            }
        }
    }

    func deleteNamespace(_ call: any ServiceCall, _ request: Temporal.DeleteNamespaceRequest, isClusterAdmin: Bool) {
        guard accept(name: request.namespace, id: request.namespaceID, call) else { return }
        workflows.read(for: call) { _ in
            guard let found = find(name: request.namespace, id: request.namespaceID, for: call) else { return }
            // The stub stands for all shards, of which this group may have one.
            let record = found.isStub ? found : workflows.engine.namespaces.stubs[number: found.number] ?? found
            guard !isClusterAdmin, record.stubTask != .deletion else { return delete(record, for: call) }
            resolve(record, for: call) { whole in
                // The admin of a namespace could register it again, without its limits.
                guard !whole.limits.isEmpty else { return delete(record, for: call) }
                call.fail(
                    .permissionDenied,
                    "the namespace '\(record.name)' has quotas or limits: ask an admin of the whole cluster to delete it"
                )
            }
        }
    }

    private func delete(_ record: NamespaceRecord, for call: any ServiceCall) {
        // Temporal renames a namespace while it deletes its runs.
        let response = Temporal.DeleteNamespaceResponse(
            deletedNamespace: "\(record.name)-deleted-\(record.id.suffix(5))")
        guard !record.isStub else { return remote.delete(record, for: call) { call.respond(response) } }
        LastCallbacks.deliver(of: record, workflows, for: call) {
            workflows.execute(.deleteNamespace(id: record.id), in: record.name, for: call) { _ in response }
        }
    }
}
