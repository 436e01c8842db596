import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages
import RaftoralTransport

/// Creates, changes, lists and deletes endpoints, while operations wait at them.
struct NexusEndpointDrill {
    let bench: ActivityBench
    private var client: Exercise { bench.client }

    func play() async throws {
        let others = try await client.send(Temporal.ListNexusEndpointsRequest()).endpoints
        var handlers: [DrilledEndpoint] = []
        for _ in 1...5 { handlers.append(try await DrilledEndpoint(bench)) }
        let (handler, first) = (handlers[0], handlers[0].endpoint)
        let moved = try await DrilledOperation(at: handler)
        try await handler.update { $0.name += "-renamed" }
        try await handler.update {
            $0.target = target(client.namespace, "other")
            $0.description = []
        }
        try await moved.begin()
        try await expect(first.name, toName: [])
        try await handlers[1].update { $0.name = first.name }
        try await expect(first.name, toName: [handlers[1].endpoint])
        try await moved.cancel()
        try await moved.answerCancellation(.succeeded)
        try await refuse(handler.endpoint, takenName: first.name)
        try client.expect(
            "the endpoint", await client.send(Temporal.GetNexusEndpointRequest(id: first.id)).endpoint,
            is: handler.endpoint)
        try await expectList(others + handlers.map(\.endpoint))

        let waiting = try await DrilledOperation(at: handler)
        try await handlers.removeFirst().delete()
        try client.expect(
            "the failure without an endpoint", await waiting.expectEnd(.failed).failure?.failureInfo,
            is: .nexusHandlerFailureInfo(.init(type: "NOT_FOUND")))
        try await bench.start("handler", callbacks: [moved.callback])
        try await bench.decide("handler", [.completeWorkflowExecutionCommandAttributes(.init())])
        try await moved.expectEnd(
            .completed, Temporal.Payload(metadata: ["encoding": Array("binary/null".utf8)]).encoded())
        try await client.expectRefusal(of: Temporal.GetNexusEndpointRequest(id: first.id), with: .notFound)
        try await expect(handler.endpoint.name, toName: [])
        try await expectList(others + handlers.map(\.endpoint))
        for handler in handlers { try await handler.delete() }
        try await expectList(others)
    }

    private func target(_ namespace: String, _ queue: String) -> Temporal.EndpointTarget {
        .init(variant: .worker(.init(namespace: namespace, taskQueue: queue)))
    }

    private func expect(_ name: String, toName endpoints: [Temporal.Endpoint]) async throws {
        try client.expect(
            "the list of \(name)", await client.send(Temporal.ListNexusEndpointsRequest(name: name)),
            is: .init(endpoints: endpoints))
    }

    private func expectList(_ endpoints: [Temporal.Endpoint]) async throws {
        try await bench.matchPages("the endpoints", are: endpoints.sorted { $0.id < $1.id }) { size, token in
            let page = try await client.send(Temporal.ListNexusEndpointsRequest(pageSize: size, nextPageToken: token))
            return (page.endpoints, page.nextPageToken)
        }
    }

    private func refuse(_ endpoint: Temporal.Endpoint, takenName: String) async throws {
        let good = endpoint.spec?.target
        var specs: [(Temporal.EndpointSpec, GRPCCode)] = [
            (.init(name: takenName, target: good), .alreadyExists), (.init(name: "free"), .invalidArgument),
            (.init(name: "free", target: target("absent", "queue")), .failedPrecondition),
            (.init(name: "free", target: target(client.namespace, "")), .invalidArgument),
        ]
        for name in ["a", "1a", "a-", "a_b", String(repeating: "a", count: 201)] {
            specs.append((.init(name: name, target: good), .invalidArgument))
        }
        for (spec, code) in specs {
            try await client.expectRefusal(of: Temporal.CreateNexusEndpointRequest(spec: spec), with: code)
            try await client.expectRefusal(
                of: Temporal.UpdateNexusEndpointRequest(id: endpoint.id, version: endpoint.version, spec: spec),
                with: code)
        }
        for version in [endpoint.version - 1, endpoint.version + 1] {
            try await client.expectRefusal(
                of: Temporal.UpdateNexusEndpointRequest(id: endpoint.id, version: version, spec: endpoint.spec),
                with: .failedPrecondition)
            try await client.expectRefusal(
                of: Temporal.DeleteNexusEndpointRequest(id: endpoint.id, version: version), with: .failedPrecondition)
        }
        try await client.expectRefusal(
            of: Temporal.DeleteNamespaceRequest(namespace: client.namespace), with: .failedPrecondition)
    }
}
