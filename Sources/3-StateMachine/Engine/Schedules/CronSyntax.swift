import RaftoralTemporalMessages

/// What is wrong with a specification, and where.
package struct SpecProblem: Error, Equatable {
    /// Such as `cron_string[0], hour`.
    package private(set) var place: [String] = []
    package let reason: String

    package init(_ reason: String, at place: String? = nil) {
        (self.reason, self.place) = (reason, place.map { [$0] } ?? [])
    }

    package var message: String { "Invalid schedule spec: \(place.joined(separator: ", ")): \(reason)" }

    package static func at<Value>(_ place: String, _ body: () throws(SpecProblem) -> Value) throws(SpecProblem) -> Value
    {
        do throws(SpecProblem) { return try body() } catch {
            var problem = error
            problem.place.insert(place, at: 0)
            throw problem
        }
    }
}

/// One of the seven fields of a calendar.
package struct CalendarField {
    package let name: String
    let values: ClosedRange<Int32>
    /// The names of the values, from the first one on.
    var names: [String] = []
    /// A name may be cut to so many letters.
    var shortestNameCount = 0
    package let ranges: WritableKeyPath<Temporal.StructuredCalendarSpec, [Temporal.Range]>
    package let text: KeyPath<Temporal.CalendarSpec, String>
    /// The field belongs to a workflow's `cron_schedule`, which `apply` reads. There a name has three letters, a value has no sign,
    /// Sunday is only 0, and a step may have 64 bits.
    var isOfWorkflow = false

    package static var all: [CalendarField] {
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
    private var highestWritten: Int32 { name == "day_of_week" && !isOfWorkflow ? 7 : values.upperBound }

    /// `*`, `5`, `1-5`, `1-9/2`, `3/5`, and lists of these. Empty text is 0 for the time of day, and `*` for the others.
    package func parse(_ written: String) throws(SpecProblem) -> [Temporal.Range] {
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
        guard let written = pieces.count == 2 ? Int(pieces[1]) : 1,
            let step = isOfWorkflow ? Int32(clamping: written) : Int32(exactly: written), step > 0
        else {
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
        let mayBeName = isOfWorkflow ? letters.count == 3 : letters.count >= shortestNameCount
        if mayBeName, let index = names.firstIndex(where: { $0.hasPrefix(letters) }) {
            return values.lowerBound + Int32(index)
        }
        guard let number = Int32(text), (values.lowerBound...highestWritten).contains(number),
            !isOfWorkflow || text.first?.isNumber == true
        else {
            let others = names.first.map { ", or a name such as \($0.prefix(3))" } ?? ""
            throw SpecProblem(
                "'\(text.prefix(40))' is not a number from \(values.lowerBound) to \(highestWritten)\(others)", at: name
            )
        }
        return number
    }

    /// With the defaults: an end of 0 is the start, and a step of 0 is 1.
    package func checked(_ range: Temporal.Range) throws(SpecProblem) -> Temporal.Range {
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

/// The words of a cron string, for a workflow or a schedule.
package struct CronWords {
    private static let named: [Substring: String] = [
        "@yearly": "0 0 1 1 *", "@annually": "0 0 1 1 *", "@monthly": "0 0 1 * *", "@weekly": "0 0 * * 0",
        "@daily": "0 0 * * *", "@midnight": "0 0 * * *", "@hourly": "0 * * * *",
    ]

    /// The name after `CRON_TZ=` or `TZ=`.
    package let zone: String?
    /// The other words. A name such as `@daily` is replaced by its five fields.
    package let fields: [Substring]

    package init(_ text: Substring) {
        var words = text.split(whereSeparator: \.isWhitespace)
        let prefix = ["CRON_TZ=", "TZ="].first { words.first?.hasPrefix($0) == true }
        zone = prefix.map { String(words.removeFirst().dropFirst($0.count)) }
        fields = words.count == 1 ? Self.named[words[0]]?.split(separator: " ") ?? words : words
    }
}

extension [Temporal.Range] {
    /// Precondition: `CalendarField` has made or checked the ranges.
    package var values: Set<Int> {
        Set(flatMap { stride(from: Int($0.start), through: Int($0.end), by: Int($0.step)) })
    }
}
