import RaftoralMessages
import RaftoralRouter

/// `raftoral.VariableService` on one node. Writes go through the log wherever they are asked for; reads ask the leader
/// whether this node is up to date, unless the caller takes a stale answer.
struct VariableService {
    let workflows: Workflows

    func register(on router: Router) {
        router.serve(put)
        router.serve(get)
        router.serve(compareAndSwap)
        router.serve(delete)
    }

    func put(_ call: any ServiceCall, _ request: PutRequest) {
        workflows.execute(.variablePut(request), for: call) { result in
            guard case .variable(let revision) = result else { return nil }
            return PutResponse(revision: revision).encoded()
        }
    }

    func get(_ call: any ServiceCall, _ request: GetRequest) {
        guard !request.key.isEmpty else { return call.fail(.invalidArgument, "key is empty") }
        workflows.read(stale: request.stale, for: call) { engine in
            let variable = engine.variables[request.key]
            call.respond(
                GetResponse(found: variable != nil, value: variable?.value ?? [], revision: variable?.revision ?? 0))
        }
    }

    func compareAndSwap(_ call: any ServiceCall, _ request: CompareAndSwapRequest) {
        workflows.execute(.variableCompareAndSwap(request), for: call) { result in
            guard case .swapped(let swapped, let revision) = result else { return nil }
            return CompareAndSwapResponse(swapped: swapped, revision: revision).encoded()
        }
    }

    func delete(_ call: any ServiceCall, _ request: DeleteRequest) {
        workflows.execute(.variableDelete(request), for: call) { result in
            guard case .deleted(let existed) = result else { return nil }
            return DeleteResponse(existed: existed).encoded()
        }
    }
}
