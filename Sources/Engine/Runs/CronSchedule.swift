import RaftoralTemporalMessages

/// When the runs of a workflow begin: `minute hour day-of-month month day-of-week`, `@daily` and the like, or `@every 90s`.
/// Times are UTC: every node has to find the same ones, whatever time zones it knows.
public struct CronSchedule: Equatable, Sendable {
    private enum Kind: Equatable {
        case every(milliseconds: Int64)
        case fields(minutes: Set<Int>, hours: Set<Int>, days: Set<Int>, months: Set<Int>, weekdays: Set<Int>)
    }
    private let kind: Kind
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
    public init?(_ text: String) {
        var fields = text.split(whereSeparator: \.isWhitespace)
        if let first = fields.first, Self.utcPrefixes.contains(first) { fields.removeFirst() }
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
        let units: [Substring: Double] = ["h": 3_600_000, "m": 60_000, "s": 1_000, "ms": 1]
        var total = 0.0
        var rest = text
        while !rest.isEmpty {
            let number = rest.prefix(while: "0123456789.".contains)
            let name = rest[number.endIndex...].prefix(while: \.isLetter)
            guard let count = Double(number), let unit = units[name] else { return nil }
            total += (count * unit).rounded()
            rest = rest[name.endIndex...]
        }
        return total > 0 ? Int64(min(total, Double(Temporal.Duration.secondsMax * 1_000))) : nil
    }

    /// The first time after `milliseconds`. Nil: there is none in eight years.
    /// - Parameter start: of the last run, from which intervals count.
    public func next(after milliseconds: Int64, from start: Int64? = nil) -> Int64? {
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
            let (month, date) = Self.date(day)
            guard fields.months.contains(month) else { continue }
            // 1970 began on a Thursday.
            let isDay = fields.days.contains(date)
            let isWeekday = fields.weekdays.contains(Int((day + 4) % 7))
            guard isAnyDay || isAnyWeekday ? isDay && isWeekday : isDay || isWeekday else { continue }
            let from = day == firstDay ? Int(minute % 1_440) : 0
            for minuteOfDay in from..<1_440
            where fields.hours.contains(minuteOfDay / 60) && fields.minutes.contains(minuteOfDay % 60) {
                return (day * 1_440 + Int64(minuteOfDay)) * 60_000
            }
        }
        return nil
    }

    /// The month and the day of the month of a day since 1970, by the Gregorian calendar.
    private static func date(_ day: Int64) -> (month: Int, day: Int) {
        // Years begin in March here, so that the day that leap years have is the last one.
        let days = day + 719_468
        let dayOfEra = days % 146_097
        let yearOfEra = (dayOfEra - dayOfEra / 1_460 + dayOfEra / 36_524 - dayOfEra / 146_096) / 365
        let dayOfYear = dayOfEra - (365 * yearOfEra + yearOfEra / 4 - yearOfEra / 100)
        let month = (5 * dayOfYear + 2) / 153
        return (Int(month < 10 ? month + 3 : month - 9), Int(dayOfYear - (153 * month + 2) / 5 + 1))
    }
}
