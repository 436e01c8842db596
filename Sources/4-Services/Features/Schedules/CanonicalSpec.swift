import RaftoralEngine
import RaftoralEngineMessages
import RaftoralTemporalMessages

extension Temporal.ScheduleSpec {
    /// Calendars, cron strings and intervals of one schedule.
    static let partCountMax = 200
    /// Excluded calendars of one schedule.
    static let exclusionCountMax = 1_000
    /// The specification of one schedule.
    static let byteCountMax = 64 << 10

    /// As it is stored and shown: only structured calendars and intervals, with their defaults.
    func canonical() throws(SpecProblem) -> Self {
        try checkSize()
        var spec = Self(startTime: startTime, endTime: endTime, jitter: jitter, timezoneName: timezoneName)
        spec.structuredCalendar =
            try Self.each(structuredCalendar, "structured_calendar") { one throws(SpecProblem) in try one.checked() }
            + Self.each(calendar, "calendar", Temporal.StructuredCalendarSpec.calendars).joined()
        spec.excludeStructuredCalendar =
            try Self.each(excludeStructuredCalendar, "exclude_structured_calendar") { one throws(SpecProblem) in
                try one.checked()
            } + Self.each(excludeCalendar, "exclude_calendar", Temporal.StructuredCalendarSpec.calendars).joined()
        spec.interval = try Self.each(interval, "interval") { one throws(SpecProblem) in try one.checked() }
        var cronZone: String?
        _ = try Self.each(cronString, "cron_string") { text throws(SpecProblem) in
            let cron = try CronString(text)
            let isOther = !cron.zone.isEmpty && !timezoneName.isEmpty && cron.zone != timezoneName
            guard cronZone ?? cron.zone == cron.zone, !isOther else {
                throw SpecProblem("conflicting time zones: name the same one everywhere, or only in timezone_name")
            }
            cronZone = cron.zone
            switch cron.times {
            case .calendars(let calendars): spec.structuredCalendar += calendars
            case .interval(let interval): spec.interval.append(try interval.checked())
            }
        }
        if timezoneName.isEmpty { spec.timezoneName = cronZone ?? "" }
        if jitter?.isNegative == true { throw SpecProblem("it is negative", at: "jitter") }
        try spec.checkSize()
        return spec
    }

    private func checkSize() throws(SpecProblem) {
        guard structuredCalendar.count + calendar.count + cronString.count + interval.count <= Self.partCountMax else {
            throw SpecProblem("it has more than \(Self.partCountMax) calendars and intervals: split it", at: "spec")
        }
        guard excludeCalendar.count + excludeStructuredCalendar.count <= Self.exclusionCountMax else {
            throw SpecProblem("it excludes more than \(Self.exclusionCountMax) calendars: join some", at: "spec")
        }
        guard encoded().count <= Self.byteCountMax else {
            throw SpecProblem("it has more than \(Self.byteCountMax) bytes: split it", at: "spec")
        }
    }

    private static func each<Part, Checked>(
        _ parts: [Part], _ name: String, _ check: (Part) throws(SpecProblem) -> Checked
    ) throws(SpecProblem) -> [Checked] {
        try parts.enumerated().map { place, part throws(SpecProblem) in
            try SpecProblem.at("\(name)[\(place)]") { () throws(SpecProblem) in try check(part) }
        }
    }
}

extension Temporal.IntervalSpec {
    fileprivate func checked() throws(SpecProblem) -> Self {
        guard let interval, interval.seconds >= 1 else { throw SpecProblem("the interval is shorter than 1 s") }
        guard phase?.isNegative != true, phase?.seconds ?? 0 < interval.seconds else {
            throw SpecProblem("the phase is negative, or not shorter than the interval")
        }
        return self
    }
}

extension Temporal.Duration {
    var isNegative: Bool { seconds < 0 || nanos < 0 }
}

extension Temporal.Timestamp {
    /// Rounded down, within the years that schedules have.
    var scheduleSeconds: Int64 { min(max(seconds, 0), TimeZoneRules.endSeconds - 1) }

    /// The last whole second before it.
    var secondsBefore: Int64 { max(0, scheduleSeconds - (nanos > 0 ? 0 : 1)) }
}
