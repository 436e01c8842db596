import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

/// When the runs of a workflow begin: `minute hour day-of-month month day-of-week`, `@daily` and the like, or `@every 90s`.
/// Times are UTC, or those of the zone that `CRON_TZ=` names before the fields.
public struct CronSchedule: Equatable, Sendable {
    private struct Fields: Equatable { let minutes, hours, days, months, weekdays: Set<Int> }
    private enum Kind: Equatable {
        case every(milliseconds: Int64)
        case fields(Fields)
    }
    private let kind: Kind
    /// Nil: UTC.
    private var zone: TimeZoneRules?
    /// Whether days of the month, or of the week, are restricted: a day counts when one of two restrictions takes it.
    private var isAnyDay = true
    private var isAnyWeekday = true

    /// Nil for text that is no schedule, or names no day, such as the 30th of February.
    /// - Parameter zones: nil, too, for another zone than these and UTC.
    public init?(_ text: String, zones: TimeZones = [:]) {
        // Every start comes here, and few have a schedule.
        guard !text.isEmpty else { return nil }
        let words = CronWords(text[...])
        let (fields, zoneName) = (words.fields, Self.zoneName(in: text))
        if let zoneName, zones[zoneName] == nil { return nil }
        if zoneName == nil, let name = words.zone, name != "UTC", name != "Etc/UTC" { return nil }
        if fields.count == 2, fields[0] == "@every" {
            guard let milliseconds = Self.duration(fields[1]) else { return nil }
            kind = .every(milliseconds: max(1, milliseconds / 1_000) * 1_000)
            return
        }
        guard fields.count == 5 else { return nil }
        var values: [Set<Int>] = []
        for (var field, text) in zip(CalendarField.all.dropFirst(), fields) {
            field.isOfWorkflow = true
            guard let ranges = try? field.parse(String(text)) else { return nil }
            values.append(ranges.values)
        }
        kind = .fields(
            Fields(minutes: values[0], hours: values[1], days: values[2], months: values[3], weekdays: values[4]))
        isAnyDay = Self.isUnrestricted(fields[2])
        isAnyWeekday = Self.isUnrestricted(fields[4])
        guard next(after: 0) != nil else { return nil }
        zone = zoneName.flatMap { zones[$0] }
    }

    /// Nil for UTC.
    package static func zoneName(in text: String) -> String? {
        guard !text.isEmpty, let name = CronWords(text[...]).zone else { return nil }
        return TimeZoneRules.isUTC(name) ? nil : name
    }

    /// For Temporal's server `*/2` is a restriction, and `1,*` is none. Unix cron looks only at the first character.
    private static func isUnrestricted(_ field: Substring) -> Bool {
        field.split(separator: ",").contains { ["*", "?", "*/1", "?/1"].contains($0) }
    }

    /// `1h30m`, `1.5h`, `90s`, `1500ms`
    private static func duration(_ text: Substring) -> Int64? {
        let terms = DurationTerm.all(in: text, units: ["h": 3_600_000, "m": 60_000, "s": 1_000, "ms": 1]) ?? []
        let total = terms.reduce(0) { $0 + $1.length.rounded() }
        return total > 0 ? Int64(min(total, Double(Temporal.Duration.secondsMax * 1_000))) : nil
    }

    /// The first time after `milliseconds`. Nil: there is none in eight years.
    /// - Parameter start: of the last run, from which intervals count.
    public func next(after milliseconds: Int64, from start: Int64? = nil) -> Int64? {
        next(after: milliseconds, from: start, .newest)
    }

    package func next(after milliseconds: Int64, from start: Int64?, _ rules: Rules) -> Int64? {
        switch kind {
        case .every(let interval):
            let start = start ?? milliseconds
            if milliseconds < start { return start }
            return start + ((milliseconds - start) / interval + 1) * interval
        case .fields(let fields):
            guard let zone else { return nextInUTC(after: milliseconds, fields) }
            let isOnce = rules.takesLocalTimesOnce && fields.hours.count < 24
            let seconds = zone.firstTime(from: milliseconds / 1_000 + 1, isOnce: isOnce) { local in
                nextInUTC(after: local * 1_000 - 1, fields).map { $0 / 1_000 }
            }
            return seconds.map { $0 * 1_000 }
        }
    }

    private func nextInUTC(after milliseconds: Int64, _ fields: Fields) -> Int64? {
        let minute = milliseconds / 60_000 + 1
        let firstDay = minute / 1_440
        for day in firstDay..<(firstDay + 8 * 366) {
            let date = CivilDate(dayNumber: day)
            guard fields.months.contains(date.month) else { continue }
            let isDay = fields.days.contains(date.day)
            let isWeekday = fields.weekdays.contains(date.weekday)
            guard isAnyDay || isAnyWeekday ? isDay && isWeekday : isDay || isWeekday else { continue }
            let from = day == firstDay ? Int(minute % 1_440) : 0
            for minuteOfDay in from..<1_440
            where fields.hours.contains(minuteOfDay / 60) && fields.minutes.contains(minuteOfDay % 60) {
                return (day * 1_440 + Int64(minuteOfDay)) * 60_000
            }
        }
        return nil
    }
}
