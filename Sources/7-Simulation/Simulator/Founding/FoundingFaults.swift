import RaftoralBase
import RaftoralCluster
import RaftoralStorageTesting

/// Crashes, partitions, lost disks and moving names, from before the first start. The seed draws the size of the cluster, and
/// how its nodes find each other.
final class FoundingFaults {
    private let site: EqualNodes
    private let founderCount: Int
    private let names: [String]
    private var peers: [String]
    /// The names that have lost their data since the cluster was last settled. They are always a minority.
    private var emptied: Set<String> = []
    /// Machines that still run although their name has passed on.
    private var formerHolderCount = 0
    private var isRough = true

    init(_ site: EqualNodes) {
        self.site = site
        founderCount = site.random.chance(perMille: 250) ? 5 : 3
        names = (1...founderCount).map { "node\($0)" }
        peers = site.random.chance(perMille: 400) ? [EqualNodes.commonName] : names
        // One node answers under two names.
        if site.random.chance(perMille: 300) { peers = [names[0], EqualNodes.commonName] }
    }

    func play() {
        site.network.latencyRange = 50_000...site.random.drawLogarithmic(1_000_000...40_000_000)
        for place in 0..<founderCount + site.random.draw(0...2) {
            addMachine(named: nil).configuration.isNonVoter = place >= founderCount && site.random.chance(perMille: 500)
        }
        let end = site.world.now + .seconds(site.options.faultSeconds)
        let pauseMax = site.random.drawLogarithmic(2_000...12_000)
        while site.world.now < end, site.checker.violation == nil {
            site.pass(.milliseconds(site.random.draw(1...pauseMax)))
            if formerHolderCount == 0, site.hasSettled { emptied = [] }
            if let victim = site.random.pick(site.machines) { inflict(on: victim) }
        }
        isRough = false
        site.pass(.seconds(10))
        site.network.healAll()
        for machine in site.machines { machine.disk.removeFaults() }
        site.settle(within: .seconds(site.options.faultSeconds + site.options.recoverySeconds))
    }

    private var someTime: Nanoseconds { .milliseconds(site.random.drawLogarithmic(10...8_000)) }

    private func addMachine(named name: String?) -> EqualMachine {
        let machine = site.addMachine(named: name, expecting: founderCount, peers: peers.shuffled(using: &site.random))
        // The moments after a promise and after a node's entry are short, so faults aim at them.
        let aim = { [unowned self, unowned machine] in
            guard site.random.chance(perMille: 250) else { return }
            site.world.schedule(after: site.random.drawLogarithmic(100_000...600_000_000)) { [unowned self] in
                inflict(on: machine)
            }
        }
        (machine.onPromise, machine.onFirstTurn) = (aim, aim)
        site.world.schedule(after: someTime) { machine.start() }
        // Each machine's DNS learns of the change at another time.
        for viewer in site.machines {
            site.world.schedule(after: someTime) { [unowned self] in viewer.view = names.compactMap { site.hosts[$0] } }
        }
        return machine
    }

    private func inflict(on victim: EqualMachine) {
        guard isRough, site.hosts[victim.name] == victim.host else { return }
        site.statistics.faults += 1
        switch site.random.draw(0...9) {
        case 0, 1: victim.crash(for: someTime, losesPower: site.random.chance(perMille: 500))
        case 2: victim.disk.inject(.from(victim.disk.operationCount + site.random.draw(1...80)))
        case 3:
            victim.loop?.pause()
            site.world.schedule(after: someTime) { victim.loop?.resume() }
        case 4, 5:
            site.separate([victim], from: site.machines.filter { _ in site.random.chance(perMille: 700) })
            site.world.schedule(after: someTime) { [network = site.network] in network.healAll() }
        case 6: if mayEmpty(victim) { passName(of: victim) }
        default: if mayEmpty(victim) { victim.loseDisk(for: someTime) }
        }
    }

    private func mayEmpty(_ victim: EqualMachine) -> Bool {
        guard 2 * emptied.union([victim.name]).count < founderCount else { return false }
        emptied.insert(victim.name)
        return true
    }

    private func passName(of former: EqualMachine) {
        former.log.record("loses its name")
        addMachine(named: former.name).configuration.isNonVoter = former.configuration.isNonVoter
        formerHolderCount += 1
        site.world.schedule(after: .milliseconds(site.random.draw(1...9_000))) { [unowned self] in
            formerHolderCount -= 1
            former.isSwitchedOff = true
            former.crash(for: 0, losesPower: true)
        }
    }
}
