import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralRouter
import RaftoralWorkflows

/// Answers the calls of `Registry` in the groups other than the first.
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
            guard !request.deletedID.isEmpty,
                let doomed = engine.namespaces.all.first(where: { $0.record.id == request.deletedID })?.record
            else { return call.respond(report(.done)) }
            LastCallbacks.deliver(of: doomed, workflows, for: call) {
                workflows.execute(.deleteNamespace(id: doomed.id), in: doomed.name, for: call) { report($0) }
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
