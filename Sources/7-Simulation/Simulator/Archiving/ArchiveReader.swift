import RaftoralArchive
import RaftoralBase
import RaftoralCluster
import RaftoralClusterClient
import RaftoralMessages
import RaftoralNode
import RaftoralStorage
import RaftoralStorageTesting

/// Runs one command of `raftoral archive` on a copy of the bucket. It has a world of its own, so that nothing is pruned meanwhile,
/// and every refusal is an error.
package struct ArchiveReader {
    static let rule = "an extract has the cluster's state at its index"

    private let world = SimulatedWorld(seed: 1)
    private let loop: SimulatedLoop
    package let chain: ArchiveChain

    package init(_ archive: SimulatedArchive, _ clusterID: String, _ group: GroupID = .firstWorkflows) {
        loop = SimulatedLoop(world: world, host: "reader")
        let store = SimulatedBucket.Client(SimulatedBucket(world, objects: archive.bucket.objects), on: loop)
        chain = ArchiveChain(
            store, clusterID: clusterID, group: group, keys: archive.keys, work: loop, bugs: archive.bugs)
    }

    /// Extracts a backup and restores it. Describes how the result differs from the expected state.
    /// - Parameter distortion: an injected bug, as SQL for the restored store.
    func difference(from expected: ExpectedState, _ limits: Limits, distortion: String?) -> String? {
        problem {
            let (disk, machines, network) = (FaultDisk(), Node.machines(limits: limits), SimulatedNetwork(world: world))
            let environment = loop.environment(network: network.interface(of: loop), disk: disk, randomSeed: 1)
            try await Extraction.run(
                chain: chain, target: .index(expected.index), out: "/extract.sqlite", machines: machines,
                environment: environment, limits: limits)
            // What the command has reported as done must be durable.
            disk.crash()
            var fence: FenceState?
            _ = try await ClusterRestore.restore(
                "/extract.sqlite", into: SimulatedMember.dataDirectory, address: HostPort(host: loop.host, port: 7000),
                machines: machines, disk: disk, work: loop, randomSeed: 1, limits: limits, amend: { fence = $0.fence })
            let restored = try OfflineStore(on: disk, limits: limits)
            if let distortion { try restored.execute(distortion) }
            return try expected.difference(from: restored, formerFence: fence)
        }
    }

    /// As `difference`, by the steps of a standby, because one of several groups cannot be restored alone.
    func differenceOfGroup(from expected: ExpectedState, _ limits: Limits) -> String? {
        problem {
            let (disk, machines, network) = (FaultDisk(), Node.machines(limits: limits), SimulatedNetwork(world: world))
            let environment = loop.environment(network: network.interface(of: loop), disk: disk, randomSeed: 1)
            let data = try DataDirectory.open(SimulatedMember.dataDirectory, disk: disk)
            let replayer = Replayer(
                chain: chain, directory: data.statePath, machines: machines, environment: environment, limits: limits)
            _ = try await replayer.advance(to: .index(expected.index))
            try await replayer.flush()
            await replayer.close()
            var member = MembershipRecord(nodeID: 1, address: "\(loop.host):7000")
            member.group = chain.group
            _ = try Succession.convert(
                data, at: expected.index, into: member, of: MembershipState(clusterID: "copy", members: [member]),
                machines: machines, environment: environment, limits: limits)
            data.close()
            return try expected.difference(
                from: OfflineStore(on: disk, limits: limits), formerFence: replayer.machine?.fence)
        }
    }

    /// Returns why `archive extract` does not reach this time.
    func problem(restoringTo milliseconds: Int64, _ limits: Limits) -> String? {
        problem {
            let point = try await extract(.end, limits)
            return point.milliseconds < milliseconds ? "an extract ends at \(point)" : nil
        }
    }

    /// An extract at the time of an entry has that entry and nothing later. One millisecond before, it lacks the entry.
    package func problem(restoringToTimeOf index: LogIndex, _ limits: Limits) -> String? {
        problem {
            let entry = try await extract(.index(index), limits)
            // The first entries of a cluster have no time.
            guard entry.milliseconds > 0 else { return nil }
            // The time of an image is only an upper bound for its entries, so the archive may begin after the entry's time.
            let image = try await ArchiveImages(chain).newest { $0.milliseconds <= entry.milliseconds }
            guard image != nil else { return nil }
            let (at, before) = (ReplayTarget.time(entry.milliseconds), ReplayTarget.time(entry.milliseconds - 1))
            let point = try await extract(at, limits)
            if point.index < index || point.milliseconds != entry.milliseconds {
                return "an extract at \(at) ends at \(point)"
            }
            // The archive may begin with the entry.
            guard let earlier = try? await extract(before, limits) else { return nil }
            return earlier.index < index && earlier.milliseconds < entry.milliseconds
                ? nil : "an extract at \(before) ends at \(earlier)"
        }
    }

    package func extract(_ target: ReplayTarget, _ limits: Limits) async throws -> ArchivePoint {
        let network = SimulatedNetwork(world: world)
        let environment = loop.environment(network: network.interface(of: loop), disk: FaultDisk(), randomSeed: 1)
        return try await Extraction.run(
            chain: chain, target: target, out: "/extract.sqlite", machines: Node.machines(limits: limits),
            environment: environment, limits: limits
        ).point
    }

    /// Returns the first problem that `archive verify` reports.
    package func verify() -> String? {
        problem {
            let verification = Verification(chain, executor: loop) { _ in }
            try await verification.run()
            return verification.problems.first
        }
    }

    package func problem(_ command: @escaping () async throws -> String?) -> String? {
        var problem: String? = "the command does not end"
        loop.run { do { problem = try await command() } catch { problem = "\(error)" } }
        while world.step(until: .seconds(3_600)) {}
        return problem
    }
}
