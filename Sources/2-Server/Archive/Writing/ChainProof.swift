import RaftoralBase

/// Shows that the newest state can be restored from one image, in rounds of a bounded cost. It reads each link once. After that,
/// lists show that the objects are still there, and slow reads that they are still whole.
final class ChainProof {
    /// The leader checks a part of its archive this often.
    static let proofRoundMilliseconds: UInt64 = 20_000
    /// New log objects that one round of that check reads.
    static let provenObjectCountMax = 500
    /// Older objects that one round of that check reads again.
    static let rereadObjectCountMax = 8
    /// The bytes of these objects, on average for each round.
    static let rereadByteCountMax = 2 << 20

    let image: ImageName
    private let chain: ArchiveChain
    private let executor: any LoopExecutor
    private var partCount = 0
    /// The links that were read, from the one that covers the image on. The daily image bounds their number.
    private var links: [LogIndex] = []
    private var next: LogIndex?
    private var listedCount = 0
    private var rereadCount: Int
    private var byteCredit = 0

    /// - Parameter offset: where the slow reads begin, so that leaders that change often also get to all objects.
    init(of image: ImageName, in chain: ArchiveChain, executor: any LoopExecutor, offset: Int) {
        (self.image, self.chain, self.executor, rereadCount) = (image, chain, executor, offset)
    }

    /// Throws the damage that it finds. Precondition: `end` has reached the image.
    func advance(to end: ObjectHeader) async throws(ArchiveError) {
        if listedCount == 0 { try await checkImage() }
        try await listKnownLinks()
        try await readNewLinks(to: end)
        try await reread()
    }

    private func checkImage() async throws(ArchiveError) {
        partCount = Int(try await ArchiveImages(chain).manifest(of: image).partCount)
        let names = Set(try await chain.allNames(in: "\(chain.names.imageFolder)\(image)/"))
        let lacking = (0..<partCount).lazy.map { self.chain.names.part(UInt64($0), of: self.image) }.first {
            !names.contains($0)
        }
        if let lacking { throw .missing(object: chain.codec.describe(lacking)) }
    }

    private func listKnownLinks() async throws(ArchiveError) {
        let expected = links.dropFirst(listedCount).prefix(ArchiveChain.listedNameCountMax)
        guard let first = expected.first else { return }
        let found = try await chain.logNames(after: first - 1, countMax: expected.count)
        if let other = Set(expected).symmetricDifference(found).min() {
            let object = chain.describe(log: other)
            throw expected.contains(other)
                ? .missing(object: object) : .foreign(object: object, reason: "it is no link of the chain")
        }
        listedCount = expected.endIndex % links.count
    }

    private func readNewLinks(to end: ObjectHeader) async throws(ArchiveError) {
        if next == nil { next = try await ArchiveImages(chain).locate(image)?.logName }
        guard let first = next else {
            throw .missing(
                object: "the object in \(chain.codec.describe(chain.names.logFolder)) with entry \(image.index)")
        }
        let stream = LogStream(chain, from: first, executor: executor, byteCountMax: 0)
        defer { stream.close() }
        stream.leftCount = Self.provenObjectCountMax
        for _ in 0..<Self.provenObjectCountMax where stream.position <= end.last {
            guard case .object(let object) = try await stream.next() else {
                throw .missing(object: chain.describe(log: stream.position))
            }
            if let needed = object.header.image, needed.index > image.index {
                _ = try await ArchiveImages(chain).manifest(of: needed)
            }
            links.append(object.header.first)
            next = stream.position
        }
    }

    private func reread() async throws(ArchiveError) {
        byteCredit = min(byteCredit, 0) + Self.rereadByteCountMax
        let count = partCount + links.count
        for _ in 0..<min(count, Self.rereadObjectCountMax) where byteCredit > 0 {
            // Parts and links take turns, because new links come faster than these reads.
            let turn = rereadCount / 2
            let name =
                rereadCount % 2 == 0 || links.isEmpty
                ? chain.names.part(UInt64(turn % max(1, partCount)), of: image)
                : chain.names.log(links[turn % links.count])
            byteCredit -= try await ArchiveImages(chain).read(name).body.count
            rereadCount += 1
        }
    }
}
