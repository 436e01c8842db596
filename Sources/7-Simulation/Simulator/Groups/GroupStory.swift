import RaftoralBase
import RaftoralClusterClient
import RaftoralMessages

/// An order of events with several groups that chance would rarely find. A story takes the place of a seed's faults.
protocol Story: Sendable {
    func play(in simulation: Simulation, _ groups: SimulatedGroups)
}

/// The stories of whole namespaces.
package enum GroupStory: CaseIterable, Sendable, Story {
    /// A namespace moves twice in a calm cluster.
    case move
    /// The new nodes cannot reach each other. After the abort, late copies of its entries meet the next split.
    case timeout
    /// The same, and the leader that has frozen the namespace ends.
    case lostLeader
    /// One new node misses the split, and gets a later state while the plan is open.
    case lateFounder
    /// One node of the old group hears nothing of the split, and gets calls meanwhile.
    case staleReplica
    /// Each group in turn loses all its nodes.
    case deadGroup

    static let pauseRule = "a split pauses calls for under 2 s, and fails none"
    static let isolationRule = "a dead group stops only its own namespaces"

    func play(in simulation: Simulation, _ groups: SimulatedGroups) {
        groups.addSpares(groups.profile.nodeCount)
        groups.wait(for: "the ledgers") { groups.ledgers.allSatisfy { !$0.acknowledged.isEmpty } }
        simulation.pass(.seconds(2))
        let stage = Stage(simulation: simulation, groups: groups)
        switch self {
        case .move: stage.playMove()
        case .timeout: stage.playTimeout()
        case .lostLeader: stage.playLostLeader()
        case .lateFounder: stage.playLateFounder()
        case .staleReplica: stage.playStaleReplica()
        case .deadGroup: stage.playDeadGroup()
        }
    }
}

extension SimulationOptions {
    /// The story happens under a light load, and nothing else goes wrong.
    package mutating func play(_ story: GroupStory) {
        (groupStory, groupProfile, profile) = (story, GroupProfile(), .calm)
        (clientCount, recoverySeconds) = (1, 30)
        groupProfile?.ledgerPauseMilliseconds = 100
        profile?.tickMilliseconds = 50
        profile?.snapshotEntryCount = 16
        profile?.keptEntryCount = 2
        profile?.workerThinkMilliseconds = 500
    }
}

private struct Stage {
    let simulation: Simulation
    let groups: SimulatedGroups

    private var spares: [SimulatedMember] { simulation.active.filter { groups.group(of: $0) == .spare } }

    @discardableResult
    private func split(expecting phase: GroupPhase?, whenFrozen: @escaping () -> Void = {}) -> GroupRecord? {
        groups.onStep = { step, _ in if step == .frozen { whenFrozen() } }
        defer { groups.onStep = { _, _ in } }
        guard let plan = groups.split([defaultNamespace]) else { return nil }
        groups.settle()
        let record = groups.membership.record(of: plan)
        if let phase, let record, record.phase != phase {
            simulation.checker.fail(SimulatedGroups.endRule, "plan \(plan) is \(record.phase) \(record.abortReason)")
        }
        return record
    }

    private func separateSpares(for duration: Nanoseconds) {
        simulation.cut(for: duration, spares, spares, bothWays: false)
    }

    func playMove() {
        groups.addSpares(groups.profile.nodeCount)
        for _ in 0..<2 {
            split(expecting: .serving)
            simulation.pass(.seconds(2))
        }
        for ledger in groups.ledgers { ledger.checkPauses() }
    }

    func playTimeout() {
        guard let aborted = split(expecting: .aborted, whenFrozen: { separateSpares(for: .seconds(600)) }) else {
            return
        }
        simulation.network.healAll()
        groups.echo(aborted, isEnd: false)
        simulation.pass(.seconds(2))
        split(expecting: .serving) { groups.echo(aborted, isEnd: true) }
    }

    func playLostLeader() {
        split(expecting: .aborted) {
            separateSpares(for: .seconds(600))
            guard let leader = simulation.leader(of: .firstWorkflows) else { return }
            leader.end(silently: false, losesUnsynced: false)
            simulation.startAgain(leader, after: .seconds(2))
        }
    }

    func playLateFounder() {
        guard let late = spares.last else { return }
        late.setWorkLatency(5_000_000...10_000_000)
        split(expecting: nil) {
            separateSpares(for: .seconds(4))
            late.end(silently: false, losesUnsynced: true)
            simulation.startAgain(late, after: .seconds(2))
        }
    }

    func playStaleReplica() {
        let leaders = [GroupID.membership, .firstWorkflows].compactMap { simulation.leader(of: $0) }
        guard let stale = simulation.active.first(where: { member in !leaders.contains { $0 === member } }) else {
            return
        }
        for leader in leaders { simulation.network.slowDown(leader.host, stale.host, by: 400) }
        split(expecting: .serving)
        simulation.pass(.seconds(3))
    }

    func playDeadGroup() {
        guard let plan = split(expecting: .serving) else { return }
        simulation.pass(.seconds(1))
        for (dead, ledger) in zip([.firstWorkflows, plan.groupID], groups.ledgers) {
            let machines = simulation.active.filter { groups.group(of: $0) == dead }
            for machine in machines { machine.end(silently: false, losesUnsynced: false) }
            // By then a node that took itself for unready would have sent its clients away.
            simulation.pass(.seconds(15))
            let count = ledger.acknowledged.count
            groups.wait(for: "writes without group \(dead)", rule: GroupStory.isolationRule) {
                ledger.acknowledged.count > count + 10
                    && simulation.active.allSatisfy { $0.node?.unreadyReasons.isEmpty != false }
            }
            for machine in machines { machine.start() }
            groups.settle()
        }
    }
}
