import Logging
import RaftoralBase
import RaftoralRaft
import RaftoralStorage
import RaftoralMessages
import RaftoralTransport
import RaftoralWorkflow

// From what is stored to a node that serves.
extension NodeStarter {
    func serve(
        _ identity: NodeIdentity, _ advertised: HostPort, _ opened: OpenedStorage, members: Int?
    ) async throws(NodeError) -> Node {
        var identity = identity
        do {
            try dataDirectory.dropBackups()
            identity.incarnation = try dataDirectory.beginIncarnation() ?? identity.incarnation
        } catch {
            throw .storage(error)
        }
        let recoveries = try await recover(identity.groups, opened)
        let membership = MembershipMachine()
        membership.injectedBugs = configuration.injectedBugs
        let groups = try makeGroups(identity, membership, recoveries)
        let instance = NodeInstance(
            nodeID: identity.nodeID, incarnation: identity.incarnation, token: random.next(),
            positions: groups.map { GroupPosition(groupID: $0.id, index: $0.recoveredEnd) })
        if members == nil {
            let known = StartHandshake.members(membership, recoveries[.membership]?.entries ?? [])
            try await StartHandshake(
                environment: environment, limits: configuration.limits, directory: configuration.dataDirectory,
                request: HandshakeRequest(clusterID: identity.clusterID, instance: instance)
            ).shake(with: known)
        }
        report(.clusterNodes(members ?? max(1, membership.state.members.count)))
        let node = Node(
            self, identity: identity, instance: instance, advertisedAddress: advertised, durableLog: opened.log,
            stores: groupStores(recoveries), groups: groups, membership: membership)
        node.startRuntimes()
        node.registerServices()
        node.begin()
        gate.isOpen = configuration.development == nil
        // A single voter need not wait for an election timeout.
        for group in groups where group.configuration.voters == [identity.nodeID] { try? group.core.campaign() }
        let patience = environment.clock.now + .milliseconds(configuration.limits.node.proposalTimeoutMilliseconds)
        let isNew = members != nil
        await node.wait(until: patience) {
            // The first node of a cluster has nothing to catch up with: it passes health checks once it has started.
            if members == 1 { return node.readiness.isReady }
            return !isNew || node.groups.allSatisfy { $0.leader != .none && $0.appliedIndex > 0 }
        }
        // Its disk may have failed, or the cluster removed it, before anybody could be told.
        if let reason = node.stopReason { throw reason }
        report(.clusterInitialised)
        report(.listening(listener.address))
        report(.runtimeReady)
        return node
    }

    func groupStores(_ recoveries: [GroupID: GroupRecovery]) -> FlatMap<GroupID, GroupStore> {
        var stores = FlatMap<GroupID, GroupStore>()
        for (group, store) in openedStores {
            stores[group] = GroupStore(
                store, writtenIndex: recoveries[group]?.stored?.head.metadata.index ?? 0, clock: environment.clock,
                fullDiskRetry: .milliseconds(configuration.limits.node.fullDiskRetryMilliseconds))
        }
        return stores
    }

    func makeMachine(of group: GroupID, _ membership: MembershipMachine) -> any ReplicatedMachine {
        if group == .membership { return membership }
        return WorkflowGroupMachine(
            group: group, limits: configuration.limits.workflow, injectedBugs: configuration.injectedBugs)
    }

    func makeGroups(
        _ identity: NodeIdentity, _ membership: MembershipMachine, _ recoveries: [GroupID: GroupRecovery]
    ) throws(NodeError) -> [RaftGroup] {
        var groups: [RaftGroup] = []
        for id in identity.groups.ordered() {
            let group = try RaftGroup(
                id: id, node: identity.nodeID, incarnation: identity.incarnation,
                recovered: recoveries[id] ?? GroupRecovery(), machine: makeMachine(of: id, membership),
                limits: configuration.limits,
                random: SeededRandom(seed: random.next()), injectedCoreBugs: configuration.injectedCoreBugs)
            group.observer = configuration.observer
            group.injectedBugs = configuration.injectedBugs
            if configuration.injectedBugs.contains(.readsClockInApply) { group.injectedClock = environment.clock }
            groups.append(group)
        }
        return groups
    }
}
