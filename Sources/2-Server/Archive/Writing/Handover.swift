import RaftoralBase
import RaftoralCluster

/// Moves the leadership away from a node that alone cannot use the store.
///
/// The leader's heartbeats say that it is cut off. Followers then try the store, and those that succeed offer to lead. So nothing
/// moves while the store is down for all.
final class Handover {
    /// A leader whose upload neither ends nor fails for so long counts as cut off from the archive.
    private static let hangingUploadTime = Nanoseconds.seconds(30)
    /// Followers try the archive this often while their leader is cut off from it.
    private static let storeTrialMilliseconds: UInt64 = 2_000
    /// A follower offers to lead for so long after it has reached the archive.
    private static let offerTime = Nanoseconds.seconds(10)
    /// A leader hands over when it stays cut off for so long after a follower has reached the archive.
    private static let handoverPatience = Nanoseconds.seconds(5)
    /// A node that has handed over for the archive makes no offer for so long. The time doubles with each handover.
    private static let offerPauseMin = Nanoseconds.seconds(60)
    /// The longest such pause. It is short again when the node has not handed over for as long after it.
    private static let offerPauseMax = Nanoseconds.seconds(3_600)

    private let chain: ArchiveChain
    private let source: ArchiveSource
    private let node: NodeContext
    private let trial: Job
    private var progress: (index: LogIndex, at: Nanoseconds) = (0, 0)
    private var offeredSince: Nanoseconds?
    private var isHandingOver = false
    private var offerEnd: Nanoseconds = 0
    private var pause: (length: Nanoseconds, end: Nanoseconds) = (0, 0)

    init(_ chain: ArchiveChain, _ source: ArchiveSource, _ node: NodeContext) {
        (self.chain, self.source, self.node) = (chain, source, node)
        trial = Job(node, every: Self.storeTrialMilliseconds, failing: "cannot use the archive, and nor can the leader")
    }

    /// Each tick of a leader calls it.
    func lead(uploads: Job) {
        let now = node.clock.now
        // The run that catches up after an outage may be long, and keeps the error of the run before it.
        if progress.index != node.archive.index { (progress, offeredSince) = ((node.archive.index, now), nil) }
        if !uploads.isRunning { progress.at = now }
        (source.offersToLead, offerEnd) = (false, 0)
        source.isCutOff = uploads.hasStoreFailed || now > progress.at + Self.hangingUploadTime
        if !source.isCutOff { (isHandingOver, offeredSince) = (false, nil) }
        // Raft forgets for a moment in each election timeout which voters are active, so the wait continues without a volunteer.
        guard source.isCutOff, let successor = source.volunteer else { return }
        // A store that returns for all may answer a follower first. An offer from long ago does not count.
        let since = offeredSince.flatMap { now < $0 + 2 * Self.handoverPatience ? $0 : nil } ?? now
        offeredSince = since
        guard now >= since + Self.handoverPatience else { return }
        (offeredSince, isHandingOver) = (nil, true)
        node.log(.warning, "hands over to a node that can use the archive", ["successor": "\(successor)"])
        source.transferLeadership(to: successor)
    }

    /// Each tick of a follower calls it.
    func follow() {
        let now = node.clock.now
        // A store may take the small trial and refuse real uploads. The pause keeps the leadership from circling then.
        if isHandingOver {
            let doubled = now > pause.end + Self.offerPauseMax ? 0 : 2 * pause.length
            let length = min(max(doubled, Self.offerPauseMin), Self.offerPauseMax)
            pause = (length, now + length)
        }
        (source.isCutOff, isHandingOver, offeredSince, progress.at) = (false, false, nil, now)
        let isWanted = source.isLeaderCutOff && node.phase == .running && now >= pause.end
        if !isWanted || trial.failure != nil { offerEnd = 0 }
        source.offersToLead = now < offerEnd
        guard isWanted else { return }
        trial.runIfDue { [self] () throws(ArchiveError) in
            offerEnd = try await canContinueChain() ? node.clock.now + Self.offerTime : 0
        }
    }

    private func canContinueChain() async throws(ArchiveError) -> Bool {
        let archived = max(node.archive.index, source.memory.reachedIndex)
        let end = try await chain.end(reaching: archived)
        // A folder that is not mounted here looks empty. A node that lacks the next entries would hand back, or leave a gap.
        guard end?.last ?? 0 >= archived, end.map({ source.firstIndex <= $0.last + 1 }) ?? true else { return false }
        let name = "probe/\(chain.clusterID)-\(node.id)"
        _ = try await inStore { () throws(ObjectStoreError) in try await chain.store.create(name, Array(name.utf8)) }
        try? await chain.store.delete(name)
        return !source.isDamaged
    }
}
