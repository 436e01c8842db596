import RaftoralBase
import RaftoralCluster
import RaftoralNode

/// What happens to equal nodes. All but the first two are orders of events that chance would rarely find.
package enum FoundingStory: CaseIterable, Sendable {
    case faults
    /// Five machines expect three founders, and each sees other ones behind the common name from moment to moment.
    case changingViews
    /// A founder promises one roster, restarts, and meets two other empty nodes.
    case rivalRosters
    /// The third founder is exchanged, and both holders of its place have seen all promises.
    case leftBehind
    case partitionedStart
    case lossWhileFounding
    /// The leader loses its disk, and its successor does so as soon as it votes.
    case lossWhileReplacing
    /// A name passes to a new machine, and its former holder continues under another one.
    case movedHolder
    /// The name of a restarting node leads to another member for a moment.
    case staleName
    /// The only founder of a cluster that has grown loses its disk.
    case outgrown
    /// A node with `--bootstrap` loses its disk behind a partition.
    case secondBootstrap
    /// All nodes come back under other names, as containers do that are recreated.
    case allMoved
    /// The first of such containers comes back without its volume, and still has `--bootstrap`.
    case lostFirstVolume
    /// All move just when a node has joined, and `--peers` connects them only through that node.
    case movedWhileJoining

    /// Most seeds have random faults.
    package init(seed: UInt64) {
        let place = Int(seed % UInt64(4 * Self.allCases.count))
        self = place < Self.allCases.count ? Self.allCases[place] : place % 7 == 0 ? .changingViews : .faults
    }

    func play(in site: EqualNodes) {
        switch self {
        case .faults: FoundingFaults(site).play()
        case .changingViews: site.playChangingViews()
        case .rivalRosters: site.playRivalRosters()
        case .leftBehind: site.playLeftBehind()
        case .partitionedStart: site.playPartitionedStart()
        case .lossWhileFounding: site.playLossWhileFounding()
        case .lossWhileReplacing: site.playLossWhileReplacing()
        case .movedHolder: site.playMovedHolder()
        case .staleName: site.playStaleName()
        case .outgrown: site.playOutgrown()
        case .secondBootstrap: site.playSecondBootstrap()
        case .allMoved: RecreatedMachines(site).play()
        case .lostFirstVolume: RecreatedMachines(site).playLostFirstVolume()
        case .movedWhileJoining: RecreatedMachines(site).playMoveWhileJoining()
        }
    }
}

extension EqualNodes {
    private func startMachines(_ count: Int, expecting founderCount: Int = 3) -> [EqualMachine] {
        let started = (0..<count).map { _ in addMachine(expecting: founderCount) }
        for machine in started { machine.start() }
        return started
    }

    private func show(_ shown: [EqualMachine], to viewers: [EqualMachine]) {
        for viewer in viewers { viewer.view = shown.map(\.host) }
    }

    /// The viewers see nobody after their promise, so they do not learn of the others' promises.
    private func promise(_ roster: [EqualMachine], by viewers: [EqualMachine]) {
        show(roster, to: viewers)
        for viewer in viewers { viewer.onPromise = { viewer.view = [] } }
        if !pass(.seconds(30), until: { viewers.allSatisfy(\.view.isEmpty) }) {
            checker.fail(Self.settlingRule, "a promise is missing")
        }
        for viewer in viewers { viewer.onPromise = {} }
    }

    fileprivate func playChangingViews() {
        let all = startMachines(5)
        for machine in all {
            machine.onPromise = { [unowned self] in if random.chance(perMille: 400) { machine.view = [] } }
        }
        for _ in 0..<12 {
            let order = all.shuffled(using: &random)
            let three = Array(order.prefix(3))
            network.healAll()
            separate(three, from: order.suffix(2))
            show(three, to: three.filter { _ in random.chance(perMille: 800) })
            if random.chance(perMille: 300) { order[0].crash(for: .milliseconds(10), losesPower: true) }
            pass(.milliseconds(random.draw(200...5_000)))
        }
    }

    fileprivate func playRivalRosters() {
        let all = startMachines(5)
        let (shared, left, right) = (all[0], Array(all[1...2]), Array(all[3...]))
        // In some seeds it only answers as empty.
        if options.seed % 3 != 2 { promise([shared] + left, by: [shared]) }
        show([shared] + left, to: left)
        pass(.seconds(5))
        separate(left, from: [shared] + right)
        shared.crash(for: .milliseconds(10), losesPower: true)
        show([shared] + right, to: [shared] + right)
        pass(.seconds(12))
        network.healAll()
        show(all, to: all)
        settle()
    }

    fileprivate func playLeftBehind() {
        let all = startMachines(4)
        let common = Array(all[...1])
        for third in all[2...] {
            promise(common + [third], by: common)
            show(common + [third], to: [third])
            pass(.seconds(10)) { third.cluster != nil }
            separate([third], from: all)
        }
        network.healAll()
        show([all[2]], to: [all[0]])
        show([all[3]], to: [all[1]])
        pass(.seconds(12))
        all[2].loseDisk(for: .seconds(1))
        show(common + [all[3]], to: all)
        settle()
    }

    fileprivate func playPartitionedStart() {
        let all = startMachines(3)
        show(all, to: all)
        separate([all[0]], from: all)
        pass(.seconds(15))
        network.healAll()
        settle()
    }

    fileprivate func playLossWhileFounding() {
        let all = startMachines(3)
        promise(all, by: [all[0], all[1]])
        all[2].loseDisk(for: .seconds(1))
        show(all, to: all)
        settle()
    }

    fileprivate func playLossWhileReplacing() {
        let all = startMachines(3)
        let reader = addMachine(expecting: 3)
        reader.configuration.isNonVoter = true
        reader.start()
        show(machines, to: machines)
        settle()
        guard let leader = all.first(where: { $0.node?.role == .leader }) else { return }
        leader.loseDisk(for: .milliseconds(100))
        if !pass(.seconds(10), until: { leader.cluster?.role == .follower }) {
            checker.fail(Self.settlingRule, "the successor does not vote")
        }
        leader.loseDisk(for: .milliseconds(100))
        settle()
    }

    fileprivate func playMovedHolder() {
        let all = startMachines(3)
        show(all, to: all)
        settle()
        let (former, new) = (all[2], addMachine(named: all[2].name, expecting: 3))
        show(all, to: [new])
        new.start()
        pass(.seconds(5))
        hosts["moved"] = former.host
        former.configuration.advertisedAddress = Self.address("moved")
        former.crash(for: .milliseconds(random.drawLogarithmic(10...8_000)))
        settle()
    }

    fileprivate func playStaleName() {
        let all = startMachines(3)
        show(all, to: all)
        settle()
        hosts[all[2].name] = all[1].host
        all[2].crash(for: .seconds(3))
        pass(.seconds(3))
        hosts[all[2].name] = all[2].host
        settle()
    }

    fileprivate func playOutgrown() {
        let all = startMachines(3, expecting: 1)
        show([all[0]], to: all)
        settle()
        all[0].loseDisk(for: .milliseconds(random.drawLogarithmic(10...8_000)))
        settle()
    }

    fileprivate func playSecondBootstrap() {
        let first = addMachine(expecting: nil, peers: [])
        first.configuration.bootstrap = true
        let others = (0..<2).map { _ in addMachine(expecting: nil, peers: [first.name]) }
        for machine in machines { machine.start() }
        settle()
        allowsSecondCluster = true
        separate([first], from: others)
        first.loseDisk(for: .milliseconds(100))
        pass(.seconds(5))
        let second = first.node?.clusterID
        network.healAll()
        if !pass(.seconds(20), until: { first.node == nil }) { checker.fail(Self.guardRule, "it still serves") }
        separate([first], from: others)
        if pass(.seconds(5), until: { first.node != nil }) { checker.fail(Self.guardRule, "it serves again") }
        first.configuration.bootstrap = false
        checkWrites(on: machines)
        if second == nil || first.node?.clusterID != second {
            checker.fail(Self.lossRule, "the second cluster is gone")
        }
    }
}
