import RaftoralModel

/// The waits of one execution for signals and updates.
///
/// The cluster gives a message to the oldest recorded wait of its name, even if the task that waited was cancelled. The execution
/// passes such a message on to another wait. It does so in the order of the log, so that every replay does the same.
struct MessageWaits {
    private var open: [(position: UInt32, kind: HistoryEventKind, name: String)] = []
    /// Positions that may still get a message, and that no task waits for.
    private(set) var abandoned: Set<UInt32> = []
    /// What abandoned positions got while no wait of that name was open, oldest first.
    private var unclaimed: [HistoryEvent] = []

    /// Where the cluster may have put a message that no task has received.
    var unreadPositions: [UInt32] { (open.map(\.position) + Array(abandoned) + unclaimed.map(\.position)).ordered() }

    /// Returns the positions whose messages are to be delivered again. Taken at once, two waits that race could both get one.
    mutating func begin(_ kind: HistoryEventKind, _ name: String, at position: UInt32) -> [UInt32] {
        open.append((position, kind, name))
        let again = unclaimed.filter { $0.kind == kind && $0.key.isExactly(name) }.map(\.position)
        abandoned.formUnion(again)
        unclaimed.removeAll { [abandoned] in abandoned.contains($0.position) }
        return again
    }

    /// - Parameter received: nil if the wait was cancelled.
    mutating func end(at position: UInt32, received: HistoryEvent?) {
        open.removeAll { $0.position == position }
        if received?.position != position { abandoned.insert(position) }
    }

    func oldestOpenWait(for kind: HistoryEventKind, _ name: String) -> UInt32? {
        open.first { $0.kind == kind && $0.name.isExactly(name) }?.position
    }

    /// The position whose task gets the record. Nil: none does now.
    mutating func receiver(of record: HistoryEvent) -> UInt32? {
        guard abandoned.remove(record.position) != nil else { return record.position }
        // Without a value the abandoned wait has timed out.
        guard record.value != nil else { return nil }
        if let position = oldestOpenWait(for: record.kind, record.key) { return position }
        unclaimed.append(record)
        return nil
    }
}
