import RaftoralBase
import RaftoralRaft

/// Where reading the entries of a group from the log continues.
public struct LogCursor: Sendable {
    var segment: UInt64
    var position: UInt64 = 0
    /// Of the batch there; nil at the beginning of a segment.
    var sequence: UInt64?
}

// Entries that no group needs any more, for members that catch up: read from segments that are full, which never change.
extension DurableLog {
    /// From now on the entries of `group` after `index` stay on disk, compacted or not, for as long as there is room for
    /// them; nil: none any more.
    public func retain(_ group: GroupID, after index: LogIndex?) {
        guard retained[group] != index else { return }
        let releases = index.map { new in retained[group].map { $0 < new } ?? false } ?? true
        retained[group] = index
        if releases {
            mayRemove = true
            maintain()
        }
    }

    /// The entries of `group` that `readEntries` gives; nil when there are none.
    public func readableEntries(of group: GroupID) -> ClosedRange<LogIndex>? {
        guard let terms = terms[group], let start = terms.start, let state = groups[group],
            let first = segments.dropLast().lazy.compactMap({ $0.entries[group]?.lowerBound }).first
        else { return nil }
        // What the last segment has may have replaced what those before it have.
        let end = segments.last?.entries[group].map { $0.lowerBound - 1 } ?? state.last.index
        let begin = max(first, start + 1)
        return begin <= end ? begin...end : nil
    }

    /// The last entry of `group` that is in a segment that is full.
    public func lastSealedEntry(of group: GroupID) -> LogIndex {
        segments.last?.entries[group].map { $0.lowerBound - 1 } ?? groups[group]?.last.index ?? 0
    }

    /// The term of an entry that `readEntries` gives, or of the one before them.
    public func term(of group: GroupID, at index: LogIndex) -> Term? { terms[group]?.term(at: index) }

    /// Reads entries of `group` from `index` on, which is one of `readableEntries`: about `byteCountMax` of their data,
    /// fewer where a segment ends, and none where it has none. `cursor`: where the read before this one has ended, when it
    /// ended before `index`. `completion` runs once, on the loop, never before this call has returned.
    public func readEntries(
        of group: GroupID, from index: LogIndex, byteCountMax: UInt64, after cursor: LogCursor?,
        completion: @escaping (Result<(entries: [Entry], cursor: LogCursor), StorageError>) -> Void
    ) {
        let wanted = segments.dropLast().first { segment in
            cursor.map { segment.number >= $0.segment } ?? (segment.entries[group]?.upperBound ?? 0 >= index)
        }
        guard let segment = wanted, let terms = terms[group] else {
            return work.perform({}) {
                completion(.failure(.closed))
            }
        }
        let slot = cursor.flatMap { $0.segment == segment.number ? $0 : nil } ?? LogCursor(segment: segment.number)
        work.perform { [disk] () -> Result<(entries: [Entry], cursor: LogCursor), StorageError> in
            do throws(StorageError) {
                return .success(
                    try Self.read(group, from: index, byteCountMax, terms, at: slot, in: segment.path, disk))
            } catch { return .failure(error) }
        } completion: {
            completion($0)
        }
    }

    private static func read(
        _ group: GroupID, from index: LogIndex, _ byteCountMax: UInt64, _ terms: TermMap, at cursor: LogCursor,
        in path: String, _ disk: any Disk
    ) throws(StorageError) -> (entries: [Entry], cursor: LogCursor) {
        let file = try onDisk { () throws(DiskError) in try disk.open(path, .readOnly) }
        defer { file.close() }
        var reader = try SegmentReader(
            path: path, file: file, number: cursor.segment, sequence: cursor.sequence, position: cursor.position)
        var found: [Entry] = []
        var byteCount: UInt64 = 0
        var next = index
        while byteCount < byteCountMax {
            guard let records = try reader.next() else {
                return (found, LogCursor(segment: cursor.segment + 1))
            }
            for case .record(.entries(group, let entries)) in records.map(\.content) {
                // Index and term tell an entry from those that it has replaced, or that have replaced it.
                for entry in entries where entry.index == next && entry.term == terms.term(at: next) {
                    found.append(entry)
                    byteCount += UInt64(entry.data.count)
                    next = next + 1
                }
            }
        }
        return (found, LogCursor(segment: cursor.segment, position: reader.position, sequence: reader.sequence))
    }

    /// Of the segments that no group needs, oldest first: how many go all the same because there is no room for them.
    func expendableCount(_ unneeded: some Collection<Segment>) -> Int {
        guard !isOutOfSpace else { return unneeded.count }
        let capacity = min(limits.retainedByteCountMax, availableByteCount)
        let wanted = unneeded.firstIndex(where: isRetained).map { unneeded.distance(from: unneeded.startIndex, to: $0) }
        let keptMax = Int(clamping: capacity / limits.segmentByteCount)
        return max(wanted ?? unneeded.count, unneeded.count - keptMax)
    }

    private func isRetained(_ segment: Segment) -> Bool {
        retained.contains { group, index in segment.entries[group].map { $0.upperBound > index } ?? false }
    }
}
