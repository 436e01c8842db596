import RaftoralBase
import RaftoralMessages
import RaftoralRaft
import RaftoralStorage

/// Gives the archiver the committed entries and images of a group. Every replica keeps the entries that the archive lacks,
/// because any may lead next.
package final class ArchiveSource {
    /// A disk that is almost full keeps no entries for an archive that is older than this.
    private static let fullDiskPatienceMilliseconds: UInt64 = 15_000
    /// The rate at which an image is read for the archive. Nobody waits for it, and the log needs the same link.
    private static let uploadBytesPerSecondMax: UInt64 = 64 << 20

    /// An image reads every page, and may be the first to find damage.
    var onFailure: (StorageError) -> Void = { _ in }
    /// The archive is to continue after an image at this index or a later one.
    package var imageIndex: LogIndex?
    /// Heartbeats say that this leader cannot use the store.
    package var isCutOff = false
    /// Answers to heartbeats say that this follower can use the store.
    package var offersToLead = false
    private let group: RaftGroup
    private let local: LocalGroup
    private let node: NodeContext
    private let peers: PeerTable
    private let durableLog: DurableLog
    private let stores: GroupStores
    private let locationChecksum: UInt32
    private var peerProgress = FlatMap<NodeID, ArchiveProgress>()
    private var heardAt = FlatMap<NodeID, Nanoseconds>()
    /// Where the last read from the disk has ended.
    private var reading: (next: LogIndex, cursor: LogCursor)?
    /// The newest entry that the disk has failed to return.
    private var unreadableIndex: LogIndex = 0

    init?(_ group: LocalGroup, peers: PeerTable, durableLog: DurableLog, stores: GroupStores) {
        guard group.id != .spare, let location = group.node.configuration.archive?.location else { return nil }
        (self.group, node, self.peers, self.durableLog, self.stores) = (
            group.raft, group.node, peers, durableLog, stores
        )
        local = group
        // Both sides of a split use the same indexes, and a late heartbeat of the other side must give no lease.
        let folder = location.split(separator: "/").joined(separator: "/")
        locationChecksum =
            StateFiles.checksumOf(Array(folder.utf8)) &+ UInt32(truncatingIfNeeded: group.id.rawValue - 1)
    }

    package var lastIndex: LogIndex { group.core.lastIndex }
    package var machine: any StateMachine { group.machine }
    package var isDamaged: Bool { group.damage != nil }
    package var appliedDigest: UInt64 { group.appliedDigest }
    package var storeByteCount: UInt64 { stores.disk.reserve.storeByteCount }

    /// The membership may lag behind this group, whose members' ids are spent, too.
    package var members: MembershipState {
        var members = peers.membership.state
        members.highestNodeID = max(members.highestNodeID, group.members.last ?? .none)
        // Headers are not encrypted, and the leaders of a successor publish their namespaces again.
        members.claims = []
        return members
    }

    /// A leader without a successor archives its last entries before it shuts down.
    var isWorthAwaiting: Bool { group.isLeader && node.archive.index > 0 && node.archive.failure == nil }

    // MARK: - What the log remembers

    /// It is empty unless it is about this node's --archive.
    package var memory: ArchiveMemory {
        let memory = group.machine.fence.archive
        return memory.place == locationChecksum ? memory : ArchiveMemory()
    }

    package func note(
        _ note: ArchiveMemory.Note, _ index: LogIndex = 0, completion: @escaping (CommandError?) -> Void = { _ in }
    ) {
        local.replicate(FenceEntry.archive(note, index, place: locationChecksum).encoded, nil, byteCountMax: .max) {
            if case .failure(let error) = $0 { completion(error) } else { completion(nil) }
        }
    }

    // MARK: - Keeping the log

    func neededIndex(of id: GroupID) -> LogIndex? {
        guard id == group.id else { return nil }
        if let last = group.entriesBeforeLog.last, last.index <= node.archive.index { group.entriesBeforeLog = [] }
        let needsSpace = stores.disk.isFull || stores.disk.reserve.isNear
        guard needsSpace, node.archive.ageMilliseconds > Self.fullDiskPatienceMilliseconds else {
            return node.archive.index
        }
        return imageIndex.flatMap { $0 > node.archive.index && node.archive.failure == nil ? $0 : nil }
    }

    func progress(with message: Message, of id: GroupID) -> ArchiveProgress? {
        guard id == group.id, message.kind == .heartbeat || message.kind == .heartbeatResponse else { return nil }
        return ArchiveProgress(
            locationChecksum: locationChecksum, archivedIndex: node.archive.index,
            ageMilliseconds: node.archive.ageMilliseconds, firstIndex: firstIndex, isCutOff: isCutOff,
            offersToLead: offersToLead, imageIndex: node.archive.imageIndex, isClosed: isClosed,
            unconfirmedNodeIDs: group.isLeader ? unconfirmedNodes : [node.id])
    }

    func record(_ progress: ArchiveProgress, of peer: NodeID) {
        guard progress.locationChecksum == locationChecksum, peers.isMember(peer) else { return }
        peerProgress[peer] = progress
        heardAt[peer] = node.clock.now
        if peer == group.leader { node.archive.imageIndex = progress.imageIndex }
        node.archive.advance(to: progress.archivedIndex, ageMilliseconds: progress.ageMilliseconds)
    }

    /// Asks a voter that has the log from `index` on to lead.
    package func transferLeadership(toHolderOf index: LogIndex) {
        let holder = group.successor {
            stores.disk.isHealthy($0) && peerProgress[$0]?.firstIndex ?? LogIndex(.max) <= index
        }
        if let holder { transferLeadership(to: holder) }
    }

    package var isLeaderCutOff: Bool { peerProgress[group.leader]?.isCutOff ?? false }

    /// A voter that offers to lead, and can do so at once.
    package var volunteer: NodeID? {
        group.successor {
            peerProgress[$0]?.offersToLead == true && stores.disk.isHealthy($0)
                && group.isCaughtUp($0, limits: node.limits.node)
        }
    }

    package func transferLeadership(to successor: NodeID) {
        group.core.transferLeadership(to: successor)
        node.requestTurn()
    }

    // MARK: - A planned switch

    private var isClosed: Bool { local.fence?.isClosed == true && local.fence?.stopIndex != nil }

    /// As in `StopClusterResponse`. Only the leader hears all nodes, and tells the others.
    var unconfirmedNodes: [NodeID] {
        guard let fence = local.fence else { return [] }
        let (holders, isStopped) = (fence.state.records.filter(fence.mayHaveLease).map(\.node), fence.stopIndex != nil)
        guard group.isLeader else {
            guard let progress = peerProgress[group.leader], progress.isClosed == isStopped else { return holders }
            return progress.unconfirmedNodeIDs
        }
        return holders.filter { holder in
            if holder == node.id { return isStopped && !isClosed }
            return isStopped
                ? peerProgress[holder]?.isClosed != true
                : heardAt[holder].map { node.clock.now > $0 + .seconds(1) } ?? true
        }
    }

    // MARK: - Reading

    /// This node has every entry from here on, in memory or on disk.
    package var firstIndex: LogIndex {
        var first = group.log.firstIndex
        if let oldest = group.entriesBeforeLog.first, oldest.index + UInt64(group.entriesBeforeLog.count) >= first {
            first = oldest.index
        }
        guard let readable = durableLog.readableEntries(of: group.id), readable.upperBound + 1 >= first else {
            return first
        }
        return min(first, max(readable.lowerBound, unreadableIndex + 1))
    }

    /// Applied entries from `index` on, with about `byteCountMax` of data. The result is nil if this node lacks them.
    package func entries(from index: LogIndex, byteCountMax: UInt64) async -> [Entry]? {
        while node.phase != .stopped, index >= firstIndex {
            if index >= group.log.firstIndex {
                let end = min(group.appliedIndex, group.log.lastIndex) + 1
                return index < end ? try? group.log.entries(from: index, to: end, byteCountMax: byteCountMax) : []
            }
            let kept = group.entriesBeforeLog.drop { $0.index < index }
            if kept.first?.index == index { return Array(kept.prefix(kept.countFitting(byteCountMax))) }
            let read = await readDisk(from: index, byteCountMax: byteCountMax)
            if !read.isEmpty { return read }
        }
        return nil
    }

    /// The result is empty at the end of a segment, and after a failure.
    private func readDisk(from index: LogIndex, byteCountMax: UInt64) async -> [Entry] {
        // Later entries on the disk may be uncommitted.
        let end = group.log.firstIndex
        let cursor = reading?.next == index ? reading?.cursor : nil
        let result = await completed {
            durableLog.readEntries(of: group.id, from: index, byteCountMax: byteCountMax, after: cursor, completion: $0)
        }
        switch result {
        case .success(let (entries, cursor)):
            reading = (index + UInt64(entries.count), cursor)
            return Array(entries.prefix { $0.index < end })
        case .failure(let error):
            node.log(.warning, "cannot read older entries for the archive", ["error": "\(error)"])
            (unreadableIndex, reading) = (max(unreadableIndex, index), nil)
            return []
        }
    }

    /// Makes an image of everything that is applied now, or more. The caller removes it.
    package func makeImage(id: UInt64, partByteCountMax: Int) async throws(StorageError) -> LocalImage {
        let path = "\(stores.directory.backupPath)/\(id).sqlite"
        var milliseconds: Int64?
        var result = Result<MadeImage, StorageError>.failure(.closed)
        let image = ImageMaking(
            stores: stores, group: group.id, path: path,
            progress: { [group] _ in milliseconds = milliseconds ?? group.newestTime.log })
        await completed { (done: @escaping (()) -> Void) in
            image.start {
                result = $0
                done(())
            }
        }
        if case .failure(let error) = result, node.phase != .stopped { onFailure(error) }
        let made = try result.get()
        made.file.pieceByteCountMax = partByteCountMax
        made.file.bytesPerSecondMax = min(node.limits.node.backupBytesPerSecondMax, Self.uploadBytesPerSecondMax)
        return LocalImage(head: made.head, milliseconds: milliseconds ?? group.newestTime.log, file: made.file)
    }
}

/// An image on this node's disk.
package struct LocalImage {
    package let head: StateHead
    /// No entry in the image is newer.
    package let milliseconds: Int64
    let file: FileServer

    package var byteCount: UInt64 { file.byteCount }
    package var checksum: UInt32 { file.checksum }

    package func part(at offset: UInt64) async throws(StorageError) -> [UInt8] {
        try await completed { file.read(at: offset, completion: $0) }.get().bytes
    }

    package func remove() { file.remove() }
}
