import RaftoralBase
import RaftoralRaft

/// The log of a node: one sequence of batches for all its groups, in segment files that are filled with zeros ahead of
/// time, so that a batch costs one write and one fdatasync. `LogFormat` has the bytes.
///
/// Confined to one loop; what blocks runs in work items. At most one batch is being written at a time, which is what
/// makes a torn write possible at the very end of the log only.
///
/// When a group no longer needs its entries up to an index, a `compacted` record says so in the next batch. Once this
/// is durable, the node deletes the oldest segments that no group needs. It deletes them one by one, and synchronizes the
/// directory after each, so that no gap can appear.
///
/// A group with few entries could keep an old segment forever. So the node updates a group's state store, and then
/// compacts its log, if the group needs the oldest segment and has written to no later one. With more than 8
/// (`segmentCountMax`) segments it does so in any case.
///
/// The zeros ahead of the writes reserve space for batches. When there is no space for more zeros, the node refuses a
/// batch before it writes any of it, and continues when there is space. Before that, when fewer than `reserveByteCount`
/// zeros are left, it refuses new commands, and keeps the rest for accepted commands and votes.
///
/// A copy-on-write file system may refuse a batch in the middle. Then the node first makes the written part zeros
/// again, durably. A segment that was sealed when there was no space for the next one stays sealed. Any other error
/// stops the log.
public final class DurableLog {
    let directory: String
    let disk: any Disk
    let work: any Work
    let limits: LogLimits

    /// As of the last durable batch.
    var groups: FlatMap<GroupID, GroupState>
    /// Those that have batches, oldest first; the last one is written to.
    var segments: [Segment]
    var active: ActiveSegment?
    /// The segment after the active one, as far as it is prepared; nil while a work item has it.
    var next: PreparedSegment?
    /// How far the next segment was filled when a work item last took it to fill more.
    var lentByteCount: UInt64 = 0
    var nextSequence: UInt64
    var isActiveBeingFilled = false
    /// The batch that is being written fills its own way: no zeros may be written there beside it.
    var isBatchFilling = false
    /// A full disk stopped the filling ahead of time; it continues once a batch has found room, or on request.
    var isFillingSuspended = false
    /// Less than a segment is free: the next one is not filled beyond a first piece.
    var isSpaceScarce = false
    /// The last attempt to get room found none.
    var isOutOfSpace = false
    /// What it found none of.
    public internal(set) var shortage = DiskShortage.bytes
    /// Up to where the entries of a group are not needed any more, until a durable record says so.
    var compactions = FlatMap<GroupID, LogIndex>()
    var terms: FlatMap<GroupID, TermMap>
    /// After which entries of a group segments stay that no group needs.
    var retained = FlatMap<GroupID, LogIndex>()
    /// What was free on the disk when a segment was last prepared.
    var availableByteCount: UInt64 = .max
    var isRemoving = false
    var mayRemove = false
    private var pending: PendingBatch?
    /// For the next batch, when it is not large.
    private var spare: AlignedBytes?
    private var prewrites = Prewrites()
    private var isBatchInFlight = false
    private var closing: Closing = .open

    /// A batch has been handed to `append` and has not completed.
    public private(set) var isWriting = false
    /// What stopped the log for good. Nothing that failed is written again: after a failed fdatasync nobody knows what
    /// of it is on the disk.
    public internal(set) var failure: StorageError?

    struct ActiveSegment: Sendable {
        var path: String
        var file: any DiskFile
        /// The end of the last batch.
        var position: UInt64
        /// What stands before it in its unit of the disk.
        var tail: [UInt8]
        var filledByteCount: UInt64
        var isSealed: Bool
        var lastKind: BatchKind
        /// A write that found no room may have left something between `position` and here.
        var leftoverEnd: UInt64 = 0

        /// Zeros again, durably, before anything else is written there: otherwise a crash could leave a whole batch
        /// followed by the rest of another one.
        func eraseLeftover() throws(DiskError) {
            if leftoverEnd > position { try file.eraseBatch(in: position..<leftoverEnd) }
        }
    }

    private enum Closing { case open, wanted(() -> Void), done }

    private struct PendingBatch {
        var records: [LogRecord]
        /// The states of the groups that the batch changes, as they are after it.
        var changes: FlatMap<GroupID, GroupState>
        var completion: (Result<Void, StorageError>) -> Void
    }

    /// Room for the batches that say that the log was closed and that the segment is sealed.
    static let closingByteCount = UInt64(2 * LogFormat.emptyBatchByteCount)
    /// The largest write buffer that the log keeps for the next batch.
    private static let keptByteCountMax = 256 << 10

    init(
        directory: String, disk: any Disk, work: any Work, limits: LogLimits, recovery: borrowing LogRecovery,
        active: ActiveSegment?, next: PreparedSegment
    ) {
        self.directory = directory
        self.disk = disk
        self.work = work
        self.limits = limits
        self.active = active
        self.next = next
        groups = FlatMap(recovery.states)
        segments = recovery.segments
        nextSequence = recovery.nextSequence
        terms = FlatMap(recovery.groups.mapValues(TermMap.init))
    }

    public var segmentCount: Int { segments.count }

    /// Writes `records` as one batch. `completion` runs once, on the loop, never before this call has returned: with
    /// success when the batch is durable, or with
    /// - `.noSpace` when the disk is full: nothing of the batch counts, and the log stays usable;
    /// - `.tooLarge` when the batch is: likewise;
    /// - any other error: it may or may not be on disk, and every later batch fails with the same error.
    ///
    /// Precondition: `!isWriting`, and the records follow each other as Raft demands.
    public func append(_ records: [LogRecord], completion: @escaping (Result<Void, StorageError>) -> Void) {
        invariant(!isWriting, "one batch is written at a time")
        invariant(!records.isEmpty, "a batch has records")
        isWriting = true
        guard case .open = closing else { return completeLater(.failure(.closed), completion) }
        let marks = compactionMarks()
        pending = PendingBatch(
            records: marks + records, changes: changes(by: marks + records), completion: completion)
        startPending()
    }

    private func changes(by records: [LogRecord]) -> FlatMap<GroupID, GroupState> {
        var changes = FlatMap<GroupID, GroupState>()
        for record in records {
            let group = record.group
            let problem = changes[group, default: groups[group] ?? GroupState()].take(record)
            if let problem { invariantBroken("group \(group): \(problem)") }
        }
        return changes
    }

    /// What `compact` was called with since the last batch, as far as the entries are durable.
    private func compactionMarks() -> [LogRecord] {
        guard !compactions.isEmpty else { return [] }
        return compactions.compactMap { group, wanted in
            guard let state = groups[group] else { return nil }
            let index = min(wanted, state.last.index)
            guard index > state.start.index, let term = terms[group]?.term(at: index) else { return nil }
            return .compacted(group, index, term)
        }
    }

    /// Starts the write of the pending batch, unless a work item has the file that it needs; then that one's end does.
    private func startPending() {
        guard let batch = pending else { return }
        if let failure { return completeLater(.failure(failure), batch.completion) }
        let content = BatchContent(records: batch.records)
        if let active, !active.isSealed {
            guard let measured = content.measured() else {
                return completeLater(.failure(tooLarge), batch.completion)
            }
            let needed = active.position + UInt64(measured.byteCount) + Self.closingByteCount
            if needed <= limits.segmentByteCount {
                if needed > active.filledByteCount, isActiveBeingFilled { return }
                return write(measured, to: active, needed: needed)
            }
        }
        guard let next else { return }
        roll(content, to: next)
    }

    private var tooLarge: StorageError {
        .tooLarge(what: "a batch", byteCount: UInt64(Int32.max) + 1, byteCountMax: UInt64(Int32.max))
    }

    private func completeLater(
        _ result: Result<Void, StorageError>, _ completion: @escaping (Result<Void, StorageError>) -> Void
    ) {
        pending = nil
        work.perform({}) { [self] in
            isWriting = false
            completion(result)
            finishClosing()
        }
    }

    // MARK: Writing

    private enum Outcome: Sendable {
        case durable
        /// The disk is full. Only some of the batch may have been written, and all of it will be again: there are file
        /// systems that need room for what takes the place of something else.
        case refused(StorageError)
        case failed(StorageError)

        init(_ error: DiskError) {
            self = error.kind == .noSpace ? .refused(.noSpace(error)) : .failed(.disk(error))
        }
    }

    /// Only one batch is being written at a time.
    private func memory(_ byteCount: Int) -> AlignedBytes {
        if let spare, spare.memory.count >= byteCount { return spare }
        let fresh = AlignedBytes(byteCount: Int(DiskUnit.ceiling(UInt64(byteCount))))
        if byteCount <= Self.keptByteCountMax { spare = fresh }
        return fresh
    }

    private func write(_ batch: MeasuredBatch, to active: ActiveSegment, needed: UInt64) {
        let (file, filled) = (active.file, active.filledByteCount)
        let fillEnd = filled < needed ? fillEnd(from: needed) : filled
        let piece = SegmentPiece(
            batch, sequence: nextSequence, at: active.position, tail: active.tail, capacity: fillEnd, memory: memory)
        let prewritten = prewrites.range(
            after: active.position..<needed, byteCountMax: limits.fillByteCount / 4, fileEnd: fillEnd)
        isBatchFilling = fillEnd > filled
        isBatchInFlight = true
        work.perform { () -> (Outcome, UInt64) in
            var (filled, start) = (filled, prewritten.lowerBound)
            do throws(DiskError) {
                try active.eraseLeftover()
                try extendWithZeros(file, from: &filled, to: fillEnd)
                try fillWithZeros(file, from: &start, to: prewritten.upperBound)
                try piece.write(to: file)
                try file.synchronizeData()
            } catch { return (Outcome(error), filled) }
            return (.durable, filled)
        } completion: { [self] outcome, filledByteCount in
            isBatchFilling = false
            if filledByteCount > filled {
                self.active?.filledByteCount = filledByteCount
                didFindSpace()
            }
            recordLeftover(after: outcome, of: UInt64(batch.byteCount))
            finish(outcome, piece, batchByteCount: batch.byteCount)
        }
    }

    private func recordLeftover(after outcome: Outcome, of byteCount: UInt64) {
        guard let segment = active else { return }
        switch outcome {
        case .durable: active?.leftoverEnd = 0
        case .refused:
            // Beyond the zeros nothing was written.
            let end = min(segment.position + byteCount, segment.filledByteCount)
            active?.leftoverEnd = max(segment.leftoverEnd, end)
        case .failed: break
        }
    }

    /// Seals the active segment and writes the batch at the head of the next one.
    private func roll(_ content: BatchContent, to prepared: PreparedSegment) {
        var content = content
        content.heads = groups.map { ($0.key, $0.value) }
        let old = active.flatMap { $0.isSealed ? nil : $0 }
        let sequence = nextSequence + (old == nil ? 0 : 1)
        guard let batch = content.measured(beginsSegment: true) else {
            if let pending { completeLater(.failure(tooLarge), pending.completion) }
            return
        }
        let seal = old.flatMap { mark(.seal, in: $0) }
        let needed = UInt64(batch.byteCount) + Self.closingByteCount
        let fillEnd = prepared.filledByteCount < needed ? fillEnd(from: needed) : 0
        let piece = SegmentPiece(
            batch, sequence: sequence, at: 0, tail: [], capacity: max(fillEnd, prepared.filledByteCount),
            segment: prepared.number, memory: memory)
        next = nil
        isBatchInFlight = true
        work.perform { [disk] () -> (Outcome, PreparedSegment, isSealed: Bool) in
            var (prepared, isSealed) = (prepared, false)
            do throws(DiskError) {
                try prepared.prepare(to: fillEnd, disk: disk)
                // Durable before the next segment has a byte: a segment without its seal is the last one.
                if let old {
                    try old.eraseLeftover()
                    try seal?.write(to: old.file)
                    try old.file.synchronizeData()
                    isSealed = true
                }
                if let file = prepared.file {
                    prepared.leftoverByteCount = UInt64(batch.byteCount)
                    try piece.write(to: file)
                    try file.synchronizeData()
                }
            } catch { return (Outcome(error), prepared, isSealed) }
            return (.durable, prepared, isSealed)
        } completion: { [self] outcome, prepared, isSealed in
            if case .refused = outcome, old != nil { recordRefusedRoll(isSealed: isSealed) }
            finishRoll(outcome, prepared, piece, sequence: sequence, byteCount: batch.byteCount)
        }
    }

    /// The segment after the active one has no room. What it may have of the batch is read only behind a sealed one, which
    /// therefore takes nothing more.
    private func recordRefusedRoll(isSealed: Bool) {
        if isSealed {
            active?.isSealed = true
            active?.lastKind = .seal
            nextSequence += 1
        } else {
            recordLeftover(after: .refused(.closed), of: UInt64(LogFormat.emptyBatchByteCount))
        }
    }

    /// A batch without records, behind the last one of the segment.
    private func mark(_ kind: BatchKind, in segment: ActiveSegment) -> SegmentPiece? {
        BatchContent(kind: kind).measured().map {
            SegmentPiece(
                $0, sequence: nextSequence, at: segment.position, tail: segment.tail, capacity: segment.filledByteCount,
                memory: AlignedBytes.init)
        }
    }

    private func finishRoll(
        _ outcome: Outcome, _ prepared: PreparedSegment, _ piece: SegmentPiece, sequence: UInt64, byteCount: Int
    ) {
        guard case .durable = outcome, let file = prepared.file else {
            next = prepared
            return finish(outcome, piece, batchByteCount: byteCount)
        }
        if !isActiveBeingFilled { active?.file.close() }
        active = ActiveSegment(
            path: prepared.path, file: file, position: 0, tail: [], filledByteCount: prepared.filledByteCount,
            isSealed: false, lastKind: .normal)
        segments.append(Segment(number: prepared.number, path: prepared.path))
        next = PreparedSegment(number: prepared.number + 1, directory: directory)
        nextSequence = sequence
        prewrites.beginSegment()
        didFindSpace()
        mayRemove = true
        finish(outcome, piece, batchByteCount: byteCount)
    }

    private func finish(_ outcome: Outcome, _ piece: SegmentPiece, batchByteCount: Int) {
        guard let batch = pending else { invariantBroken("a batch that has been written was pending") }
        pending = nil
        isBatchInFlight = false
        isWriting = false
        switch outcome {
        case .durable:
            active?.position += UInt64(batchByteCount)
            active?.tail = piece.tail
            active?.lastKind = .normal
            nextSequence += 1
            for record in batch.records { observe(record) }
            for (group, state) in batch.changes { groups[group] = state }
            batch.completion(.success(()))
        case .refused(let error):
            didRunOutOfSpace(error)
            batch.completion(.failure(error))
        case .failed(let error):
            failure = failure ?? error
            batch.completion(.failure(error))
        }
        maintain()
        finishClosing()
    }

    private func observe(_ record: LogRecord) {
        segments[segments.count - 1].observe(record)
        terms[record.group, default: TermMap()].observe(record)
        switch record {
        case .snapshot(let group, let metadata): recordStart(of: group, metadata.index)
        case .compacted(let group, let index, _): recordStart(of: group, index)
        case .entries, .hardState: break
        }
    }

    private func recordStart(of group: GroupID, _ index: LogIndex) {
        if let wanted = compactions[group], wanted <= index { compactions[group] = nil }
        mayRemove = true
    }

    /// A work item has come back with the file that the pending batch may wait for.
    func resume() {
        if pending != nil, !isBatchInFlight { startPending() }
        finishClosing()
    }

    // MARK: Closing

    /// Ends the log: a batch that is being written comes to its end, then the log is marked as closed in order, and
    /// its files are closed. `completion` runs at the end, which may be before this call returns; the mark is written
    /// on the calling thread.
    public func close(completion: @escaping () -> Void = {}) {
        guard case .open = closing else { return }
        closing = .wanted(completion)
        finishClosing()
    }

    var isOpen: Bool { if case .open = closing { true } else { false } }

    private func finishClosing() {
        guard case .wanted(let completion) = closing, !isWriting, !isActiveBeingFilled, next != nil else { return }
        closing = .done
        if failure == nil, let active, !active.isSealed, active.lastKind != .closed,
            let mark = mark(.closed, in: active)
        {
            // Without the mark the log is as it is after a crash, and opens all the same.
            do throws(DiskError) {
                try active.eraseLeftover()
                try mark.write(to: active.file)
                try active.file.synchronizeData()
            } catch {}
        }
        active?.file.close()
        next?.file?.close()
        completion()
    }
}
