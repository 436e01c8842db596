import RaftoralArchive
import RaftoralBase
import RaftoralCluster
import RaftoralMessages
import RaftoralNode
import RaftoralSimulator

/// With `--archive-keep`, all of the window can be restored, to the entry, and what is older goes.
struct ArchiveWindowDrill {
    /// For the pause between two prunings, and for the wait after an image.
    private static let slackMilliseconds: Int64 = 3_000

    private let exam: Examination
    private let console: NodeConsole
    private let archive: SimulatedArchive
    private let clusterID: String
    private let keepMilliseconds: Int64

    init?(_ exam: Examination, _ client: Exercise) {
        guard let archive = exam.cluster.archive, let node = exam.cluster.active.first?.node else { return nil }
        (self.exam, self.archive, clusterID) = (exam, archive, node.clusterID)
        console = NodeConsole(client: client)
        keepMilliseconds = client.pick(5_000, 6_000)
    }

    private var client: Exercise { console.client }
    private var chain: ChainChecker { archive.chain(of: clusterID) }
    private var images: [ImageName] { chain.images.filter { $0.index >= chain.floor }.sorted { $0.index < $1.index } }

    func play() {
        let usual = archive.profile.configuration
        var short = usual
        (short.keepMilliseconds, short.pace.pruneMilliseconds) = (UInt64(keepMilliseconds), 400)
        exam.perform(by: client) {
            try console.equal("the floor without --archive-keep", chain.floor, 1)
            try await restart(with: short)
            for _ in 0..<3 { try await demandImage() }
            let last: LogIndex = images.last?.index ?? 0
            for _ in 0..<(keepMilliseconds + Self.slackMilliseconds) / 250 { try await write() }
            try await console.eventually(seconds: 3) {
                try console.equal("an image for each window", images.contains { $0.index > last }, true)
                try console.equal("the images below the floor", chain.images.count - images.count, 0)
                try console.equal(
                    "the oldest log object", archive.bucket.names(under: chain.names.logFolder).first,
                    chain.names.log(chain.floor))
            }
            try await restart(with: usual)
        }
        if !exam.hasFailed, let problem = problemOfRestores() { client.host.onFailure(problem) }
    }

    private func restart(with configuration: ArchiveConfiguration) async throws {
        archive.profile.configuration = configuration
        try await console.kill(exam.cluster.active)
        try await console.start(exam.cluster.active)
    }

    private func demandImage() async throws {
        let archived = chain.lastIndex
        let wanted = try await client.send(DemandImageRequest()).wantedIndex
        try client.require(wanted > archived, "an image is wanted at \(wanted), and the archive had \(archived)")
        try await console.eventually(seconds: 4) {
            try await write()
            try console.equal("the demanded image", images.contains { $0.index >= wanted }, true)
        }
        try await console.eventually {
            let state = try await client.send(DemandImageRequest(onlyChecks: true))
            try console.equal(
                "the demand", state,
                DemandImageResponse(wantedIndex: wanted, imageIndex: images.last?.index ?? 0, groupIDs: [1]))
        }
    }

    /// Keeps the time of the archive moving, and checks both sides of the window's beginning.
    private func write() async throws {
        try await client.send(PutRequest(key: client.name, value: [1]))
        try await client.sleep(milliseconds: 250)
        guard let end = chain.links.last?.lastMilliseconds, let oldest = images.first else { return }
        try client.require(
            chain.floor == 1 || oldest.milliseconds <= end - keepMilliseconds,
            "the archive keeps \(end - oldest.milliseconds) ms of \(keepMilliseconds)")
        let clock: Int64 = console.running.compactMap { $0.loop?.wallMilliseconds }.min() ?? end
        let limit = min(end, clock) - keepMilliseconds - Self.slackMilliseconds
        guard let old = images.dropFirst().last(where: { $0.milliseconds < limit }),
            client.now > exam.cluster.disturbedUntil + .seconds(4),
            let link = chain.links.last(where: { $0.first <= old.index })
        else { return }
        try client.require(
            chain.floor >= link.first, "the archive keeps entries from before the image \(old), at \(end)")
    }

    private func problemOfRestores() -> String? {
        guard let oldest = images.first, let end = chain.links.last?.end,
            let newest = images.last(where: { $0.index <= end.index }),
            let link = client.random.pick(chain.links.filter { $0.first > oldest.index })
        else { return "the archive has no entries after an image" }
        let (reader, limits) = (ArchiveReader(archive, clusterID), exam.cluster.limits(of: 0))
        let problem = reader.problem {
            let survey = try await ArchiveSurvey(reader.chain)
            try console.equal(
                "the restorable range", survey.ranges.flatMap { [$0.first, $0.last] }, [oldest.point, end])
            let cases: [(target: ReplayTarget, index: LogIndex?)] = [
                (.index(oldest.index - 1), nil), (.time(oldest.milliseconds - 1), nil),
                (.index(oldest.index), oldest.index),
                (.index(newest.index - 1), newest.index - 1), (.index(link.first), link.first),
                (.time(end.milliseconds), end.index), (.time(end.milliseconds + 1), nil), (.index(end.index + 1), nil),
            ]
            for (target, index) in cases {
                if index != nil { try survey.check(target) }
                let point = try? await reader.extract(target, limits)
                try console.equal("the extract of \(target)", point?.index, index)
            }
            return nil
        }
        return problem ?? ArchiveReader(archive, clusterID).problem(restoringToTimeOf: link.last, limits)
            ?? ArchiveReader(archive, clusterID).verify()
    }
}
