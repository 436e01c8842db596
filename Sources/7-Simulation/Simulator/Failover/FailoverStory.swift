import RaftoralBase
@_spi(Simulation) import RaftoralCluster
import RaftoralMessages

/// What happens to a cluster before its standbys are promoted. Each story but the random ones leads straight to a situation in which a rule
/// of Tests/Models/fence.pml matters.
package enum FailoverStory: CaseIterable, Sendable {
    /// The seed draws the setup, and faults of both clusters and of the bucket.
    case random
    /// The old cluster keeps running, but cannot reach the bucket.
    case cutOff
    /// All old nodes pause with a write under way, before the followers have heard of the last upload.
    case frozen
    /// The bucket is down for longer than any lease lasts, and comes back.
    case outage
    /// A node with a lease is removed, and another one restarts without a bound.
    case liftedBound
    /// The bucket is down until the log has lost the next entries.
    case gap
    /// An upload of a former leader arrives when its name has been pruned.
    case lateWrite
    /// A standby starts when the newest image is beyond the end of the chain.
    case strayImage
    /// Two operators promote different standbys.
    case rivals
    /// The old cluster is stopped first, and its clients and workers continue at the new one.
    case planned
    /// As `random`, while the cluster adds groups and splits them.
    case randomGroups
    /// A planned switch of four groups, one of which is split from another split one.
    case plannedGroups
    /// The same groups keep running, but cannot reach the bucket.
    case cutOffGroups
    /// The seal comes before the archive has a split that is committed.
    case unseenSplit

    private static let bound = Nanoseconds.milliseconds(FailoverSetup.boundMilliseconds)

    func play(in failover: Failover) {
        if self != .strayImage { failover.startStandbys() }
        switch self {
        case .random, .randomGroups: inflictFaults(failover)
        case .cutOff: failover.cutOldClusterFromBucket()
        case .frozen: freeze(failover)
        case .outage: outlastOutage(failover)
        case .liftedBound: liftBound(failover)
        case .gap: leaveGap(failover)
        case .lateWrite: delayWrite(failover)
        case .strayImage: uploadOnlyImages(failover)
        case .rivals: break
        case .plannedGroups: failover.groups?.grow()
        case .cutOffGroups:
            failover.groups?.grow()
            failover.cutOldClusterFromBucket()
        case .unseenSplit: failover.groups?.splitUnseen()
        case .planned: failover.old.pass(.seconds(4))
        }
    }

    private func inflictFaults(_ failover: Failover) {
        let old = failover.old
        var random = old.world.random("story")
        if !failover.archive.profile.retainsLog, random.chance(perMille: 400) { failover.client.valueByteCount = 8_000 }
        old.scheduleFaults()
        failover.new.scheduleFaults()
        failover.archive.beginFaults(with: old)
        old.world.schedule(after: .seconds(old.options.faultSeconds)) { [unowned failover] in failover.endFaults() }
        old.pass(.milliseconds(random.draw(1_000...(self == .random ? 12_000 : 24_000)))) {
            failover.groups?.addStandbys()
            return false
        }
        guard random.chance(perMille: failover.setup.isPlanned ? 200 : 700) else { return }
        failover.cutOldClusterFromBucket()
        old.pass(.milliseconds(random.drawLogarithmic(100...10_000)))
        // A planned switch needs the bucket.
        guard failover.setup.isPlanned || random.chance(perMille: 250) else { return }
        failover.endFaults()
        resume(failover)
    }

    private func resume(_ failover: Failover) {
        failover.healBucket()
        failover.wait(for: "all leases", rule: Failover.leaseRule) { failover.haveAllLeases }
        failover.awaitArchive()
    }

    private func freeze(_ failover: Failover) {
        let (old, world) = (failover.old, failover.old.world)
        failover.wait(for: "all leases", rule: Failover.leaseRule) { failover.haveAllLeases }
        guard let leader = failover.leader, let state = leader.cluster?.node.archive, let group = leader.workflowGroup
        else { return old.checker.fail("liveness", "a calm cluster has no leader") }
        let (archived, deadline) = (state.index, world.now + Self.bound)
        while state.index == archived, world.step(until: deadline) {}
        let last = group.lastIndex
        failover.client.write(at: leader)
        while group.lastIndex == last, world.step(until: deadline) {}
        failover.cutOldClusterFromBucket()
        for member in old.members { member.pause() }
    }

    private func outlastOutage(_ failover: Failover) {
        let old = failover.old
        failover.cutOldClusterFromBucket()
        old.pass(2 * Self.bound + .seconds(1))
        resume(failover)
        if old.pass(Self.bound + .seconds(1), until: { !failover.haveAllLeases }) {
            old.checker.fail(Failover.leaseRule, "a node has lost its lease without a fault")
        }
        if failover.chain.gapCount > 0 { old.checker.fail(SimulatedArchive.catchUpRule, "the outage has left a gap") }
    }

    private func liftBound(_ failover: Failover) {
        let old = failover.old
        guard let leaver = old.members.last, let id = leaver.nodeID else { return }
        old.operate(on: old.members[0], ClusterServicePath.remove, RemoveRequest(nodeID: id), RemoveResponse.self)
        old.leaving = (leaver, old.world.now)
        failover.wait(for: "the removal of a node") { old.leaving == nil }
        old.pass(Self.bound + .seconds(1))
        failover.archive.profile.boundsMilliseconds = [nil]
        old.members[1].end(silently: false, losesUnsynced: false)
        old.members[1].start()
        resume(failover)
        // The node serves without a lease now, so a seal with a bound would break the fence.
        failover.cutOldClusterFromBucket()
    }

    private func leaveGap(_ failover: Failover) {
        failover.cutOldClusterFromBucket()
        failover.client.valueByteCount = 8_000
        let source = failover.leader?.cluster?.archiveSource
        failover.wait(for: "the loss of entries") { source?.firstIndex ?? 0 > failover.chain.lastIndex + 1 }
        failover.endFaults()
        // The upload of the image outlasts several ticks.
        failover.archive.bucket.latency = .milliseconds(100)...Nanoseconds.milliseconds(150)
        resume(failover)
        failover.archive.bucket.latency = failover.archive.profile.latency
    }

    private func delayWrite(_ failover: Failover) {
        let (old, bucket, chain) = (failover.old, failover.archive.bucket, failover.chain)
        guard let former = failover.leader else { return old.checker.fail("liveness", "a calm cluster has no leader") }
        bucket.holds = { host, name in host == former.host && name.hasPrefix(chain.names.logFolder) }
        failover.wait(for: "an upload") { !bucket.held.isEmpty }
        let name = chain.lastIndex + 1
        former.pause()
        failover.wait(for: "the pruning of its name") {
            chain.floor > name && bucket.objects[chain.names.log(name)] == nil
        }
        former.resume()
        resume(failover)
    }

    private func uploadOnlyImages(_ failover: Failover) {
        let (host, bucket, chain) = (failover.leader?.host, failover.archive.bucket, failover.chain)
        bucket.holds = { $0 == host && $1.hasPrefix(chain.names.logFolder) }
        failover.wait(for: "an image beyond the chain") {
            !bucket.held.isEmpty && chain.images.contains { $0.index > chain.lastIndex }
        }
        failover.cutOldClusterFromBucket()
    }
}
