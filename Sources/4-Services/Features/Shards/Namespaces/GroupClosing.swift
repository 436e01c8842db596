import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralRouter
import RaftoralTransport
import RaftoralWorkflows

/// Makes sure that a group is empty and stays so, before group 0 removes it. Only group 1 can give it a namespace.
struct GroupClosing {
    let workflows: Workflows

    /// On the leader of group 1.
    func close(_ call: any ServiceCall, _ request: CloseGroupRequest) {
        let (id, namespaces) = (request.groupID, workflows.engine.namespaces)
        if let stub = namespaces.stubs.all.first(where: { $0.creatingGroups.contains(id) }) {
            return call.fail(
                .failedPrecondition, "group \(id) is about to get the namespace '\(stub.name)': delete that first")
        }
        let command = ExecutionCommand.closeGroup(groupID: id, highestNumber: namespaces.highestNumber)
        Registry(workflows: workflows, router: workflows.router).tell(id, SyncRegistryRequest(provesEmpty: true)) {
            result in
            switch result {
            case .success(let answer):
                workflows.execute(command, in: "", for: call) { _ in
                    CloseGroupResponse(milliseconds: answer.emptyMilliseconds)
                }
            case .failure(let status): call.fail(.failedPrecondition, "group \(id) stays: \(status.message)")
            }
        }
    }

    /// On the leader of the group, after a read barrier.
    func proveEmpty(_ call: any ServiceCall) {
        let (node, index) = (workflows.node, workflows.group.appliedIndex)
        if let name = workflows.engine.namespaces.held.first?.name {
            return call.fail(
                .failedPrecondition,
                "it has the namespace '\(name)'. Delete that first, or move it with 'raftoral group split'")
        }
        let answer = SyncRegistryResponse(emptyMilliseconds: workflows.machine.logMilliseconds)
        let lag = {
            node.configuration.archive == nil || node.archive.index >= index
                ? nil : "its archive is behind: check 'raftoral status', and try again"
        }
        call.hold(while: lag, until: node.clock.now + .seconds(5), node.clock) { call.respond(answer) }
    }
}
