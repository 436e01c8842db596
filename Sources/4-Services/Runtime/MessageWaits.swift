import RaftoralBase
import RaftoralModel

/// What a wait for a signal or an update asks for.
struct MessageName: Equatable, Sendable {
    private let kind: HistoryEventKind
    private let bytes: [UInt8]

    init(_ kind: HistoryEventKind, _ name: String) {
        self.kind = kind
        bytes = Array(name.utf8)
    }
}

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
    /// Signals that a wait has passed over, oldest first.
    private var unfit: [HistoryEvent] = []
    /// The waits that have such signals. Meanwhile the code gets no timer.
    private var stuckCount = 0
    /// The positions of those timers, and of the signals for other waits that have followed them.
    private(set) var heldTimers: Set<UInt32> = []

    /// Where the cluster may have put a message that no task has received.
    var undeliveredPositions: [UInt32] { open.map(\.position) + Array(abandoned) + unclaimed.map(\.position) }
    /// What the end of the run leaves unread.
    var unreadPositions: [UInt32] { (undeliveredPositions + unfit.map(\.position)).ordered() }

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

    /// The task that has just received the message leaves it to a later wait.
    mutating func putBack(_ record: HistoryEvent) { abandoned.insert(record.position) }

    func oldestOpenWait(for kind: HistoryEventKind, _ name: String) -> UInt32? {
        open.first { $0.kind == kind && $0.name.isExactly(name) }?.position
    }

    /// The position whose task gets the record. Nil: none does now.
    mutating func receiver(of record: HistoryEvent) -> UInt32? {
        let receiver = findReceiver(of: record)
        // Its task may have to wait for its turn, and must not get a second message meanwhile.
        open.removeAll { $0.position == receiver }
        return receiver
    }

    private mutating func findReceiver(of record: HistoryEvent) -> UInt32? {
        guard abandoned.remove(record.position) != nil else { return record.position }
        // Without a value the abandoned wait has timed out.
        guard record.value != nil else { return nil }
        if let position = oldestOpenWait(for: record.kind, record.key) { return position }
        unclaimed.append(record)
        return nil
    }

    // MARK: - Signals that do not fit

    func unfitSignals(_ name: String) -> [HistoryEvent] { unfit.filter { $0.key.isExactly(name) } }

    mutating func keepUnfitSignal(_ record: HistoryEvent) { unfit.append(record) }

    mutating func takeUnfitSignal(at position: UInt32) -> HistoryEvent? {
        unfit.lastIndex { $0.position == position }.map { unfit.remove(at: $0) }
    }

    mutating func discardUnfitSignals(_ name: String, through position: UInt32) {
        unfit.removeAll { $0.key.isExactly(name) && $0.position <= position }
    }

    mutating func holdTimers() { stuckCount += 1 }

    /// Returns the positions whose records are to be delivered again.
    mutating func releaseTimers() -> [UInt32] {
        stuckCount -= 1
        guard stuckCount == 0 else { return [] }
        defer { heldTimers = [] }
        return heldTimers.ordered()
    }

    /// True: the record ends a wait by its time, or would overtake such a record, and has to wait itself.
    mutating func holds(_ record: HistoryEvent, in format: RunFormat) -> Bool {
        guard stuckCount > 0 else { return false }
        let isTimer = record.kind == .timer || record.kind.isMessage && record.value == nil
        guard isTimer || format.holdsLateSignals && overtakesTimers(record) else { return false }
        heldTimers.insert(record.position)
        return true
    }

    /// A stuck wait judges the signals of its own name itself, because one that has come in time ends it.
    private func overtakesTimers(_ record: HistoryEvent) -> Bool {
        !heldTimers.isEmpty && record.kind == .signal && !record.key.hasPrefix(SDKName.discardPrefix)
            && unfitSignals(record.key).isEmpty
    }
}
