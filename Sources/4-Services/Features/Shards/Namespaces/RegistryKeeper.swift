import RaftoralBase
import RaftoralCluster
import RaftoralClusterClient
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralRouter
import RaftoralWorkflows

/// On the leader of group 1: compares the registry with the other groups, and carries the difference. So a new leader finishes the
/// creations and deletions of the old one, and the two sides agree again after either was recovered from an old replica.
///
/// Group 1 gives the names and numbers, because the entries of group 0 are not part of a consistent cut. What the
/// leader finds, and what it does (Tests/Models/registry.pml):
///
/// - a stub that awaits its creation: sends the lowest number first. A group refuses the numbers that it has passed, so
///   a late copy revives nothing.
/// - a stub that awaits its deletion, or that no group claims: follows the committed splits to the namespace's last
///   groups. It removes the stub when all of them lack the namespace, and the outcomes of their last splits are known.
/// - a claim without a stub, after a recovery: asks the group, and restores the stub.
/// - a copy of the endpoints with another digest: sends the differences. They apply only to the copy for which they
///   were made.
struct RegistryKeeper {
    /// Namespaces of one group that the leader of group 1 deletes or checks at the same time.
    private static let checkedNamespaceCountMax = 8

    private enum Work: Hashable {
        case endpoints
        case creation
        case namespace(id: String)
    }

    private let registry: Registry

    init(_ workflows: Workflows) { registry = Registry(workflows: workflows, router: workflows.router) }

    private var group: any Group { registry.workflows.group }
    private var namespaces: Namespaces { registry.workflows.engine.namespaces }

    func compare(by reconciler: ShardReconciler) {
        let serving = registry.otherGroups.filter { group.membership.record(of: $0)?.phase == .serving }
        /// - Parameter body: reports whether the work is done.
        func run(_ work: Work, in id: GroupID, _ body: (@escaping (Bool) -> Void) -> Void) {
            guard id == .firstWorkflows || serving.contains(id) else { return }
            let countMax = work == .creation ? .max : Self.checkedNamespaceCountMax
            reconciler.compare(work, in: .registry(id), countMax: countMax) { end in
                body { end($0 ? .advanced : .open) }
            }
        }
        let (stubs, claimed, places) = (
            namespaces.stubs.all, group.membership.claimedStubs, NamespacePlaces(group.membership)
        )
        for id in serving {
            reconciler.compare(Work.endpoints, revision: registry.workflows.engine.endpoints.digest, in: .registry(id))
            { end in
                registry.copyEndpoints(to: id) { end($0 ? .equal : .open) }
            }
            // A group refuses the numbers that it has passed, so it gets them in order.
            guard let stub = stubs.first(where: { $0.creatingGroups.contains(id) }) else { continue }
            run(.creation, in: id) { create(stub, in: id, $0) }
        }
        // A recovered group 1 may have lost the answer of a group that is gone since.
        for stub in stubs {
            for id in stub.creatingGroups where group.membership.record(of: id)?.phase == .removed {
                run(.creation, in: .firstWorkflows) {
                    propose(.settleStub(NamespaceRecord(number: stub.number, id: stub.id, groupID: id)), $0)
                }
            }
        }
        let claimedIDs = Set(claimed.map(\.id))
        for stub in stubs where stub.number != 0 && stub.stubTask != .creation {
            guard stub.stubTask == .deletion || !claimedIDs.contains(stub.id) else { continue }
            run(.namespace(id: stub.id), in: places.home(of: stub)) { removeIfGone(stub, $0) }
        }
        for claim in claimed where claim.number != 0 && !knows(claim) {
            run(.namespace(id: claim.id), in: claim.groupID) { restore(claim, $0) }
        }
    }

    private func knows(_ claim: NamespaceRecord) -> Bool {
        (namespaces.stubs[number: claim.number] ?? namespaces[held: claim.number]?.record)?.id == claim.id
    }

    private func propose(_ step: ExecutionCommand.ChangeRegistry.Step, _ completion: @escaping (Bool) -> Void) {
        group.propose(ExecutionCommand.changeRegistry(.init(step: step))) { completion((try? $0.get()) == .done) }
    }

    // MARK: - The kinds of work

    /// The first workflow of a new group may call an endpoint at once.
    private func create(
        _ stub: NamespaceRecord, in id: GroupID, _ completion: @escaping (Bool) -> Void
    ) {
        registry.copyEndpoints(to: id) { isEqual in
            guard isEqual else { return completion(false) }
            registry.tell(id, SyncRegistryRequest(.adopt(stub))) { result in
                guard case .success = result else { return completion(false) }
                propose(.settleStub(NamespaceRecord(number: stub.number, id: stub.id, groupID: id)), completion)
            }
        }
    }

    /// The namespace is to be deleted, or no group claims it, as after a recovery that has lost its creation.
    private func removeIfGone(
        _ stub: NamespaceRecord, _ completion: @escaping (Bool) -> Void
    ) {
        NamespaceRemoval(stub, registry).run(deletes: stub.stubTask == .deletion) { result in
            guard case .success = result else { return completion(false) }
            if stub.stubTask != .deletion {
                group.node.log(
                    .warning, "a group has lost a namespace: register it again",
                    ["namespace": "\(stub.name)", "group": "\(NamespacePlaces(group.membership).home(of: stub))"])
            }
            propose(.removeStub(stub), completion)
        }
    }

    /// A group claims a namespace that the registry lacks. Either the map is behind, or a recovery has lost entries.
    private func restore(_ claim: NamespaceRecord, _ completion: @escaping (Bool) -> Void) {
        registry.tell(claim.groupID, SyncRegistryRequest(askedNumbers: [claim.number])) { result in
            guard case .success(let answer) = result, answer.namespaces.contains(where: { $0.id == claim.id }),
                !knows(claim)
            else { return completion(false) }
            if namespaces.standing(of: claim.name) == .unknown, namespaces.standing(of: claim.number) == .unknown {
                return propose(.restoreStub(claim), completion)
            }
            // Only an operator knows which of the two has the workflows that matter.
            group.node.log(
                .warning,
                "a recovery has left two namespaces with one name or number: remove one with 'raftoral namespace delete --id'",
                [
                    "namespace": "\(claim.name)", "id": "\(claim.id)", "group": "\(claim.groupID)",
                    "other":
                        "\(namespaces.registered.first { $0.name.isExactly(claim.name) || $0.number == claim.number }?.id ?? "")",
                ])
            completion(false)
        }
    }
}
