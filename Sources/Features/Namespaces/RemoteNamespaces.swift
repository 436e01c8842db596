import RaftoralBase
import RaftoralCluster
import RaftoralClusterClient
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralRouter
import RaftoralWorkflows

/// Registers and deletes namespaces in a cluster with several groups. One entry of group 1 decides; the call then waits until
/// `RegistryKeeper` has carried it to the namespace's group.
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

    /// Gives `body` the group that the request asks for, or fails the call.
    func findGroup(_ text: String?, for call: any ServiceCall, _ body: @escaping (GroupID) -> Void) {
        guard let text else { return body(.firstWorkflows) }
        guard let number = UInt64(text), number > 0 else {
            return call.fail(
                .invalidArgument, "\(namespaceGroupKey) is the number of a workflow group, not '\(text.prefix(40))'")
        }
        let (id, clock) = (GroupID(number), workflows.node.clock)
        // The group may have been added at another node a moment ago.
        let end = clock.now + .milliseconds(workflows.node.limits.node.surveyMilliseconds)
        hold(
            call,
            while: { membership.workflowGroups.contains(id) || clock.now >= end ? nil : "group \(id) is not known yet" }
        ) {
            guard membership.workflowGroups.contains(id) else {
                return call.fail(
                    .failedPrecondition,
                    "the cluster has no group \(id): 'raftoral group list' shows the groups, 'group add' adds one")
            }
            body(id)
        }
    }

    func register(_ record: NamespaceRecord, in group: GroupID, for call: any ServiceCall) {
        // A recovered group 1 may have forgotten the namespace. A second one of its name would hide it.
        let obstacle: () -> String? = {
            namespaces.standing(of: record.name) == .unknown && isClaimed { $0.name.isExactly(record.name) }
                ? "another group may still have the namespace '\(record.name)': try again when all groups have leaders"
                : nil
        }
        hold(call, while: obstacle) {
            guard group != .firstWorkflows else { return propose(.init(record: record), for: call) }
            // A group that is down must not leave the name taken.
            registry.ask(group, SyncRegistryRequest()) { result in
                switch result {
                case .success(let answer):
                    propose(.init(record: record, groupID: group, highestKnown: answer.highestNumber), for: call)
                case .failure(let status):
                    call.fail(
                        .unavailable, "group \(group) does not answer, so nothing is registered: \(status.message)")
                }
            }
        }
    }

    private func propose(_ asked: ExecutionCommand.RegisterNamespace, for call: any ServiceCall) {
        var command = asked
        command.highestKnown = membership.claimedStubs.reduce(asked.highestKnown) { max($0, $1.number) }
        let (name, id) = (asked.record.name, asked.record.id)
        workflows.group.propose(ExecutionCommand.registerNamespace(command), by: call.principal) { result in
            guard call.succeeded(result) != nil else { return }
            let obstacle: () -> String? = {
                guard let stub = namespaces.stubs[name], stub.id == id,
                    stub.stubTask == .creation || !isClaimed(where: { $0.id == id })
                else { return nil }
                return
                    "the namespace '\(name)' is registered, and can be used as soon as groups 0 and \(stub.groupID) have leaders"
            }
            hold(call, while: obstacle) { call.respond([]) }
        }
    }

    /// `completion` does not run if the call fails.
    func delete(_ stub: NamespaceRecord, for call: any ServiceCall, completion: @escaping () -> Void) {
        let home = NamespaceHomes(membership).group(of: stub)
        guard namespaces.stubs[number: stub.number]?.id == stub.id else {
            // After a recovery, the registry has given its name or its number to another namespace.
            return registry.tell(home, SyncRegistryRequest(deletedID: stub.id, askedNumbers: [stub.number])) { result in
                switch result {
                case .success(let answer):
                    if answer.namespaces.contains(where: { $0.id == stub.id }) {
                        call.failAsMoved()
                    } else {
                        completion()
                    }
                case .failure(let status): call.fail(status)
                }
            }
        }
        workflows.group.propose(ExecutionCommand.changeRegistry(.init(step: .doomStub(stub))), by: call.principal) {
            result in
            guard call.succeeded(result) != nil else { return }
            let wait = "the namespace '\(stub.name)' is marked for deletion, which group \(home) has not finished yet"
            hold(call, while: { namespaces.stubs[number: stub.number] == nil ? nil : wait }, then: completion)
        }
    }
}
