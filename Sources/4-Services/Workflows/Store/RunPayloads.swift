import RaftoralBase
import RaftoralStorage

/// Finds the payloads that a run has already stored. `run_payloads` only says where to look: the bytes are always compared, and
/// no reader needs the table.
struct RunPayloads {
    private struct Original {
        let place: PackedRow.Place
        let bytes: ArraySlice<UInt8>
    }

    private let database: StateDatabase
    private let run: LogIndex
    private let firstNewEventID: Int64
    private var originals: [Int64: Original] = [:]
    private var unsaved: [(key: Int64, place: PackedRow.Place)] = []
    /// Payloads often return in their order, such as the results of many activities.
    private var lastSource: (row: Int64, bytes: [UInt8]) = (0, [])

    init(of run: LogIndex, before firstNewEventID: Int64, in database: StateDatabase) {
        (self.run, self.firstNewEventID, self.database) = (run, firstNewEventID, database)
    }

    /// - Parameter row: its first event. The state is 0 and comes last, because it changes and so nothing may refer to it.
    mutating func repeats(in plain: [UInt8], row: Int64) throws(StorageError) -> [PackedRow.Repeat] {
        var repeats: [PackedRow.Repeat] = []
        for payload in LargePayload.all(in: plain) {
            let bytes = plain[payload.range]
            if let original = try original(of: payload), LargePayload.areEqual(original.bytes, bytes) {
                var source = original.place
                if source.row == row { source.row = 0 }
                repeats.append(.init(payload.range, source: source))
            } else if PackedRow.canShare(bytes.count, inRowOf: plain.count) {
                let place = PackedRow.Place(row: row, offset: bytes.startIndex)
                originals[payload.key] = Original(place: place, bytes: bytes)
                if row > 0 { unsaved.append((payload.key, place)) }
            }
        }
        return repeats
    }

    /// Lets later transactions find the new payloads.
    func save() throws(StorageError) {
        for (key, place) in unsaved {
            try database.execute(
                "INSERT OR REPLACE INTO run_payloads VALUES (?, ?, ?, ?)", .index(run), .integer(key),
                .integer(place.row), .int(place.offset))
        }
    }

    private mutating func original(of payload: LargePayload) throws(StorageError) -> Original? {
        if let known = originals[payload.key] { return known }
        guard firstNewEventID > 1 else { return nil }
        let sql = "SELECT first_event, start FROM run_payloads WHERE run = ? AND key = ?"
        let place = try database.first(sql, [.index(run), .integer(payload.key)]) {
            PackedRow.Place(row: $0.integer(0), offset: Int($0.integer(1)))
        }
        guard let place, (1..<firstNewEventID).contains(place.row) else { return nil }
        if lastSource.row != place.row {
            lastSource = (
                place.row, try database.storedEvents(of: run, row: place.row).flatMap(PackedRow.ownBytes) ?? []
            )
        }
        let (source, count) = (lastSource.bytes, payload.range.count)
        guard place.offset >= 0, place.offset <= source.count - count, PackedRow.canShare(count, inRowOf: source.count)
        else { return nil }
        // A copy, so that the rest of the row does not stay in memory.
        let original = Original(place: place, bytes: Array(source[place.offset..<place.offset + count])[...])
        originals[payload.key] = original
        return original
    }
}
