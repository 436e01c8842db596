import RaftoralBase
import RaftoralEngine
import RaftoralTemporalMessages

/// The handler of a workflow's Nexus operation reports its success to any node over HTTP, and then a failure. The first report may
/// overtake the answer to the start.
struct CompletionExercise {
    let client: Exercise

    func play() async throws {
        let (name, result) = (client.name, "\"\(client.name)\"")
        var token = ""
        try await client.createEndpoint(servedBy: client)
        try await client.send(client.startRequest(name))
        client.serveWorkflows { _, task in
            guard !task.events.has(.nexusOperationScheduled) else { return task.completion() }
            return task.completion([
                .scheduleNexusOperationCommandAttributes(.init(endpoint: name, service: "exercise", operation: "work"))
            ])
        }
        client.serveOperations { task in
            guard case .startOperation(let start)? = task.request?.variant else { return }
            token = start.callbackHeader[NexusEndpoints.callbackTokenHeader] ?? ""
            try await client.accept(task, operationToken: name)
        }
        try await client.wait(for: "the start of its operation") { !token.isEmpty }
        // A copy of the request whose answer was lost may have ended the operation.
        try await complete(token, as: "succeeded", body: result, expecting: [200, 404])
        try await complete(token, as: "failed", body: "", expecting: [404])
        try await client.terminate(name)
        let events = try await client.readHistory(of: name)
        let results = events.compactMap { event -> [UInt8]? in
            guard case .nexusOperationCompletedEventAttributes(let end) = event.attributes else { return nil }
            return (try? Temporal.Payload(decoding: end.result))?.data
        }
        try client.expect("the results of the operation", results, is: [Array(result.utf8)])
        try client.expect("the starts of the operation", events.count(of: .nexusOperationStarted), is: 1)
    }

    private func complete(_ token: String, as state: String, body: String, expecting statuses: [Int]) async throws {
        let fields = ["\(NexusEndpoints.callbackTokenHeader): \(token)", "nexus-operation-state: \(state)"]
        try await client.wait(for: "the answer to the completion '\(state)'") {
            guard let node = client.random.pick(client.cluster.addresses) else { return false }
            let status: Int? = await completed {
                HTTPPost.send(
                    to: node, "/nexus/callback", fields: fields, json: body, client.host.environment, completion: $0)
            }
            guard let status, status != 429, status <= 500 else {
                client.disturb()
                return false
            }
            try client.require(statuses.contains(status), "'\(state)' gets the status \(status)")
            return true
        }
    }
}
