import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

/// A calendar as sets of bits. Its times are local, in seconds since 1970.
struct CalendarPattern {
    private static let firstYear: Int32 = 2_000

    private let seconds, minutes, hours, days, months, weekdays: UInt64
    /// From `firstYear` on. Nil: all.
    private let years: UInt128?

    init(_ calendar: Temporal.StructuredCalendarSpec) {
        seconds = Self.bits(calendar.second, count: 60)
        minutes = Self.bits(calendar.minute, count: 60)
        hours = Self.bits(calendar.hour, count: 24)
        days = Self.bits(calendar.dayOfMonth, count: 32)
        months = Self.bits(calendar.month, count: 13)
        weekdays = Self.bits(calendar.dayOfWeek, count: 7)
        years = calendar.year.isEmpty ? nil : Self.bits(calendar.year, from: Self.firstYear, count: 128) as UInt128
    }

    private static func bits<Bits: FixedWidthInteger>(_ ranges: [Temporal.Range], from first: Int32 = 0, count: Int32)
        -> Bits
    {
        var bits: Bits = 0
        for range in ranges where range.start >= first {
            let (start, end) = (Int(range.start - first), Int(min(max(range.start, range.end) - first, count - 1)))
            for value in stride(from: start, through: end, by: Int(max(range.step, 1))) { bits |= 1 << value }
        }
        return bits
    }

    var hasFixedHours: Bool { hours.nonzeroBitCount < 24 }

    /// The first time that matches, from `start` on. It takes one step for each month.
    func first(from start: Int64) -> Int64? {
        guard let earliest = timeOfDay(from: 0) else { return nil }
        let (today, now) = start.quotientAndRemainder(dividingBy: CivilDate.secondsPerDay)
        if let time = timeOfDay(from: Int(now)), matches(day: today) { return start - now + Int64(time) }
        var date = CivilDate(dayNumber: today + 1)
        while date.year <= TimeZoneRules.lastYear {
            if let day = Self.firstBit(of: days(inMonthOf: date), from: date.day) {
                date.day = day
                return date.dayNumber * CivilDate.secondsPerDay + Int64(earliest)
            }
            date = date.startOfNextMonth
        }
        return nil
    }

    /// If the time matches: how many seconds from it on do so for certain.
    func matchingSpan(at time: Int64) -> Int64? {
        let (day, now) = time.quotientAndRemainder(dividingBy: CivilDate.secondsPerDay)
        guard (seconds >> (now % 60)) & (minutes >> (now / 60 % 60)) & (hours >> (now / 3_600)) & 1 == 1,
            matches(day: day)
        else { return nil }
        guard seconds.nonzeroBitCount == 60 else { return 1 }
        let unit = minutes.nonzeroBitCount < 60 ? 60 : hours.nonzeroBitCount < 24 ? 3_600 : CivilDate.secondsPerDay
        return unit - now % unit
    }

    private func matches(day: Int64) -> Bool {
        let date = CivilDate(dayNumber: day)
        return (days(inMonthOf: date) >> date.day) & 1 == 1
    }

    /// Both the day of the month and the day of the week have to match.
    private func days(inMonthOf date: CivilDate) -> UInt64 {
        guard (months >> date.month) & 1 == 1 else { return 0 }
        if let years, date.year < Self.firstYear || (years >> (date.year - Int(Self.firstYear))) & 1 == 0 { return 0 }
        let sixWeeks = weekdays &* 0b1_0000001_0000001_0000001_0000001_0000001
        let byWeekday = sixWeeks >> CivilDate(year: date.year, month: date.month).weekday
        let inMonth: UInt64 = (1 << date.monthDayCount) - 1
        return days & ((byWeekday & inMonth) << 1)
    }

    private func timeOfDay(from start: Int) -> Int? {
        var time = start
        while let hour = Self.firstBit(of: hours, from: time / 3_600), seconds != 0 {
            time = max(time, hour * 3_600)
            guard let minute = Self.firstBit(of: minutes, from: time / 60 % 60) else {
                time = (hour + 1) * 3_600
                continue
            }
            time = max(time, hour * 3_600 + minute * 60)
            if let second = Self.firstBit(of: seconds, from: time % 60) { return time - time % 60 + second }
            time += 60 - time % 60
        }
        return nil
    }

    private static func firstBit(of bits: UInt64, from place: Int) -> Int? {
        let rest = bits >> place
        return rest == 0 ? nil : place + rest.trailingZeroBitCount
    }
}
