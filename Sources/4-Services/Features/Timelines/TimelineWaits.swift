import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralModel
import RaftoralTemporalMessages

/// The sleeps of a timeline, and its waits for messages. A wait with a timeout is a timer in the history.
final class TimelineWaits {
    private let rows: TimelineRows
    /// The entries of a function's timers, by their ids. A wait that a deploy has made longer repeats its id.
    private var timers: [UTF8Key: Int64] = [:]
    /// The messages for which timers wait, by the events that have started them.
    private var timedSignals: [Int64: UTF8Key] = [:]
    /// The last event of each signal.
    private var arrivals: [UTF8Key: Int64] = [:]
    /// The timers of a function's waits and timeouts that have fired since the last completed workflow task.
    private var overdue: [Int64] = []
    /// The signals, timers and reports of steps since that task.
    private var newsCount = 0
    /// What a function has last named in a marker. It waits for these whenever it has no open operation.
    private var markedSignals: [String] = []
    private var markedWait: Int64?
    /// A workflow task whose commands are being read.
    private var task: (eventID: Int64, milliseconds: Int64)?
    /// Of a Swift run, by their titles: the waits that no message has ended, and the messages that no wait has taken.
    private var swiftWaits: [UTF8Key: ArraySlice<Int64>] = [:]
    private var unreadCounts: [UTF8Key: Int] = [:]
    private var lastSwiftWait: Int64 = 0

    init(_ rows: TimelineRows) { self.rows = rows }

    static func title(of kind: TimelineKind, _ name: String) -> String { "\(kind.rawValue) \(ValueText.quoted(name))" }

    // MARK: - Timers

    /// - Parameter name: what the code has called the timer, if anything.
    func beginSleep(_ timer: Temporal.TimerStartedEventAttributes, named name: String) {
        let length = timer.startToFireTimeout.milliseconds
        var entry = TimelineEntry(.sleep, "sleep \(ValueText.duration(length))", name: "sleep", .waiting)
        entry.dueMilliseconds = rows.milliseconds.saturatingSum(length)
        entry.add(note: ValueText.line(name))
        rows.begin(entry, isAwaited: true)
    }

    /// Our SDKs name their timers `sleep-N`, `timeout-N` and `receive NAME-N`. Others belong to maps.
    func begin(ofFunction timer: Temporal.TimerStartedEventAttributes) {
        let length = timer.startToFireTimeout.milliseconds
        let purpose = timer.timerID.withoutCount
        let signal = purpose.utf8.starts(with: "receive ".utf8) ? String(purpose.unicodeScalars.dropFirst(8)) : nil
        if let signal { timedSignals[rows.eventID] = UTF8Key(signal) }
        if let first = timers[UTF8Key(timer.timerID)] { return extend(first, by: length) }
        timers[UTF8Key(timer.timerID)] = rows.eventID
        var entry: TimelineEntry
        if let signal {
            entry = TimelineEntry(.wait, "wait for \(Self.title(of: .signal, signal))", .waiting)
            entry.add(note: "timeout \(ValueText.duration(length))")
        } else if purpose == "timeout" {
            entry = TimelineEntry(.timeout, "timeout \(ValueText.duration(length))", name: purpose, .waiting)
        } else if purpose.hasSuffix(" restart") {
            rows.awaited.insert(rows.eventID)
            return
        } else {
            return beginSleep(timer, named: "")
        }
        entry.dueMilliseconds = rows.milliseconds.saturatingSum(length)
        rows.begin(entry, isAwaited: true)
    }

    private func extend(_ first: Int64, by length: Int64) {
        rows.continue(first)
        rows.awaited.insert(rows.eventID)
        let due = rows.milliseconds.saturatingSum(length)
        rows.change(first) {
            $0.set(.waiting)
            $0.endEventID = 0
            $0.endMilliseconds = 0
            $0.dueMilliseconds = due
            $0.note = "extended by \(ValueText.duration(length))"
        }
    }

    /// A function's wait or timeout ends only when its code sees the timer.
    func fire(_ id: Int64) {
        if timedSignals[id] != nil || rows[id]?.isOne(of: .timeout) == true { return overdue.append(id) }
        rows.end(id, as: rows[id]?.isOne(of: .sleep) == true ? .completed : .timedOut)
    }

    /// If the same workflow task has seen something else that can end the entry, no event says which has won.
    private func endOverdue(_ id: Int64) {
        let isWait = timedSignals[id] != nil
        guard isWait ? hasSignalArrived(for: id) : newsCount > 1 else { return rows.end(id, as: .timedOut) }
        let note = isWait ? "ended by a signal or by the timeout" : "ended by its work or by the timeout"
        rows.end(id, as: .completed)
        rows.change(id) { $0.add(note: note) }
    }

    private func hasSignalArrived(for id: Int64) -> Bool { timedSignals[id].flatMap { arrivals[$0] } ?? 0 > id }

    /// The code cancels the timer of a wait or a timeout that has ended in time.
    func cancel(_ id: Int64) {
        let isReceived = hasSignalArrived(for: id)
        rows.end(id, as: isReceived ? .received : rows[id]?.isOne(of: .timeout) == true ? .completed : .cancelled)
    }

    // MARK: - Waits without a timeout

    /// - Parameter summary: such as `signal 'paid' at shop.py:12, signal 'cancelled'`.
    func mark(_ summary: String) {
        let names = summary.split(separator: "signal '").compactMap { part in
            (part.firstRange(of: "' at ")?.lowerBound ?? part.lastIndex(of: "'")).map { String(part[..<$0]) }
        }
        var seen: Set<String> = []
        let distinct = names.filter { seen.insert($0).inserted }
        if distinct != markedSignals { endMarkedWait(as: .cancelled) }
        markedSignals = distinct
    }

    func countNews() { newsCount += 1 }

    func completeTask() {
        for id in overdue { endOverdue(id) }
        overdue = []
        newsCount = 0
        task = (rows.eventID, rows.milliseconds)
    }

    /// All commands of the last workflow task have been read.
    func settleTask() {
        guard let task = task.take() else { return }
        guard rows.awaited.isEmpty else { return endMarkedWait(as: .cancelled) }
        guard markedWait == nil, !markedSignals.isEmpty else { return }
        let names = markedSignals.map(ValueText.quoted).joined(separator: ", ")
        var entry = TimelineEntry(.wait, "wait for signal \(names)", .waiting)
        entry.eventID = task.eventID
        entry.startMilliseconds = task.milliseconds
        rows.append(entry)
        markedWait = task.eventID
    }

    func receive(signal name: String) {
        arrivals[UTF8Key(name)] = rows.eventID
        if markedSignals.contains(name) { endMarkedWait(as: .received) }
    }

    private func endMarkedWait(as status: TimelineStatus) {
        if let id = markedWait.take() { rows.end(id, as: status) }
    }

    // MARK: - Swift runs

    func begin(ofSwift record: HistoryEvent) {
        let message = Self.title(of: record.kind == .signal ? .signal : .update, record.key)
        rows.begin(TimelineEntry(.wait, "wait for \(message)", .waiting))
        lastSwiftWait = rows.eventID
        guard unreadCounts[UTF8Key(message), default: 0] > 0 else {
            return swiftWaits[UTF8Key(message), default: []].append(rows.eventID)
        }
        unreadCounts[UTF8Key(message), default: 0] -= 1
        rows.end(rows.eventID, as: .received)
    }

    /// The timer follows the marker of its wait.
    func limitSwiftWait(by timer: Temporal.TimerStartedEventAttributes) {
        let length = timer.startToFireTimeout.milliseconds
        let due = rows.milliseconds.saturatingSum(length)
        rows.continue(lastSwiftWait)
        rows.change(lastSwiftWait) {
            $0.dueMilliseconds = due
            $0.add(note: "timeout \(ValueText.duration(length))")
        }
    }

    /// The oldest open wait gets it.
    /// - Parameter message: its title.
    func receive(inSwift message: String) {
        while let id = swiftWaits[UTF8Key(message)]?.popFirst() {
            if rows[id]?.isOpen == true { return rows.end(id, as: .received) }
        }
        unreadCounts[UTF8Key(message), default: 0] += 1
    }
}

extension String {
    /// Without the `-N` by which our SDKs count the operations of one name.
    var withoutCount: String {
        String(decoding: utf8[..<(utf8.lastIndex(of: UInt8(ascii: "-")) ?? endIndex)], as: UTF8.self)
    }
}
