import RaftoralBase
import RaftoralEngine
import RaftoralStorage
import RaftoralWorkflows

/// The tables of a state store that count its runs. Batches only add to them and subtract from them, so an error would stay.
enum DerivedTables {
    static let rule = "the counts of a store follow from its runs"

    private static let number = "(namespace & \(RunSection.highestNamespace))"
    /// The rows of a deleted namespace go in several batches.
    private static let isKept =
        "\(number) NOT IN (SELECT number FROM namespaces WHERE record IS NULL)"

    /// Counts the runs again, and describes a row that differs.
    /// - Parameter whole: false skips the ended runs without a deadline, which hold no slot and no version.
    /// - Parameter engine: of the node that has the store, if it runs.
    static func inconsistency(in database: StateDatabase, whole: Bool, engine: ExecutionMachine? = nil) throws
        -> String?
    {
        var surplus: [String: Int64] = [:]
        func add(_ key: String, _ count: String, from table: String) throws {
            try database.each("SELECT printf(\(key)), \(count) FROM \(table) WHERE \(isKept)") {
                surplus[$0.text(0), default: 0] += $0.integer(1)
            }
        }
        try add("'run_counts %d %s %d', namespace, type, status", "count", from: "run_counts")
        try add("'run_counts %d %s %d', namespace, type, status", "-1", from: "run_states")
        try add("'slot_counts %d %d %s %s', namespace, kind, queue, key", "count", from: "slot_counts")
        try add("'version_counts %d %s %d', namespace, version, pinned", "count", from: "version_counts")
        try add("'stored_bytes %d', namespace", "iif(namespace < 0, 0, count)", from: "stored_bytes")
        try add("'stored_bytes %d', \(number)", "-history_bytes", from: "run_states")
        for (namespace, expected) in engine?.expectedStoredByteCounts ?? [:] {
            let stored = try database.number("SELECT sum(count) FROM stored_bytes WHERE namespace = ?", .int(namespace))
            surplus["the usage of namespace \(namespace) in memory"] = expected - stored
        }
        let reader = RunReader(database, group: .firstWorkflows)
        let condition = whole ? isKept : "\(isKept) AND (status = 1 OR due_ms IS NOT NULL)"
        try database.each("SELECT \(RunReader.columns) FROM run_states WHERE \(condition)") { row in
            for key in keys(of: try reader.run(from: row)) { surplus[key, default: 0] -= 1 }
        }
        return surplus.filter { $0.value != 0 }.min { $0.key < $1.key }.map { "'\($0.key)' is off by \($0.value)" }
    }

    private static func keys(of run: Execution) -> [String] {
        let namespace = run.state.namespace
        let slots = run.slot.counted.map { slot, isOfRuns in
            let kind = slot.isAwaited ? (isOfRuns ? 2 : 3) : isOfRuns ? 1 : 0
            return "slot_counts \(namespace) \(kind) \(slot.queue) \(slot.isAwaited ? "" : slot.key)"
        }
        return slots
            + run.version.storedVersionUses.map {
                "version_counts \(namespace) \($0.version.text) \($0.isPinned ? 1 : 0)"
            }
    }
}
