import RaftoralBase
import RaftoralEngine
import RaftoralTemporalMessages

/// What is wrong with a specification, and where.
package struct SpecProblem: Error, Equatable {
    /// Such as `cron_string[0], hour`.
    private(set) var place: [String] = []
    let reason: String

    init(_ reason: String, at place: String? = nil) { (self.reason, self.place) = (reason, place.map { [$0] } ?? []) }

    package var message: String { "Invalid schedule spec: \(place.joined(separator: ", ")): \(reason)" }

    static func at<Value>(_ place: String, _ body: () throws(SpecProblem) -> Value) throws(SpecProblem) -> Value {
        do throws(SpecProblem) { return try body() } catch {
            var problem = error
            problem.place.insert(place, at: 0)
            throw problem
        }
    }
}

/// One of the seven fields of a calendar.
struct CalendarField {
    let name: String
    let values: ClosedRange<Int32>
    /// Of the values, from the first one on.
    var names: [String] = []
    /// A name may be cut to so many letters.
    var shortestNameCount = 0
    let ranges: WritableKeyPath<Temporal.StructuredCalendarSpec, [Temporal.Range]>
    let text: KeyPath<Temporal.CalendarSpec, String>

    static var all: [CalendarField] {
        [
            .init(name: "second", values: 0...59, ranges: \.second, text: \.second),
            .init(name: "minute", values: 0...59, ranges: \.minute, text: \.minute),
            .init(name: "hour", values: 0...23, ranges: \.hour, text: \.hour),
            .init(name: "day_of_month", values: 1...31, ranges: \.dayOfMonth, text: \.dayOfMonth),
            .init(
                name: "month", values: 1...12,
                names: [
                    "january", "february", "march", "april", "may", "june", "july", "august", "september", "october",
                    "november", "december",
                ], shortestNameCount: 3, ranges: \.month, text: \.month),
            .init(
                name: "day_of_week", values: 0...6,
                names: ["sunday", "monday", "tuesday", "wednesday", "thursday", "friday", "saturday"],
                shortestNameCount: 2, ranges: \.dayOfWeek, text: \.dayOfWeek),
            .init(name: "year", values: 2_000...2_100, ranges: \.year, text: \.year),
        ]
    }

    /// In text, Sunday is also 7.
    private var highestWritten: Int32 { name == "day_of_week" ? 7 : values.upperBound }

    /// `*`, `5`, `1-5`, `1-9/2`, `3/5`, and lists of these. Empty text is 0 for the time of day, and `*` for the others.
    func parse(_ written: String) throws(SpecProblem) -> [Temporal.Range] {
        var text = written.filter { !$0.isWhitespace }
        if text.isEmpty { text = ["second", "minute", "hour"].contains(name) ? "0" : "*" }
        if text == "*", name == "year" { return [] }
        var ranges: [Temporal.Range] = []
        for part in text.split(separator: ",", omittingEmptySubsequences: false) {
            var range = try range(part)
            if range.end > values.upperBound {
                if range.start > 0, (range.end - range.start) % range.step == 0 { ranges.append(.init(step: 1)) }
                range.end = values.upperBound
            }
            if range.start <= range.end { ranges.append(range) }
        }
        return ranges
    }

    private func range(_ text: Substring) throws(SpecProblem) -> Temporal.Range {
        let pieces = text.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false)
        guard let step = pieces.count == 2 ? Int32(pieces[1]) : 1, step > 0 else {
            throw SpecProblem("the step of '\(text.prefix(40))' is not a number of at least 1", at: name)
        }
        if pieces[0] == "*" || pieces[0] == "?" {
            return .init(start: values.lowerBound, end: highestWritten, step: step)
        }
        let ends = pieces[0].split(separator: "-", maxSplits: 1, omittingEmptySubsequences: false)
        let start = try value(ends[0])
        let end = ends.count == 2 ? try value(ends[1]) : pieces.count == 2 ? highestWritten : start
        guard start <= end else {
            throw SpecProblem("'\(text.prefix(40))' ends before it starts: write two ranges", at: name)
        }
        return .init(start: start, end: end, step: step)
    }

    private func value(_ text: Substring) throws(SpecProblem) -> Int32 {
        let letters = text.lowercased()
        if letters.count >= shortestNameCount, let place = names.firstIndex(where: { $0.hasPrefix(letters) }) {
            return values.lowerBound + Int32(place)
        }
        guard let number = Int32(text), (values.lowerBound...highestWritten).contains(number) else {
            let others = names.first.map { ", or a name such as \($0.prefix(3))" } ?? ""
            throw SpecProblem(
                "'\(text.prefix(40))' is not a number from \(values.lowerBound) to \(highestWritten)\(others)", at: name
            )
        }
        return number
    }

    /// With the defaults: an end of 0 is the start, and a step of 0 is 1.
    func checked(_ range: Temporal.Range) throws(SpecProblem) -> Temporal.Range {
        let full = Temporal.Range(start: range.start, end: max(range.start, range.end), step: max(range.step, 1))
        guard values.contains(full.start), values.contains(full.end) else {
            throw SpecProblem(
                "\(full.start)-\(full.end) is not within \(values.lowerBound)-\(values.upperBound)", at: name)
        }
        guard range.end == 0 || range.start <= range.end else {
            throw SpecProblem("\(range.start)-\(range.end) ends before it starts: write two ranges", at: name)
        }
        guard range.step >= 0 else { throw SpecProblem("the step \(range.step) is negative", at: name) }
        return full
    }
}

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
            let all = Set(ranges.flatMap { stride(from: Int($0.start), through: Int($0.end), by: Int($0.step)) })
            return all.filter(isKept).ordered().map { .init(start: Int32($0), end: Int32($0), step: 1) }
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

    private static let named: [Substring: String] = [
        "@yearly": "0 0 1 1 *", "@annually": "0 0 1 1 *", "@monthly": "0 0 1 * *", "@weekly": "0 0 * * 0",
        "@daily": "0 0 * * *", "@midnight": "0 0 * * *", "@hourly": "0 * * * *",
    ]

    let zone: String
    let times: Times

    init(_ text: String) throws(SpecProblem) {
        let code = text.prefix { $0 != "#" }
        var fields = code.split(whereSeparator: \.isWhitespace)
        let prefix = ["CRON_TZ=", "TZ="].first { fields.first?.hasPrefix($0) == true }
        zone = prefix.map { String(fields.removeFirst().dropFirst($0.count)) } ?? ""
        if fields.first == "@every" {
            let spans = fields.dropFirst().joined().split(
                separator: "/", maxSplits: 1, omittingEmptySubsequences: false)
            let phase = spans.count == 2 ? try Self.duration(spans[1]) : nil
            times = .interval(.init(interval: try Self.duration(spans[0]), phase: phase))
            return
        }
        if fields.count == 1, let named = Self.named[fields[0]] { fields = named.split(separator: " ") }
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
