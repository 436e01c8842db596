import RaftoralBase
@_spi(Simulation) import RaftoralCluster
import RaftoralClusterViews
import RaftoralMessages
@_spi(Simulation) import RaftoralNode
import RaftoralStorage
import RaftoralStorageTesting

/// Backups of all groups at one time, their restore, and the recovery of one group in a cluster that keeps running.
final class GroupDisasters {
    static let cutRule = "a backup of several groups has exactly the entries up to its time"

    private unowned let simulation: Simulation
    private(set) var newest: (manifest: BackupManifest, parts: [GroupID: Backup])?
    /// A group has no node, and the command that makes its first one has not succeeded yet.
    private(set) var isUnderWay = false

    private static let leadMilliseconds: Int64 = 100

    init(_ simulation: Simulation) { self.simulation = simulation }

    private var checker: InvariantChecker { simulation.checker }
    private var membership: MembershipState { checker.groups.membership }
    private var limits: Limits { simulation.limits(of: 0) }

    private func machines(of group: GroupID) -> [SimulatedMember] {
        simulation.active.filter { simulation.groups?.group(of: $0) == group }
    }

    // MARK: - `raftoral backup`

    /// A backup that fails in any group is given up.
    func backUp() {
        let groups = membership.workflowGroups
        let asked = groups.compactMap { group in
            simulation.random.pick(machines(of: group).filter { $0.workflowGroup?.id == group })
        }
        guard asked.count == groups.count, !simulation.backups.isFetching, !isUnderWay else { return }
        var times: [Int64] = []
        for (group, member) in zip(groups, asked) {
            simulation.operators.connect(to: member.address) { [self] client in
                client.call(
                    PlanBackupRequest.methodPath, PlanBackupRequest(groupID: group), PlanBackupResponse.self,
                    timeout: .seconds(2)
                ) { [self] result in
                    client.close()
                    guard let plan = try? result.get() else { return }
                    times.append(plan.milliseconds)
                    guard times.count == groups.count, let latest = times.max() else { return }
                    fetch(groups, from: asked, at: latest + Self.leadMilliseconds)
                }
            }
        }
    }

    private func fetch(_ groups: [GroupID], from asked: [SimulatedMember], at time: Int64) {
        guard simulation.isRough, !simulation.backups.isFetching else { return }
        var (pinned, parts) = (membership, [GroupID: Backup]())
        for (group, member) in zip(groups, asked) {
            simulation.backups.fetch(from: member, cut: (group, time)) { [self] in
                pinned = membership
            } completion: { [self] backup in
                parts[group] = backup
                check(backup, of: group, at: time)
                guard parts.count == groups.count, pinned.workflowGroups == groups else { return }
                let manifest = BackupManifest(
                    clusterID: pinned.clusterID, milliseconds: time, directory: pinned.encoded(),
                    parts: groups.map { .init(group: $0, index: parts[$0]?.index ?? 0) })
                newest = (manifest, parts)
            }
        }
    }

    private func check(_ backup: Backup, of group: GroupID, at cut: Int64) {
        for entry in checker.entries(of: group) where entry.kind == .normal {
            guard let envelope = try? ProposalEnvelope(decoding: entry.data) else { continue }
            let time = envelope.time.log
            // Below level 11, a mark of `cluster verify` changes no state, so a replica may have passed it.
            guard (time <= cut) != (entry.index <= backup.index), VerifyMark(envelope.payload) == nil else { continue }
            checker.fail(
                Self.cutRule, "group \(group) ends at \(backup.index), and \(entry.index) is \(time - cut) ms later")
        }
    }

    // MARK: - `raftoral restore`

    /// All machines are lost. Returns when each group of the newest backup has one node, in any order.
    func restore() {
        guard let manifest = newest?.manifest else { return }
        simulation.statistics.restores += 1
        for member in simulation.active {
            member.lose()
            member.forgetCluster()
        }
        checker.forgetRuns()
        simulation.forgetCluster(succeededBy: 0)
        for (place, part) in manifest.parts.shuffled(using: &simulation.random).enumerated() {
            restore(part.group, joins: place > 0)
        }
    }

    /// The machines of one group are lost, and it returns to the newest backup. Precondition: `canLose`.
    func restore(only group: GroupID) {
        guard let backup = newest?.parts[group] else { return }
        simulation.statistics.restores += 1
        for member in machines(of: group) {
            member.lose()
            member.forgetCluster()
        }
        checker.rewind(group, to: backup.index)
        restore(group, joins: true, isAlone: true)
    }

    private func restore(_ group: GroupID, joins: Bool, isAlone: Bool = false) {
        guard let (manifest, parts) = newest, let groups = simulation.groups else { return }
        simulation.operators.log.record("restores group \(group) at index \(parts[group]?.index ?? 0)")
        found(group, rule: Disasters.restoreRule) { [self] first, refounding in
            try BackupManifest.prepare("/backup", disk: first.disk)
            for (group, backup) in parts.sorted(by: { $0.key < $1.key }) {
                first.disk.setContents(manifest.stagedPath(of: group, in: "/backup"), backup.file)
            }
            try manifest.complete(in: "/backup", disk: first.disk)
            let outcome = try await ClusterRestore.restore(
                "/backup", into: SimulatedMember.dataDirectory, address: first.address,
                machines: Node.machines(limits: limits), disk: first.disk, work: simulation.operators.loop,
                randomSeed: simulation.random.next(), group: group, through: joins ? refounding : nil,
                limits: limits)
            let store = try OfflineStore(on: first.disk.copy(), limits: limits)
            if let problem = try parts[group]?.state.difference(from: store, rejoined: isAlone ? membership : nil) {
                checker.fail(Disasters.restoreRule, "group \(group): \(problem)")
            }
            return outcome.identity
        }
        groups.wait(for: "the restore", rule: Disasters.restoreRule) {
            !isUnderWay && simulation.leader(of: group) != nil
        }
    }

    // MARK: - `raftoral cluster recover --join`

    func canLose(_ group: GroupID) -> Bool {
        let lost = machines(of: group)
        let staying = simulation.active.filter { member in !lost.contains { $0 === member } }
        // The checks of an archive expect the indexes of a chain to continue.
        return simulation.areMembersSteady && simulation.archive == nil && !simulation.backups.isFetching
            && staying.allSatisfy { $0.nodeID != nil } && lost.allSatisfy { $0.workflowGroup?.id == group }
            && keepsMembership(with: staying)
    }

    /// Only the disk with the group's newest log survives, so the workloads continue with all their checks.
    func loseGroup(_ group: GroupID) {
        guard simulation.statistics.recoveries == 0, canLose(group) else { return }
        let lost = machines(of: group)
        simulation.statistics.recoveries += 1
        for member in lost {
            member.lose()
            member.forgetCluster()
        }
        found(group, rule: Disasters.recoveryRule, followerCount: min(3, lost.count) - 1) { [self] first, refounding in
            let recovery = try simulation.disasters.openNewest(of: lost, in: group, on: first)
            defer { recovery.close() }
            checker.forgetTerms(of: group)
            return try await recovery.carryOut(
                address: first.address, through: refounding, disk: first.disk, work: simulation.operators.loop,
                randomSeed: simulation.random.next()
            ).identity
        }
    }

    /// Whether these are a majority of group 0, and no change of its voters is under way.
    private func keepsMembership(with staying: [SimulatedMember]) -> Bool {
        let views = simulation.active.map { $0.node?.observedGroups.first }
        return views.allSatisfy { view in
            guard let view, view.appliedIndex == view.lastIndex, !view.configuration.isJoint else { return false }
            let voters = view.configuration.voters
            return 2 * staying.compactMap(\.nodeID).count(where: voters.contains) > voters.count
        }
    }

    // MARK: - The first node of a group

    /// - Parameter command: makes the machine's data directory. The operator repeats it while the cluster does not take the group.
    private func found(
        _ group: GroupID, rule: String, followerCount: Int = 0, on machine: SimulatedMember? = nil,
        command: @escaping (SimulatedMember, Refounding) async throws -> NodeIdentity
    ) {
        guard checker.violation == nil else { return }
        isUnderWay = true
        let (first, operators) = (machine ?? simulation.addMember(to: group), simulation.operators)
        operators.loop.run { [self] in
            let peers = simulation.addresses.isEmpty ? [first.address] : simulation.addresses
            let refounding = Refounding(peers: peers, environment: operators.environment)
            defer { refounding.close() }
            do {
                let identity = try await command(first, refounding)
                // What the command has reported as done must be durable.
                first.disk.crash()
                isUnderWay = false
                first.start(as: identity.nodeID)
                for _ in 0..<followerCount { simulation.addMember(to: group).start() }
            } catch {
                guard let error = error as? NodeError else { return checker.fail(rule, "\(error)") }
                operators.log.record("cannot found group \(group): \(error.summary)")
                simulation.world.schedule(after: .seconds(1)) { [self] in
                    found(group, rule: rule, followerCount: followerCount, on: first, command: command)
                }
            }
        }
    }
}
