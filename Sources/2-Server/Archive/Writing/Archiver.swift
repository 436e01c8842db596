import RaftoralBase
import RaftoralCluster
import RaftoralTelemetry

/// Keeps the archive up to date while this node leads. Each tick starts the work that is due, and nothing waits for it.
///
/// Every replica keeps its log until a heartbeat says that it is archived, also across a restart. A leader that lacks
/// entries hands over to a voter that has them. Joining nodes do not read the archive, because the cluster must not
/// depend on it.
///
/// A restore executes commands again, perhaps weeks later and by a newer program. So even a bug fix in `apply` needs a
/// protocol level. The digests cover entries, not state; `archive verify --deep` compares states. While the bucket is
/// down the log grows, a restart reads all of it, and a disk that fills up drops it, which leaves a gap.
package final class Archiver: GroupService {
    /// The status warns of an archive that is older than this. An idle cluster adds an entry every 10 s.
    private static let archiveWarningMilliseconds: UInt64 = 30_000

    package let chain: ArchiveChain
    private let node: NodeContext
    private let group: any Group
    private let log: LogWriter
    private let images: ImageWriter
    private let checks: ArchiveChecks
    private let handover: Handover
    private let fence: Fence
    private let machine: any StateMachine
    private let lookJob: Job
    private let logJob: Job
    private let imageJob: Job
    private let pruneJob: Job
    private let configuration: ArchiveConfiguration

    /// Precondition: the node's configuration has an archive. A spare node has nothing to archive, and gets nil.
    /// - Parameter isProbed: `StoreProbe` has accepted the store. Otherwise it runs before the first upload.
    @discardableResult
    package static func start(
        in cluster: Cluster, store: any ObjectStore, keys: ArchiveKeys, isProbed: Bool = true, bugs: InjectedBugs = []
    ) -> Archiver? {
        cluster.node.archive.keyIDs = keys.ids
        guard cluster.group.id != .spare else { return nil }
        let node = cluster.node
        let chain = ArchiveChain(
            store, clusterID: node.clusterID, group: cluster.group.id, keys: keys, work: node.environment.work,
            bugs: bugs)
        let archiver = Archiver(cluster, chain)
        archiver.log.isProbed = isProbed
        node.problems.add("archive") { [weak archiver] in archiver?.problems ?? [] }
        cluster.add(archiver)
        archiver.lookForSeal()
        return archiver
    }

    private init(_ cluster: Cluster, _ chain: ArchiveChain) {
        guard let source = cluster.archiveSource, let configuration = cluster.node.configuration.archive else {
            invariantBroken("a node with an archiver has an archive")
        }
        (self.chain, node, group, self.configuration) = (chain, cluster.node, cluster.group, configuration)
        images = ImageWriter(chain, source, group, configuration)
        log = LogWriter(chain, source, group, images, cluster.fence, pace: configuration.pace)
        checks = ArchiveChecks(chain, images, node)
        handover = Handover(chain, source, node)
        // A lease is renewed after a quarter of the bound, and must be archived well before it ends.
        let interval = min(configuration.pace.uploadMilliseconds, (configuration.lagMillisecondsMax ?? .max) / 8)
        logJob = Job(node, every: interval, failing: "cannot upload entries to the archive")
        imageJob = Job(node, every: interval, failing: "cannot upload an image to the archive")
        pruneJob = Job(node, every: configuration.pace.pruneMilliseconds, failing: "cannot prune the archive")
        lookJob = Job(node, every: 300, failing: "cannot look for a seal in the archive")
        fence = cluster.fence
        machine = source.machine
        // The founders of a split restart within their processes, and their source waits for them.
        fence.watchSeals(looksFirst: source.machine.split?.phase != .frozen || source.machine.split?.plan != group.id)
        log.onImageWanted = { [imageJob] in imageJob.hurry() }
        images.onUploaded = { [logJob, pruneJob] in
            logJob.hurry()
            pruneJob.runSoon(after: 3 * interval)
        }
    }

    private func lookForSeal() {
        guard let look = fence.wantedLook else { return }
        lookJob.runIfDue { [self] () throws(ArchiveError) in
            _ = try await chain.floor()
            fence.didHearStore(in: look, isDone: false)
            let end = try await unlessDamaged { () throws(ArchiveError) in
                try await chain.ownEnd(reaching: group.appliedIndex)
            }
            guard node.phase != .stopped else { return }
            if let successor = end?.kind == .seal ? end?.members.clusterID : chain.takenBy {
                fence.didMeetSeal(successor: successor)
            }
            fence.didHearStore(in: look, isDone: true)
        }
    }

    package func tick() {
        lookForSeal()
        node.archive.isDamaged = group.isLeader && images.isDamaged
        if node.archive.index > 0, node.phase == .running { checks.tryKeys() }
        guard group.isLeader, !group.awaitsUpgrade else {
            for job in [logJob, imageJob, pruneJob, checks.proofJob] { job.error = nil }
            node.archive.failure = nil
            handover.follow()
            return images.abandon()
        }
        node.archive.failure = logJob.failure
        handover.lead(uploads: logJob)
        if node.phase == .draining || log.isAwaitedBySplit || log.isAwaitedBySwitch { logJob.hurry() }
        if log.hasWork { logJob.runIfDue { [log] () throws(ArchiveError) in try await log.extendChain() } }
        if log.successor != nil { return images.abandon() }
        guard log.knowsEnd, node.phase == .running else { return }
        imageJob.runIfDue { [images, log, logJob] () throws(ArchiveError) in
            try await images.uploadIfDue(after: log.end, lacking: log.lackingIndex, mayBegin: logJob.failure == nil)
        }
        if let end = log.end, logJob.failure == nil { checks.prove(upTo: end) }
        guard let keep = configuration.keepMilliseconds, logJob.failure == nil else { return }
        pruneJob.runIfDue { [self] () throws(ArchiveError) in try await prune(keeping: keep) }
    }

    package func stop() { images.abandon() }

    private func prune(keeping milliseconds: UInt64) async throws(ArchiveError) {
        let pruner = Pruner(chain) { [self] _ in node.phase == .running && group.isLeader && log.successor == nil }
        // Any of these clocks may have jumped, so an object has to be old by all of them.
        let now = max(0, min(log.end?.lastMilliseconds ?? 0, machine.newestMilliseconds, node.clock.wallMilliseconds))
        var oldest = machine.time(Int64(clamping: milliseconds), before: now)
        if group.id != .firstWorkflows || log.end?.branches.isEmpty == false {
            let chains = GroupChains(chain)
            try await chains.refresh()
            oldest = try await chains.pruningMilliseconds(of: group.id, keepingFrom: oldest)
        }
        let outcome = try await pruner.prune(before: oldest)
        if outcome.deletedCount > 0 { node.log(.info, "pruned the archive", ["objects": "\(outcome.deletedCount)"]) }
    }

    private var problems: [String] {
        guard log.successor == nil else { return [] }
        guard !group.awaitsUpgrade else { return ["nothing is archived until all members are upgraded"] }
        var problems =
            [logJob, imageJob, pruneJob, checks.proofJob].compactMap(\.failure) + log.notices + checks.problems
        let age = node.archive.ageMilliseconds
        if group.isLeader, age > Self.archiveWarningMilliseconds {
            let cause = log.awaited.map { "It waits for \($0)" } ?? "Check the bucket and the way to it"
            problems.insert(
                "the archive is \(age / 1000) s behind, so a disaster would lose that time. \(cause)", at: 0)
        }
        return problems
    }

    package func collect(into exposition: inout Exposition) {
        exposition.gauge(
            "raftoral_archive_age_seconds", "Time since the newest archived entry; up to 12 s in an idle cluster.",
            Double(node.archive.ageMilliseconds) / 1000)
        exposition.gauge("raftoral_archive_index", "Highest archived index.", node.archive.index.rawValue)
        exposition.gauge(
            "raftoral_archive_image_timestamp_seconds",
            "Time of the newest image that this node has seen as the leader.",
            Double(images.newest?.lastMilliseconds ?? 0) / 1000)
        exposition.counter("raftoral_archive_gaps_total", "Gaps that this node has left in the archive.", log.gapCount)
        exposition.counter(
            "raftoral_archive_damages_total", "Damage that this node has found in the archive.", images.damageCount)
        for (name, job) in [("log", logJob), ("image", imageJob), ("prune", pruneJob), ("check", checks.proofJob)] {
            exposition.counter(
                "raftoral_archive_failures_total", "Failed attempts to update the archive.", job.failureCount,
                [("work", name)])
        }
    }
}
