import RaftoralBase

/// Writes one group's state store behind its log: at most one batch is under way.
package final class GroupStore {
    package enum State: Equatable {
        case idle
        case writing
        /// The disk is full. Nothing was written; the batch waits for the next attempt.
        case full
        /// An image takes the place of the store.
        case adopting
    }

    private let store: StateStore
    private let clock: any Clock
    package private(set) var state = State.idle {
        didSet { writingSince = state == .writing || state == .adopting ? clock.now : nil }
    }
    /// When the attempt that is in flight began.
    package private(set) var writingSince: Nanoseconds?
    private var retry: (any ScheduledTimer)?
    private var isClosed = false
    /// Batches of before the last image are over.
    private var imageCount = 0
    private var imageIndex: LogIndex = 0
    /// Of the newest batch that is durable.
    package private(set) var writtenIndex: LogIndex
    private var waiters: [(index: LogIndex, completion: (Result<Void, StorageError>) -> Void)] = []

    /// Why a batch found no room, once for each such batch; nil once it has found some.
    package var onSpace: (StorageError?) -> Void = { _ in }

    /// The database itself holds everything up to this index, so the log before it may go. After a failure the node has to stop.
    package var onCheckpoint: (Result<LogIndex, StorageError>) -> Void = { _ in }
    /// Batches are durable in the journal only.
    package private(set) var needsCheckpoint = false

    /// The file is closed, and no other one has taken its place.
    package private(set) var hasFailedToAdopt = false
    /// After this failure of a checkpoint the file may have a part of the journal, so it is no image.
    private var checkpointFailure: StorageError?
    /// No checkpoint begins before all of them are set.
    private var thaws: [Cancellation] = []
    private var freezers: [(Result<FrozenStore, StorageError>) -> Void] = []

    private let fullDiskRetry: Nanoseconds

    /// - Parameters:
    ///   - writtenIndex: what the store holds.
    ///   - fullDiskRetry: after this time a batch that found no room is tried again.
    package init(_ store: StateStore, writtenIndex: LogIndex, clock: any Clock, fullDiskRetry: Nanoseconds) {
        self.store = store
        self.writtenIndex = writtenIndex
        self.clock = clock
        self.fullDiskRetry = fullDiskRetry
        store.onScansEnded = { [weak self] in self?.checkpointIfPossible() }
    }

    /// Precondition: idle. A full disk only delays it.
    package func write(_ batch: StateBatch, completion: @escaping (Result<Void, StorageError>) -> Void) {
        invariant(state == .idle, "one batch is written at a time")
        attempt(batch, isFirst: true, completion)
    }

    private func attempt(
        _ batch: StateBatch, isFirst: Bool, _ completion: @escaping (Result<Void, StorageError>) -> Void
    ) {
        state = .writing
        store.apply(batch) { [weak self, imageCount] result in
            guard let self, !isClosed, imageCount == self.imageCount else { return }
            guard case .failure(.noSpace(let error)) = result else {
                state = .idle
                if !isFirst { onSpace(nil) }
                guard case .success = result else { return completion(result) }
                needsCheckpoint = true
                completion(result)
                // Lists that have waited for the batch begin before the checkpoint, and put it off.
                didWrite(upTo: batch.head.metadata.index)
                return checkpointIfPossible()
            }
            state = .full
            if isFirst { onSpace(.noSpace(error)) }
            failWaiters(.noSpace(error))
            retry = clock.schedule(after: fullDiskRetry) { [weak self] in
                self?.attempt(batch, isFirst: false, completion)
            }
        }
    }

    private func checkpointIfPossible() {
        if needsCheckpoint, state == .idle, !isClosed, !store.isScanning, !isFrozen { attemptCheckpoint(isFirst: true) }
    }

    private func attemptCheckpoint(isFirst: Bool) {
        guard !store.isScanning else { return retryCheckpoint() }
        state = .writing
        store.checkpoint { [weak self, imageCount] result in
            guard let self, !isClosed, imageCount == self.imageCount else { return }
            guard case .failure(.noSpace(let error)) = result else {
                (state, needsCheckpoint) = (.idle, false)
                if case .failure(let error) = result { checkpointFailure = error }
                if !isFirst { onSpace(nil) }
                for freezer in takeFreezers() { freezer(result.map(makeFrozen)) }
                return onCheckpoint(result.map { writtenIndex })
            }
            state = .full
            if isFirst { onSpace(.noSpace(error)) }
            failWaiters(.noSpace(error))
            retryCheckpoint()
        }
    }

    private func retryCheckpoint() {
        retry = clock.schedule(after: fullDiskRetry) { [weak self] in self?.attemptCheckpoint(isFirst: false) }
    }

    /// The image at `path`, as of `index`, takes the place of the store and of every batch before it. A full disk only
    /// delays it.
    package func adopt(_ path: String, index: LogIndex, completion: @escaping (Result<Void, StorageError>) -> Void) {
        (imageCount, imageIndex) = (imageCount + 1, index)
        (needsCheckpoint, checkpointFailure) = (false, nil)
        thaw(all: true)
        for freezer in takeFreezers() { freezer(.failure(.closed)) }
        retry?.cancel()
        if state == .full { onSpace(nil) }
        attemptToAdopt(path, index, isFirst: true, completion)
    }

    private func attemptToAdopt(
        _ path: String, _ index: LogIndex, isFirst: Bool, _ completion: @escaping (Result<Void, StorageError>) -> Void
    ) {
        state = .adopting
        store.adopt(path) { [weak self, imageCount] result in
            guard let self, !isClosed, imageCount == self.imageCount else { return }
            guard case .failure(.noSpace(let error)) = result else {
                state = .idle
                if !isFirst { onSpace(nil) }
                if case .success = result { didWrite(upTo: index) } else { hasFailedToAdopt = true }
                return completion(result)
            }
            if isFirst { onSpace(.noSpace(error)) }
            failWaiters(.noSpace(error))
            retry = clock.schedule(after: fullDiskRetry) { [weak self] in
                self?.attemptToAdopt(path, index, isFirst: false, completion)
            }
        }
    }

    // MARK: - Reading the file itself

    package var path: String { store.path }
    package var journalByteCount: Int { store.journalByteCount }
    package var isFrozen: Bool { !thaws.isEmpty }

    /// Calls back once the file has every batch that is written now. Later batches stay in the journal until the file thaws.
    package func freeze(completion: @escaping (Result<FrozenStore, StorageError>) -> Void) {
        guard !isClosed, state != .adopting else { return completion(.failure(.closed)) }
        if let checkpointFailure { return completion(.failure(checkpointFailure)) }
        if needsCheckpoint { freezers.append(completion) } else { completion(.success(makeFrozen())) }
    }

    /// Resumes checkpoints if all readers of the frozen file have finished. With `all`, the remaining ones fail.
    package func thaw(all: Bool) {
        if all { for thaw in thaws { thaw.set() } }
        thaws.removeAll(where: \.isSet)
        checkpointIfPossible()
    }

    private func makeFrozen() -> FrozenStore {
        let frozen = store.freeze()
        thaws.append(frozen.thaw)
        return frozen
    }

    private func takeFreezers() -> [(Result<FrozenStore, StorageError>) -> Void] {
        defer { freezers = [] }
        return freezers
    }

    /// As `StateStore.scrub`.
    package func scrub(piece: UInt64, completion: @escaping (Result<UInt64?, StorageError>) -> Void) {
        store.scrub(piece: piece, completion: completion)
    }

    /// The store gets no further batch, and no start uses it.
    package func note(_ damage: StorageError) {
        store.note(damage)
        failWaiters(damage)
    }

    // MARK: - Who needs what is in the store

    /// Calls back once everything up to `index` is durable in the store, or its disk has no room for it.
    package func whenWritten(upTo index: LogIndex, completion: @escaping (Result<Void, StorageError>) -> Void) {
        if isClosed { return completion(.failure(.closed)) }
        if index <= writtenIndex { return completion(.success(())) }
        waiters.append((index, completion))
    }

    /// Somebody waits for more than what was written.
    package var isAwaited: Bool { !waiters.isEmpty }

    private func didWrite(upTo index: LogIndex) {
        writtenIndex = max(writtenIndex, index)
        let done = waiters.filter { $0.index <= writtenIndex }
        waiters.removeAll { $0.index <= writtenIndex }
        for waiter in done { waiter.completion(.success(())) }
    }

    private func failWaiters(_ error: StorageError) {
        let failed = waiters
        waiters = []
        for waiter in failed { waiter.completion(.failure(error)) }
        for freezer in takeFreezers() { freezer(.failure(error)) }
    }

    /// As `StateStore.read`, once the store has everything up to `index`, and the newest image.
    package func read<Output: Sendable>(
        after index: LogIndex, until cancellation: Cancellation?,
        _ query: @escaping @Sendable (StateDatabase) throws(StorageError) -> Output,
        completion: @escaping (Result<Output, StorageError>) -> Void
    ) {
        whenWritten(upTo: max(index, imageIndex)) { [weak self] result in
            if case .failure(let error) = result { return completion(.failure(error)) }
            guard let self else { return completion(.failure(.closed)) }
            store.read(until: cancellation, query, completion: completion)
        }
    }

    /// As `StateStore.inspect`.
    package func inspect<Output>(_ query: (StateDatabase) throws(StorageError) -> Output) throws(StorageError)
        -> Output?
    {
        state == .adopting ? nil : try store.inspect(query)
    }

    /// As `StateStore.pin`.
    package func pin(at path: String, completion: @escaping (Result<PinnedStore, StorageError>) -> Void) {
        store.pin(at: path, completion: completion)
    }

    package func close(completion: @escaping () -> Void) {
        isClosed = true
        thaw(all: true)
        failWaiters(.closed)
        retry?.cancel()
        store.close(completion: completion)
    }
}
