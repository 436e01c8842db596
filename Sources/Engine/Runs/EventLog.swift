import RaftoralModel
import RaftoralProtobuf
import RaftoralTemporalMessages

/// The history of a run. Its bytes are those of `temporal.api.history.v1.History`, so that pages are parts of them: an event is
/// encoded once, when it is applied.
public struct EventLog: Equatable, Sendable {
    public private(set) var bytes: [UInt8] = []
    /// Where each event ends.
    private var ends: [Int] = []

    private static let functionByteCount = 1 << 10

    public init() {}

    /// From the bytes of a history; nil when they are none.
    public init?(_ bytes: [UInt8]) {
        var fields = ProtobufFields(bytes[...])
        do {
            while try fields.next() != nil { ends.append(bytes.count - fields.leftByteCount) }
        } catch {
            return nil
        }
        self.bytes = bytes
    }

    public var count: Int64 { Int64(ends.count) }
    public var nextEventID: Int64 { count + 1 }

    mutating func append(_ event: Temporal.HistoryEvent) {
        Self.append(event, to: &bytes)
        ends.append(bytes.count)
    }

    /// What a function has recorded.
    mutating func append(_ record: HistoryEvent) {
        // Most have some steps: one allocation instead of three.
        if bytes.count < Self.functionByteCount { bytes.reserveCapacity(Self.functionByteCount) }
        record.append(to: &bytes, eventID: nextEventID)
        ends.append(bytes.count)
    }

    /// Nothing more comes: releases what was kept for it.
    mutating func trim() {
        guard bytes.capacity > bytes.count + 512 else { return }
        bytes = bytes.withUnsafeBufferPointer { Array($0) }
    }

    /// As one more event of an encoded history.
    static func append(_ event: Temporal.HistoryEvent, to bytes: inout [UInt8]) {
        FieldWriter.append(event, asField: 1, to: &bytes)
    }

    /// The events of these ids, as far as there are any.
    public func slice(from first: Int64, through last: Int64) -> ArraySlice<UInt8> {
        let upper = min(last, count)
        guard first >= 1, first <= upper else { return [] }
        return bytes[(first == 1 ? 0 : ends[Int(first) - 2])..<ends[Int(upper) - 1]]
    }

    func prefix(through last: Int64) -> EventLog { EventLog(Array(slice(from: 1, through: last))) ?? EventLog() }

    /// The last id of a page that begins at `first`: at most `countMax` events, and `byteCountMax` bytes after the first.
    public func pageEnd(from first: Int64, countMax: Int, byteCountMax: Int) -> Int64 {
        guard first >= 1, first <= count else { return count }
        let start = first == 1 ? 0 : ends[Int(first) - 2]
        var last = first
        while last < count, last - first + 1 < Int64(countMax), ends[Int(last)] - start <= byteCountMax { last += 1 }
        return last
    }

    public func event(_ id: Int64) -> Temporal.HistoryEvent? {
        let slice = slice(from: id, through: id)
        var fields = ProtobufFields(slice)
        guard case (_, .bytes(let bytes))?? = try? fields.next() else { return nil }
        return try? Temporal.HistoryEvent(stored: Array(bytes))
    }
}
