import RaftoralEngine
import RaftoralTemporalMessages

/// The handler of a workflow's Nexus operation reports its success to any node over HTTP, and then a failure. The first report may
/// overtake the answer to the start.
enum CompletionScenario {
    static let rule = "the first completion over HTTP ends an operation"

    static func write(_ script: Script) {
        let (name, client) = (script.name, script.client)
        let result = "\"\(name)\""
        var token = ""
        func complete(_ state: String, _ body: String, expecting statuses: [Int]) {
            script.wait(
                for: "the answer to the completion '\(state)'",
                look: { report in
                    let fields = ["\(NexusEndpoints.callbackTokenHeader): \(token)", "nexus-operation-state: \(state)"]
                    client.post("/nexus/callback", fields: fields, json: body) { status in
                        if let status {
                            script.require(statuses.contains(status), "'\(state)' gets the status \(status)")
                        }
                        report(status != nil)
                    }
                })
        }
        script.createEndpoint()
        script.call(client.startRequest(name))
        script.serveWorkflows { task in
            guard !task.events.has(.nexusOperationScheduled) else { return [] }
            return [
                .scheduleNexusOperationCommandAttributes(.init(endpoint: name, service: "scenario", operation: "work"))
            ]
        }
        script.serveOperations(on: name, onStart: { token = $0 })
        script.wait(for: "the start of its operation") { !token.isEmpty }
        // A copy of the request whose answer was lost may have ended the operation.
        complete("succeeded", result, expecting: [200, 404])
        complete("failed", "", expecting: [404])
        script.terminate(name)
        script.readHistory(of: name) { events in
            let results = events.compactMap { event -> [UInt8]? in
                guard case .nexusOperationCompletedEventAttributes(let end) = event.attributes else { return nil }
                return (try? Temporal.Payload(decoding: end.result))?.data
            }
            script.require(results == [Array(result.utf8)], "the operation has the results \(results)")
            script.require(events.count(of: .nexusOperationStarted) == 1, "the operation has not started once")
        }
    }
}
