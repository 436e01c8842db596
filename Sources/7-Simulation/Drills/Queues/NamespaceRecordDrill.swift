import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// A namespace is changed, deprecated, deleted and registered again, beside a neighbor that must stay as it is.
struct NamespaceRecordDrill: QueueDrill {
    let client: Exercise

    private typealias Description = Temporal.DescribeNamespaceResponse

    func play() async throws {
        let neighbor = try await register(namespace + "-neighbor")
        let old = try await update(client.send(Temporal.DescribeNamespaceRequest(namespace: namespace)))
        try await expectList([old, neighbor])
        try await changeAttributes()
        try await join(["a"])
        try await client.send(SetLimitRequest(limit: .init(type: "other", count: 1), namespace: namespace))
        let byUpdate = client.pick(true, false)
        try await deprecate(byUpdate: byUpdate)
        let id = old.namespaceInfo?.id ?? ""
        client.spawn {
            try await client.sleep(milliseconds: 100)
            try await client.send(Temporal.DeleteNamespaceRequest(namespaceID: id))
        }
        let end = try await client.call(client.activityPoll("main"), isPoll: true) { $0.code == .notFound }
        try client.require((try? end.get()) == nil, "a poll outlasts its namespace")
        try await expectList([neighbor])
        try await client.expectRefusal(of: startRequest("late"), with: .notFound)
        try await expectList([neighbor, register(namespace)])
        try await client.expectRefusal(of: Temporal.DeleteNamespaceRequest(namespaceID: id), with: .notFound)
        let remains: [Int] = try await [
            client.list("WorkflowId != ''").count, attributes().count,
            client.send(ListLimitsRequest(namespace: namespace)).limits.count,
            client.send(Temporal.ListWorkerDeploymentsRequest(namespace: namespace)).workerDeployments.count,
        ]
        try client.expect("what remains of the deleted namespace", remains, is: [0, 0, 0, 0])
        try await deprecate(byUpdate: !byUpdate)
        try await refuse()
        try await client.send(Temporal.DeleteNamespaceRequest(namespace: namespace + "-neighbor"))
    }

    private func register(_ name: String) async throws -> Description {
        let retention = Temporal.Duration(seconds: client.pick(3_600, 86_400), nanos: 5_000_000)
        try await client.send(
            Temporal.RegisterNamespaceRequest(
                namespace: name, description: "about", ownerEmail: "owner", workflowExecutionRetentionPeriod: retention,
                data: ["team": name]))
        let found = try await client.send(Temporal.DescribeNamespaceRequest(namespace: name))
        let capabilities = Temporal.NamespaceInfo.Capabilities(
            eagerWorkflowStart: true, syncUpdate: true, asyncUpdate: true, workerHeartbeats: true,
            reportedProblemsSearchAttribute: true, workflowPause: true, standaloneActivities: true,
            workerPollCompleteOnShutdown: true, pollerAutoscaling: true, standaloneNexusOperation: true,
            workflowUpdateCallbacks: true, standaloneActivityStartDelay: true, standaloneActivityBatchOperations: true,
            standaloneActivityOperatorCommands: true)
        let info = Temporal.NamespaceInfo(
            name: name, state: .registered, description: "about", ownerEmail: "owner", data: ["team": name],
            id: found.namespaceInfo?.id ?? "", capabilities: capabilities,
            limits: .init(blobSizeLimitError: 2_097_152, memoSizeLimitError: 2_097_152), supportsSchedules: true)
        try client.expect("a new namespace", found.namespaceInfo, is: info)
        try client.expect(
            "its configuration", found.config,
            is: .init(
                workflowExecutionRetentionTtl: retention, historyArchivalState: .disabled,
                visibilityArchivalState: .disabled))
        try client.expect(
            "the namespace of an id", await client.send(Temporal.DescribeNamespaceRequest(id: info.id)), is: found)
        return found
    }

    private func update(_ first: Description) async throws -> Description {
        var model = first
        let fields = ["description", "owner", "data", "retention"]
        for (step, field) in (shuffled(fields) + shuffled(fields)).enumerated() {
            var request = Temporal.UpdateNamespaceRequest(namespace: namespace)
            let text = "\(field) \(step)"
            switch field {
            case "description":
                request.updateInfo = .init(description: text)
                model.namespaceInfo?.description = text
            case "owner":
                request.updateInfo = .init(ownerEmail: text, state: .registered)
                model.namespaceInfo?.ownerEmail = text
            case "data":
                let data = ["team": text, text: "new"]
                request.updateInfo = .init(data: data)
                model.namespaceInfo?.data.merge(data) { $1 }
            default:
                let retention = Temporal.Duration(seconds: step < 4 ? 7_200 : 876_000 * 3_600)
                request.config = .init(workflowExecutionRetentionTtl: retention)
                model.config?.workflowExecutionRetentionTtl = retention
            }
            try client.expect(
                "the answer to a new \(field)", await client.send(request),
                is: .init(
                    namespaceInfo: model.namespaceInfo, config: model.config, replicationConfig: model.replicationConfig
                ))
        }
        return model
    }

    private func attributes() async throws -> [String: Temporal.IndexedValueType] {
        try await client.send(Temporal.ListSearchAttributesRequest(namespace: namespace)).customAttributes
    }

    private func changeAttributes() async throws {
        var model: [String: Temporal.IndexedValueType] = [:]
        let steps: [(added: [String: Temporal.IndexedValueType], removed: [String])] = [
            (["A": .text, "B": .keyword, "C": .int, "D": .double], ["A", "B"]),
            (["A": .bool, "C": .int, "E": .datetime, "F": .keywordList], ["D"]),
        ]
        for (added, removed) in steps {
            try await client.send(Temporal.AddSearchAttributesRequest(searchAttributes: added, namespace: namespace))
            try await client.send(
                Temporal.RemoveSearchAttributesRequest(searchAttributes: removed, namespace: namespace))
            model = model.merging(added) { $1 }.filter { !removed.contains($0.key) }
            try client.expect("the search attributes", await attributes(), is: model)
        }
        try await client.expectRefusals(
            of: Temporal.AddSearchAttributesRequest(namespace: namespace),
            [
                { $0.searchAttributes = ["C": .keyword] }, { $0.searchAttributes = ["G": .unspecified] },
                { $0.searchAttributes = ["WorkflowId": .keyword] },
            ])
        try await client.expectRefusals(
            of: startRequest("mistyped"),
            [{ $0.searchAttributes = .init(indexedFields: ["C": .init(text: "x", type: "Keyword")]) }])
    }

    /// Running workflows continue, with their children and successors.
    private func deprecate(byUpdate: Bool) async throws {
        try await start("run")
        var update = Temporal.UpdateNamespaceRequest(namespace: namespace, updateInfo: .init(state: .deprecated))
        if byUpdate {
            try await client.send(update)
        } else {
            try await client.send(Temporal.DeprecateNamespaceRequest(namespace: namespace))
        }
        try await client.expectRefusals(of: update, [{ $0.updateInfo?.state = .registered }])
        update.updateInfo = .init(description: "later")
        try client.expect("the state", await client.send(update).namespaceInfo?.state, is: .deprecated)
        try await client.expectRefusal(of: startRequest("late"), with: .failedPrecondition)
        try await client.expectRefusal(of: client.activityRequest("late"), with: .failedPrecondition)
        try await client.expectRefusal(
            of: Temporal.SignalWithStartWorkflowExecutionRequest(
                namespace: namespace, workflowID: "late", workflowType: .init(name: "other"),
                taskQueue: .init(name: "main"),
                signalName: "go"), with: .failedPrecondition)
        try await finish(take("run"), [continuation()])
        try await finish(take("run"), [child("child", queue: "child")])
        try await take("child", queue: "child")
    }

    private func refuse() async throws {
        let valid = Temporal.RegisterNamespaceRequest(namespace: "unused", workflowExecutionRetentionPeriod: patience)
        let short = Temporal.Duration(milliseconds: Int64(RetentionExercise.retentionMillisecondsMin - 1))
        try await client.expectRefusals(of: valid, with: .alreadyExists, [{ $0.namespace = namespace }])
        for name in ["a b", "a@b", "a#b", "a\u{1}b", String(repeating: "x", count: 256)] {
            try await client.expectRefusals(of: valid, [{ $0.namespace = name }])
        }
        try await client.expectRefusals(
            of: valid,
            [
                { $0.workflowExecutionRetentionPeriod = nil }, { $0.workflowExecutionRetentionPeriod = short },
                { $0.activeClusterName = "elsewhere" }, { $0.visibilityArchivalState = .enabled },
            ])
        try await client.expectRefusals(
            of: Temporal.UpdateNamespaceRequest(namespace: namespace),
            [
                { $0.config = .init(workflowExecutionRetentionTtl: short) }, { $0.updateInfo = .init(state: .deleted) },
                { $0.updateInfo = .init(data: [namespaceGroupKey: "1"]) },
                { $0.updateInfo = .init(description: String(repeating: "x", count: 8_193)) },
            ])
        try await client.expectRefusal(
            of: Temporal.DeprecateNamespaceRequest(namespace: defaultNamespace), with: .failedPrecondition)
        try await client.expectRefusal(
            of: Temporal.DeleteNamespaceRequest(namespace: defaultNamespace), with: .failedPrecondition)
    }

    private func expectList(_ predicted: [Description]) async throws {
        for size: Int32 in [1, 2] {
            try await client.wait(for: "the listed namespaces", toBe: predicted) {
                let all: [Description] = try await client.pages(of: size, areFull: true) {
                    let page = try await client.send(Temporal.ListNamespacesRequest(pageSize: size, nextPageToken: $0))
                    return (page.namespaces, page.nextPageToken)
                }
                try client.expect("the first namespace", all.first?.namespaceInfo?.name, is: defaultNamespace)
                return all.filter { $0.namespaceInfo?.name.hasPrefix(namespace) == true }
            }
        }
    }
}
