import RaftoralBase
import RaftoralRaft

/// Reads the log objects of a chain in order, several at once. It hands out an object only after the floor has confirmed it, and only
/// if it continues the one before. It is of no use after an error. Confined to the loop.
final class LogStream {
    enum Step {
        case object(LogObject)
        /// The chain had no further object when the stream listed it last.
        case end
        /// The next object is void.
        case pruned(floor: LogIndex)
    }

    private final class Read {
        let name: LogIndex
        /// As the store has it, because a small object may unpack to a large one.
        var result: Result<[UInt8]?, ArchiveError>?
        /// The object may be larger than the memory that was set aside for it.
        var isCut = false
        /// The floor was read after the result had arrived.
        var isConfirmed = false
        var byteCount = 0
        let arrival = Promise<Void>()

        init(_ name: LogIndex) { self.name = name }
    }

    /// The log objects that a reader of the archive fetches ahead.
    private static let readAheadCountMax = 256
    /// The memory for these objects. It is less with a small `--memory`.
    static let readAheadByteCountMax = 128 << 20
    /// The requests for log objects that a reader of the archive has open.
    private static let openReadCountMax = 32
    /// The memory that an object gets until it has arrived.
    private static let allowances = 128 << 10...8 << 20

    /// The name of the next object. After an error it is the name at fault.
    private(set) var position: LogIndex
    /// So many objects are asked for by name before the first list, and the chain seems to end if one of them is absent. That is
    /// cheaper for a reader that polls, but only a list finds objects after a missing one.
    var guessCount = 0
    /// The stream ends after so many listed objects.
    var leftCount = Int.max
    private let chain: ArchiveChain
    private let executor: any LoopExecutor
    private var digest: UInt64?
    private var names: Deque<LogIndex> = []
    /// The last name that was listed; nil when there are no more.
    private var listed: LogIndex?
    private var reads: Deque<Read> = []
    private var freeByteCount: Int
    /// It follows the sizes of the last objects. A larger object is read again when its turn has come.
    private var allowance = LogStream.allowances.lowerBound
    private var openCount = 0

    init(
        _ chain: ArchiveChain, from name: LogIndex, executor: any LoopExecutor,
        byteCountMax: Int = readAheadByteCountMax
    ) {
        (self.chain, self.executor, position, listed) = (chain, executor, name, name - 1 as LogIndex)
        freeByteCount = min(max(byteCountMax, 2 * Self.allowances.upperBound), Self.readAheadByteCountMax)
    }

    /// Begins no further read.
    func close() { (names, listed) = ([], nil) }

    func next() async throws(ArchiveError) -> Step {
        let isGuess = guessCount > 0
        if isGuess {
            (guessCount, names, listed) = (guessCount - 1, [position], position)
        } else if names.isEmpty, leftCount > 0, let after = listed {
            names += try await chain.logNames(after: after, countMax: min(leftCount, ArchiveChain.listedNameCountMax))
            leftCount -= names.count
            listed = names.count == ArchiveChain.listedNameCountMax ? names.last : nil
        }
        readAhead()
        // Later objects prove that the chain does not end here. A list may miss a name that is being created, but a read does not.
        if let first = reads.first, first.name > position { reads.prepend(begin(position)) }
        guard let read = reads.first else { return try await end() }
        await read.arrival.wait()
        if read.isCut {
            (read.result, read.isConfirmed) = (.success(try await chain.get(chain.names.log(read.name))), false)
        }
        if !read.isConfirmed {
            let arrived = reads.filter { $0.result != nil }
            if let floor = try await chain.floor(above: position) { return .pruned(floor: floor) }
            for read in arrived { read.isConfirmed = true }
        }
        freeByteCount += reads.removeFirst().byteCount
        if isGuess, case .success(nil)? = read.result { return .end }
        return .object(try await accept(read))
    }

    private func end() async throws(ArchiveError) -> Step {
        if let floor = try await chain.floor(above: position) { return .pruned(floor: floor) }
        return .end
    }

    private func accept(_ read: Read) async throws(ArchiveError) -> LogObject {
        let isNext = read.name == position
        position = read.name
        guard let bytes = try read.result?.get() else { throw .missing(object: chain.describe(log: position)) }
        let object = try await chain.decode(bytes, named: position)
        guard isNext, digest ?? object.header.digestBefore == object.header.digestBefore else {
            throw .foreign(object: chain.describe(log: position), reason: "it does not continue the object before it")
        }
        (position, digest) = (object.header.last + 1, object.header.digestAfter)
        return object
    }

    private func readAhead() {
        while reads.count < Self.readAheadCountMax, openCount < Self.openReadCountMax, freeByteCount >= allowance,
            let name = names.popFirst()
        {
            reads.append(begin(name))
        }
    }

    private func begin(_ name: LogIndex) -> Read {
        let read = Read(name)
        // The next object is needed whatever its size.
        read.byteCount = name == position ? Self.allowances.upperBound : allowance
        openCount += 1
        freeByteCount -= read.byteCount
        let bound = LoopBound((stream: self, read: read), to: executor)
        executor.start { await bound.value.stream.perform(bound.value.read) }
        return read
    }

    private func perform(_ read: Read) async {
        let isBounded = read.byteCount < Self.allowances.upperBound
        do throws(ArchiveError) {
            defer { openCount -= 1 }
            let bytes = try await chain.get(
                chain.names.log(read.name), byteCountMax: isBounded ? read.byteCount : ObjectCodec.objectByteCountMax)
            let byteCount = bytes?.count ?? 0
            freeByteCount += read.byteCount - byteCount
            (read.result, read.byteCount) = (.success(bytes), byteCount)
            allowance = min(
                max(4 * byteCount, allowance / 4 * 3, Self.allowances.lowerBound), Self.allowances.upperBound)
        } catch {
            (read.result, read.isCut, allowance) = (
                .failure(error), isBounded && !error.isTransient, Self.allowances.upperBound
            )
        }
        if case .success? = read.result { readAhead() }
        read.arrival.fulfill(())
    }
}
