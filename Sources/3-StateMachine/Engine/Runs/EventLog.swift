import RaftoralBase
import RaftoralModel
import RaftoralProtobuf
import RaftoralTemporalMessages

/// The history of a run, as far as it is in memory: its newest events, and perhaps some older ones. Its bytes are those of
/// `temporal.api.history.v1.History`, so that pages are parts of them: an event is encoded once, when it is applied.
public struct EventLog: Equatable, Sendable {
    /// Events in a row.
    package struct Piece: Equatable, Sendable {
        package fileprivate(set) var firstID: Int64 = 1
        package fileprivate(set) var bytes: [UInt8] = []
        /// Where each event ends.
        fileprivate var ends: [Int] = []

        fileprivate init() {}

        /// Nil when the bytes are no history.
        package init?(firstID: Int64, _ bytes: [UInt8]) {
            var fields = ProtobufFields(bytes[...])
            do {
                while try fields.next() != nil { ends.append(bytes.count - fields.leftByteCount) }
            } catch {
                return nil
            }
            (self.firstID, self.bytes) = (firstID, bytes)
        }

        package var lastID: Int64 { firstID + Int64(ends.count) - 1 }

        private func start(of id: Int64) -> Int { id == firstID ? 0 : ends[Int(id - firstID) - 1] }

        fileprivate func slice(from first: Int64, through last: Int64) -> ArraySlice<UInt8> {
            bytes[start(of: first)..<start(of: last + 1)]
        }

        package func part(from first: Int64, through last: Int64) -> Piece {
            guard first > firstID || last < lastID else { return self }
            var part = Piece()
            let offset = start(of: first)
            (part.firstID, part.bytes) = (first, Array(slice(from: first, through: last)))
            part.ends = ends[Int(first - firstID)..<Int(last + 1 - firstID)].map { $0 - offset }
            return part
        }

        /// The last id of a page that begins at `first`: at most `byteCountMax` bytes, unless the first event has more.
        package func pageEnd(from first: Int64, byteCountMax: Int) -> Int64 {
            let offset = start(of: first)
            return max(first, firstID + Int64(ends.partitioningIndex { $0 - offset > byteCountMax }) - 1)
        }

        /// Precondition: `next` begins where this one ends.
        fileprivate mutating func append(_ next: Piece) {
            let offset = bytes.count
            ends += next.ends.lazy.map { $0 + offset }
            bytes += next.bytes
        }
    }

    /// In order, with a gap after each.
    private var older: [Piece] = []
    private var tail = Piece()
    /// Of the events before the tail.
    private var olderByteCount = 0

    private static let functionByteCount = 1 << 10

    public init() {}

    /// From the bytes of a whole history; nil when they are none.
    public init?(_ bytes: [UInt8]) {
        guard let piece = Piece(firstID: 1, bytes) else { return nil }
        tail = piece
    }

    /// A history of which nothing is in memory.
    package init(count: Int64, byteCount: Int) { (tail.firstID, olderByteCount) = (count + 1, byteCount) }

    public var count: Int64 { tail.lastID }
    public var nextEventID: Int64 { count + 1 }
    public var byteCount: Int { olderByteCount + tail.bytes.count }
    package var isWhole: Bool { tail.firstID == 1 }

    /// Precondition: the history is whole.
    public var bytes: [UInt8] {
        invariant(isWhole, "the whole history was fetched")
        return tail.bytes
    }

    var memoryByteCount: Int {
        older.reduce(tail.bytes.capacity + 8 * tail.ends.capacity) { $0 + 128 + $1.bytes.count + 8 * $1.ends.count }
    }

    // MARK: - Appending

    /// - Parameter index: of the log entry that brings the event.
    mutating func append(
        _ event: EventAttributes, at milliseconds: Int64, index: LogIndex, userMetadata: [UInt8] = [],
        links: [[UInt8]] = [], by principal: [UInt8]
    ) {
        let id = nextEventID
        // Saves the first steps of growth, which all histories take.
        if tail.ends.isEmpty, tail.firstID == 1 { reserve(byteCount: 480, eventCount: 12) }
        event.append(
            to: &tail.bytes, id: id, at: milliseconds, index: index, userMetadata: userMetadata, links: links,
            by: principal)
        tail.ends.append(tail.bytes.count)
    }

    private mutating func reserve(byteCount: Int, eventCount: Int) {
        tail.bytes.reserveCapacity(byteCount)
        tail.ends.reserveCapacity(eventCount)
    }

    /// What a function has recorded.
    mutating func append(_ record: HistoryEvent) {
        // Most have some steps: one allocation instead of three.
        if tail.bytes.count < Self.functionByteCount { tail.bytes.reserveCapacity(Self.functionByteCount) }
        record.append(to: &tail.bytes, eventID: nextEventID)
        tail.ends.append(tail.bytes.count)
    }

    /// As one more event of an encoded history.
    static func append(_ event: Temporal.HistoryEvent, to bytes: inout [UInt8]) {
        FieldWriter.append(to: &bytes) { $0.field(HistoryField.events) { event.write(to: &$0) } }
    }

    // MARK: - Reading

    /// Whether the event is in memory, or does not exist.
    package func has(_ id: Int64) -> Bool { id < 1 || id >= tail.firstID || place(of: id) != nil }

    private func place(of id: Int64) -> Int? {
        let place = older.partitioningIndex { $0.lastID >= id }
        return place < older.count && older[place].firstID <= id ? place : nil
    }

    private func piece(with id: Int64) -> Piece {
        if id >= tail.firstID { return tail }
        guard let place = place(of: id) else { invariantBroken("event \(id) was fetched before it is read") }
        return older[place]
    }

    /// The events of these ids, as far as there are any. Precondition: they are in memory.
    public func slice(from first: Int64, through last: Int64) -> ArraySlice<UInt8> {
        let upper = min(last, count)
        guard first >= 1, first <= upper else { return [] }
        if first >= tail.firstID { return tail.slice(from: first, through: upper) }
        return piece(with: first).slice(from: first, through: upper)
    }

    func prefix(through last: Int64) -> EventLog { EventLog(Array(slice(from: 1, through: last))) ?? EventLog() }

    /// The events from `first` on. Precondition: they are in memory.
    func suffix(from first: Int64) -> Piece { tail.part(from: first, through: count) }

    /// The last id of a page that begins at `first`: at most `countMax` events, and `byteCountMax` bytes after the first. It ends
    /// before an event that is not in memory.
    public func pageEnd(from first: Int64, countMax: Int, byteCountMax: Int) -> Int64 {
        guard first >= 1, first <= count else { return count }
        return min(
            piece(with: first).pageEnd(from: first, byteCountMax: byteCountMax), first + Int64(max(1, countMax)) - 1)
    }

    /// The page that `pageEnd` gives, in an array with room for `spareByteCount` more bytes.
    @inline(never)
    func page(from first: Int64, countMax: Int, byteCountMax: Int, spareByteCount: Int) -> (bytes: [UInt8], last: Int64)
    {
        let last = pageEnd(from: first, countMax: countMax, byteCountMax: byteCountMax)
        var bytes: [UInt8] = []
        slice(from: first, through: last).withUnsafeBufferPointer { events in
            bytes.reserveCapacity(events.count + spareByteCount)
            bytes.append(contentsOf: events)
        }
        return (bytes, last)
    }

    /// The attributes of an event.
    package subscript(id: Int64) -> EventAttributes? { event(id)?.attributes }
    package var last: EventAttributes? { self[count] }

    public func event(_ id: Int64) -> Temporal.HistoryEvent? {
        let slice = slice(from: id, through: id)
        var fields = ProtobufFields(slice)
        guard case (_, .bytes(let bytes))?? = try? fields.next() else { return nil }
        return try? Temporal.HistoryEvent(stored: Array(bytes))
    }

    /// Of the event that has scheduled an activity, without decoding its other fields. Nil: it is another event.
    func payloads(ofActivity id: Int64) -> (header: [UInt8], input: [UInt8])? {
        slice(from: id, through: id).withUnsafeBytes { history in
            let event = history.protobufField(HistoryField.events)
            guard let attributes = event?.protobufField(EventField.activityTaskScheduledEventAttributes) else {
                return nil
            }
            return (
                attributes.protobufField(ScheduledActivityField.header).map(Array.init) ?? [],
                attributes.protobufField(ScheduledActivityField.input).map(Array.init) ?? []
            )
        }
    }

    // MARK: - What is in memory

    /// Takes events that a store has given, in order.
    package mutating func insert(_ pieces: [Piece]) {
        let byteCount = byteCount
        var joined: [Piece] = []
        // The store may be ahead of a run that has left the cache.
        let known = pieces.filter { $0.firstID <= count }.map {
            $0.part(from: $0.firstID, through: min($0.lastID, count))
        }
        for piece in (known + older + [tail]).ordered(by: { $0.firstID < $1.firstID }) {
            let next = (joined.last?.lastID ?? -1) + 1
            guard piece.firstID <= next else {
                joined.append(piece)
                continue
            }
            if piece.lastID >= next { joined[joined.count - 1].append(piece.part(from: next, through: piece.lastID)) }
        }
        tail = joined.removeLast()
        (older, olderByteCount) = (joined, byteCount - tail.bytes.count)
    }

    /// `drop` copies what stays. This tells whether it frees at least a quarter.
    func isWorthDropping(before first: Int64, except ids: [Int64]) -> Bool {
        let first = max(first, tail.firstID)
        let kept = Set(ids).reduce(slice(from: first, through: count).count) {
            $0 + ($1 < first ? slice(from: $1, through: $1).count : 0)
        }
        return kept <= older.reduce(tail.bytes.count) { $0 + $1.bytes.count } / 4 * 3
    }

    /// Drops the events before `first` from memory, except those of `ids`.
    mutating func drop(before first: Int64, except ids: [Int64]) {
        let first = min(max(first, tail.firstID), count + 1)
        let kept = ids.filter { $0 >= 1 && $0 < first }.map { piece(with: $0).part(from: $0, through: $0) }
        let byteCount = byteCount
        (older, tail) = ([], tail.part(from: first, through: count))
        olderByteCount = byteCount - tail.bytes.count
        insert(kept)
    }
}
