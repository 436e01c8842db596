import RaftoralBase
@_spi(Simulation) import RaftoralCluster
@_spi(Simulation) import RaftoralNode

/// Nodes that start again at other addresses under churn: one of them, or all at once.
final class AddressMoves {
    private unowned let simulation: Simulation
    /// Those that have moved last, until every node knows it.
    private var movers: [SimulatedMember] = []
    /// After a move of all: the fewest `--peers` that connect them, by slot.
    private var sparsePeers: [Int: [SimulatedMember]] = [:]

    init(_ simulation: Simulation) { self.simulation = simulation }

    /// Without any one machine, `--peers` may no longer connect the others.
    var needsEveryMember: Bool { !sparsePeers.isEmpty && !isKnown }

    func move(_ choice: inout SeededRandom, after delay: Nanoseconds) {
        if choice.chance(perMille: 330), simulation.leaving == nil { return moveAll(&choice, after: delay) }
        // The first node has no --peers, so it relies on the recorded addresses of the others.
        guard let mover = choice.pick(simulation.present.filter { $0.state == .running }), isKnown else { return }
        movers = [mover]
        sparsePeers = [:]
        mover.move()
        mover.end(silently: false, losesUnsynced: false)
        simulation.startAgain(mover, after: delay)
    }

    /// At a random time among the faults, but before a removal could be under way until they end.
    func scheduleMoveOfAll() {
        var choice = simulation.world.random("move of all")
        let first = simulation.schedule.first { [.removeNode, .replaceNode].contains($0.kind) }
        let latest = min(first?.at ?? .max, .seconds(simulation.options.faultSeconds))
        simulation.world.schedule(after: choice.draw(0...latest - 1)) { [unowned self] in
            moveAll(&choice, after: .milliseconds(choice.drawLogarithmic(20...15_000)))
        }
    }

    private func moveAll(_ choice: inout SeededRandom, after delay: Nanoseconds) {
        simulation.statistics.movesOfAll += 1
        simulation.disturb(for: delay)
        movers = simulation.present
        // A machine that has not joined yet keeps all peers.
        let members = movers.filter { $0.nodeID != nil }
        sparsePeers = Dictionary(uniqueKeysWithValues: members.map { ($0.slot, []) })
        for (from, to) in randomTree(of: members, &choice) { sparsePeers[from.slot]?.append(to) }
        let losesPower = choice.chance(perMille: 300)
        for mover in movers {
            mover.move()
            mover.end(silently: losesPower, losesUnsynced: losesPower)
            simulation.startAgain(mover, after: choice.draw(0...delay))
        }
    }

    func configure(_ configuration: inout NodeConfiguration, of member: SimulatedMember) {
        guard let peers = sparsePeers[member.slot], !isKnown else { return }
        configuration.peers = peers.map(\.address)
        configuration.bootstrap = false
    }

    private var isKnown: Bool {
        let known = movers.filter { $0.state != .removed && !$0.isLost }.allSatisfy { mover in
            simulation.present.allSatisfy { member in
                guard let node = member.node, let id = mover.nodeID else { return false }
                return node.status.members.contains { $0.nodeID == id && $0.address == mover.address.description }
            }
        }
        if known { movers = [] }
        return known
    }
}

/// The fewest links that connect all items, each in a random direction.
func randomTree<Item>(of items: [Item], _ random: inout SeededRandom) -> [(from: Item, to: Item)] {
    let order = items.shuffled(using: &random)
    return order.indices.dropFirst().map { index in
        // Mostly a chain, whose ends are far apart.
        let other = order[random.chance(perMille: 600) ? index - 1 : random.draw(0...index - 1)]
        return random.chance(perMille: 500) ? (order[index], other) : (other, order[index])
    }
}
