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
final class RegistryKeeper: GroupService {
    /// Namespaces of one group that the leader of group 1 deletes or checks at the same time.
    private static let checkedNamespaceCountMax = 8
    private static let scanIntervalMilliseconds: UInt64 = 1_000
    /// Only a recovery or a delayed entry makes an equal copy of the endpoints differ.
    private static let comparisonIntervalMilliseconds: UInt64 = 5_000

    private enum Work: Hashable {
        case endpoints
        case creation
        case namespace(id: String)
    }

    /// What the leader knows of one group.
    private final class Peer {
        var running: Set<Work> = []
        /// This work has not brought agreement, and waits for the next regular scan.
        var resting: Set<Work> = []
        var equalCopy: (digest: UInt64, until: Nanoseconds)?
    }

    private weak var workflows: Workflows?
    private weak var router: Router?
    private let group: any Group
    private var peers: [GroupID: Peer] = [.firstWorkflows: Peer()]
    private var scanAt: Nanoseconds = 0
    private var revision = 0

    init(_ workflows: Workflows, _ router: Router) {
        (self.workflows, self.router, group) = (workflows, router, workflows.group)
    }

    func tick() {
        guard group.isLeader, group.membership.hasSeveralGroups, let engine = workflows?.engine else { return }
        let now = group.node.clock.now
        guard now >= scanAt || revision != engine.namespaces.stubs.revision else { return }
        if now >= scanAt {
            scanAt = now + .milliseconds(Self.scanIntervalMilliseconds)
            for peer in peers.values { peer.resting = [] }
        }
        scan()
    }

    private func scan() {
        guard group.isLeader, group.servesOwnGroup, group.node.phase != .stopped, let workflows else { return }
        let (registry, namespaces) = (Registry(workflows: workflows, router: router), workflows.engine.namespaces)
        revision = namespaces.stubs.revision
        let (stubs, claimed, places) = (
            namespaces.stubs.all, group.membership.claimedStubs, NamespacePlaces(group.membership)
        )
        for id in registry.otherGroups where group.membership.record(of: id)?.phase == .serving {
            let peer = peers[id] ?? Peer()
            peers[id] = peer
            compareEndpoints(of: id, peer, registry)
            // A group refuses the numbers that it has passed, so it gets them in order.
            guard let stub = stubs.first(where: { $0.creatingGroups.contains(id) }) else { continue }
            run(.creation, in: id) { create(stub, in: id, registry, $0) }
        }
        let claimedIDs = Set(claimed.map(\.id))
        for stub in stubs where stub.number != 0 && stub.stubTask != .creation {
            guard stub.stubTask == .deletion || !claimedIDs.contains(stub.id) else { continue }
            run(.namespace(id: stub.id), in: places.home(of: stub)) { removeIfGone(stub, registry, $0) }
        }
        for claim in claimed where claim.number != 0 && !knows(claim) {
            run(.namespace(id: claim.id), in: claim.groupID) { restore(claim, registry, $0) }
        }
    }

    private func knows(_ claim: NamespaceRecord) -> Bool {
        guard let namespaces = workflows?.engine.namespaces else { return true }
        return (namespaces.stubs[number: claim.number] ?? namespaces[held: claim.number]?.record)?.id == claim.id
    }

    /// - Parameter body: reports whether the work is done.
    private func run(_ work: Work, in id: GroupID, _ body: (@escaping (Bool) -> Void) -> Void) {
        guard let peer = peers[id], !peer.resting.contains(work) else { return }
        if case .namespace = work, peer.running.count >= Self.checkedNamespaceCountMax { return }
        guard peer.running.insert(work).inserted else { return }
        body { isDone in
            peer.running.remove(work)
            if !isDone { peer.resting.insert(work) }
        }
    }

    private func propose(_ step: ExecutionCommand.ChangeRegistry.Step, _ completion: @escaping (Bool) -> Void) {
        group.propose(ExecutionCommand.changeRegistry(.init(step: step))) { completion((try? $0.get()) == .done) }
    }

    // MARK: - The kinds of work

    private func compareEndpoints(of id: GroupID, _ peer: Peer, _ registry: Registry) {
        let (digest, clock) = (registry.workflows.engine.endpoints.digest, group.node.clock)
        if let equal = peer.equalCopy, equal.digest == digest, clock.now < equal.until { return }
        run(.endpoints, in: id) { completion in
            registry.copyEndpoints(to: id) { isEqual in
                peer.equalCopy =
                    isEqual ? (digest, clock.now + .milliseconds(Self.comparisonIntervalMilliseconds)) : nil
                completion(isEqual)
            }
        }
    }

    /// The first workflow of a new group may call an endpoint at once.
    private func create(
        _ stub: NamespaceRecord, in id: GroupID, _ registry: Registry, _ completion: @escaping (Bool) -> Void
    ) {
        registry.copyEndpoints(to: id) { [self] isEqual in
            guard isEqual else { return completion(false) }
            registry.tell(id, SyncRegistryRequest(.adopt(stub))) { [self] result in
                guard case .success = result else { return completion(false) }
                propose(.settleStub(NamespaceRecord(number: stub.number, id: stub.id, groupID: id)), completion)
            }
        }
    }

    /// The namespace is to be deleted, or no group claims it, as after a recovery that has lost its creation.
    private func removeIfGone(
        _ stub: NamespaceRecord, _ registry: Registry, _ completion: @escaping (Bool) -> Void
    ) {
        NamespaceRemoval(stub, registry).run(deletes: stub.stubTask == .deletion) { [self] result in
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
    private func restore(_ claim: NamespaceRecord, _ registry: Registry, _ completion: @escaping (Bool) -> Void) {
        registry.tell(claim.groupID, SyncRegistryRequest(askedNumbers: [claim.number])) { [self] result in
            guard case .success(let answer) = result, answer.namespaces.contains(where: { $0.id == claim.id }),
                !knows(claim)
            else { return completion(false) }
            let namespaces = registry.workflows.engine.namespaces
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
