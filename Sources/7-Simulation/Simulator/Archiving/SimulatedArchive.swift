import RaftoralArchive
import RaftoralBase
@_spi(Simulation) import RaftoralCluster
import RaftoralClusterViews
@_spi(Simulation) import RaftoralNode

/// The bucket of a simulation, the archivers that write to it, and the checks of what it holds.
package final class SimulatedArchive {
    static let catchUpRule = "the archive catches up"

    package var profile: ArchiveProfile
    package let bucket: SimulatedBucket
    let keys: ArchiveKeys
    let bugs: InjectedBugs
    /// The largest bound that any node has had; nil once a node has had none.
    private(set) var boundMillisecondsMax: UInt64? = 0
    /// The applied entry for whose upload `hasCaughtUp` waits.
    var awaitedIndex: LogIndex? { awaited.first?.index }
    private var awaited: [(group: GroupID, index: LogIndex)] = []
    private let world: SimulatedWorld
    private let checker: InvariantChecker
    private var random: SeededRandom
    private var chains: [String: ChainChecker] = [:]
    private var samples: [(clusterID: String, group: GroupID, state: ExpectedState)] = []
    private var extractCount = 0

    init(_ profile: ArchiveProfile, bugs: InjectedBugs, _ world: SimulatedWorld, _ checker: InvariantChecker) {
        (self.profile, self.bugs, self.world, self.checker) = (profile, bugs, world, checker)
        guard let secret = try? ArchiveKeys(lines: [String(repeating: "5a", count: 32)]) else {
            invariantBroken("64 hexadecimal digits are a key")
        }
        (keys, random, bucket) = (
            profile.isEncrypted ? secret : .plain, world.random("archive"), SimulatedBucket(world)
        )
        (bucket.latency, bucket.mishaps) = (profile.latency, profile.mishaps)
        bucket.didCreate = { [unowned self] name, content in didCreate(name, content) }
        bucket.didDelete = { [unowned self] name in chain(containing: name).didDelete(name) }
    }

    package func chain(of clusterID: String, _ group: GroupID = .firstWorkflows) -> ChainChecker {
        let chain = chains["\(clusterID)/\(group)"] ?? ChainChecker(clusterID, group, checker)
        chains["\(clusterID)/\(group)"] = chain
        return chain
    }

    private func chain(containing name: String) -> ChainChecker {
        let folders = name.split(separator: "/")
        return chain(of: String(folders[0]), GroupID(UInt64(folders[1]) ?? 1))
    }

    private func didCreate(_ name: String, _ content: [UInt8]) {
        let own = chain(containing: name)
        if bucket.hasLostObjects { own.forgetLastLink(named: name) }
        own.didCreate(name, content)
        own.source = own.links.first?.source.map { chain(of: String(name.prefix { $0 != "/" }), $0) }
    }

    /// The cut of a promotion of several groups.
    func cut(of clusterID: String) -> Cut? {
        let (name, codec) = (chain(of: clusterID).names.cut, ObjectCodec(keys: keys, location: "bucket"))
        return bucket.objects[name].flatMap { try? codec.decode($0, named: name) }.flatMap {
            try? Cut($0.header, body: $0.body)
        }
    }

    func count(into statistics: inout SimulationStatistics) {
        statistics.extracts = extractCount
        for chain in chains.values {
            statistics.archivedObjects += chain.links.count
            statistics.prunedObjects += chain.links.count { $0.first < chain.floor }
            statistics.gaps += chain.gapCount
        }
    }

    // MARK: - Nodes

    func configure(_ node: inout NodeConfiguration) {
        let bound = random.pick(profile.boundsMilliseconds) ?? nil
        boundMillisecondsMax = boundMillisecondsMax.flatMap { largest in bound.map { max($0, largest) } }
        node.archive = profile.configuration
        node.archive?.lagMillisecondsMax = bound
        if !profile.retainsLog { node.limits.log.retainedByteCountMax = 0 }
    }

    func startArchiver(in cluster: Cluster, store: any ObjectStore, on host: String) {
        if let archiver = Archiver.start(in: cluster, store: store, keys: keys, bugs: bugs) {
            watch(archiver.chain, on: host)
        }
    }

    func watch(_ client: ArchiveChain, on host: String) {
        client.didAccept = { [truth = chain(of: client.clusterID, client.group)] in truth.didAccept($0, on: host) }
    }

    /// The bucket has its faults whenever the machines have theirs.
    func beginFaults(with simulation: Simulation) {
        bucket.isRough = { [unowned simulation] in simulation.isRough && !simulation.isCalmed }
        let outages = (0..<profile.outageCount).map { _ in
            let begin = world.now + .milliseconds(random.draw(0...45_000))
            // A gap needs an outage during which a segment of the log fills.
            let milliseconds = random.drawLogarithmic(profile.retainsLog ? 1_000...20_000 : 10_000...40_000)
            let time: Range<Nanoseconds> = begin..<begin + .milliseconds(milliseconds)
            return (time: time, hostBits: random.chance(perMille: 500) ? UInt64.max : random.next())
        }
        bucket.isReachable = { [unowned self] host in
            let bit = UInt64(1) << (host.utf8.reduce(UInt8(0), &+) % 64)
            return !bucket.isRough() || !outages.contains { $0.time.contains(world.now) && $0.hostBits & bit != 0 }
        }
    }

    // MARK: - Checks

    /// Compares the states that were noted earlier with extracts, and at times notes another.
    func inspect(_ simulation: Simulation) {
        compareSamples(simulation)
        guard random.chance(perMille: 150), let member = random.pick(simulation.active) else { return }
        // At the index of the node's store, the expected state owes nothing to the code that replays entries.
        note(member, of: simulation, isStored: random.chance(perMille: 500))
    }

    /// Whether the archive has all that was applied at the first of these calls. Then it is also read and compared.
    func hasCaughtUp(with simulation: Simulation) -> Bool {
        let members = simulation.active.filter { $0.workflowGroup != nil && $0 !== simulation.damage?.member }
        guard let node = members.first?.node else { return false }
        let (clusterID, groups) = (node.clusterID, node.workflows.group.membership.workflowGroups)
        if awaited.isEmpty {
            for group in groups {
                guard let member = members.first(where: { $0.workflowGroup?.id == group }) else { continue }
                awaited.append((group, member.workflowGroup?.appliedIndex ?? 0))
                note(member, of: simulation, isStored: false)
            }
        }
        awaited.removeAll { chain(of: clusterID, $0.group).lastIndex >= max(1, $0.index) }
        // A group may have been added since the first call, or have had no running node then.
        if awaited.isEmpty, let new = groups.first(where: { chain(of: clusterID, $0).lastIndex == 0 }) {
            awaited = [(new, 1)]
        }
        guard awaited.isEmpty else { return false }
        compareSamples(simulation)
        for group in groups {
            if let problem = ArchiveReader(self, clusterID, group).verify() {
                checker.fail(ChainChecker.imageRule, problem)
            }
        }
        return true
    }

    private func note(_ member: SimulatedMember, of simulation: Simulation, isStored: Bool) {
        guard member !== simulation.damage?.member, simulation.diskCopy == nil, let node = member.node,
            let own = member.workflowGroup, member.cluster?.isRegrouping != true
        else { return }
        let disk = member.disk.copy()
        // A node that has just joined has no store yet.
        guard let stored = try? OfflineStore(on: disk, limits: Limits()).read({ $1.head.metadata.index }) else {
            return
        }
        let index = isStored ? stored : max(stored, own.appliedIndex)
        samples.append(
            (
                node.clusterID, own.id,
                ExpectedState(index: index, earlierDisk: disk, entries: simulation.checker.entries(of: own.id))
            ))
    }

    private func compareSamples(_ simulation: Simulation) {
        for (clusterID, group, state) in samples where chain(of: clusterID, group).canRestore(state.index) {
            extractCount += 1
            let limits = simulation.limits(of: random.draw(0...9))
            let (reader, distortion) = (ArchiveReader(self, clusterID, group), simulation.options.storeDistortion)
            var problem =
                simulation.options.hasGroups
                ? reader.differenceOfGroup(from: state, limits)
                : reader.difference(from: state, limits, distortion: distortion)
            // This takes three more extracts, and a gap may hide where a time ends.
            if problem == nil, extractCount == 1, !simulation.options.hasGroups, chain(of: clusterID).gapCount == 0 {
                problem = ArchiveReader(self, clusterID).problem(restoringToTimeOf: state.index, limits)
            }
            guard let problem else { continue }
            checker.fail(
                ArchiveReader.rule, "index \(state.index) in group \(group) of cluster \(clusterID): \(problem)")
        }
        samples = samples.filter { $0.state.index > chain(of: $0.clusterID, $0.group).lastIndex }
    }
}
