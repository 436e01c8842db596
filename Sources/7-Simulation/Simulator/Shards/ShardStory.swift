import RaftoralBase
import RaftoralProtobuf
import RaftoralTemporalMessages

/// The stories of a spread namespace. Group 1 has the home and three nodes, and each other group has one node.
package enum ShardStory: CaseIterable, Sendable, Story {
    /// A namespace is halved twice in a calm cluster.
    case halving
    /// The answers to messages come late, and an operator fetches backups meanwhile.
    case lateAnswers
    /// Senders crash before they get the answers to their messages.
    case lostAnswers
    /// One such sender stays down for long, and the receiver is halved meanwhile.
    case absentSender
    /// Each shard in turn loses all its nodes.
    case deadShard
    /// The node at which a poll waits loses power, and then gets the notice of a task.
    case lostNotice

    static let noticeRule = "a task does not wait for a node that is gone"
    static let isolationRule = "a dead shard stops only its own workflows"

    func play(in simulation: Simulation, _ groups: SimulatedGroups) {
        groups.wait(for: "the ledgers") { groups.ledgers.allSatisfy { !$0.acknowledged.isEmpty } }
        let stage = Stage(simulation: simulation, groups: groups)
        switch self {
        case .halving: stage.playHalving()
        case .lateAnswers: stage.playLateAnswers()
        case .lostAnswers: stage.playLostAnswers()
        case .absentSender: stage.playAbsentSender()
        case .lostNotice: stage.playLostNotice()
        case .deadShard: stage.playDeadShard()
        }
    }
}

extension SimulationOptions {
    package mutating func play(_ story: ShardStory) {
        play(GroupStory.move)
        var groups = GroupProfile()
        (groups.nodeCount, groups.firstShardCount) = (1, story == .halving ? 1 : 2)
        (groups.familyPauseMilliseconds, groups.ledgerPauseMilliseconds) = (50, story == .halving ? 100 : nil)
        if story == .halving {
            groups.familyLimit = 1
        } else {
            clientCount = 0
            profile?.workerThinkMilliseconds = nil
        }
        if story == .lateAnswers { profile?.driftPartsPerMillionMax = GroupProfile.driftPartsPerMillionMax }
        (groupStory, groupProfile) = (story, groups)
    }

    /// Scenarios of one kind follow each other in a calm cluster with three shards of one node each.
    mutating func playAcrossShards(_ kind: ScenarioKind) {
        playCalmly(kind)
        var groups = GroupProfile()
        (groups.nodeCount, groups.firstShardCount, groups.spreadPerMille) = (1, 3, 1_000)
        groups.ledgerPauseMilliseconds = nil
        (groupProfile, nodeCount, recoverySeconds) = (groups, 1, 30)
    }
}

private struct Stage {
    let simulation: Simulation
    let groups: SimulatedGroups

    private func machines(of group: GroupID) -> [SimulatedMember] {
        simulation.active.filter { groups.group(of: $0) == group }
    }

    private func awaitFamilies(_ count: Int) {
        for _ in 0..<count {
            let before = groups.families?.endedCount
            groups.wait(for: "a family", rule: Families.rule) { groups.families?.endedCount != before }
        }
    }

    func playHalving() {
        groups.addSpares(2)
        var source = GroupID.firstWorkflows
        for _ in 0..<2 {
            source = groups.halve(source) ?? source
            groups.settle()
            awaitFamilies(2)
        }
        for ledger in groups.ledgers { ledger.checkPauses() }
    }

    func playLateAnswers() {
        groups.onCrossing = { sender, receiver in
            guard simulation.random.chance(perMille: 500) else { return }
            simulation.cut(for: .milliseconds(300), machines(of: receiver), machines(of: sender), bothWays: false)
        }
        // Operators fetch backups only while faults last.
        simulation.isRough = true
        for _ in 0..<2 {
            simulation.pass(.milliseconds(simulation.random.draw(1...500)))
            groups.disasters.backUp()
            awaitFamilies(2)
        }
        (simulation.isRough, groups.onCrossing) = (false, { _, _ in })
    }

    func playLostAnswers() {
        groups.onCrossing = { sender, _ in
            if simulation.random.chance(perMille: 300) { crashLeader(of: sender, for: .milliseconds(200)) }
        }
        awaitFamilies(4)
        groups.onCrossing = { _, _ in }
    }

    func playAbsentSender() {
        groups.addSpares(1)
        var hasCrashed = false
        groups.onCrossing = { sender, _ in
            guard sender != .firstWorkflows, !hasCrashed, simulation.checker.groups.messages.isSignal else { return }
            hasCrashed = true
            crashLeader(of: sender, for: .seconds(25))
        }
        groups.wait(for: "a signal to the home") { hasCrashed }
        groups.halve(.firstWorkflows)
        groups.settle()
        awaitFamilies(1)
    }

    private func crashLeader(of group: GroupID, for duration: Nanoseconds) {
        simulation.world.schedule(after: 0) {
            guard let leader = simulation.leader(of: group) else { return }
            leader.end(silently: false, losesUnsynced: false)
            simulation.startAgain(leader, after: duration)
        }
    }

    private func send<Request: MethodRequest>(
        _ request: Request, to machine: SimulatedMember, onResponse: @escaping (Request.Answer) -> Void
    ) {
        let connection = simulation.operators.addConnection(to: machine.address)
        simulation.operators.loop.deliver {
            connection.call(Request.methodPath, request, Request.Answer.self, timeout: .seconds(30)) {
                if case .success(let response) = $0 { onResponse(response) }
            }
        }
    }

    func playLostNotice() {
        groups.addSpares(2)
        let (spares, queue) = (machines(of: .spare), Temporal.TaskQueue(name: "noticed"))
        var hasTask = false
        func ask(_ machine: SimulatedMember) {
            send(Temporal.PollWorkflowTaskQueueRequest(namespace: defaultNamespace, taskQueue: queue), to: machine) {
                hasTask = hasTask || !$0.taskToken.isEmpty
            }
        }
        guard let lost = spares.first, let other = spares.last else { return }
        simulation.pass(.seconds(1))
        ask(lost)
        simulation.pass(.milliseconds(200))
        ask(other)
        simulation.pass(.milliseconds(100))
        lost.end(silently: true, losesUnsynced: false)
        let start = Temporal.StartWorkflowExecutionRequest(
            namespace: defaultNamespace, workflowID: queue.name, workflowType: .init(name: queue.name),
            taskQueue: queue, requestID: queue.name)
        send(start, to: other) { _ in }
        if !simulation.pass(.seconds(1), until: { hasTask }) {
            simulation.checker.fail(ShardStory.noticeRule, "the other poll has no task after 1 s")
        }
        lost.start()
        awaitFamilies(2)
    }

    func playDeadShard() {
        let truth = simulation.checker.groups
        for dead in truth.owners(of: defaultNamespace) {
            let ids = (0..<64).map { "survivor-\(dead)-\($0)" }.filter {
                truth.owner(of: defaultNamespace, hash: StableHash.workflow($0, in: defaultNamespace)) != dead
            }
            let lost = machines(of: dead)
            for machine in lost { machine.end(silently: false, losesUnsynced: false) }
            simulation.pass(.seconds(5))
            let scenario = simulation.operators.addScenario("survivor-\(dead)", rule: ShardStory.isolationRule)
            scenario.play { client in
                defer { client.close() }
                client.serveWorkflows { _, task in
                    task.completion([.completeWorkflowExecutionCommandAttributes(.init())])
                }
                for id in ids.prefix(3) {
                    try await client.send(client.startRequest(id))
                    try await client.wait(forWorkflow: id, toBe: .completed)
                }
            }
            groups.wait(for: "workflows without group \(dead)", rule: ShardStory.isolationRule) { scenario.goal == nil }
            for machine in lost { machine.start() }
            groups.settle()
        }
    }
}
