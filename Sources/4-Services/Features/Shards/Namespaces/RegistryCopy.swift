import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralRouter
import RaftoralWorkflows

/// Answers the calls of `Registry`. Group 1 gets them only about its shards of spread namespaces.
struct RegistryCopy {
    let workflows: Workflows

    func serve(_ call: any ServiceCall, _ request: SyncRegistryRequest) {
        let report: (ExecutionResult) -> SyncRegistryResponse = { _ in self.report(request) }
        guard request.change.isEmpty else {
            guard let command = try? ExecutionCommand(decoding: request.change), case .changeRegistry = command else {
                return call.fail(.invalidArgument, "the request has no change of the registry")
            }
            return workflows.execute(command, in: "", for: call) { report($0) }
        }
        workflows.read(for: call) { engine in
            guard !engine.awaitsCommit else { return call.failAsMoved() }
            if request.provesEmpty { return GroupClosing(workflows: workflows).proveEmpty(call) }
            guard !request.deletedID.isEmpty,
                let doomed = engine.namespaces.all.first(where: { $0.record.id == request.deletedID })?.record
            else { return call.respond(report(.done)) }
            let delete = {
                workflows.execute(.deleteNamespace(id: doomed.id), in: doomed.name, for: call) { report($0) }
            }
            guard !request.deletesShard else { return delete() }
            guard !doomed.hashRange.isWhole else {
                return LastCallbacks.deliver(of: doomed, workflows, for: call, completion: delete)
            }
            let deliver = { LastCallbacks.deliver(of: doomed, workflows, for: call) { call.respond(report(.done)) } }
            guard !doomed.isDeprecated else { return deliver() }
            // No run with a callback may begin while the shard waits for the others.
            workflows.group.propose(ExecutionCommand.updateNamespace(deprecates: true, id: doomed.id), in: doomed.name)
            {
                // A full disk may refuse this entry, but then it refuses starts, too.
                if workflows.group.diskProblem != nil || call.succeeded($0) != nil { deliver() }
            }
        }
    }

    private func report(_ request: SyncRegistryRequest) -> SyncRegistryResponse {
        let engine = workflows.engine
        var response = SyncRegistryResponse(
            highestNumber: engine.namespaces.highestNumber, planGroupID: engine.split?.plan ?? 0,
            endpointDigest: engine.endpoints.digest)
        for number in request.askedNumbers.prefix(NamespaceCalls.pageSizeMax) {
            guard var record = engine.namespaces[held: number]?.record else { continue }
            (record.queues, record.searchAttributes, record.journal) = ([], [:], nil)
            response.records.append(record.encoded())
        }
        if request.comparesEndpoints, request.endpointDigest != response.endpointDigest {
            response.endpointDigests = engine.endpoints.digests
        }
        return response
    }
}
