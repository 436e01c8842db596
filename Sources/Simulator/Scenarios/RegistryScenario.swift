import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// An operator points a Nexus endpoint to another task queue and deletes it. Then the operator changes a namespace, deprecates it
/// and deletes it.
enum RegistryScenario {
    static let rule = "a change of an endpoint or a namespace holds for all later calls"

    static func write(_ script: Script) {
        changeEndpoint(script)
        changeNamespace(script)
    }

    private static func changeEndpoint(_ script: Script) {
        let (name, other) = (script.name, "\(script.name)-other")
        var id = ""
        script.createEndpoint()
        script.call(Temporal.ListNexusEndpointsRequest(name: name)) { id = $0.endpoints.first?.id ?? "" }
        script.call(
            Temporal.UpdateNexusEndpointRequest(id: id, version: 1, spec: script.endpoint(queue: other)),
            repeated: .failedPrecondition)
        script.expectRefusal(
            of: Temporal.UpdateNexusEndpointRequest(id: id, version: 1, spec: script.endpoint(queue: name)),
            with: .failedPrecondition)
        script.add(script.client.awaitEndpoints)
        script.serveOperations(on: other)
        script.call(script.startOperation(name))
        script.wait(
            for: "the start of an operation at the new target",
            asking: Temporal.DescribeNexusOperationExecutionRequest(namespace: "default", operationID: name)
        ) { $0.info?.operationToken == other }
        script.call(script.terminateOperation(name))
        script.call(Temporal.DeleteNexusEndpointRequest(id: id, version: 2), repeated: .notFound)
        script.expectRefusal(of: Temporal.GetNexusEndpointRequest(id: id), with: .notFound)
    }

    private static func changeNamespace(_ script: Script) {
        let name = script.name
        let retention = Temporal.Duration(seconds: 400 * 86_400)
        func start(_ id: String) -> Temporal.StartWorkflowExecutionRequest {
            var request = script.client.startRequest(id)
            request.namespace = name
            return request
        }
        script.call(
            Temporal.RegisterNamespaceRequest(
                namespace: name, workflowExecutionRetentionPeriod: .init(seconds: 86_400), data: script.client.placement
            ),
            repeated: .alreadyExists)
        script.call(start("early"))
        script.call(
            Temporal.UpdateNamespaceRequest(
                namespace: name, updateInfo: .init(description: "changed"),
                config: .init(workflowExecutionRetentionTtl: retention)))
        script.call(Temporal.UpdateNamespaceRequest(namespace: name, updateInfo: .init(state: .deprecated))) {
            script.require($0.namespaceInfo?.description == "changed", "the namespace has lost its description")
            script.require($0.config?.workflowExecutionRetentionTtl == retention, "the namespace has another retention")
        }
        // A node that knows no leader describes a namespace from its own state, which may be behind.
        script.wait(for: "the changes of the namespace", asking: Temporal.DescribeNamespaceRequest(namespace: name)) {
            $0.namespaceInfo?.state == .deprecated && $0.namespaceInfo?.description == "changed"
                && $0.config?.workflowExecutionRetentionTtl == retention
        }
        script.expectRefusal(of: start("late"), with: .failedPrecondition)
        script.call(
            Temporal.SignalWorkflowExecutionRequest(
                namespace: name, workflowExecution: .init(workflowID: "early"), signalName: "still", requestID: "still")
        )
        script.call(Temporal.DeleteNamespaceRequest(namespace: name), repeated: .notFound)
        script.expectRefusal(
            of: Temporal.DescribeWorkflowExecutionRequest(namespace: name, execution: .init(workflowID: "early")),
            with: .notFound)
    }
}
