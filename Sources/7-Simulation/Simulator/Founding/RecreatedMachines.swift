import RaftoralBase
@_spi(Simulation) import RaftoralCluster
@_spi(Simulation) import RaftoralNode

/// The story of containers that are recreated with their volumes. Each comes back under another name, and only the names of
/// their services, which `--peers` has, stay.
final class RecreatedMachines {
    private let site: EqualNodes
    private var machines: [EqualMachine] = []
    private var generation = 0

    init(_ site: EqualNodes) { self.site = site }

    func play() {
        form()
        guard let original = site.random.pick(machines) else { return }
        let oldDisk = original.disk.copy(seed: site.random.next())
        for round in 0..<site.random.draw(1...3) where site.checker.violation == nil {
            recreate(reusesNames: round > 0 && site.random.chance(perMille: 500))
            // The next move may come before anybody has recorded this one.
            if site.random.chance(perMille: 300) {
                site.pass(.milliseconds(site.random.draw(100...6_000)))
                recreate(reusesNames: false)
            }
            site.settle(within: .seconds(60))
            checkAddresses()
        }
        let copy = site.addMachine(expecting: nil, peers: [machines[0].host])
        copy.takeDisk(oldDisk)
        checkRefusal(of: copy)
    }

    /// The name of a machine's host stands for that of its service.
    private func form() {
        let first = site.addMachine(expecting: nil, peers: [])
        first.configuration.bootstrap = true
        machines =
            [first] + (1..<site.random.draw(2...7)).map { _ in site.addMachine(expecting: nil, peers: [first.host]) }
        machines.last?.configuration.isNonVoter = site.random.chance(perMille: 300)
        for machine in machines { machine.start() }
        site.settle()
        first.configuration.bootstrap = false
    }

    /// - Parameter reusesNames: the machines exchange their names, as they may their IP addresses. Some may keep theirs.
    private func recreate(reusesNames: Bool) {
        generation += 1
        site.statistics.movesOfAll += 1
        let former = machines.map(\.name)
        let names = reusesNames ? former.shuffled(using: &site.random) : machines.map { "\($0.host)-\(generation)" }
        for name in former { site.hosts[name] = nil }
        for (machine, name) in zip(machines, names) {
            site.hosts[name] = machine.host
            machine.configuration.advertisedAddress = EqualNodes.address(name)
            machine.configuration.peers = []
            machine.crash(
                for: .milliseconds(site.random.drawLogarithmic(10...8_000)),
                losesPower: site.random.chance(perMille: 300))
        }
        for (from, to) in randomTree(of: machines, &site.random) {
            from.configuration.peers.append(EqualNodes.address(to.host))
        }
    }

    private func checkAddresses() {
        let wanted = Set(machines.map { EqualNodes.address($0.name).description })
        let areRecorded = site.pass(.seconds(10)) { [machines] in
            machines.allSatisfy { Set($0.node?.status.members.map(\.address) ?? []) == wanted }
        }
        if !areRecorded { site.checker.fail(EqualNodes.settlingRule, "the membership has an old address") }
    }

    /// No address in its directory is alive, but its peer leads to the members, which know better.
    private func checkRefusal(of copy: EqualMachine) {
        guard site.checker.violation == nil else { return }
        copy.onFirstTurn = { [site] in site.checker.fail(EqualNodes.copyRule, "\(copy.host) has begun to serve") }
        copy.start()
        site.pass(.seconds(10))
        copy.isSwitchedOff = true
        copy.crash(for: 0)
        if !copy.log.tail.contains(where: { $0.contains("is a copy of the data directory") }) {
            site.checker.fail(EqualNodes.copyRule, "\(copy.host) was not refused")
        }
        site.settle()
    }
}
