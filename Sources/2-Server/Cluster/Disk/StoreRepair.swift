import RaftoralBase
import RaftoralMessages
import RaftoralRaft
import RaftoralStorage

/// Replaces the damaged state store of a group by that of another member, while the node keeps its id, its log and its vote.
///
/// The group stops applying, and the node asks a voter for an image that has at least what was applied here. So the machine never goes
/// back in time. Any voter will do: the repair needs no leader.
final class StoreRepair {
    let group: RaftGroup
    let scrub: StoreScrub
    private let node: NodeContext
    private let store: GroupStore
    private let peers: PeerTable
    private let disk: DiskMonitor
    private let receiver: SnapshotReceiver
    private var askAt: Nanoseconds = 0
    /// Picks the voter to ask. It rises unless that voter is making an image.
    private var attemptCount = 0
    private var leaderlessTicks = 0

    init(
        _ group: RaftGroup, store: GroupStore, node: NodeContext, peers: PeerTable, disk: DiskMonitor,
        receiver: SnapshotReceiver
    ) {
        (self.group, self.store, self.node) = (group, store, node)
        (self.peers, self.disk, self.receiver) = (peers, disk, receiver)
        scrub = StoreScrub(node: node, store: store)
    }

    /// The voters that may have an intact store.
    private var sources: [NodeID] {
        group.configuration.voters.filter { $0 != node.id && disk.peerConditions[$0] != .damaged }
    }

    /// False: the error is no damage of this store, or nobody could repair it, and the node has to stop.
    func takesCare(of error: StorageError) -> Bool {
        guard case .damaged(store.path, _, _) = error, !store.hasFailedToAdopt else { return false }
        // Reads of the old file may still fail while the new one takes its place.
        if group.damage != nil || store.state == .adopting { return true }
        guard !sources.isEmpty else { return false }
        group.suspend(for: error)
        disk.damagedGroups.insert(group.id)
        store.note(error)
        node.log(
            .error, "a state store is damaged: the node only votes until it has a new one",
            ["reason": "\(error.finding)"])
        node.reconcileSoon()
        return true
    }

    /// An image has replaced the state of the machine.
    func didInstall() {
        scrub.forgetDamage()
        guard disk.damagedGroups.remove(group.id) != nil else { return }
        node.log(
            .notice, "a damaged state store is replaced", ["group": "\(group.id)", "index": "\(group.appliedIndex)"])
    }

    /// A damaged node campaigns only if nobody else wins: its log may be the longest. It then hands the leadership over.
    var mayCampaign: Bool { group.damage == nil || leaderlessTicks > 4 * node.limits.raft.electionTicks }

    func tick() {
        leaderlessTicks = group.leader == .none ? leaderlessTicks + 1 : 0
        guard group.damage != nil else { return watchScrub() }
        let reason = group.damageReason
        for completion in group.proposals.removeAll() { completion(.failure(.outcomeUnknown(reason))) }
        for completion in group.reads.removeAll() { completion(.failure(.notConfirmed(reason))) }
        if node.clock.now >= askAt, !receiver.isBusy(with: group) { ask() }
    }

    /// Nothing has needed the page yet. So the node continues to serve as long as no new store could arrive.
    private func watchScrub() {
        scrub.tick()
        guard let damage = scrub.damage else { return disk.recordLatentDamage(nil, of: group.id) }
        let hasSpace = group.id == .membership || disk.reserve.hasSpaceForCopy
        if hasSpace, sources.contains(where: { peers.isAlive($0, node.clock.now) }), takesCare(of: damage) { return }
        disk.recordLatentDamage(damage, of: group.id)
    }

    private func ask() {
        let limits = node.limits.node
        // Followers do not hear from each other, so a silent voter is worth asking, too.
        let isAlive = { [peers, now = node.clock.now] in peers.isAlive($0, now) }
        let others = group.configuration.voters.filter { $0 != node.id }
        let preferred = sources.filter(isAlive)
        let candidates = preferred + others.filter { !preferred.contains($0) }
        guard !candidates.isEmpty else { return }
        let peer = candidates[attemptCount % candidates.count]
        guard let address = peers.address(of: peer) else {
            attemptCount += 1
            return
        }
        askAt = .max
        let request = OfferImageRequest(
            clusterID: node.clusterID, groupID: group.id, fromNodeID: node.id, lowestIndex: group.appliedIndex)
        peers.links.call(
            RaftServicePath.offerImage, request.encoded(), to: peer, at: address,
            timeout: .milliseconds(limits.handshakeTimeoutMilliseconds)
        ) { [weak self] result in
            guard let self, node.phase != .stopped else { return }
            askAt = node.clock.now + .milliseconds(limits.imageRetryMilliseconds)
            node.log.attempted(result, "cannot get a new state store", of: group.id)
            let offer = try? OfferImageResponse(decoding: result.get())
            if offer?.raftMessage.isEmpty == true { return }
            attemptCount += 1
            if let message = offer?.message, message.from == peer { receiver.fetchReplacement(message, group) }
        }
    }
}

extension OfferImageResponse {
    var message: Message? { (try? PeerMessage(decoding: raftMessage))?.message }
}

extension StorageError {
    /// Damage without the advice for a node that does not start.
    var finding: String {
        guard case .damaged(let file, let offset, let reason) = self else { return description }
        return "\(file) is damaged at byte \(offset): \(reason)"
    }
}
