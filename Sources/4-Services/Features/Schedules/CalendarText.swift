import RaftoralBase
import RaftoralEngine
import RaftoralTemporalMessages

extension Temporal.StructuredCalendarSpec {
    /// Temporal's ranges have no word for `L`, the last day of the month. It becomes one calendar for each length of a month, which
    /// every SDK can read from a description and send back in an update.
    static func calendars(_ text: Temporal.CalendarSpec) throws(SpecProblem) -> [Self] {
        let days = text.dayOfMonth.filter { !$0.isWhitespace }.split(separator: ",", omittingEmptySubsequences: false)
        let others = days.filter { $0 != "L" && $0 != "l" }
        guard others.count < days.count, !others.contains("") else { return [try Self(text)] }
        var rest = text
        rest.dayOfMonth = others.joined(separator: ",")
        let calendar = try Self(rest)
        return (others.isEmpty ? [] : [calendar]) + [31, 30, 29, 28].compactMap(calendar.onLastDay)
    }

    /// For those of its months that end with this day. Nil: there is none.
    private func onLastDay(_ day: Int32) -> Self? {
        func values(_ ranges: [Temporal.Range], where isKept: (Int) -> Bool) -> [Temporal.Range] {
            ranges.values.filter(isKept).ordered().map { .init(start: Int32($0), end: Int32($0), step: 1) }
        }
        var calendar = self
        calendar.dayOfMonth = [.init(start: day, end: day, step: 1)]
        calendar.month = values(month) { CivilDate(year: day == 28 ? 2_001 : 2_000, month: $0).monthDayCount == day }
        if day == 28 {
            let commonYears = [2_001, 2_002, 2_003, 2_100].map { Temporal.Range(start: $0, end: 2_100, step: 4) }
            calendar.year =
                year.isEmpty ? commonYears : values(year) { CivilDate(year: $0, month: 2).monthDayCount == 28 }
            if calendar.year.isEmpty { return nil }
        }
        return calendar.month.isEmpty ? nil : calendar
    }

    private init(_ text: Temporal.CalendarSpec) throws(SpecProblem) {
        self.init(comment: text.comment)
        for field in CalendarField.all { self[keyPath: field.ranges] = try field.parse(text[keyPath: field.text]) }
    }

    func checked() throws(SpecProblem) -> Self {
        var calendar = self
        for field in CalendarField.all {
            calendar[keyPath: field.ranges] = try self[keyPath: field.ranges].map(field.checked)
        }
        return calendar
    }
}

/// `CRON_TZ=Europe/Berlin 30 6 * * MON # comment`, with a year as the 6th field or with 7 fields from the second to the year;
/// `@daily` and the like; `@every 90m/10m`.
struct CronString {
    enum Times {
        case calendars([Temporal.StructuredCalendarSpec])
        case interval(Temporal.IntervalSpec)
    }

    let zone: String
    let times: Times

    init(_ text: String) throws(SpecProblem) {
        let code = text.prefix { $0 != "#" }
        let words = CronWords(code)
        let fields = words.fields
        zone = words.zone ?? ""
        if fields.first == "@every" {
            let spans = fields.dropFirst().joined().split(
                separator: "/", maxSplits: 1, omittingEmptySubsequences: false)
            let phase = spans.count == 2 ? try Self.duration(spans[1]) : nil
            times = .interval(.init(interval: try Self.duration(spans[0]), phase: phase))
            return
        }
        guard (5...7).contains(fields.count) else {
            throw SpecProblem(
                "it has \(fields.count) fields: write minute, hour, day of month, month and day of week, "
                    + "or one like @daily or @every 90m")
        }
        let all = ((fields.count < 7 ? ["0"] : []) + fields + ["*"]).map { String($0) }
        let comment = text[code.endIndex...].dropFirst().split(whereSeparator: \.isWhitespace).joined(separator: " ")
        let calendar = Temporal.CalendarSpec(
            second: all[0], minute: all[1], hour: all[2], dayOfMonth: all[3], month: all[4], year: all[6],
            dayOfWeek: all[5], comment: comment)
        times = .calendars(try Temporal.StructuredCalendarSpec.calendars(calendar))
    }

    private static func duration(_ text: Substring) throws(SpecProblem) -> Temporal.Duration {
        guard text == "0" || text.last?.isLetter == true, let span = FilterSyntax.Literal.nanoseconds(String(text))
        else { throw SpecProblem("'\(text.prefix(40))' is not a duration such as 90s, 1h30m or 7d", at: "@every") }
        return .init(seconds: span / 1_000_000_000, nanos: Int32(span % 1_000_000_000))
    }
}
