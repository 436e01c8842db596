import RaftoralEngine
import RaftoralStorage

/// The rows of a queue in `run_tasks` that go to one version. It is `QueueRouting.version(for:in:)` in SQL.
struct VersionFilter: Sendable {
    static let condition = """
        (pin = ? OR bucket >= ? AND bucket < ? AND (pin IS NULL OR instr(?, ',' || hex(pin) || ',') = 0))
        AND \(OwnedRows.ofTask)
        """

    let values: [StateValue]

    /// - Parameter routing: nil if no version has the queue.
    init(_ queue: TaskQueueKey, _ routing: QueueRouting?, _ owned: OwnedRows = OwnedRows(nil)) {
        let routing = routing ?? QueueRouting()
        let (buckets, isPinAbsolute) = (routing.buckets(of: queue.version), queue.kind == .workflow)
        func hex(_ version: WorkerVersion) -> String {
            version.text.utf8.map { ($0 < 16 ? "0" : "") + String($0, radix: 16, uppercase: true) }.joined() + ","
        }
        values =
            [
                isPinAbsolute || routing.members.contains(queue.version) ? .text(queue.version.text) : .null,
                .int(buckets.lowerBound), .int(buckets.upperBound),
                isPinAbsolute ? .null : .text("," + routing.members.map(hex).joined()),
            ] + owned.taskValues
    }
}
