import RaftoralBase

/// Reads every object that a restore may need, and names those that are missing, damaged, foreign or too new.
package final class Verification {
    /// The problems after which `raftoral archive verify` stops.
    package static let archiveProblemCountMax = 20

    package private(set) var problems: [String] = []
    /// The problems that precede the image with which the cluster has healed the archive.
    package private(set) var healedProblems: [String] = []
    package private(set) var objectCount = 0
    package private(set) var entryCount = 0
    package private(set) var imageCount = 0
    /// Without the gap that begins the chain.
    package private(set) var gapCount = 0
    package private(set) var end: ArchivePoint?

    private let chain: ArchiveChain
    private let executor: any LoopExecutor
    private let report: (ReplayEvent) -> Void
    private var healing: ChainedImage?
    private var images: [ImageName] = []
    /// What the log says of the indexes of images.
    private var digests: [LogIndex: UInt64] = [:]
    /// The oldest object. It has to lead to a state.
    private var start: ObjectHeader?

    package init(_ chain: ArchiveChain, executor: any LoopExecutor, report: @escaping (ReplayEvent) -> Void) {
        (self.chain, self.executor, self.report) = (chain, executor, report)
    }

    package var hasGivenUp: Bool { problems.count >= Self.archiveProblemCountMax }

    /// Throws only if the store fails.
    package func run() async throws(ArchiveError) {
        var next: LogIndex? = try await chain.floor()
        images = try await ArchiveImages(chain).complete()
        healing = try await ArchiveImages(chain).lastHealing()
        while let name = next, !hasGivenUp { next = try await checkLog(from: name) }
        if problems.isEmpty, healing == nil { try await checkStart() }
        for image in images where !hasGivenUp && image.index <= end?.index ?? 0 {
            do throws(ArchiveError) { try await check(image) } catch {
                if try await chain.floor() <= image.index {
                    try record(error, isHealed: image.index < healing?.name.index ?? 0)
                }
            }
        }
    }

    private func record(_ error: ArchiveError, isHealed: Bool = false) throws(ArchiveError) {
        if case .store = error { throw error }
        guard isHealed, error.isDamage else { return problems.append(error.description) }
        if healedProblems.count < Self.archiveProblemCountMax { healedProblems.append(error.cause) }
    }

    /// Returns where to continue after a bad object or after pruning.
    private func checkLog(from name: LogIndex) async throws(ArchiveError) -> LogIndex? {
        let stream = LogStream(chain, from: name, executor: executor)
        defer { stream.close() }
        do throws(ArchiveError) {
            while true {
                switch try await stream.next() {
                case .pruned(let floor): return floor
                case .end:
                    guard stream.position > name else { throw chain.lack(of: name) }
                    return nil
                case .object(let object):
                    take(object)
                    guard object.header.kind == .seal else { continue }
                    if let later = try await chain.logNames(after: object.header.first, countMax: 1).first {
                        try record(.foreign(object: chain.describe(log: later), reason: "it follows the seal"))
                    }
                    return nil
                }
            }
        } catch {
            let isHealed = stream.position < healing?.logName ?? 0
            try record(error, isHealed: isHealed)
            if isHealed, healedProblems.count >= Self.archiveProblemCountMax { return healing?.logName }
            return try await chain.logNames(after: stream.position, countMax: 1).first
        }
    }

    private func take(_ object: LogObject) {
        let header = object.header
        (objectCount, entryCount) = (objectCount + 1, entryCount + object.entries.count)
        (start, end) = (start ?? header, header.end)
        if header.kind == .gap, header.first > 1 { gapCount += 1 }
        if let image = header.image, !images.contains(image) { images.append(image) }
        for image in images where header.first <= image.index && image.index <= header.last {
            digests[image.index] = object.digest(at: image.index)
        }
        report(.applied(header))
    }

    private func checkStart() async throws(ArchiveError) {
        guard let start, start.last > 0, try await chain.floor(above: start.first) == nil else { return }
        if start.kind != .gap, !digests.keys.contains(where: { $0 <= start.last }) { try record(chain.lackOfImage) }
        if digests.isEmpty, let source = start.source.map(chain.chain(ofGroup:)) {
            // Until a split group has an image, each restore of it begins in the chain of its source.
            let ranges = try await ArchiveSurvey(source).ranges
            if !ranges.contains(where: { $0.first.index <= start.last && start.last <= $0.last.index }) {
                try record(source.lackOfImage)
            }
        }
        // Until a successor has an image, each restore of it begins in the chain of its predecessor.
        guard digests.isEmpty, let predecessor = start.predecessor.map(chain.chain(of:)) else { return }
        var seal = try await predecessor.storedCut()?.seal(of: chain.group)
        if seal == nil { seal = try await predecessor.header(start.last) }
        guard seal?.kind == .seal, seal?.digestAfter == start.digestAfter else {
            return try record(.missing(object: predecessor.describe(log: start.last)))
        }
        let earlier = Verification(predecessor, executor: executor, report: report)
        try await earlier.run()
        problems += earlier.problems
    }

    /// Reads all parts of the image.
    func check(_ image: ImageName) async throws(ArchiveError) {
        let manifest = try await ArchiveImages(chain).manifest(of: image)
        guard digests[image.index] ?? manifest.digestAfter == manifest.digestAfter else {
            throw .foreign(object: chain.describe(image), reason: "the entries of the log do not lead to it")
        }
        try await ArchiveImages(chain).download(
            image, manifest,
            take: { part, offset throws(ArchiveError) in
                let done = offset + UInt64(part.count)
                report(.image(index: image.index, doneByteCount: done, byteCount: manifest.imageByteCount))
            })
        imageCount += 1
    }
}
