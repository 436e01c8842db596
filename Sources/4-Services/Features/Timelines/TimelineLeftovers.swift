import RaftoralBase
import RaftoralEngine
import RaftoralMessages

/// What the end of a function's or a Swift workflow's run leaves behind: unread signals, and the waits that it cancels.
final class TimelineLeftovers {
    /// The names of unread signals in the entry of the end.
    private static let shownNameCountMax = 10

    private let rows: TimelineRows
    private let source: TimelineSource
    /// The names of the signals, by their events.
    private var names: [Int64: String] = [:]
    /// The signals that no marker shows as taken. Only these are known of a function that has ended without its code.
    private var untaken: Set<Int64> = []
    private var unfit: Set<Int64> = []
    /// By the names of signals. A stuck run records the markers of unfit signals only after the request to discard them.
    private var lastDiscarded: [String: Int64] = [:]
    private var cancelledWaits: (eventID: Int64, summary: String)?

    init(_ rows: TimelineRows, _ source: TimelineSource) {
        self.rows = rows
        self.source = source
    }

    func receive(signal name: String) {
        names[rows.eventID] = name
        if source.recordsTakenSignals { untaken.insert(rows.eventID) }
    }

    /// - Parameter seen: JSON such as `{"signals":[[POSITION,NAME,EVENT]]}`.
    func read(seen: ArraySlice<UInt8>) throws(JSONFailure) {
        guard !untaken.isEmpty else { return }
        var json = JSONReader(seen)
        try json.beginObject()
        while let member = try json.nextName(), member != "signals" { try json.skipValue() }
        try json.beginArray()
        while try json.nextElement() {
            try json.beginArray()
            for _ in 0..<2 where try json.nextElement() { try json.skipValue() }
            guard try json.nextElement() else { return }
            untaken.remove(Int64(String(decoding: try json.number(), as: UTF8.self)) ?? 0)
            guard try !json.nextElement() else { return }
        }
    }

    func passOver(_ eventID: Int64) { unfit.insert(eventID) }

    func discard(_ name: String, through eventID: Int64) {
        lastDiscarded[name] = max(lastDiscarded[name] ?? 0, min(eventID, rows.eventID))
    }

    func cancelWaits(_ summary: String) { cancelledWaits = (rows.eventID, summary) }

    /// Adds the notes to the entry of the end, and to those of the signals.
    func describe(in end: inout TimelineEntry, isContinued: Bool) {
        var unread = source.unreadSignals
        var passed = source.passedSignals
        if unread.isEmpty, passed.isEmpty {
            let left = untaken.filter { !unfit.contains($0) || $0 > lastDiscarded[names[$0] ?? ""] ?? 0 }.ordered()
            // Workers of older SDKs carry the signals over themselves.
            if isContinued { passed = left } else { unread = left }
        }
        for eventID in unread { rows.change(eventID) { $0.add(note: "unread") } }
        for eventID in passed { rows.change(eventID) { $0.add(note: "passed to the next run") } }
        if !unread.isEmpty { end.add(note: "unread: \(summary(of: unread))") }
        if !passed.isEmpty { end.add(note: "passed to the next run: \(summary(of: passed))") }
        if let waits = cancelledWaits, waits.eventID + 1 == rows.eventID, !waits.summary.isEmpty {
            end.add(note: "cancelled waits: \(waits.summary)")
        }
    }

    /// Such as `signal "item" (3), signal "paid"`.
    private func summary(of eventIDs: [Int64]) -> String {
        var counts: [String: Int] = [:]
        for eventID in eventIDs { counts[names[eventID] ?? "", default: 0] += 1 }
        var parts = counts.keys.ordered().prefix(Self.shownNameCountMax).map { name -> String in
            let count = counts[name] ?? 0
            return TimelineWaits.title(of: .signal, name) + (count > 1 ? " (\(count))" : "")
        }
        if counts.count > parts.count { parts.append("and \(counts.count - parts.count) more") }
        return parts.joined(separator: ", ")
    }
}
