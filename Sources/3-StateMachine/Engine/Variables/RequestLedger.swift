import RaftoralBase
import RaftoralModel

/// What requests about variables were answered, so that repeating one gives the same answer: for each its fingerprint and
/// the answer in 24 bytes, in order of arrival, and an index over the fingerprints.
///
/// Whole chunks are forgotten, the oldest first. Their bounds follow from the sequence numbers, so that all replicas
/// forget the same.
struct RequestLedger {
    struct Answer: Equatable {
        /// The revision, whether something was swapped or deleted, and the kind of the request.
        fileprivate(set) var bits: UInt64
    }

    struct Entry: Equatable {
        var fingerprint: Fingerprint
        var answer: Answer
    }

    private struct Chunk {
        /// When the last of its requests came.
        var newestMilliseconds: Int64
        var entries: [Entry]
    }

    static let chunkEntryCount = WorkflowLimits.forgottenRequestCount
    /// What one request takes in memory, its share of the index included.
    static let byteCountPerRequest = WorkflowLimits.rememberedRequestByteCount

    /// All but the last are full.
    private var chunks: Deque<Chunk> = []
    /// The sequence of the first one that is remembered: a multiple of `chunkEntryCount`.
    private(set) var first: UInt64
    /// The sequence of the next one.
    private(set) var end: UInt64
    private var index = FingerprintIndex()

    init(first: UInt64 = 0) {
        self.first = first
        end = first
    }

    var count: Int { Int(end - first) }

    /// The sequence of the request with this fingerprint; nil when it is not remembered.
    func sequence(of fingerprint: Fingerprint) -> UInt64? {
        var found: UInt64?
        index.forEachCandidate(fingerprint, first: first, end: end) { sequence in
            if self[sequence].fingerprint == fingerprint { found = sequence }
            return found == nil
        }
        return found
    }

    /// Precondition: it is remembered.
    subscript(_ sequence: UInt64) -> Entry {
        let index = Int(sequence - first)
        return chunks[index / Self.chunkEntryCount].entries[index % Self.chunkEntryCount]
    }

    /// Precondition: it is not remembered.
    mutating func remember(_ fingerprint: Fingerprint, _ answer: Answer, at milliseconds: Int64) {
        if count % Self.chunkEntryCount == 0 {
            var entries: [Entry] = []
            entries.reserveCapacity(Self.chunkEntryCount)
            chunks.append(Chunk(newestMilliseconds: milliseconds, entries: entries))
        }
        let last = chunks.count - 1
        chunks[last].entries.append(Entry(fingerprint: fingerprint, answer: answer))
        chunks[last].newestMilliseconds = max(chunks[last].newestMilliseconds, milliseconds)
        index.insert(fingerprint, end, first: first)
        end += 1
    }

    /// Forgets what is older than `keptMilliseconds`, but never the newest `countMin`.
    mutating func forget(at milliseconds: Int64, keptMilliseconds: Int, countMin: Int) {
        while let oldest = chunks.first, count - Self.chunkEntryCount >= countMin,
            oldest.entries.count == Self.chunkEntryCount,
            milliseconds &- oldest.newestMilliseconds > Int64(keptMilliseconds)
        {
            chunks.removeFirst()
            first += UInt64(Self.chunkEntryCount)
        }
    }
}

extension RequestLedger.Answer {
    /// Nil: no request about a variable is answered like that.
    init?(_ result: CommandResult) {
        switch result {
        case .variable(let revision): self.init(.put, flag: false, revision)
        case .swapped(let swapped, let revision): self.init(.swap, flag: swapped, revision)
        case .deleted(let existed): self.init(.delete, flag: existed, 0)
        default: return nil
        }
    }

    private init(_ kind: VariableRequestKind, flag: Bool, _ revision: UInt64) {
        bits = revision << 3 | (flag ? 4 : 0) | UInt64(kind.rawValue)
    }

    var result: CommandResult {
        (VariableRequestKind(rawValue: UInt8(bits & 3)) ?? .put).result(flag: bits & 4 != 0, revision: bits >> 3)
    }
}

/// The raw values are stored.
public enum VariableRequestKind: UInt8 {
    case put = 0
    case swap = 1
    case delete = 2

    /// - Parameter flag: whether a swap swapped, or a deletion found the variable.
    public func result(flag: Bool, revision: UInt64) -> CommandResult {
        switch self {
        case .put: .variable(revision: revision)
        case .swap: .swapped(flag, revision: revision)
        case .delete: .deleted(existed: flag)
        }
    }
}

// MARK: - In pieces, for the state store

/// Neighbouring entries of a ledger, none of which another piece has.
public struct RequestPiece: Equatable, Sendable {
    /// The sequence after the last one.
    public var end: UInt64
    /// When the last of them came.
    public var newestMilliseconds: Int64
    /// 24 for each: both words of the fingerprint, and the answer; little-endian.
    public var entries: [UInt8]

    public init(end: UInt64, newestMilliseconds: Int64, entries: [UInt8]) {
        self.end = end
        self.newestMilliseconds = newestMilliseconds
        self.entries = entries
    }
}

extension RequestLedger {
    private static let entryByteCount = 24

    /// What came from `sequence` on and is remembered, oldest first, in pieces within the bounds of chunks.
    func pieces(from sequence: UInt64) -> [RequestPiece] {
        var pieces: [RequestPiece] = []
        var next = max(sequence, first)
        while next < end {
            let index = Int(next - first)
            let chunk = chunks[index / Self.chunkEntryCount]
            let entries = chunk.entries[(index % Self.chunkEntryCount)...]
            var writer = ByteWriter(capacity: entries.count * Self.entryByteCount)
            for entry in entries {
                writer.append(fixed: entry.fingerprint.low)
                writer.append(fixed: entry.fingerprint.high)
                writer.append(fixed: entry.answer.bits)
            }
            next += UInt64(entries.count)
            pieces.append(
                RequestPiece(end: next, newestMilliseconds: chunk.newestMilliseconds, entries: writer.bytes))
        }
        return pieces
    }

    /// Adds the next piece.
    mutating func append(_ piece: RequestPiece) throws(MalformedBytes) {
        let count = piece.entries.count / Self.entryByteCount
        guard count > 0, piece.entries.count % Self.entryByteCount == 0, piece.end == end + UInt64(count),
            self.count % Self.chunkEntryCount + count <= Self.chunkEntryCount
        else { throw MalformedBytes(offset: 0, expected: "the requests from \(end) on") }
        var reader = ByteReader(piece.entries)
        for _ in 0..<count {
            let fingerprint = Fingerprint(low: try reader.fixed64(), high: try reader.fixed64())
            remember(fingerprint, Answer(bits: try reader.fixed64()), at: piece.newestMilliseconds)
        }
    }

    /// One that remembers nothing and continues from there.
    init(checkedFirst first: UInt64) throws(MalformedBytes) {
        guard first % UInt64(Self.chunkEntryCount) == 0, first < 1 << 62 else {
            throw MalformedBytes(offset: 0, expected: "the beginning of a chunk of requests")
        }
        self.init(first: first)
    }
}
