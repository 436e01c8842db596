import RaftoralBase
import RaftoralCluster
import RaftoralClusterViews
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralRouter
import RaftoralWorkflows

/// Registers and deletes namespaces in a cluster with several groups. One entry of group 1 decides; the call then waits until
/// `RegistryKeeper` has carried it to the namespace's groups.
struct RemoteNamespaces {
    let registry: Registry

    private var workflows: Workflows { registry.workflows }
    private var namespaces: Namespaces { workflows.engine.namespaces }
    private var membership: MembershipState { workflows.group.membership }

    private func hold(_ call: any ServiceCall, while obstacle: @escaping () -> String?, then body: @escaping () -> Void)
    {
        let clock = workflows.node.clock
        call.hold(while: obstacle, until: clock.now + registry.patience, clock, then: body)
    }

    private func isClaimed(where test: (NamespacePlace) -> Bool) -> Bool {
        membership.claims.contains { $0.groupID != .firstWorkflows && $0.namespaces.contains(where: test) }
    }

    /// Gives `body` the groups that the request asks for, or fails the call.
    func findGroups(_ text: String?, for call: any ServiceCall, _ body: @escaping ([GroupID]) -> Void) {
        guard let text else { return body([.firstWorkflows]) }
        guard let ids = [GroupID](placement: text) else {
            return call.fail(
                .invalidArgument,
                "\(namespaceGroupKey) is the number of a workflow group, or up to \(HashRange.shardCountMax) different ones "
                    + "with commas between them, not '\(text.prefix(40))'")
        }
        let unknown = { ids.first { !membership.workflowGroups.contains($0) } }
        guard unknown() != nil else { return body(ids) }
        // The group may have been added at another node a moment ago.
        registry.router?.catchUpWithGroups(call) {
            guard let id = unknown() else { return body(ids) }
            call.fail(
                .failedPrecondition,
                "the cluster has no group \(id): 'raftoral group list' shows the groups, 'group add' adds one")
        }
    }

    func register(_ record: NamespaceRecord, in groups: [GroupID], for call: any ServiceCall) {
        // A recovered group 1 may have forgotten the namespace. A second one of its name would hide it.
        let obstacle: () -> String? = {
            namespaces.standing(of: record.name) == .unknown && isClaimed { $0.name.isExactly(record.name) }
                ? "another group may still have the namespace '\(record.name)': try again when all groups have leaders"
                : nil
        }
        hold(call, while: obstacle) {
            let others = groups.filter { $0 != .firstWorkflows }
            guard let other = others.first else { return propose(.init(record: record), for: call) }
            // A group that is down must not leave the name taken.
            registry.gather(from: others, by: { registry.ask($0, SyncRegistryRequest(), completion: $1) }) { result in
                switch result {
                case .success(let answers):
                    var command = ExecutionCommand.RegisterNamespace(
                        record: record, highestKnown: answers.map(\.highestNumber).max() ?? 0)
                    if groups.count > 1 { command.shardGroupIDs = groups } else { command.groupID = other }
                    propose(command, for: call)
                case .failure(let status): call.fail(.unavailable, "nothing is registered, because \(status.message)")
                }
            }
        }
    }

    /// A group that lacks its shard, or whose shard is not in the map yet.
    private func missingGroup(of stub: NamespaceRecord) -> GroupID? {
        stub.creatingGroups.first
            ?? stub.firstShards.first { shard in
                shard.group != .firstWorkflows
                    && !isClaimed { $0.id == stub.id && $0.hashRange.first == shard.range.first }
            }?.group
    }

    private func propose(_ asked: ExecutionCommand.RegisterNamespace, for call: any ServiceCall) {
        var command = asked
        command.highestKnown = membership.claimedStubs.reduce(asked.highestKnown) { max($0, $1.number) }
        let (name, id) = (asked.record.name, asked.record.id)
        workflows.group.propose(ExecutionCommand.registerNamespace(command), by: call.principal) { result in
            guard call.succeeded(result) != nil else { return }
            let obstacle: () -> String? = {
                guard let stub = namespaces.stubs[name], stub.id == id,
                    let group = missingGroup(of: stub)
                else { return nil }
                return
                    "the namespace '\(name)' is registered, and can be used as soon as groups 0 and \(group) have leaders"
            }
            hold(call, while: obstacle) { call.respond([]) }
        }
    }

    /// `completion` does not run if the call fails.
    func delete(_ stub: NamespaceRecord, for call: any ServiceCall, completion: @escaping () -> Void) {
        let groups = NamespacePlaces(membership).groups(of: stub).map { "\($0)" }.joined(separator: " or ")
        guard namespaces.stubs[number: stub.number]?.id == stub.id else {
            // After a recovery, the registry has given its name or its number to another namespace.
            return NamespaceRemoval(stub, registry).run(deletes: true) { result in
                switch result {
                case .success: completion()
                case .failure(let status): call.fail(status)
                }
            }
        }
        workflows.group.propose(ExecutionCommand.changeRegistry(.init(step: .doomStub(stub))), by: call.principal) {
            result in
            guard call.succeeded(result) != nil else { return }
            let wait = "the namespace '\(stub.name)' is marked for deletion, which group \(groups) has not finished yet"
            hold(call, while: { namespaces.stubs[number: stub.number] == nil ? nil : wait }, then: completion)
        }
    }
}
