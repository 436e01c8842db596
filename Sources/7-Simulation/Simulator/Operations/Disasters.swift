import RaftoralBase
import RaftoralCluster
import RaftoralNode
import RaftoralRaft
import RaftoralStorage
import RaftoralStorageTesting

/// All machines are lost, and an operator makes a new cluster by the steps of docs/operating/recovery.md.
final class Disasters {
    static let recoveryRule = "a recovery from the newest log loses nothing"
    static let restoreRule = "a restored cluster has the state of its backup's index"

    private unowned let simulation: Simulation
    /// The old cluster is gone, and the new one has not been started yet.
    private(set) var isUnderWay = false

    init(_ simulation: Simulation) { self.simulation = simulation }

    // MARK: - `raftoral cluster recover`

    /// Only the disk with the newest log survives. It has all that was committed, so the workloads continue with all their checks.
    func loseMajority(seed: UInt64) {
        guard simulation.statistics.recoveries == 0, simulation.areMembersSteady else { return }
        simulation.statistics.recoveries += 1
        replaceCluster(rule: Self.recoveryRule) { [self] lost, first in
            let recovery = try openNewest(of: lost, in: .firstWorkflows, on: first)
            defer { recovery.close() }
            return try await recovery.carryOut(
                address: first.address, disk: first.disk, work: simulation.operators.loop, randomSeed: seed)
        }
    }

    /// Gives `first` the disk with the newest log of the group.
    func openNewest(of lost: [SimulatedMember], in group: GroupID, on first: SimulatedMember) throws -> ClusterRecovery
    {
        let survivors = lost.compactMap { member in
            (try? lastEntry(of: group, on: member.disk.copy())).map { (member: member, last: $0) }
        }
        let applied = simulation.checker.entries(of: group).last?.index ?? 0
        guard let best = survivors.max(by: { ($0.last.term, $0.last.index) < ($1.last.term, $1.last.index) }),
            best.last.index >= applied
        else { throw Problem("the logs end at \(survivors.map(\.last)), and \(applied) was applied") }
        simulation.operators.log.record("recovers the disk of \(best.member.host) at index \(best.last.index)")
        if best.last.index > applied { simulation.checker.groups.didMissEntries() }
        simulation.checker.owners?.forgetRuns()
        first.disk.replaceContents(with: best.member.disk)
        return try open(first.disk)
    }

    private var limits: Limits { simulation.limits(of: 0) }

    private func open(_ disk: FaultDisk) throws -> ClusterRecovery {
        try ClusterRecovery(
            dataDirectory: SimulatedMember.dataDirectory, machines: Node.machines(limits: limits), disk: disk,
            limits: limits)
    }

    private func lastEntry(of group: GroupID, on disk: FaultDisk) throws -> LogPoint? {
        let recovery = try open(disk)
        defer { recovery.close() }
        return recovery.report.groups.first { $0.group == group }?.last
    }

    // MARK: - `raftoral restore`

    /// The new cluster lacks what has happened since the backup.
    func restore(_ backup: Backup, pausesSchedules: Bool = false) {
        simulation.statistics.restores += 1
        simulation.operators.log.record("restores the backup of index \(backup.index)")
        var pausedCount = 0
        let difference = { pausedCount > 0 ? nil : try backup.state.difference(from: $0) }
        replaceCluster(rule: Self.restoreRule, difference: difference) { [self] _, first in
            simulation.checker.forgetRuns()
            first.disk.setContents("/backup.sqlite", backup.file)
            return try await ClusterRestore.restore(
                "/backup.sqlite", into: SimulatedMember.dataDirectory, address: first.address,
                machines: Node.machines(limits: limits), disk: first.disk, work: simulation.operators.loop,
                randomSeed: simulation.random.next(), limits: limits,
                amend: { if pausesSchedules { pausedCount = Node.pauseSchedules(in: $0) } }
            ).identity
        }
    }

    // MARK: - The new cluster

    private struct Problem: Error, CustomStringConvertible {
        let description: String

        init(_ description: String) { self.description = description }
    }

    /// - Parameter difference: describes what is wrong with the new store.
    /// - Parameter command: makes the data directory of the first new machine.
    private func replaceCluster(
        rule: String, difference: @escaping (OfflineStore) throws -> String? = { _ in nil },
        command: @escaping (_ lost: [SimulatedMember], _ first: SimulatedMember) async throws -> NodeIdentity
    ) {
        isUnderWay = true
        let lost = simulation.active
        for member in lost { member.lose() }
        let first = simulation.addMember()
        let loop = simulation.operators.loop
        let bound = LoopBound((self, lost, first, difference, command), to: loop)
        loop.start {
            let (disasters, lost, first, difference, command) = bound.value
            do {
                let identity = try await command(lost, first)
                // What the command has reported as done must be durable.
                first.disk.crash()
                try disasters.checkStore(on: first.disk, difference)
                disasters.start(first, as: identity.nodeID, replacing: lost)
            } catch {
                disasters.simulation.checker.fail(rule, "\(error)")
            }
        }
    }

    private func checkStore(on disk: FaultDisk, _ difference: (OfflineStore) throws -> String?) throws {
        if let sql = simulation.options.storeDistortion { try OfflineStore(on: disk, limits: limits).execute(sql) }
        let store = try OfflineStore(on: disk.copy(), limits: limits)
        if let problem = try difference(store) { throw Problem(problem) }
        if let problem = try store.read({ try DerivedTables.inconsistency(in: $1.database, whole: true) }) {
            simulation.checker.fail(DerivedTables.rule, "the first store of a new cluster: \(problem)")
        }
    }

    private func start(_ first: SimulatedMember, as id: NodeID, replacing lost: [SimulatedMember]) {
        guard simulation.checker.violation == nil else { return }
        isUnderWay = false
        for member in lost { member.forgetCluster() }
        simulation.forgetCluster(succeededBy: id)
        first.start(as: id)
        for _ in 1..<simulation.options.nodeCount { simulation.addMember().start() }
    }
}
