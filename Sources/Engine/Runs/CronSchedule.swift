import RaftoralBase
import RaftoralTemporalMessages

/// When the runs of a workflow begin: `minute hour day-of-month month day-of-week`, `@daily` and the like, or `@every 90s`.
/// Times are UTC, or those of the zone that `CRON_TZ=` names before the fields.
public struct CronSchedule: Equatable, Sendable {
    private enum Kind: Equatable {
        case every(milliseconds: Int64)
        case fields(minutes: Set<Int>, hours: Set<Int>, days: Set<Int>, months: Set<Int>, weekdays: Set<Int>)
    }
    private let kind: Kind
    /// Nil: UTC.
    private var zone: TimeZoneRules?
    /// Whether days of the month, or of the week, are restricted: a day counts when one of two restrictions takes it.
    private var isAnyDay = true
    private var isAnyWeekday = true

    private static let names = [
        "@yearly": "0 0 1 1 *", "@annually": "0 0 1 1 *", "@monthly": "0 0 1 * *", "@weekly": "0 0 * * 0",
        "@daily": "0 0 * * *", "@midnight": "0 0 * * *", "@hourly": "0 * * * *",
    ]
    private static let utcPrefixes: Set<Substring> = ["CRON_TZ=UTC", "CRON_TZ=Etc/UTC", "TZ=UTC", "TZ=Etc/UTC"]
    private static let monthNames = "jan feb mar apr may jun jul aug sep oct nov dec".split(separator: " ")
    private static let dayNames = "sun mon tue wed thu fri sat".split(separator: " ")

    /// Nil for text that is no schedule, or names no day, such as the 30th of February.
    /// - Parameter zones: nil, too, for another zone than these and UTC.
    public init?(_ text: String, zones: TimeZones = [:]) {
        var fields = text.split(whereSeparator: \.isWhitespace)
        let zoneName = Self.zoneName(in: text)
        if let zoneName, zones[zoneName] == nil { return nil }
        if let first = fields.first, zoneName != nil || Self.utcPrefixes.contains(first) { fields.removeFirst() }
        if fields.count == 2, fields[0] == "@every" {
            guard let milliseconds = Self.duration(fields[1]) else { return nil }
            kind = .every(milliseconds: max(1, milliseconds / 1_000) * 1_000)
            return
        }
        if fields.count == 1, let named = Self.names[String(fields[0])] { fields = named.split(separator: " ") }
        guard fields.count == 5, let minutes = Self.field(fields[0], 0...59), let hours = Self.field(fields[1], 0...23),
            let days = Self.field(fields[2], 1...31), let months = Self.field(fields[3], 1...12, Self.monthNames, 1),
            let weekdays = Self.field(fields[4], 0...6, Self.dayNames, 0)
        else { return nil }
        kind = .fields(minutes: minutes, hours: hours, days: days, months: months, weekdays: weekdays)
        isAnyDay = Self.isUnrestricted(fields[2])
        isAnyWeekday = Self.isUnrestricted(fields[4])
        guard next(after: 0) != nil else { return nil }
        zone = zoneName.flatMap { zones[$0] }
    }

    /// Nil for UTC.
    package static func zoneName(in text: String) -> String? {
        guard !text.isEmpty else { return nil }
        let first = text.drop(while: \.isWhitespace).prefix { !$0.isWhitespace }
        guard let prefix = ["CRON_TZ=", "TZ="].first(where: { first.hasPrefix($0) }) else { return nil }
        let name = String(first.dropFirst(prefix.count))
        return TimeZoneRules.isUTC(name) ? nil : name
    }

    /// For Temporal's server `*/2` is a restriction, and `1,*` is none. Unix cron looks only at the first character.
    private static func isUnrestricted(_ field: Substring) -> Bool {
        field.split(separator: ",").contains { ["*", "?", "*/1", "?/1"].contains($0) }
    }

    /// `1,5-10/2,*/15`, with names for numbers.
    private static func field(
        _ text: Substring, _ range: ClosedRange<Int>, _ names: [Substring] = [], _ first: Int = 0
    ) -> Set<Int>? {
        func number(_ text: Substring) -> Int? {
            if let place = names.firstIndex(of: Substring(text.lowercased())) { return place + first }
            guard text.allSatisfy(\.isASCII), text.allSatisfy(\.isNumber), let number = Int(text) else { return nil }
            return range.contains(number) ? number : nil
        }
        var numbers: Set<Int> = []
        for part in text.split(separator: ",", omittingEmptySubsequences: false) {
            let pieces = part.split(separator: "/", omittingEmptySubsequences: false)
            guard (1...2).contains(pieces.count) else { return nil }
            var step = 1
            if pieces.count == 2 {
                guard let given = Int(pieces[1]), given > 0 else { return nil }
                step = given
            }
            let ends = pieces[0].split(separator: "-", omittingEmptySubsequences: false)
            let low: Int
            let high: Int
            if pieces[0] == "*" || pieces[0] == "?" {
                (low, high) = (range.lowerBound, range.upperBound)
            } else if let one = number(ends[0]), ends.count == 1 {
                (low, high) = (one, pieces.count == 2 ? range.upperBound : one)
            } else if ends.count == 2, let one = number(ends[0]), let other = number(ends[1]), one <= other {
                (low, high) = (one, other)
            } else {
                return nil
            }
            numbers.formUnion(stride(from: low, through: high, by: step))
        }
        return numbers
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
        guard let zone, case .fields(_, let hours, _, _, _) = kind else {
            return nextInUTC(after: milliseconds, from: start)
        }
        let isOnce = rules.takesLocalTimesOnce && hours.count < 24
        let seconds = zone.firstTime(from: milliseconds / 1_000 + 1, isOnce: isOnce) { local in
            nextInUTC(after: local * 1_000 - 1, from: nil).map { $0 / 1_000 }
        }
        return seconds.map { $0 * 1_000 }
    }

    private func nextInUTC(after milliseconds: Int64, from start: Int64?) -> Int64? {
        let fields: (minutes: Set<Int>, hours: Set<Int>, days: Set<Int>, months: Set<Int>, weekdays: Set<Int>)
        switch kind {
        case .every(let interval):
            let start = start ?? milliseconds
            if milliseconds < start { return start }
            return start + ((milliseconds - start) / interval + 1) * interval
        case .fields(let minutes, let hours, let days, let months, let weekdays):
            fields = (minutes, hours, days, months, weekdays)
        }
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
