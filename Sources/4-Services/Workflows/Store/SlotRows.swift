import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralStorage

/// The table `slot_counts`: the sums of the slots of all runs, so that a start reads no run for them.
struct SlotRows {
    private enum Kind: Int64 { case activities, runs, waitingRuns, waitingSteps }

    private struct Row: Hashable {
        let namespace: Namespace.Number
        let kind: Int64
        let queue: UTF8Key
        let key: UTF8Key
    }

    private var changes: [Row: Int] = [:]

    mutating func add(_ count: Int, forSlotsOf run: Execution?) {
        guard let run else { return }
        for (slot, isOfRuns) in run.slot.counted {
            let kind: Kind =
                isOfRuns ? (slot.isAwaited ? .waitingRuns : .runs) : slot.isAwaited ? .waitingSteps : .activities
            let row = Row(
                namespace: run.state.namespace, kind: kind.rawValue, queue: UTF8Key(slot.queue),
                key: UTF8Key(slot.isAwaited ? "" : slot.key))
            changes.add(count, to: row)
        }
    }

    mutating func write(to database: StateDatabase) throws(StorageError) {
        let ordered = changes.ordered {
            ($0.key.namespace, $0.key.kind, $0.key.queue, $0.key.key)
                < ($1.key.namespace, $1.key.kind, $1.key.queue, $1.key.key)
        }
        for (row, change) in ordered {
            let key: [StateValue] = [
                .int(row.namespace), .integer(row.kind), .text(row.queue.text), .text(row.key.text),
            ]
            try database.execute(
                "INSERT INTO slot_counts VALUES (?, ?, ?, ?, ?) ON CONFLICT DO UPDATE SET count = count + excluded.count",
                key + [.int(change)])
            try database.execute(
                "DELETE FROM slot_counts WHERE namespace = ? AND kind = ? AND queue = ? AND key = ? AND count <= 0", key
            )
        }
        changes = [:]
    }

    static func read(into totals: inout StoredTotals, from database: StateDatabase) throws(StorageError) {
        try database.each("SELECT namespace, kind, queue, key, count FROM slot_counts", []) { row in
            let kind = Kind(rawValue: row.integer(1))
            let (isAwaited, isOfRuns) = (
                kind == .waitingRuns || kind == .waitingSteps, kind == .runs || kind == .waitingRuns
            )
            let slot = Slot(queue: row.text(2), key: row.text(3), waitingMilliseconds: isAwaited ? 1 : 0)
            totals.slots.append(
                (Namespace.Number(clamping: row.integer(0)), slot, isOfRuns, Int(row.integer(4))))
        }
    }
}
