/// The times of a schedule within the leap year 2088, found by trying each day. All times are Unix seconds.
package struct CalendarModel {
    package enum Zone: String, CaseIterable {
        case utc = ""
        /// 5.5 hours ahead of UTC.
        case east = "Simulated/East"
        /// 1 hour ahead, and 2 from the last Sunday of March to that of October.
        case seasonal = "Simulated/Seasonal"
    }

    package struct Field {
        package let range: ClosedRange<Int>
        package let step: Int

        package init(_ range: ClosedRange<Int>, step: Int = 1) {
            self.range = range
            self.step = step
        }

        package var values: [Int] { Array(stride(from: range.lowerBound, through: range.upperBound, by: step)) }
    }

    package var second = Field(0...0)
    package var minute = Field(0...0)
    package var hour = Field(0...0)
    /// Nil stands for the last day of each month.
    package var day: Field? = Field(1...31)
    package var month = Field(1...12)
    package var weekday = Field(0...6)
    package var interval: (length: Int, phase: Int)?
    package var excludedWeekday: Int?
    package var zone = Zone.utc
    package var bounds: ClosedRange<Int>

    package static let newYear = 3_723_753_600
    package static let daySeconds = 86_400
    /// March 28 and October 31, at 1:00 UTC.
    package static let summer = newYear + 87 * daySeconds + 3_600..<newYear + 304 * daySeconds + 3_600
    private static let monthLengths = [31, 29, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31]

    package init(within bounds: ClosedRange<Int>) { self.bounds = bounds }

    package var times: [Int] {
        var all = Set(localTimes.map(universal))
        if let (length, phase) = interval {
            let first = bounds.lowerBound / length * length + phase
            all.formUnion(stride(from: first, through: bounds.upperBound, by: length))
        }
        return all.filter { bounds.contains($0) && Self.weekday(of: $0 + offset(at: $0)) != excludedWeekday }.sorted()
    }

    private var localTimes: [Int] {
        let minutes: [Int] = hour.values.flatMap { hour in minute.values.map { 60 * hour + $0 } }
        let seconds: [Int] = minutes.flatMap { minute in second.values.map { 60 * minute + $0 } }
        let near = bounds.lowerBound - 2 * Self.daySeconds...bounds.upperBound + Self.daySeconds
        return month.values.flatMap { month -> [Int] in
            let length = Self.monthLengths[month - 1]
            let earlierDays = Self.monthLengths.prefix(month - 1).reduce(0, +)
            let days = (day?.values ?? [length]).filter { $0 <= length }
            let midnights: [Int] = days.map { Self.newYear + (earlierDays + $0 - 1) * Self.daySeconds }
            return midnights.filter { near.contains($0) && weekday.values.contains(Self.weekday(of: $0)) }
                .flatMap { midnight in seconds.map { midnight + $0 } }
        }
    }

    private static func weekday(of time: Int) -> Int { (time / daySeconds + 4) % 7 }

    private func offset(at time: Int) -> Int {
        switch zone {
        case .utc: 0
        case .east: 19_800
        case .seasonal: Self.summer.contains(time) ? 7_200 : 3_600
        }
    }

    /// A repeated local time counts the first time, and a skipped one at the end of the skipped hour.
    private func universal(_ local: Int) -> Int {
        [19_800, 7_200, 3_600, 0].first { offset(at: local - $0) == $0 }.map { local - $0 } ?? Self.summer.lowerBound
    }
}
