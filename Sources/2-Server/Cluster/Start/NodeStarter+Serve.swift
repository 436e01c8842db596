import RaftoralBase
import RaftoralMessages
import RaftoralRaft
import RaftoralStorage
import RaftoralTransport

/// What a node has opened and recovered, and its cluster takes over.
struct OpenedNode {
    let node: NodeContext
    /// With the ends of its logs.
    let instance: NodeInstance
    let directory: DataDirectory
    let schema: StateSchema
    let durableLog: DurableLog
    let stores: FlatMap<GroupID, GroupStore>
    /// That of the membership, then the other one.
    let groups: [RaftGroup]
    let membership: MembershipMachine
}

// From what is stored to a node that serves.
extension NodeStarter {
    func serve(
        _ identity: NodeIdentity, _ advertised: HostPort, _ opened: OpenedStorage, members: Int?
    ) async throws(NodeError) -> Cluster {
        var identity = identity
        do {
            try dataDirectory.dropBackups()
            identity.incarnation = try dataDirectory.beginIncarnation() ?? identity.incarnation
        } catch {
            throw .storage(error)
        }
        let ids = identity.groups == [.membership] ? [.membership, .spare] : identity.groups.ordered()
        guard ids.count == 2, ids[0] == .membership, ids[1] != .membership else {
            throw .joinRefused(
                reason: "its groups are \(identity.groups), and a node has group 0 and at most one other")
        }
        if ids[1] == .spare { try await prepareSpare(opened) }
        let membership = MembershipMachine()
        membership.injectedBugs = configuration.injectedBugs
        var (groups, membershipEntries) = ([RaftGroup](), [Entry]())
        var token: UInt64?
        for id in ids {
            let machine = makeMachine(of: id, membership)
            let recovery: GroupRecovery
            do throws(NodeError) { recovery = try await recover(id, into: machine, opened) } catch {
                let fetch = StoreFetch(
                    starter: self, identity: identity, group: id, logs: opened.recovered, token: token ?? random.next())
                token = fetch.token
                let known = StartHandshake.members(membership, membershipEntries, found: foundMembers)
                try await fetch.repair(error, from: known, for: machine)
                recovery = try await recover(id, into: machine, opened)
            }
            groups.append(try makeGroup(id, identity, machine, recovery))
            if id == .membership { membershipEntries = recovery.entries }
        }
        let instance = NodeInstance(
            nodeID: identity.nodeID, incarnation: identity.incarnation, token: token ?? random.next(),
            positions: groups.filter { $0.id != .spare }.map { GroupPosition(groupID: $0.id, index: $0.recoveredEnd) }
                + membership.state.positionsOfRemovedGroups)
        // A node that changes its group does not wait for members that are down. Each refuses it until it has shaken hands.
        if members == nil, inheritance == nil {
            let known = StartHandshake.members(membership, membershipEntries, found: foundMembers)
            try await StartHandshake(
                environment: environment, limits: configuration.limits, directory: configuration.dataDirectory,
                request: HandshakeRequest(clusterID: identity.clusterID, instance: instance)
            ).shake(with: known)
        }
        report(.clusterNodes(members ?? max(1, membership.state.members.count)))
        let node = NodeContext(
            id: identity.nodeID, clusterID: identity.clusterID, incarnation: identity.incarnation, address: advertised,
            configuration: configuration, environment: environment, logger: logger)
        let cluster = Cluster(
            OpenedNode(
                node: node, instance: instance, directory: dataDirectory, schema: machines.schema,
                durableLog: opened.log,
                stores: try groupStores(of: groups), groups: groups, membership: membership), self)
        try await run(cluster, members: members)
        return cluster
    }

    /// Frees what is left of a copy that `GroupSwitch` has given up on a full disk, and replaces an empty store that is damaged.
    private func prepareSpare(_ opened: OpenedStorage) async throws(NodeError) {
        for group in opened.recovered.keys.ordered() where group != .membership && group != .spare {
            try onStorage { () throws(StorageError) in try dataDirectory.dropStore(of: group) }
            guard let found = opened.recovered[group], let last = found.entries.last else { continue }
            // These entries would keep their segments of the log permanently.
            let end = SnapshotMetadata(index: last.index, term: last.term, confState: ConfState(voters: []))
            var hardState = found.hardState
            hardState.commit = last.index
            try await opened.log.restart(group, after: end, hardState)
        }
        do throws(NodeError) { _ = try loadState(of: .spare) } catch {
            guard case .storage(let cause) = error, case .damaged = cause else { throw error }
            report(.repairing(reason: cause.finding))
            openedStores.removeValue(forKey: .spare)?.close()
            try onStorage { () throws(StorageError) in try dataDirectory.dropStore(of: .spare) }
        }
    }

    private func run(_ cluster: Cluster, members: Int?) async throws(NodeError) {
        let (node, groups) = (cluster.node, cluster.groups.filter { $0.id != .spare })
        wire(cluster)
        cluster.begin()
        if configuration.development == nil || inheritance != nil { cluster.admitClients() }
        if inheritance != nil {
            for voter in groups.flatMap(\.configuration.voters) where voter != node.id { cluster.admission.ask(voter) }
        }
        // A single voter need not wait for an election timeout.
        for group in groups where group.configuration.voters == [node.id] { try? group.core.campaign() }
        let patience = environment.clock.now + .milliseconds(configuration.limits.node.proposalTimeoutMilliseconds)
        let isNew = members != nil
        await cluster.wait(until: patience) {
            // The first node of a cluster has nothing to catch up with: it passes health checks once it has started.
            // Its lease may take as long as the archive is down.
            if members == 1 { return cluster.readiness.reasonsBesideFence.isEmpty }
            return !isNew || groups.allSatisfy { $0.leader != .none && $0.appliedIndex > 0 }
        }
        // Its disk may have failed, or the cluster removed it, before anybody could be told.
        if let reason = cluster.stopReason { throw reason }
        openClientPort(of: node)
        report(.clusterInitialised)
        report(.listening(listener.address))
        report(.runtimeReady)
        cluster.replicas.mayRegroup = true
    }

    private func openClientPort(of node: NodeContext) {
        guard let clientPort = ports.clientPort else { return }
        clientPort.onFailure = { [weak node] in
            node?.log(.error, "cannot listen on --client-address, and tries again", ["reason": "\($0)"])
        }
        let paths = Method.all.filter { $0.role == .peer }.map(\.path)
        clientPort.serve(server, except: Set(paths))
    }

    private func groupStores(of groups: [RaftGroup]) throws(NodeError) -> FlatMap<GroupID, GroupStore> {
        var stores = FlatMap<GroupID, GroupStore>()
        for group in groups {
            stores[group.id] = GroupStore(
                try onStorage { () throws(StorageError) in try openStore(of: group.id) },
                writtenIndex: group.storedIndex,
                clock: environment.clock,
                fullDiskRetry: .milliseconds(configuration.limits.node.fullDiskRetryMilliseconds))
        }
        return stores
    }

    func makeMachine(of group: GroupID, _ membership: MembershipMachine) -> any StateMachine {
        group == .membership ? membership : machines.make(group)
    }

    private func makeGroup(
        _ id: GroupID, _ identity: NodeIdentity, _ machine: any StateMachine, _ recovery: GroupRecovery
    ) throws(NodeError) -> RaftGroup {
        let group = try RaftGroup(
            id: id, node: identity.nodeID, incarnation: identity.incarnation, recovered: recovery, machine: machine,
            limits: configuration.limits, random: SeededRandom(seed: random.next()),
            injectedBugs: configuration.injectedBugs)
        group.observer = configuration.observer
        if configuration.injectedBugs.contains(.readsClockInApply) { group.injectedClock = environment.clock }
        return group
    }
}
