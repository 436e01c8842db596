import RaftoralBase
import RaftoralStorage

/// Spaces out pieces, so that no more than so many bytes a second go.
struct Pacer {
    private var nextAt: Nanoseconds = 0

    /// How long a piece of this size has to wait.
    mutating func take(_ byteCount: UInt64, bytesPerSecondMax: UInt64, now: Nanoseconds) -> Nanoseconds {
        let start = max(now, nextAt)
        nextAt = start + byteCount.multipliedReportingOverflow(by: 1_000_000_000).partialValue / bytesPerSecondMax
        return start - now
    }
}

/// Reads an image off the loop, one piece at a time and at the node's pace. Confined to the loop.
final class FileServer {
    private struct Job {
        let byteCount: Int
        /// The bytes for which it counts at the node's pace.
        let cost: Int
        let run: () -> Void
    }

    /// That of the store, until the image is measured.
    private(set) var byteCount: UInt64 = 0
    /// CRC-32C of the whole file, once it is measured.
    private(set) var checksum: UInt32 = 0
    private(set) var checkedByteCount: UInt64 = 0
    private(set) var isMeasured = false
    var pieceByteCountMax: Int
    var bytesPerSecondMax: UInt64
    /// Is asked before each piece. An error ends the image.
    var obstacle: () -> StorageError? = { nil }
    private let image: StateImage
    private let environment: Environment
    private let pace: CopyPace
    private var pacer = Pacer()
    private var lastUsed: Nanoseconds
    /// The first one is under way.
    private var jobs: Deque<Job> = []
    private var failure: StorageError?

    init(_ image: StateImage, pace: CopyPace, node: NodeContext) {
        (self.image, self.pace, environment, lastUsed) = (image, pace, node.environment, node.clock.now)
        (pieceByteCountMax, bytesPerSecondMax) = (
            node.limits.node.imagePieceByteCount, node.limits.node.imageBytesPerSecondMax
        )
    }

    var readerCount: Int { jobs.count }

    /// No further read can succeed.
    var isOutdated: Bool { failure != nil || image.source.isOutdated }

    /// Without a reader for so long.
    var idleTime: Nanoseconds { readerCount > 0 ? 0 : environment.clock.now - lastUsed }

    /// The piece from `offset` on, which is empty only at the end of the file. It fails with `.closed` once the file is removed.
    func read(
        at offset: UInt64, isCancelled: @escaping () -> Bool = { false },
        completion: @escaping (Result<StateImage.Piece, StorageError>) -> Void
    ) {
        let count =
            isMeasured
            ? max(1, Int(min(UInt64(pieceByteCountMax), byteCount - min(offset, byteCount)))) : pieceByteCountMax
        perform(byteCount: count, cost: count, isCancelled: isCancelled) {
            [pieceByteCountMax] image throws(StorageError) in
            try image.read(at: offset, byteCountMax: pieceByteCountMax)
        } completion: {
            completion($0)
        }
    }

    /// Runs `body` on another thread until it returns a value. Its first error ends the image.
    /// - Parameter isCancelled: is asked before each run.
    func perform<Output: Sendable>(
        byteCount: Int = 0, cost: Int = 0, isCancelled: @escaping () -> Bool,
        _ body: @escaping @Sendable (StateImage) throws(StorageError) -> Output?,
        completion: @escaping (Result<Output, StorageError>) -> Void
    ) {
        if let failure { return completion(.failure(failure)) }
        let finish = { [self] (result: Result<Output, StorageError>) in
            jobs.removeFirst()
            lastUsed = environment.clock.now
            startNext()
            completion(result)
        }
        let run = { [self] in
            failure = failure ?? obstacle()
            if failure != nil || isCancelled() { return finish(.failure(failure ?? .closed)) }
            environment.work.perform { [image] in
                Result { () throws(StorageError) in try body(image) }
            } completion: { [self] (result: Result<Output?, StorageError>) in
                (self.byteCount, checksum) = (image.byteCount, image.checksum)
                (checkedByteCount, isMeasured) = (image.checkedByteCount, image.isMeasured)
                if case .failure(let error) = result { failure = failure ?? error }
                if let failure { return finish(.failure(failure)) }
                if case .success(let output?) = result { finish(.success(output)) } else { startNext() }
            }
        }
        jobs.append(Job(byteCount: byteCount, cost: cost, run: run))
        if jobs.count == 1 { startNext() }
    }

    private func startNext() {
        guard let job = jobs.first else {
            if failure != nil { environment.work.perform({ [image] in image.remove() }, completion: { _ in }) }
            return
        }
        if failure != nil { return job.run() }
        let now = environment.clock.now
        let pause = max(
            pacer.take(UInt64(job.byteCount), bytesPerSecondMax: bytesPerSecondMax, now: now),
            pace.take(UInt64(job.cost), now: now))
        // Timers are no more precise than this. The pause is added to that of the next piece.
        if pause < .milliseconds(1) { return job.run() }
        _ = environment.clock.schedule(after: pause, job.run)
    }

    func remove() {
        guard failure == nil else { return }
        failure = .closed
        if jobs.isEmpty { startNext() }
    }
}
