import RaftoralArchive
import RaftoralBase
@_spi(Simulation) import RaftoralCluster
@_spi(Simulation) import RaftoralNode

/// The bucket of a simulation, the archivers that write to it, and the checks of what it holds.
final class SimulatedArchive {
    static let catchUpRule = "the archive catches up"

    var profile: ArchiveProfile
    let bucket: SimulatedBucket
    let keys: ArchiveKeys
    let bugs: ArchiveBugs
    /// The largest bound that any node has had; nil once a node has had none.
    private(set) var boundMillisecondsMax: UInt64? = 0
    /// The applied entry for whose upload `hasCaughtUp` waits.
    private(set) var awaitedIndex: LogIndex?
    private let world: SimulatedWorld
    private let checker: InvariantChecker
    private var random: SeededRandom
    private var chains: [String: ChainChecker] = [:]
    private var samples: [(clusterID: String, state: ExpectedState)] = []
    private var extractCount = 0

    init(_ profile: ArchiveProfile, bugs: ArchiveBugs, _ world: SimulatedWorld, _ checker: InvariantChecker) {
        (self.profile, self.bugs, self.world, self.checker) = (profile, bugs, world, checker)
        guard let secret = try? ArchiveKeys(lines: [String(repeating: "5a", count: 32)]) else {
            invariantBroken("64 hexadecimal digits are a key")
        }
        (keys, random, bucket) = (
            profile.isEncrypted ? secret : .plain, world.random("archive"), SimulatedBucket(world)
        )
        (bucket.latency, bucket.mishaps) = (profile.latency, profile.mishaps)
        bucket.didCreate = { [unowned self] name, content in chain(containing: name).didCreate(name, content) }
        bucket.didDelete = { [unowned self] name in chain(containing: name).didDelete(name) }
    }

    func chain(of clusterID: String) -> ChainChecker {
        let chain = chains[clusterID] ?? ChainChecker(clusterID, checker)
        chains[clusterID] = chain
        return chain
    }

    private func chain(containing name: String) -> ChainChecker { chain(of: String(name.prefix { $0 != "/" })) }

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
        watch(Archiver.start(in: cluster, store: store, keys: keys, bugs: bugs).chain, on: host)
    }

    func watch(_ client: ArchiveChain, on host: String) {
        client.didAccept = { [truth = chain(of: client.clusterID)] in truth.didAccept($0, on: host) }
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
        guard let member = simulation.active.first(where: { $0.node != nil && $0 !== simulation.damage?.member }),
            let clusterID = member.node?.clusterID, let applied = member.workflowGroup?.appliedIndex
        else { return false }
        if awaitedIndex == nil {
            awaitedIndex = applied
            note(member, of: simulation, isStored: false)
        }
        guard chain(of: clusterID).lastIndex >= awaitedIndex ?? applied else { return false }
        awaitedIndex = nil
        compareSamples(simulation)
        if let problem = ArchiveReader(self, clusterID).verify() { checker.fail(ChainChecker.imageRule, problem) }
        return true
    }

    private func note(_ member: SimulatedMember, of simulation: Simulation, isStored: Bool) {
        guard member !== simulation.damage?.member, simulation.diskCopy == nil, let node = member.node,
            let applied = member.workflowGroup?.appliedIndex
        else { return }
        let disk = member.disk.copy()
        // A node that has just joined has no store yet.
        guard let stored = try? OfflineStore(on: disk, limits: Limits()).read({ $1.head.metadata.index }) else {
            return
        }
        let index = isStored ? stored : max(stored, applied)
        samples.append(
            (node.clusterID, ExpectedState(index: index, earlierDisk: disk, entries: simulation.checker.entries)))
    }

    private func compareSamples(_ simulation: Simulation) {
        for (clusterID, state) in samples where chain(of: clusterID).canRestore(state.index) {
            extractCount += 1
            let limits = simulation.limits(of: random.draw(0...9))
            let (reader, distortion) = (ArchiveReader(self, clusterID), simulation.options.storeDistortion)
            guard let problem = reader.difference(from: state, limits, distortion: distortion) else { continue }
            checker.fail(ArchiveReader.rule, "index \(state.index) of cluster \(clusterID): \(problem)")
        }
        samples = samples.filter { $0.state.index > chain(of: $0.clusterID).lastIndex }
    }
}
