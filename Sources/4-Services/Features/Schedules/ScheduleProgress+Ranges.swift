import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralProtobuf
import RaftoralTemporalMessages

// What becomes of missed times. With `buffer-all`, those that the buffer cannot take wait as ranges, whose size does not depend on
// their number. A range has passed the catch-up window and has no pause in it, so its specification alone finds its times again.
extension ScheduleProgress {
    /// Ranges of waiting times in one schedule. A pause or a change of its times begins a new one. Times that would need a further
    /// range are dropped, and counted.
    static let rangeCountMax = 256
    /// The ranges add to the buffer while that has fewer of the schedule's own times.
    private static let refilledCount = 10

    /// The times in all ranges.
    var rangedCount: Int64 { ranges.reduce(0) { $0 + $1.count } }

    /// Only a range has the time that starts next.
    var needsRefill: Bool { !ranges.isEmpty && buffer.allSatisfy(\.isManual) }

    /// Applies the overlap policy to the time that follows the cursor.
    mutating func admitNextTime(_ times: ScheduleTimes, capacity: Int) {
        guard times.rules.keepsWaitingRanges, policies.overlapPolicy == .bufferAll,
            buffer.count >= capacity || !ranges.isEmpty
        else {
            let action = BufferedAction(
                nominalSeconds: nextSeconds, dueMilliseconds: nextMilliseconds, overlap: policies.overlapPolicy)
            return admit(action, capacity: capacity, keepsLatest: times.keepsLatest)
        }
        if let last = ranges.indices.last, ranges[last].spec == nil, ranges[last].throughSeconds == cursorSeconds {
            ranges[last].throughSeconds = nextSeconds
            ranges[last].count += 1
        } else if ranges.count < Self.rangeCountMax {
            ranges.append(WaitingRange(afterSeconds: nextSeconds - 1, throughSeconds: nextSeconds, count: 1))
        } else {
            droppedCount += 1
        }
    }

    /// Skips the schedule's own times in the buffer, because a later one has come. Triggers and backfills stay.
    mutating func skipOvertakenTimes() {
        let count = buffer.count
        buffer.removeAll { !$0.isManual }
        skippedCount += Int64(count - buffer.count)
    }

    /// Moves the first times of the ranges to the buffer, and returns their number.
    mutating func refill(_ times: inout ScheduleTimes, capacity: Int) -> Int {
        guard !ranges.isEmpty else { return 0 }
        let wantedCount = min(Self.refilledCount, capacity) - buffer.count { !$0.isManual }
        var count = 0
        while let range = ranges.first, count < wantedCount, times.leftStepCount > 0 {
            var own = range.spec.map(times.replacingSpec) ?? times
            switch own.next(after: range.afterSeconds) {
            case .at(let time) where time <= range.throughSeconds:
                count += 1
                ranges[0].afterSeconds = time
                ranges[0].count -= 1
                let due = own.dueMilliseconds(of: time)
                buffer.append(.init(nominalSeconds: time, dueMilliseconds: due, overlap: policies.overlapPolicy))
            case .after(let time) where time < range.throughSeconds: ranges[0].afterSeconds = time
            default:
                // The release of restored work has left out the others.
                skippedCount += range.count
                ranges[0].count = 0
            }
            if ranges[0].count == 0 { ranges.removeFirst() }
            times.leftStepCount = own.leftStepCount
        }
        return count
    }

    /// An update replaces this specification, whose waiting times still get their runs.
    mutating func keepInRanges(_ spec: Temporal.ScheduleSpec) {
        for index in ranges.indices where ranges[index].spec == nil { ranges[index].spec = spec }
    }

    /// For a policy under which at most one time waits: skips all times of the ranges but the last, and returns that.
    mutating func dissolveRanges() -> BufferedAction? {
        guard let last = ranges.last?.throughSeconds, ![.bufferAll, .allowAll].contains(policies.overlapPolicy) else {
            return nil
        }
        skippedCount += rangedCount - 1
        ranges = []
        return BufferedAction(nominalSeconds: last, dueMilliseconds: last * 1_000, overlap: .bufferAll)
    }
}

extension ScheduleDefinition {
    /// Whether a later time replaces one that has not started. Temporal's `skip` and `buffer-one` keep the earliest.
    func keepsLatestTime(with policies: Temporal.SchedulePolicies, _ rules: Rules) -> Bool {
        rules.keepsLatestTimes && [.skip, .bufferOne].contains(policies.overlapPolicy)
            && HeaderFields(action.header ?? [])[SDKName.latestTimeHeader] != nil
    }
}
