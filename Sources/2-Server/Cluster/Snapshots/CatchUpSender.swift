import RaftoralBase
import RaftoralRaft
import RaftoralStorage

/// Sends members what the leader's log in memory does not hold any more and its disk still does: the entries after an
/// image that took long to copy, or after a short absence.
///
/// The core takes no part in it. A leader may send any committed entries at any time, and each acknowledgement brings the
/// member nearer to what the core has in memory, from where the core continues. As long as a member catches up, the
/// segments with what it lacks stay on the disk (`DurableLog.retain`). Confined to the loop.
///
/// - Only complete segments are read, because they never change. The entries of the current segment stay in memory
///   while a member catches up.
/// - Segments may still contain entries that a later leader has replaced. Index and term identify the valid entry.
/// - Entries that are still in memory are never sent from the disk. They may not be committed, and the disk of a new
///   leader may have other entries at its end.
/// - The kept segments take at most 256 GiB (`retainedByteCountMax`), and never more than the space that is still free
///   on the disk while they exist. When the disk is full, they are deleted.
/// - A node that was down for a short time gets entries instead of an image, as long as their segments exist.
/// - A new leader has kept nothing for others. If its log lacks entries that a member needs, the member fetches another
///   image from it.
/// - If the leader is killed while a member catches up, its next start reads all kept segments. For each 4 GiB this
///   takes half a minute on a disk that reads 150 MB/s.
/// - A member becomes a voter only when the core replicates to it, the log in memory reaches back to its last entry,
///   and it lacks at most 1,000 entries (`caughtUpEntryCount`) and 16 MiB (`caughtUpByteCount`).
final class CatchUpSender {
    struct Receiver: Hashable, Comparable {
        var group: GroupID
        var node: NodeID

        static func < (left: Receiver, right: Receiver) -> Bool {
            (left.group, left.node) < (right.group, right.node)
        }
    }

    final class Transfer {
        /// The member has everything up to here, or will have with the image that was offered to it.
        var start: LogIndex
        var awaitsImage: Bool
        /// The last entry that was sent, and where the next ones are.
        var sent: LogIndex
        var cursor: LogCursor?
        /// The last entry of each message that is not acknowledged.
        var inflight: Deque<(last: LogIndex, byteCount: UInt64)> = []
        var lastProgress: Nanoseconds
        var isReading = false

        init(after start: LogIndex, awaitsImage: Bool, now: Nanoseconds) {
            self.start = start
            self.awaitsImage = awaitsImage
            sent = start
            lastProgress = now
        }

        func restart(after index: LogIndex, now: Nanoseconds) {
            sent = index
            cursor = nil
            inflight = []
            lastProgress = now
        }
    }

    private let node: NodeContext
    private let groups: [RaftGroup]
    private let durableLog: DurableLog
    private let peers: PeerTable
    private let mailbox: Mailbox
    private(set) var transfers = FlatMap<Receiver, Transfer>()
    /// The newest entry of each group that could not be read: who lacks it needs an image.
    private var unreadable = FlatMap<GroupID, LogIndex>()

    init(node: NodeContext, groups: [RaftGroup], durableLog: DurableLog, peers: PeerTable, mailbox: Mailbox) {
        self.node = node
        self.groups = groups
        self.durableLog = durableLog
        self.peers = peers
        self.mailbox = mailbox
    }

    private var limits: Limits { node.limits }
    private var now: Nanoseconds { node.clock.now }

    // MARK: - Who catches up

    /// Whether a member that has everything up to `index` can continue from this node's disk and memory.
    func canServe(_ group: RaftGroup, after index: LogIndex) -> Bool {
        if index + 1 >= group.log.firstIndex { return true }
        guard index >= unreadable[group.id] ?? 0, let readable = durableLog.readableEntries(of: group.id)
        else { return false }
        return readable.contains(index + 1) && readable.upperBound + 1 >= group.log.firstIndex
    }

    /// Whether the member, which has everything up to `index`, gets the rest from here; if so, it does.
    func serve(_ group: RaftGroup, _ peer: NodeID, after index: LogIndex) -> Bool {
        guard canServe(group, after: index) else { return false }
        let receiver = Receiver(group: group.id, node: peer)
        if transfers[receiver]?.awaitsImage ?? true {
            transfers[receiver] = Transfer(after: index, awaitsImage: false, now: now)
            node.requestTurn()
        }
        return true
    }

    /// The member will need the log after the image. It may still take an earlier one that was offered to it.
    func sentImage(to peer: NodeID, _ group: GroupID, index: LogIndex) {
        let receiver = Receiver(group: group, node: peer)
        if let transfer = transfers[receiver], transfer.awaitsImage {
            transfer.start = min(transfer.start, index)
        } else {
            transfers[receiver] = Transfer(after: index, awaitsImage: true, now: now)
        }
    }

    /// The indexes up to which the members that catch up have the log.
    func startIndexes(of group: GroupID) -> [LogIndex] { transfers.filter { $0.key.group == group }.map(\.value.start) }

    /// Releases what nobody needs any more.
    func tick() {
        for (receiver, transfer) in transfers where !isNeeded(receiver) {
            transfers[receiver] = nil
            transfer.inflight = []
        }
    }

    private func isNeeded(_ receiver: Receiver) -> Bool {
        guard let group = groups[receiver.group], group.isLeader, group.progress(of: receiver.node) != nil,
            let heard = peers.lastHeard[receiver.node], now < heard + .milliseconds(limits.node.imageIdleMilliseconds)
        else { return false }
        return !group.isCaughtUp(receiver.node, limits: limits.node)
    }

    // MARK: - Sending

    /// Once a turn.
    func advance() {
        if transfers.isEmpty { return }
        for (receiver, transfer) in transfers {
            guard let group = groups[receiver.group], group.isLeader,
                let progress = group.progress(of: receiver.node)
            else { continue }
            advance(transfer, to: progress, of: group)
        }
    }

    private func advance(_ transfer: Transfer, to progress: RaftStatus.PeerProgress, of group: RaftGroup) {
        // A probe asks whether the entry before the next one is there.
        let known = progress.state == .probe ? max(progress.match, progress.next - 1) : progress.match
        if transfer.awaitsImage, known < transfer.start { return }
        transfer.awaitsImage = false
        if known < transfer.start {
            transfer.restart(after: known, now: now)
            // The member has a former leader's entries there. The core lacks the terms, so it would go back one entry at a time. A member
            // answers an append before its commit index with that index, where the logs agree.
            mailbox.send(Message(kind: .append, to: progress.id, from: node.id, term: group.core.term), of: group.id)
        }
        if known != transfer.start {
            transfer.start = known
            transfer.lastProgress = now
            while let first = transfer.inflight.first, first.last <= known { transfer.inflight.removeFirst() }
        }
        // The core has the rest.
        if known + 1 >= group.log.firstIndex { return transfer.restart(after: known, now: now) }
        let isLost =
            !transfer.inflight.isEmpty
            && now >= transfer.lastProgress + .milliseconds(limits.node.catchUpRetryMilliseconds)
        if transfer.sent < known || isLost { transfer.restart(after: known, now: now) }
        guard !transfer.isReading,
            transfer.inflight.reduce(0, { $0 + $1.byteCount }) < limits.raft.inflightByteCountMax
        else { return }
        read(transfer, for: progress.id, of: group)
    }

    private func read(_ transfer: Transfer, for peer: NodeID, of group: RaftGroup) {
        let next = transfer.sent + 1
        // The core sends the rest. Of that, the disk may still have what another leader's entries are about to replace.
        guard next < group.log.firstIndex else { return }
        guard let readable = durableLog.readableEntries(of: group.id), readable.contains(next) else {
            // Everything is on its way, or it is gone: then another image has to bring the member on.
            if transfer.inflight.isEmpty { giveUp(peer, group) }
            return
        }
        transfer.isReading = true
        durableLog.readEntries(
            of: group.id, from: next, byteCountMax: limits.raft.messageByteCountMax, after: transfer.cursor
        ) { [weak self, weak group] result in
            transfer.isReading = false
            guard let self, let group, node.phase != .stopped,
                transfers[Receiver(group: group.id, node: peer)] === transfer, transfer.sent + 1 == next
            else { return }
            switch result {
            case .success(let (entries, cursor)):
                let committed = entries.prefix { $0.index < group.log.firstIndex }
                // If more is compacted later, the next read finds it from the same place.
                if committed.count == entries.count { transfer.cursor = cursor }
                send(committed, transfer, to: peer, of: group)
                node.requestTurn()
            case .failure(let error):
                node.log(
                    .warning, "cannot read older entries for another node",
                    ["group": "\(group.id)", "peer": "\(peer)", "error": "\(error)"])
                unreadable[group.id] = max(next, unreadable[group.id] ?? 0)
                giveUp(peer, group)
            }
        }
    }

    private func send(_ entries: ArraySlice<Entry>, _ transfer: Transfer, to peer: NodeID, of group: RaftGroup) {
        var rest = entries
        while !rest.isEmpty, group.isLeader {
            let piece = Array(rest.prefix(rest.countFitting(limits.raft.messageByteCountMax)))
            rest = rest.dropFirst(piece.count)
            guard let last = piece.last?.index, let term = durableLog.term(of: group.id, at: transfer.sent)
            else { return }
            mailbox.send(
                Message(
                    kind: .append, to: peer, from: node.id, term: group.core.term, logTerm: term, index: transfer.sent,
                    entries: piece, commit: group.core.commitIndex), of: group.id)
            let byteCount = piece.payloadByteCount
            transfer.sent = last
            transfer.inflight.append((last, byteCount))
            node.metrics.images.catchUpBytes += byteCount
        }
    }

    /// The core finds that it has nothing for the member, and asks for an image.
    private func giveUp(_ peer: NodeID, _ group: RaftGroup) {
        transfers[Receiver(group: group.id, node: peer)] = nil
        group.core.reportSnapshot(peer, succeeded: false)
        node.requestTurn()
    }
}
