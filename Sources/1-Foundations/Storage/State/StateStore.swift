import RaftoralBase
import RaftoralRaft

/// Keeps the state of one group in a SQLite file. Written behind the log, in batches that each bring it to a later applied index; a
/// crash leaves it at one of them.
///
/// Confined to one loop. Other threads use the file: one connection writes, some make short reads, and others long ones. So
/// neither kind of read waits for the other, or for a batch. A checkpoint cannot end during a long read, so the two exclude each other.
///
/// After 20,000 (`storeEntryCount`) applied entries, 16 MiB (`storeByteCount`) of them, or 4,096 changed runs
/// (`changedCountPerBatch`), one transaction updates the store to the newest applied index. A list or a deletion causes
/// one at once. SQLite first writes the transaction to its journal, a write-ahead log whose index is in the memory of
/// the process. As soon as no list runs, a *checkpoint* copies the journal into the database. Only after that does the
/// node compact the group's log up to this index.
///
/// Each transaction also deletes expired runs and those of deleted namespaces: up to 2,000 (`deletedCountPerBatchMax`),
/// and two more for each run that it writes. SQLite reuses their pages. When more than a quarter of the file is free,
/// each transaction returns up to 16 MiB to the file system (`auto_vacuum = INCREMENTAL`). With less than 512 MiB of
/// free disk space it returns nearly all free pages, does not fill them with zeros first, and deletes only as many runs
/// as the journal has space for.
///
/// On a full disk the node rolls a transaction back, and retries until there is space. Any other error stops it.
///
/// - Lists read the same file, through connections of their own. A second file for lists would need its own applied
///   index, recovery and rebuild after each image, and would repeat the columns. In one file the indexes change in the
///   transaction of their runs, and images and backups carry them.
/// - Checkpoints wait for lists. The log may be compacted only when the journal is empty, and SQLite cannot empty a
///   journal that a reader uses. A checkpoint that waited for a list inside SQLite would hold up all batches, and with
///   them the entries. So batches continue into the journal while lists run. At 64 MiB (`journalByteCountMax`) of
///   journal, new lists wait for the checkpoint instead.
package final class StateStore {
    package let group: GroupID
    /// Called when the last long read that ran has ended.
    package var onScansEnded: () -> Void = {}
    /// Of the journal: what a checkpoint has to copy.
    package private(set) var journalByteCount = 0

    private let work: any Work
    private let file: StateFile
    private let writes = Lane(countMax: 1)
    private let fetches: Lane
    /// This lane gets only the reads to which `scanLine` has given a slot.
    private let scans = Lane(countMax: .max)
    private var scanLine: ScanLine<() -> Void>
    private var isCheckpointing = false
    /// Images that wait to take the place of the file. No connection may read meanwhile.
    private var adoptionCount = 0
    private var isClosed = false
    private var cancellations: [Cancellation] = []
    /// Runs once nothing uses the file any more.
    private var onIdle: (() -> Void)?

    package static let suffix = ".state"

    /// Work of one kind, which starts in order.
    private final class Lane {
        let countMax: Int
        var waiting: Deque<(needsFileAlone: Bool, start: () -> Void)> = []
        var runningCount = 0
        var idleReaders: [Reader] = []

        init(countMax: Int) { self.countMax = countMax }

        var canStart: Bool { runningCount < countMax && !waiting.isEmpty }
    }

    /// A connection that reads, opened by its first work. Sendable, because only one piece of work has it at a time.
    private final class Reader: @unchecked Sendable {
        var database: StateDatabase?
    }

    /// The connection that writes. Only one piece of work has it at a time, and the loop not at all after the start.
    private final class StateFile: @unchecked Sendable {
        var rows: StateRows
        let limits: StateLimits
        let group: GroupID
        let path: String
        let disk: any Disk
        /// A checkpoint has failed, so the file may have pages that are written in part.
        var isTorn = false
        /// The piece that the last scrub could not read.
        var unreadablePiece: UInt64?
        /// Set once the file has its `DamageNote`. It is replaced only while nothing reads.
        var noted = Cancellation()

        init(_ rows: StateRows, group: GroupID, path: String, disk: any Disk, limits: StateLimits) {
            self.rows = rows
            self.limits = limits
            self.group = group
            self.path = path
            self.disk = disk
        }

        /// On any thread, while the file is not being replaced.
        func read<Output>(
            by reader: Reader, until cancellation: Cancellation?,
            _ query: (StateDatabase) throws(StorageError) -> Output
        ) throws(StorageError) -> Output {
            if cancellation?.isSet == true { throw .closed }
            let database: StateDatabase
            if let open = reader.database {
                database = open
            } else {
                database = try StateDatabase(
                    reading: path, disk: disk, rows.database.vfs.journalIndex,
                    cacheByteCount: limits.cacheByteCount / (cancellation == nil ? 64 : 8))
                reader.database = database
            }
            return try database.reading(until: cancellation, query)
        }

        func close() {
            rows.database.vfs.endPins()
            rows.database.close()
        }

        /// The store is incomplete without its journal, so damage of either needs the same repair.
        func attributeToStore(_ error: StorageError) -> StorageError {
            let journal = path + StateDatabase.writeAheadSuffix
            guard case .damaged(journal, let offset, let reason) = error else { return error }
            return .damaged(file: path, offset: 0, reason: "at byte \(offset) of its journal \(journal), \(reason)")
        }

        /// Damage that no start looks for, such as that of an index, shows when the page is needed. From then on the file
        /// is refused at the start, so that the node is repaired and does not stop again and again.
        func recordDamage(_ error: StorageError) {
            guard case .damaged(let damaged, let offset, let reason) = error, damaged == path, !noted.isSet else {
                return
            }
            noted.set()
            DamageNote(offset: offset, reason: reason).save(for: path, disk)
        }
    }

    /// Opens the file of `group` in `directory`, and creates what is missing. Blocks.
    package init(
        _ group: GroupID, directory: String, schema: StateSchema, disk: any Disk, work: any Work,
        limits: StateLimits = StateLimits()
    ) throws(StorageError) {
        self.group = group
        self.work = work
        fetches = Lane(countMax: max(1, limits.fetchCountMax))
        try onDisk { () throws(DiskError) in try disk.createDurableDirectory(directory) }
        let path = Self.path(of: group, in: directory)
        try DamageNote.refuseNoted(path, disk)
        let rows = try Self.openNewest(group, directory, schema, disk, limits)
        file = StateFile(
            try Self.makeShrinkable(rows, group: group, disk, limits), group: group, path: path, disk: disk,
            limits: limits)
        scanLine = ScanLine(countMax: max(1, limits.scanCountMax))
    }

    /// Throws `.damaged` when damage was found in use, as a start does. Blocks.
    package static func refuseNotedDamage(
        of group: GroupID, in directory: String, disk: any Disk
    ) throws(StorageError) {
        try DamageNote.refuseNoted(path(of: group, in: directory), disk)
    }

    package var path: String { file.path }

    func freeze() -> FrozenStore { FrozenStore(file.path, on: file.disk) }

    package static func path(of group: GroupID, in directory: String) -> String {
        filePath(directory, "\(group)\(suffix)")
    }

    /// Nil before the first batch. Blocks, and so does reading its database: for the start only.
    package func load() throws(StorageError) -> StoredState? { try file.rows.load(group: group) }

    /// Writes a group's first state durably. Blocks: for the start only.
    package func begin(with batch: StateBatch) throws(StorageError) {
        try file.rows.apply(batch, group: group)
        try file.rows.database.checkpoint()
        try onDisk { () throws(DiskError) in try file.disk.synchronizeDirectory(parentDirectory(of: file.path)) }
    }

    // MARK: - Writing

    /// Writes the batch to the journal, durably and as a whole. After `.noSpace` the store is as it was, and the same batch may be
    /// tried again; after any other error only a restart tells. `completion` runs once, on the loop, never before this
    /// call has returned.
    package func apply(_ batch: StateBatch, completion: @escaping (Result<Void, StorageError>) -> Void) {
        write { file throws(StorageError) in
            try file.rows.apply(batch, group: file.group)
            return file.rows.database.journalByteCount
        } completion: { [self] result in
            completion(result.map { journalByteCount = $0 })
        }
    }

    package var isScanning: Bool { scans.runningCount > 0 }

    /// Copies the journal into the database. Only then may the log go that led to it: SQLite takes a damaged journal for a torn
    /// one. Precondition: no long read runs. `completion` as that of `apply`.
    package func checkpoint(completion: @escaping (Result<Void, StorageError>) -> Void) {
        invariant(!isScanning, "a checkpoint does not wait for a long read")
        isCheckpointing = true
        write { file throws(StorageError) in
            file.isTorn = true
            try file.rows.database.checkpoint()
            file.isTorn = false
        } completion: { [self] result in
            // A full disk must not keep lists out.
            (isCheckpointing, journalByteCount) = (false, 0)
            completion(result)
        }
    }

    /// The image that `IncomingImage` has left at `path` takes the place of the file, whole or not at all. After
    /// `.noSpace` it may be tried again. `completion` as that of `apply`.
    package func adopt(_ path: String, completion: @escaping (Result<Void, StorageError>) -> Void) {
        adoptionCount += 1
        for cancellation in cancellations { cancellation.set() }
        write(needsFileAlone: true) { file throws(StorageError) in
            file.rows.database.vfs.endPins()
            // The checkpoint of a damaged file may fail, and its note keeps a start from using it.
            if file.noted.isSet { file.rows.database.close() }
            try Self.replace(file.rows.database, file.path, by: path, file.disk)
            (file.isTorn, file.unreadablePiece, file.noted) = (false, nil, Cancellation())
            file.rows = try Self.open(file.path, file.rows.schema, file.disk, file.limits)
            file.rows = try Self.makeShrinkable(file.rows, group: file.group, file.disk, file.limits)
        } completion: { [self] result in
            (adoptionCount, journalByteCount) = (adoptionCount - 1, 0)
            completion(result)
        }
    }

    /// Keeps the store readable as it is after the batches that were begun, until the result ends. Its files are at `path`, and
    /// none are left after a failure. `completion` as that of `apply`.
    package func pin(at path: String, completion: @escaping (Result<PinnedStore, StorageError>) -> Void) {
        write { file throws(StorageError) in
            guard !file.isTorn, file.rows.database.isOpen else {
                throw .noSpace(
                    DiskError(kind: .noSpace, operation: "copy", path: file.path, reason: "it waits for disk space"))
            }
            return try PinnedStore(file.rows, group: file.group, at: path) { file.recordDamage($0) }
        } completion: {
            completion($0)
        }
    }

    /// As `StatePages.check(piece:)`, between two writes; nil when the file cannot be checked now. It leaves no note of damage.
    package func scrub(piece: UInt64, completion: @escaping (Result<UInt64?, StorageError>) -> Void) {
        write { file throws(StorageError) -> Result<UInt64?, StorageError> in
            if file.isTorn { return .success(nil) }
            let wasUnreadable = file.unreadablePiece.take() == piece
            if let next = try? StatePages.check(piece: piece, of: file.path, file.disk) { return .success(next) }
            // Only an error that repeats is damage.
            do throws(StorageError) {
                return .success(try StatePages.check(piece: piece, of: file.path, file.disk))
            } catch {
                guard case .disk(let cause) = error, cause.kind == .io, cause.operation == "read" else {
                    return .failure(error)
                }
                // A short outage of the disk fails both attempts. A bad sector also fails the next scrub, after a pause.
                file.unreadablePiece = piece
                guard wasUnreadable else { return .failure(error) }
                return .failure(.damaged(file: file.path, offset: 0, reason: "\(cause)"))
            }
        } completion: {
            completion($0.flatMap { $0 })
        }
    }

    /// From now on a start does not use the file.
    func note(_ damage: StorageError) {
        write { file throws(StorageError) in
            file.recordDamage(damage)
        } completion: { _ in
        }
    }

    private func write<Output: Sendable>(
        needsFileAlone: Bool = false, _ body: @escaping @Sendable (StateFile) throws(StorageError) -> Output,
        completion: @escaping (Result<Output, StorageError>) -> Void
    ) {
        let start = { [self] in
            if needsFileAlone { closeReaders() }
            run(body, in: writes, completion: completion)
        }
        writes.waiting.append((needsFileAlone, start))
        startWaiting()
    }

    // MARK: - Reading

    /// Runs `query` on another thread. It sees all batches that were reported as written, and no part of a batch.
    /// `completion` as that of `apply`.
    /// - Parameter cancellation: nil for a short query. A long one fails with `.closed` once this is set.
    package func read<Output: Sendable>(
        until cancellation: Cancellation? = nil,
        _ query: @escaping @Sendable (StateDatabase) throws(StorageError) -> Output,
        completion: @escaping (Result<Output, StorageError>) -> Void
    ) {
        let lane = cancellation == nil ? fetches : scans
        let start = { [self] in
            let reader = lane.idleReaders.popLast() ?? Reader()
            if let cancellation { cancellations.append(cancellation) }
            run({ file throws(StorageError) in try file.read(by: reader, until: cancellation, query) }, in: lane) {
                [self] in
                lane.idleReaders.append(reader)
                cancellations.removeAll { $0 === cancellation }
                if let cancellation { scanLine.end(of: cancellation.tenant) }
            } completion: { [self] result in
                if lane === scans, !isScanning, !isClosed { onScansEnded() }
                completion(result)
            }
        }
        if let cancellation {
            scanLine.add(start, of: cancellation.tenant)
        } else {
            lane.waiting.append((false, start))
        }
        startWaiting()
    }

    /// For the simulator, whose work never runs beside the loop. Nil: the file is being replaced. Blocks.
    package func inspect<Output>(_ query: (StateDatabase) throws(StorageError) -> Output) throws(StorageError)
        -> Output?
    {
        guard adoptionCount == 0, !isClosed else { return nil }
        let reader = fetches.idleReaders.popLast() ?? Reader()
        defer { fetches.idleReaders.append(reader) }
        return try file.read(by: reader, until: nil, query)
    }

    // MARK: - Taking turns

    /// Ends what is under way, then closes the file. What waited behind it fails.
    package func close(completion: @escaping () -> Void = {}) {
        isClosed = true
        for cancellation in cancellations { cancellation.set() }
        onIdle = completion
        closeIfIdle()
    }

    private func closeIfIdle() {
        guard writes.runningCount + fetches.runningCount + scans.runningCount == 0, let onIdle = onIdle.take() else {
            return
        }
        closeReaders()
        file.close()
        onIdle()
    }

    private func closeReaders() {
        for reader in fetches.idleReaders + scans.idleReaders { reader.database?.close() }
        (fetches.idleReaders, scans.idleReaders) = ([], [])
    }

    private func startWaiting() {
        let isRead = fetches.runningCount + scans.runningCount > 0
        if !(isRead && writes.waiting.first?.needsFileAlone == true) { start(writes) }
        guard adoptionCount == 0 else { return }
        // A checkpoint may need a moment without readers, which overlapping reads would never give it.
        if !isCheckpointing || fetches.runningCount == 0 { start(fetches) }
        guard isClosed || !isCheckpointing && journalByteCount < file.limits.journalByteCountMax else { return }
        while let scan = scanLine.next() { scans.waiting.append((false, scan)) }
        start(scans)
    }

    private func start(_ lane: Lane) {
        while lane.canStart {
            lane.runningCount += 1
            lane.waiting.removeFirst().start()
        }
    }

    private func run<Output: Sendable>(
        _ body: @escaping @Sendable (StateFile) throws(StorageError) -> Output, in lane: Lane,
        release: @escaping () -> Void = {}, completion: @escaping (Result<Output, StorageError>) -> Void
    ) {
        work.perform { [file, isClosed] in
            guard !isClosed else { return .failure(.closed) }
            do throws(StorageError) {
                return .success(try body(file))
            } catch {
                let error = file.attributeToStore(error)
                file.recordDamage(error)
                return .failure(error)
            }
        } completion: { [self] (result: Result<Output, StorageError>) in
            lane.runningCount -= 1
            release()
            closeIfIdle()
            completion(result)
            startWaiting()
        }
    }
}
