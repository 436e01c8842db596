import RaftoralBase

/// Faults that last to the end of a plan, or whose effects may.
final class LastingFaults {
    /// A link is cut, or a group is down.
    var isAnyActive: Bool { link != nil || !stopped.isEmpty }
    var areAllGroupsUp: Bool { stopped.isEmpty }
    private(set) var hasHadAny = false
    private unowned let exam: Examination
    private var link: [(from: String, to: String)]?
    private var stopped: [SimulatedMember] = []
    private var stranger: Simulation?

    init(_ exam: Examination) { self.exam = exam }

    private var cluster: Simulation { exam.cluster }

    private func machines(of group: GroupID) -> [SimulatedMember] {
        cluster.active.filter { (cluster.groups?.group(of: $0) ?? .firstWorkflows) == group }
    }

    /// Cuts the link between the leaders of two groups, or between a leader and another node. Other paths remain.
    func cutLink(bothWays: Bool, choice: UInt64) {
        var random = SeededRandom(seed: choice)
        let leaders = exam.leaders.shuffled(using: &random)
        // After a restore, two nodes may be all there are.
        guard stopped.isEmpty, cluster.active.count > 2, let near = leaders.first,
            let far = leaders.dropFirst().first ?? random.pick(cluster.active.filter { $0 !== near })
        else { return }
        let directions = [(near.host, far.host), (far.host, near.host)].shuffled(using: &random)
        (link, hasHadAny) = (Array(directions.prefix(bothWays ? 2 : 1)), true)
        renew()
    }

    /// A brief fault on the same link heals it when it ends.
    func renew() { for (from, to) in link ?? [] { cluster.network.block(from, to) } }

    /// - Parameter inOutage: all machines lose power, and only the others return.
    func stop(_ group: GroupID, inOutage: Bool) {
        guard link == nil else { return }
        (stopped, hasHadAny) = (machines(of: group), true)
        for member in stopped {
            member.isSwitchedOff = true
            member.end(silently: false, losesUnsynced: true)
        }
        if inOutage { cluster.inflict(Fault(kind: .allLosePower, at: 0, duration: .seconds(1), choice: 0)) }
    }

    /// The clocks are corrected a few seconds after the machines have started.
    func bootWithWrongClock(_ group: GroupID, seconds: Int64) {
        hasHadAny = true
        for member in machines(of: group) {
            member.end(silently: false, losesUnsynced: true)
            member.jumpClock(by: seconds * 1_000)
            member.start()
            cluster.world.schedule(after: .seconds(5)) { member.jumpClock(by: -seconds * 1_000) }
        }
        cluster.disturb(for: .seconds(5))
    }

    /// A node restarts. For some seconds, the other nodes reach a node of another cluster under its name.
    func takeAddress(choice: UInt64) {
        var random = SeededRandom(seed: choice)
        guard stranger == nil, let victim = random.pick(cluster.active.filter(\.isUp)) else { return }
        var options = cluster.options
        (options.nodeCount, options.groupProfile, options.hostPrefix) = (1, nil, "x")
        options.owners = nil
        let other = Simulation(options, beside: cluster)
        (stranger, hasHadAny) = (other, true)
        other.begin()
        let (network, time) = (cluster.network, Nanoseconds.seconds(8))
        network.detour = (victim.address, other.members[0].address, Set(cluster.members.map(\.host)))
        cluster.inflict(Fault(kind: .kill, at: 0, duration: .seconds(1), choice: 0), on: victim)
        cluster.world.schedule(after: time) { network.detour = nil }
        cluster.disturb(for: time)
    }

    func loseObject(choice: UInt64) {
        var random = SeededRandom(seed: choice)
        guard let bucket = cluster.archive?.bucket, let name = random.pick(bucket.names(under: "")) else { return }
        exam.outside.log.record("the bucket loses \(name)")
        bucket.lose(name)
    }

    func heal() {
        for member in stopped { member.isSwitchedOff = false }
        (link, stopped) = (nil, [])
        cluster.network.detour = nil
    }

    func end() { _ = stranger?.finish() }
}
