/// A day of the Gregorian calendar, from the year 1 on.
package struct CivilDate: Equatable, Sendable {
    package static let secondsPerDay: Int64 = 86_400

    package var year: Int
    package var month: Int
    package var day: Int

    package init(year: Int, month: Int, day: Int = 1) { (self.year, self.month, self.day) = (year, month, day) }

    package init(dayNumber: Int64) {
        // Years begin in March here, so that the day that leap years have is the last one.
        let (era, dayOfEra) = Int(dayNumber + 719_468).quotientAndRemainder(dividingBy: 146_097)
        let yearOfEra = (dayOfEra - dayOfEra / 1_460 + dayOfEra / 36_524 - dayOfEra / 146_096) / 365
        let dayOfYear = dayOfEra - (365 * yearOfEra + yearOfEra / 4 - yearOfEra / 100)
        let moved = (5 * dayOfYear + 2) / 153
        month = moved < 10 ? moved + 3 : moved - 9
        year = 400 * era + yearOfEra + (month <= 2 ? 1 : 0)
        day = dayOfYear - (153 * moved + 2) / 5 + 1
    }

    /// Days since 1970.
    package var dayNumber: Int64 {
        let (years, moved) = month > 2 ? (year, month - 3) : (year - 1, month + 9)
        let leapDays = years / 4 - years / 100 + years / 400
        return Int64(365 * years + leapDays + (153 * moved + 2) / 5 + day - 719_469)
    }

    /// 0 is Sunday. 1970 began on a Thursday.
    package var weekday: Int { Int((dayNumber % 7 + 11) % 7) }

    package var startOfNextMonth: CivilDate { CivilDate(year: year + month / 12, month: month % 12 + 1) }

    package var monthDayCount: Int { Int(startOfNextMonth.dayNumber - dayNumber) + day - 1 }

    /// RFC 3339 in UTC, for seconds since 1970 that are not negative.
    package static func text(seconds: Int64) -> String {
        let (date, time) = (CivilDate(dayNumber: seconds / secondsPerDay), Int(seconds % secondsPerDay))
        func two(_ number: Int) -> String { number < 10 ? "0\(number)" : "\(number)" }
        return "\(date.year)-\(two(date.month))-\(two(date.day))"
            + "T\(two(time / 3_600)):\(two(time / 60 % 60)):\(two(time % 60))Z"
    }
}
