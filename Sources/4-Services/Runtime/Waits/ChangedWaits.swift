import RaftoralBase
import RaftoralModel

extension RunExecution {
    /// A check ignores smaller changes of a wait, which come from rounding.
    private static var waitToleranceMilliseconds: Int64 { 1_000 }
    /// A check takes all waits from this length on for equal, because the engine shortens the very longest.
    private static var longestWaitMilliseconds: Int64 { 50 * 365 * 86_400_000 }

    /// Describes each open wait to which the code gives another end than the history has. Only a check knows them.
    ///
    /// The record of each wait must have its beginning, and its end in `fireAtMilliseconds`, which is 0 for a wait without a timeout.
    var changedWaits: [String] {
        guard run.format.extendsWaits else { return [] }
        return openWaits.ordered().compactMap { position in
            guard let length = askedLengths[position], let record = run.record(at: position), record.isPending,
                let change = Self.change(of: record, to: length)
            else { return nil }
            let title = record.kind == .timer ? "timer" : "wait for the \(record.kind)"
            return "the code gives the \(title) \"\(record.key)\" \(change)"
        }
    }

    private static func change(of record: HistoryEvent, to length: WaitLength) -> String? {
        let begun = record.begunMilliseconds ?? record.timeMilliseconds
        func span(until end: Int64) -> Int64 { min(max(0, end.saturatingSum(-begun)), longestWaitMilliseconds) }
        let recorded = record.fireAtMilliseconds == 0 ? nil : span(until: record.fireAtMilliseconds)
        let asked: Int64
        switch length {
        case .unlimited: return recorded == nil ? nil : "no timeout, so the run waits beyond the one that has begun"
        case .lasting(let milliseconds): asked = min(Int64(clamping: milliseconds), longestWaitMilliseconds)
        case .until(let end): asked = span(until: end)
        }
        guard let recorded else { return "a timeout, but a wait that has begun without one keeps none" }
        guard abs(asked - recorded) >= waitToleranceMilliseconds else { return nil }
        let seconds = (abs(asked - recorded) + 500) / 1_000
        return asked > recorded
            ? "\(seconds) s more, so the run waits longer"
            : "\(seconds) s less, but a wait that has begun is never shortened"
    }
}
