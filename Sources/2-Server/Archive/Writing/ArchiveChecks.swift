import RaftoralBase
import RaftoralCluster

/// The leader proves its archive, and has damage healed. Every node checks that its keys open the newest images.
final class ArchiveChecks {
    /// Each node tries its keys on the archive this often.
    private static let keyTrialMilliseconds: UInt64 = 60_000
    /// The status reports damage of the archive for so long, also after an image has healed it.
    private static let damageNoticeTime = Nanoseconds.seconds(3_600)

    let proofJob: Job
    private let keyJob: Job
    private let chain: ArchiveChain
    private let images: ImageWriter
    private let node: NodeContext
    private var proof: ChainProof?
    private var keyProblem: String?

    init(_ chain: ArchiveChain, _ images: ImageWriter, _ node: NodeContext) {
        (self.chain, self.images, self.node) = (chain, images, node)
        proofJob = Job(node, every: ChainProof.proofRoundMilliseconds, failing: "cannot check the archive")
        keyJob = Job(node, every: Self.keyTrialMilliseconds, failing: "cannot try the keys on the archive")
    }

    var problems: [String] {
        guard let damage = images.damage, node.archive.isDamaged || node.clock.now < damage.at + Self.damageNoticeTime
        else { return keyProblem.map { [$0] } ?? [] }
        let state =
            node.archive.isDamaged
            ? "the archive is damaged, and cannot be restored until its next image"
            : "the archive was damaged, so earlier times may be lost"
        return ["\(state): \(damage.cause). Find out what has changed the store"] + (keyProblem.map { [$0] } ?? [])
    }

    func prove(upTo end: ObjectHeader) {
        guard images.knowsNewest, !images.isDamaged, let image = images.newest?.image, image.index <= end.last else {
            return
        }
        node.archive.imageIndex = image.index
        proofJob.runIfDue { [self] () throws(ArchiveError) in
            if proof?.image != image {
                proof = ChainProof(
                    of: image, in: chain, executor: node.environment.executor, offset: Int(node.random.next() >> 32))
            }
            do throws(ArchiveError) { try await proof?.advance(to: end) } catch {
                guard error.isDamage else { throw error }
                proof = nil
                // A former leader may have completed a later image, up to which somebody has pruned.
                if try await chain.floor() > image.index { return images.forgetNewest() }
                if images.newest?.image == image { images.didFind(error) }
            }
        }
    }

    /// A restore needs one key file for all groups, so each also tries group 1.
    func tryKeys() {
        keyJob.runIfDue { [self] in
            var problem: String?
            for group in Set([chain.group, .firstWorkflows]).ordered() {
                let images = ArchiveImages(chain.chain(ofGroup: group))
                // Other failures are the leader's to report.
                do throws(ArchiveError) {
                    if let image = try await images.complete().last { _ = try await images.manifest(of: image) }
                } catch {
                    if case .locked = error { problem = "this node's keys do not open the archive: \(error)" }
                }
            }
            keyProblem = problem
        }
    }
}
