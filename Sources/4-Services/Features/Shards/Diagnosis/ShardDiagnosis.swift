import RaftoralWorkflows
import RaftoralBase
import RaftoralMessages
import RaftoralProtobuf
import RaftoralRouter
import RaftoralTransport

// The runs of a shard that does not answer count as unknown.

extension GetFailuresRequest: SpreadRequest {
    func spread(_ call: any ServiceCall, _: Router, _ workflows: Workflows) {
        workflows.ask(self, for: call) { parts in
            call.respond(GetFailuresResponse(failures: parts.flatMap(\.failures).arranged(as: runIDs, \.runID)))
        }
    }
}

extension GetWaitsRequest: SpreadRequest {
    func spread(_ call: any ServiceCall, _: Router, _ workflows: Workflows) {
        workflows.ask(self, for: call) { parts in
            var response = GetWaitsResponse(
                waits: parts.flatMap(\.waits).arranged(as: runIDs, \.runID),
                nowMilliseconds: parts.map(\.nowMilliseconds).max() ?? 0)
            let parents = response.waits.filter { !$0.runUUID.isEmpty && $0.stuckChildren.isEmpty }.map {
                RunWait(workflowID: $0.workflowID, runUUID: $0.runUUID)
            }
            guard !parents.isEmpty else { return call.respond(response) }
            workflows.ask(GetStuckChildrenRequest(namespace: namespace, parents: parents), for: call) { parts in
                let found = Dictionary(parts.flatMap(\.waits).map { ($0.runUUID, $0.stuckChildren) }) { first, _ in
                    first
                }
                for (place, wait) in response.waits.enumerated() {
                    response.waits[place].stuckChildren = found[wait.runUUID] ?? wait.stuckChildren
                }
                call.respond(response)
            }
        }
    }
}

extension Workflows {
    fileprivate func ask<Request: MethodRequest>(
        _ request: Request, for call: any ServiceCall, _ body: @escaping ([Request.Answer]) -> Void
    ) {
        router?.surveyShards(of: request.namespaceName, for: call, timeout: surveyTimeout) { _ in
            request
        } completion: { shards in
            let parts = shards.compactMap { try? $0.answer.get() }
            if !parts.isEmpty || call.accept(shards[0].answer, in: request.namespaceName) != nil { body(parts) }
        }
    }
}

extension Array {
    fileprivate func arranged(as ids: [String], _ id: (Element) -> String) -> Self {
        let found = Dictionary(map { (id($0), $0) }) { first, _ in first }
        return ids.compactMap { found[$0] }
    }
}
