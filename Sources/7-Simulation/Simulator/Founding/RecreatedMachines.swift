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
        form(count: site.random.draw(2...7), hasNonVoter: site.random.chance(perMille: 300))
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

    /// No second cluster may commit anything, whether the others keep running or are recreated in the same moment.
    func playLostFirstVolume() {
        form(count: site.random.draw(3...4), hasNonVoter: false)
        let (first, formerName) = (machines[0], machines[0].name)
        let moved = site.random.chance(perMille: 500) ? machines : [first]
        for machine in moved {
            site.hosts[machine.name] = nil
            rename(machine, to: "\(machine.host)-1")
        }
        first.configuration.bootstrap = true
        let pause = site.random.drawLogarithmic(10...8_000)
        for machine in moved.dropFirst() {
            machine.configuration.peers += machines.dropFirst().map { EqualNodes.address($0.host) }
            machine.crash(for: .milliseconds(site.random.draw(10...pause + 1_000)))
        }
        // Nobody notices at once that a machine without power is gone.
        first.loseDisk(for: .milliseconds(pause), mayLosePower: false)
        site.pass(.seconds(20))
        site.checkWrites(on: Array(machines.dropFirst()))
        // Under its old name, it replaces the lost member without an operator.
        rename(first, to: formerName)
        (first.configuration.bootstrap, first.configuration.peers) = (false, [EqualNodes.address(machines[1].host)])
        site.settle(within: .seconds(60))
    }

    /// The joiner has its id, but not the membership.
    func playMoveWhileJoining() {
        form(count: 3, hasNonVoter: false)
        let (members, joiner) = (machines, site.addMachine(expecting: nil, peers: [machines[0].host]))
        machines.append(joiner)
        joiner.onFirstTurn = { [self] in
            joiner.onFirstTurn = {}
            recreate(reusesNames: false)
            joiner.configuration.peers = []
            for member in members { member.configuration.peers = [EqualNodes.address(joiner.host)] }
        }
        joiner.start()
        site.pass(.seconds(10)) { generation > 0 }
        site.settle(within: .seconds(60))
        checkAddresses()
    }

    private func rename(_ machine: EqualMachine, to name: String) {
        site.hosts[name] = machine.host
        machine.configuration.advertisedAddress = EqualNodes.address(name)
    }

    /// The name of a machine's host stands for that of its service.
    private func form(count: Int, hasNonVoter: Bool) {
        let first = site.addMachine(expecting: nil, peers: [])
        first.configuration.bootstrap = true
        machines = [first] + (1..<count).map { _ in site.addMachine(expecting: nil, peers: [first.host]) }
        machines.last?.configuration.isNonVoter = hasNonVoter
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
            rename(machine, to: name)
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
