import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralTemporalMessages

/// Finds the nominal times of a specification, in seconds since 1970, with a bounded amount of work.
struct ScheduleTimes {
    enum Next: Equatable {
        case at(Int64)
        case never
        /// The steps are used up. Nothing matches up to this time.
        case after(Int64)
    }

    /// Comparisons of a time with a calendar or an interval in one log entry. A search that needs more continues later.
    static let stepCountMax = 10_000

    var leftStepCount = stepCountMax
    /// The times and triggers that the entry has taken. The schedule has to account for each.
    var takenCount: Int64 = 0
    /// Whether a later time replaces one that has not started.
    var keepsLatest = false
    let rules: Rules
    let spec: Temporal.ScheduleSpec
    private let zones: TimeZones
    private let calendars: [CalendarPattern]
    /// What each calendar has answered last.
    private var found: [(from: Int64, time: Int64)]
    private let intervals: [(length: Int64, phase: Int64)]
    private let exclusions: [CalendarPattern]
    private let zone: TimeZoneRules
    private let firstSeconds, lastSeconds: Int64
    private let jitterMilliseconds: Int64
    private var hash = StableHash()

    /// - Parameter name: makes the jitter differ from that of other schedules.
    init(_ spec: Temporal.ScheduleSpec, zones: TimeZones, rules: Rules = .newest, name: String = "") {
        self.rules = rules
        self.spec = spec
        self.zones = zones
        calendars = spec.structuredCalendar.map(CalendarPattern.init)
        found = Array(repeating: (.max, .max), count: calendars.count)
        intervals = spec.interval.map { (max(1, $0.interval?.wholeSeconds ?? 0), $0.phase?.wholeSeconds ?? 0) }
        exclusions = spec.excludeStructuredCalendar.map(CalendarPattern.init)
        zone = zones.rules(of: spec.timezoneName) ?? .utc
        firstSeconds = (spec.startTime?.secondsBefore ?? 0) + 1
        lastSeconds = spec.endTime?.scheduleSeconds ?? TimeZoneRules.endSeconds - 1
        jitterMilliseconds = spec.jitter.milliseconds
        hash.add(name)
    }

    /// The times that the same schedule has with another specification, within the steps that are left.
    func replacingSpec(_ spec: Temporal.ScheduleSpec) -> ScheduleTimes {
        var other = ScheduleTimes(spec, zones: zones, rules: rules)
        other.hash = hash
        other.leftStepCount = leftStepCount
        return other
    }

    /// Each call gets further than `cursor`, even without steps left.
    mutating func next(after cursor: Int64) -> Next {
        var start = max(cursor + 1, firstSeconds)
        while true {
            let time = firstIncluded(from: start)
            guard time <= lastSeconds else { return .never }
            leftStepCount -= calendars.count + intervals.count + exclusions.count
            guard let end = endOfExclusion(at: time) else { return .at(time) }
            guard leftStepCount > 0 else { return .after(end - 1) }
            start = end
        }
    }

    private mutating func firstIncluded(from start: Int64) -> Int64 {
        var first = Int64.max
        for place in calendars.indices {
            if start < found[place].from || start > found[place].time {
                let time = zone.firstTime(from: start, isOnce: isOnce(calendars[place]), calendars[place].first)
                found[place] = (start, time ?? .max)
            }
            first = min(first, found[place].time)
        }
        for (length, phase) in intervals { first = min(first, start + ((phase - start) % length + length) % length) }
        return first
    }

    private func isOnce(_ calendar: CalendarPattern) -> Bool { rules.takesLocalTimesOnce && calendar.hasFixedHours }

    /// Whether the time only stands for local times that a change of clocks has skipped, and these are excluded.
    private mutating func replacesExcluded(_ time: Int64) -> Bool {
        let (start, end) = (time + zone.period(at: time - 1).offset, time + zone.period(at: time).offset)
        guard rules.takesLocalTimesOnce, 0 <= start, start < end,
            !intervals.contains(where: { (time - $0.phase) % $0.length == 0 })
        else { return false }
        // The bound is its own, so that the answer does not depend on what the entry has searched before.
        var stepCount = 0
        defer { leftStepCount -= stepCount }
        for calendar in calendars {
            var from = isOnce(calendar) ? start : end
            while let local = calendar.first(from: from), local <= end, stepCount < Self.stepCountMax {
                stepCount += exclusions.count
                guard let span = exclusions.compactMap({ $0.matchingSpan(at: local) }).max() else { return false }
                from = local + span
            }
        }
        return stepCount < Self.stepCountMax
    }

    private mutating func endOfExclusion(at time: Int64) -> Int64? {
        guard !exclusions.isEmpty else { return nil }
        let (offset, end) = zone.period(at: time)
        let span = exclusions.lazy.compactMap { $0.matchingSpan(at: max(0, time + offset)) }.max()
        if let span { return min(time + span, end) }
        return replacesExcluded(time) ? time + 1 : nil
    }

    /// With the jitter, which is the same on every look, and ends before the next nominal time.
    mutating func dueMilliseconds(of nominal: Int64) -> Int64 {
        guard jitterMilliseconds > 0 else { return nominal * 1_000 }
        // An excluded time ends it, too: that needs no search.
        let gap = min(firstIncluded(from: nominal + 1), TimeZoneRules.endSeconds + 1) - nominal
        var hash = hash
        hash.add(UInt64(nominal))
        return nominal * 1_000 + Int64(hash.mixed % UInt64(min(jitterMilliseconds, gap * 1_000)))
    }

    /// When the next actions are due. `isComplete` is false if the steps were used up first.
    mutating func list(after start: Int64, through end: Int64 = .max, count: Int) -> (
        times: [Temporal.Timestamp], isComplete: Bool
    ) {
        var (times, cursor): ([Temporal.Timestamp], Int64) = ([], start)
        while times.count < count {
            switch next(after: cursor) {
            case .at(let time) where time <= end:
                times.append(Temporal.Timestamp(milliseconds: dueMilliseconds(of: time)))
                cursor = time
            case .after(let time): return (times, time >= end)
            case .at, .never: return (times, true)
            }
        }
        return (times, true)
    }
}

extension Temporal.Duration {
    fileprivate var wholeSeconds: Int64 { Self(seconds: seconds).milliseconds / 1_000 }
}
