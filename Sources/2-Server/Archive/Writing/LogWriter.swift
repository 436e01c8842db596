import RaftoralBase
import RaftoralCluster
import RaftoralClusterClient
import RaftoralMessages
import RaftoralRaft

/// Extends the chain with committed entries, or with a gap where no voter has them. A former leader may still be doing the same.
final class LogWriter {
    /// A leader that lacks entries for the archive tries for so long to hand over to a voter that has them.
    private static let gapPatience = Nanoseconds.seconds(3)
    /// The status reports a gap in the archive for so long.
    private static let gapNoticeTime = Nanoseconds.seconds(3_600)
    /// A leader that has added nothing to the archive for so long looks for its end again.
    private static let endTrustTime = Nanoseconds.seconds(300)
    /// After a split, the leader of the new group uploads without a pause for so long, because its nodes wait for their leases.
    private static let firstLeaseTime = Nanoseconds.seconds(3)
    /// A leader whose state names a group that its copy of group 0 lacks holds its uploads back for so long.
    private static let unknownGroupPatience = Nanoseconds.seconds(60)

    /// A leader leaves the next name of the archive to a promotion that asks for it for so long.
    private static let sealPauseTime = Nanoseconds.seconds(30)

    var isProbed = true

    var onImageWanted: () -> Void = {}
    /// The last link that this node has seen. Nil: the chain has not begun, or `knowsEnd` is false.
    private(set) var end: ObjectHeader?
    /// The next entry of the chain, if only an image can replace it.
    private(set) var lackingIndex: LogIndex?
    private(set) var gapCount: UInt64 = 0
    private let chain: ArchiveChain
    private let source: ArchiveSource
    private let group: any Group
    private let images: ImageWriter
    private let pace: ArchivePace
    private let fence: Fence
    /// The term in which `end` was looked up. Other leaders may have added many links since.
    private var endTerm: Term?
    private var endAt: Nanoseconds = 0
    /// This node's entries are known to continue this digest of the chain.
    private var provenDigest: UInt64?
    /// The proof reads all entries that wait, so its failure holds for the term.
    private var disproof: (term: Term, error: ArchiveError)?
    private var transferAt: Nanoseconds = 0
    private var lackingSince: Nanoseconds?
    private var gapAt: Nanoseconds?
    private var lossAt: Nanoseconds?
    private var pauseEnd: Nanoseconds = 0
    private var notedAt: Nanoseconds?
    private var awaitedParent: GroupID?
    private var unknownGroupSince: Nanoseconds?

    init(
        _ chain: ArchiveChain, _ source: ArchiveSource, _ group: any Group, _ images: ImageWriter, _ fence: Fence,
        pace: ArchivePace
    ) {
        self.fence = fence
        (self.chain, self.source, self.group, self.images, self.pace) = (chain, source, group, images, pace)
    }

    private var node: NodeContext { group.node }
    private var mayWrite: Bool { group.isLeader && node.phase != .stopped && successor == nil }
    var knowsEnd: Bool { endTerm == group.term }
    var hasWork: Bool {
        // Before that, the state may lack what the group remembers of the archive.
        guard fence.hasCaughtUp || !fence.isBounded else { return false }
        return !knowsEnd || successor != nil || end?.last != group.appliedIndex
    }
    /// The cluster that has sealed the chain.
    var successor: String? { end?.kind == .seal ? end?.members.clusterID : chain.takenBy }

    /// What the chain needs besides the store.
    var awaited: String? {
        if lackingIndex != nil { return "an image" }
        return end == nil ? awaitedParent.map { "the archive of group \($0)" } : nil
    }

    /// The new group of a split gets no lease before the next upload.
    var isAwaitedBySplit: Bool {
        guard let split = source.machine.split, split.phase != .aborted else { return false }
        guard split.plan == group.id else { return lackingIndex == nil && node.archive.index < split.index }
        return node.clock.now < group.leadingSince + Self.firstLeaseTime
    }

    /// Clients wait while a stop entry is not archived, and then until the successor's nodes have their first leases.
    var isAwaitedBySwitch: Bool {
        fence.stopIndex ?? 0 > node.archive.index
            || fence.isBounded && node.clock.now < group.leadingSince + Self.firstLeaseTime
    }

    var notices: [String] {
        func isRecent(_ time: Nanoseconds?) -> Bool { time.map { node.clock.now < $0 + Self.gapNoticeTime } ?? false }
        let gap = "the archive has a new gap, whose times cannot be restored: see 'raftoral archive list'"
        let loss =
            "\(chain.store.location) lacks objects that the cluster has uploaded. All nodes must share one bucket or "
            + "folder: check that, and run 'raftoral archive verify'"
        return (isRecent(gapAt) ? [gap] : []) + (isRecent(lossAt) ? [loss] : [])
    }

    /// Uploads what is applied now, as far as possible.
    func extendChain() async throws(ArchiveError) {
        if !isProbed {
            try await inStore { () throws(ObjectStoreError) in
                try await StoreProbe.run(chain.store, id: node.random.next())
            }
            isProbed = true
        }
        if let disproof, disproof.term == group.term { throw disproof.error }

        // Once the leases have ended, a standby may have taken over, and its seal may have been deleted.
        let trustTime = min(Self.endTrustTime, fence.boundMilliseconds.map { .milliseconds($0) } ?? .max)
        if successor == nil, node.clock.continuousNow > endAt + trustTime { endTerm = nil }
        let target = group.appliedIndex
        while mayWrite {
            if !knowsEnd { try await findEnd() }
            if try await leavesNameToSeal() { break }
            guard mayWrite, end?.last ?? 0 < target, let object = try await nextObject() else { break }
            try await append(object)
        }
        if let successor {
            if node.phase != .stopped { fence.didMeetSeal(successor: successor) }
        } else if let end, mayWrite, knowsEnd, end.last > source.lastIndex {
            throw foreign(end, "it ends after this leader's log")
        }
    }

    /// A distant promotion would lose each race for the next name.
    private func leavesNameToSeal() async throws(ArchiveError) -> Bool {
        if exchange(&chain.isAskedToPause, with: false) {
            pauseEnd = node.clock.now + Self.sealPauseTime
            node.log(.warning, "a promotion is under way, so the uploads to the archive pause")
        }
        guard node.clock.now < pauseEnd, let end else { return false }
        if try await chain.header(end.last + 1) != nil { try await findEnd() }
        return true
    }

    private func findEnd() async throws(ArchiveError) {
        let (term, archived) = (group.term, node.archive.index)
        let found: ObjectHeader?
        do throws(ArchiveError) {
            found = try await chain.ownEnd(reaching: max(archived, source.memory.reachedIndex))
        } catch {
            guard error.isDamage else { throw error }
            throw .refused(
                "\(error.cause). That is the last object, which may be a seal. If no standby was promoted, delete it")
        }
        let hasVanished = found?.kind != .seal && chain.takenBy == nil && found?.last ?? 0 < source.memory.reachedIndex
        if hasVanished, fence.isBounded { throw vanishing }
        if found == nil, end != nil {
            images.abandon()
            images.forgetNewest()
        }
        (end, endTerm, endAt, lackingIndex, lackingSince) = (found, term, node.clock.continuousNow, nil, nil)
        if hasVanished || end?.last ?? 0 < archived { lossAt = node.clock.now }
        if let end, end.last == group.appliedIndex, end.digestAfter == source.appliedDigest { didReach(end) }
    }

    private func append(_ object: LogObject) async throws(ArchiveError) {
        if object.header.kind == .gap, end != nil, chain.bugs.contains(.skipsNames) { return didReach(object.header) }
        guard case .link(let link) = try await chain.append(object) else {
            reached("an upload finds its name in the archive pruned")
            endTerm = nil
            return
        }
        if link.kind == .gap, link.first > 1, link.image == object.header.image {
            reached("the archive continues after a gap")
            (gapCount, gapAt) = (gapCount + 1, node.clock.now)
            node.log(.warning, "the archive continues after a gap", ["first": "\(link.first)", "last": "\(link.last)"])
        }
        if link.digestAfter == object.header.digestAfter { provenDigest = link.digestAfter }
        didReach(link)
    }

    private func didReach(_ link: ObjectHeader) {
        (end, endAt, lackingIndex, lackingSince) = (link, node.clock.continuousNow, nil, nil)
        guard mayWrite, link.last <= source.lastIndex else { return }
        let age = link.lastMilliseconds == 0 ? 0 : UInt64(clamping: group.logMilliseconds - link.lastMilliseconds)
        node.archive.advance(to: link.last, ageMilliseconds: age)
        node.requestTurn()
        remember(link.last)
    }

    private func remember(_ index: LogIndex) {
        let interval = source.memory.reachedIndex == 0 ? .seconds(5) : Self.endTrustTime
        guard fence.stopIndex == nil,
            notedAt.map({ node.clock.now >= $0 + interval }) ?? true
        else { return }
        notedAt = node.clock.now
        source.note(.reached, index)
    }

    private var vanishing: ArchiveError {
        .store(
            ObjectStoreError(
                .refused,
                "\(chain.store.location) has lost this cluster's log, and perhaps the seal of a promotion. Check the mount or the bucket. "
                    + "If the log is gone for good, and no standby is or will be promoted: raftoral archive image --archive-is-gone"
            ))
    }

    // MARK: - The next object

    /// The result is nil while the chain waits for another leader or for an image.
    private func nextObject() async throws(ArchiveError) -> LogObject? {
        // A group with a damaged store skips entries, and does not know the bounds that they state.
        guard !source.isDamaged else { return nil }
        if end == nil, group.id != .firstWorkflows { return try await opening() }
        guard let end, let entries = await source.entries(from: end.last + 1, byteCountMax: pace.logObjectByteCountMax)
        else { return mayWrite ? gap() : nil }
        guard !entries.isEmpty, !source.isDamaged, knowsAllGroups() else { return nil }
        let (applied, digest, header) = (
            group.appliedIndex, source.appliedDigest, describingCluster(end.next(.entries))
        )
        let object = await chain.work.run {
            LogObject(header, entries: Array(entries.prefix(LogObject.logObjectEntryCountMax)))
        }
        if provenDigest == end.digestAfter { return object }
        // Nodes that were started from older copies of their disks have other entries under the same indexes.
        guard let reached = await self.digest(after: object.header, at: applied) else { return nil }
        guard reached == digest else {
            let error = foreign(end, "it has other entries than this cluster")
            disproof = (group.term, error)
            throw error
        }
        provenDigest = end.digestAfter
        return object
    }

    /// Continues the link's digest by this node's entries. The result is nil if it lacks some.
    private func digest(after link: ObjectHeader, at index: LogIndex) async -> UInt64? {
        var reached = link
        while reached.last < index {
            guard let entries = await source.entries(from: reached.last + 1, byteCountMax: pace.logObjectByteCountMax),
                !entries.isEmpty
            else { return nil }
            reached = await chain.work.run { [reached] in
                LogObject(reached, entries: entries.filter { $0.index <= index }).header
            }
        }
        return reached.digestAfter
    }

    /// A chain that has begun shows that its split is committed.
    private func opening() async throws(ArchiveError) -> LogObject? {
        let split = source.machine.split.flatMap { $0.plan == group.id ? $0 : nil }
        guard split?.phase ?? .committed == .committed, let record = group.membership.record(of: group.id)
        else { return nil }
        let parent = record.parent(in: group.membership)
        awaitedParent = parent
        // The log of a restored or recovered group begins later, and its source may have another entry at that index.
        let splitIndex = split.flatMap {
            parent == record.sourceGroupID && source.firstIndex <= $0.index + 1 ? $0.index : nil
        }
        switch try await ChainOpening.of(group.id, parent: chain.chain(ofGroup: parent), splitIndex: splitIndex) {
        case .awaitsParent:
            reached("a new group's archive waits for that of its parent")
        case .sealed(let seal): end = seal
        case .continuing(let gap): return LogObject(describingCluster(gap))
        case .needsImage: return mayWrite ? gap() : nil
        }
        return nil
    }

    /// A link must announce the groups that its entries depend on, and a new leader may lag behind in group 0. The wait has an end,
    /// because a recovery of group 0 may have lost the group for good.
    private func knowsAllGroups() -> Bool {
        let machine = source.machine
        let highest = max((machine as? any ReplayedMachine)?.highestGroup ?? 0, machine.split?.plan ?? 0)
        let known = max(group.membership.groups.last?.groupID ?? group.id, end?.members.groups.last?.groupID ?? 0)
        unknownGroupSince = highest <= known ? nil : unknownGroupSince ?? node.clock.now
        return unknownGroupSince.map { node.clock.now >= $0 + Self.unknownGroupPatience } ?? true
    }

    private func gap() -> LogObject? {
        var header = end?.next(.gap) ?? ObjectHeader(.gap)
        let since = lackingSince ?? node.clock.now
        lackingSince = since
        // The answers to heartbeats say which entries the others have.
        if end != nil, group.members.count > 1, node.clock.now < since + Self.gapPatience {
            reached("a leader lacks entries that the archive needs")
            source.transferLeadership(toHolderOf: header.first)
            return nil
        }
        guard let manifest = images.own, manifest.last >= header.first else {
            // A voter with the entries may return during a long upload. Each attempt holds up proposals.
            if end != nil, node.clock.now >= transferAt + 4 * Self.gapPatience {
                transferAt = node.clock.now
                source.transferLeadership(toHolderOf: header.first)
            }
            lackingIndex = header.first
            onImageWanted()
            return nil
        }
        (header.last, header.digestAfter, header.image) = (manifest.last, manifest.digestAfter, manifest.image)
        header.lastMilliseconds = max(header.lastMilliseconds, manifest.lastMilliseconds)
        return knowsAllGroups() ? LogObject(describingCluster(header)) : nil
    }

    /// The state here is at or after the object's last entry, so the bound covers every lease that the object can grant.
    private func describingCluster(_ header: ObjectHeader) -> ObjectHeader {
        var next = header
        (next.members, next.boundMilliseconds) = (source.members, fence.boundMilliseconds)
        next.members.learn(from: header.members)
        let since = header.first == 1 ? header.lastMilliseconds : header.firstMilliseconds + 1
        next.announceBranches(of: group.id, split: source.machine.split, since: since)
        next.protocolLevel = max(header.protocolLevel, group.protocolLevel)
        return next
    }

    private func foreign(_ link: ObjectHeader, _ reason: String) -> ArchiveError {
        .refused(
            "cannot continue after \(chain.codec.describe(chain.names.log(link.first))): \(reason). If the nodes were "
                + "started from copies of their disks, give them another --archive")
    }
}
