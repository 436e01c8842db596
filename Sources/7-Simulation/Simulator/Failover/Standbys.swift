import RaftoralArchive
import RaftoralBase
import RaftoralCluster
import RaftoralNode
import RaftoralStorage
import RaftoralStorageTesting

/// Runs `raftoral standby` on the machines of the second cluster, and `standby promote` on an operator's.
final class Standbys {
    var clusterID = ""
    /// Hears of each start that finds or makes the directory of a node.
    var onPromoted: (SimulatedMember, NodeIdentity) -> Void = { _, _ in }
    private unowned let simulation: Simulation
    private let archive: SimulatedArchive
    private var running: [Int: Standby] = [:]
    private var operators: [(loop: SimulatedLoop, store: SimulatedBucket.Client)] = []

    init(_ simulation: Simulation, _ archive: SimulatedArchive) {
        (self.simulation, self.archive) = (simulation, archive)
    }

    func report(of member: SimulatedMember) -> StandbyReport? { running[member.slot]?.report }

    /// Returns true when this life of the machine is to continue as a node.
    func follow(
        on member: SimulatedMember, _ configuration: NodeConfiguration, _ environment: Environment,
        _ store: any ObjectStore
    ) async -> Bool {
        guard let loop = member.loop else { return false }
        do throws(StandbyError) {
            let standby = try Standby(
                directory: configuration.dataDirectory, address: member.address, clusterID: clusterID,
                group: member.joinedGroup, store: store,
                keys: archive.keys, machines: Node.machines(limits: configuration.limits), environment: environment,
                limits: configuration.limits, bugs: archive.bugs)
            standby.pollMilliseconds = 400
            standby.onEvent = { [log = member.log] in if case .failed(let error) = $0 { log.record("\(error)") } }
            running[member.slot] = standby
            guard let identity = try await standby.run(), loop.isAlive else { return false }
            onPromoted(member, identity)
            return true
        } catch {
            member.log.record("the standby ends: \(error.description.prefix { $0 != "\n" })")
            simulation.world.schedule(after: 1) { [self] in
                guard loop.isAlive else { return }
                member.end(silently: false, losesUnsynced: false)
                if case .notNamed = error { member.forgetCluster() } else { simulation.startLater(member) }
            }
            return false
        }
    }

    func stop(on member: SimulatedMember) { running.removeValue(forKey: member.slot)?.stop() }

    /// Tries until the chain has a seal. If the archive shows no bound, the operator claims that the old cluster is down.
    /// - Parameter team: with several groups, the places of the standbys that are named for each further group.
    func promote(
        _ reports: [StandbyReport], team: [Int], _ proof: Promotion.Proof, areLeasesOver: Bool = false, log: EventLog
    ) {
        let loop = SimulatedLoop(world: simulation.world, host: "promoter\(operators.count + 1)")
        let store = SimulatedBucket.Client(archive.bucket, on: loop)
        operators.append((loop, store))
        let chain = ArchiveChain(store, clusterID: clusterID, keys: archive.keys, work: loop, bugs: archive.bugs)
        archive.watch(chain, on: loop.host)
        let environment = loop.environment(
            network: simulation.network.interface(of: loop), disk: FaultDisk(), randomSeed: simulation.random.next())
        func attempt(_ proof: Promotion.Proof) {
            loop.run { [self] in
                do throws(ArchiveError) {
                    let further = try await furtherReports(team, in: chain, proof)
                    var promotion = Promotion(chain: chain, standbys: reports + further, environment: environment)
                    promotion.choice = .common
                    promotion.areLeasesOver = areLeasesOver
                    let seal = try await promotion.seal(proof)
                    log.record(
                        "\(loop.host) finds the seal after \(seal.last), with a wait of \(seal.fenceMilliseconds) ms")
                } catch {
                    log.record("\(loop.host): \(error.description.prefix { $0 != "\n" })")
                    let next = error.description.contains("--old-cluster-is-down") ? .oldClusterIsDown : proof
                    _ = loop.schedule(after: .milliseconds(300)) { attempt(next) }
                }
            }
        }
        attempt(proof)
    }

    /// The operator names the groups that the archive shows. If the seals find others, the promotion refuses and is repeated.
    private func furtherReports(_ team: [Int], in chain: ArchiveChain, _ proof: Promotion.Proof)
        async throws(ArchiveError)
        -> [StandbyReport]
    {
        guard simulation.options.hasGroups else { return [] }
        let chains = GroupChains(chain)
        try await chains.refresh()
        var groups = chains.liveParts.map(\.group)
        if groups.count > 1, proof == .archivedBound || proof == .oldClusterIsDown {
            groups = try await chains.cut(.common).positions.map(\.group)
        }
        return groups.flatMap { group -> [StandbyReport] in
            let members = simulation.members.filter { $0.joinedGroup == group }
            return members.isEmpty ? [] : team.compactMap { report(of: members[$0]) }
        }
    }

    func end() { for (loop, store) in operators { loop.crash(endWork: { _ in }, lastRites: store.abandon) } }
}
