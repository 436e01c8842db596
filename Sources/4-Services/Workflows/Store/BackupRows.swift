import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralStorage
import RaftoralTemporalMessages

/// Unpacks the rows of runs for a backup, and packs them again for a restore.
enum BackupRows {
    /// Positions in `run_events` and `run_states`.
    private enum Column {
        static let run = 0, firstEvent = 1, events = 2
        static let status = 14, state = 24
    }

    /// A malformed value stays as it is, so that it affects only its own run.
    static func unpacking(_ database: StateDatabase) throws(StorageError) -> [String: StoredRow.Change] {
        guard try RowPacker.canPack(database) else { return [:] }
        func unpack(_ column: Int, of row: inout StoredRow, run: Int64) throws(StorageError) {
            try row.changeBlob(column) { stored throws(StorageError) in
                guard stored.withUnsafeBytes(PackedRow.isPacked) else { return nil }
                return try database.unpacked(stored, of: LogIndex(UInt64(bitPattern: run)))
            }
        }
        let events: StoredRow.Change = { row throws(StorageError) in
            try unpack(Column.events, of: &row, run: row.integer(Column.run) ?? 0)
        }
        let states: StoredRow.Change = { row throws(StorageError) in try unpack(Column.state, of: &row, run: row.id) }
        return ["run_events": events, "run_states": states]
    }

    /// It leaves plain what `RowPacker` does.
    static func packing(_ database: StateDatabase) throws(StorageError) -> [String: StoredRow.Change] {
        guard try RowPacker.canPack(database) else { return [:] }
        let sql = "SELECT run FROM run_states WHERE history_bytes > ?"
        let longRuns = Set(try database.all(sql, [.int(RowPacker.packedHistoryByteCountMax)]) { $0.integer(0) })
        var payloads = RecentPayloads()
        let events: StoredRow.Change = { row throws(StorageError) in
            guard let run = row.integer(Column.run), let first = row.integer(Column.firstEvent), first > 0,
                !longRuns.contains(run)
            else { return }
            try row.changeBlob(Column.events) { plain in
                if plain.withUnsafeBytes(PackedRow.isPacked) { return nil }
                return PackedRow.pack(plain, as: .events, repeats: payloads.repeats(in: plain, run: run, row: first))
            }
        }
        let states: StoredRow.Change = { row throws(StorageError) in
            if longRuns.contains(row.id) { return }
            let isRunning = row.integer(Column.status) == Int64(Temporal.WorkflowExecutionStatus.running.rawValue)
            try row.changeBlob(Column.state) { [run = row.id] plain throws(StorageError) in
                guard plain.count >= RowPacker.packedStateByteCountMin, !plain.withUnsafeBytes(PackedRow.isPacked),
                    !isRunning || (try? ExecutionState(stored: plain))?.callbacks.isEmpty == true
                else { return nil }
                // A state may repeat the input. The first row refers to no other, so this finds the same originals as its packing.
                var own = RecentPayloads()
                if !LargePayload.all(in: plain).isEmpty,
                    let first = try database.storedEvents(of: LogIndex(UInt64(bitPattern: run)), row: 1)
                {
                    _ = own.repeats(in: first, run: run, row: 1)
                }
                return PackedRow.pack(plain, as: .message, repeats: own.repeats(in: plain, run: run, row: .max))
            }
        }
        return ["run_events": events, "run_states": states]
    }
}

/// Finds repeated payloads while the rows of all runs pass by in the order in which they were written.
private struct RecentPayloads {
    private struct Key: Hashable {
        let run: Int64
        let payload: Int64
    }

    /// The events in which a restore looks for an earlier copy of a payload. It stores a copy that is farther away again.
    private static let searchedByteCountMax = 128 << 20

    private var newer: [Key: (row: Int64, bytes: ArraySlice<UInt8>)] = [:]
    private var older: [Key: (row: Int64, bytes: ArraySlice<UInt8>)] = [:]
    private var newerByteCount = 0

    mutating func repeats(in plain: [UInt8], run: Int64, row: Int64) -> [PackedRow.Repeat] {
        if newerByteCount > Self.searchedByteCountMax / 2 { (older, newer, newerByteCount) = (newer, [:], 0) }
        var (repeats, isKept) = ([PackedRow.Repeat](), false)
        for payload in LargePayload.all(in: plain) {
            let (key, bytes) = (Key(run: run, payload: payload.key), plain[payload.range])
            if let known = newer[key] ?? older[key], known.row <= row, LargePayload.areEqual(known.bytes, bytes) {
                let source = PackedRow.Place(row: known.row == row ? 0 : known.row, offset: known.bytes.startIndex)
                repeats.append(.init(payload.range, source: source))
            } else if PackedRow.canShare(bytes.count, inRowOf: plain.count) {
                (newer[key], isKept) = ((row, bytes), true)
            }
        }
        if isKept { newerByteCount += plain.count }
        return repeats
    }
}
