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
}

// MARK: - RFC 3339

extension CivilDate {
    /// Returns the day and the `HH:MM:SS` of seconds since 1970, in UTC.
    package static func split(seconds: Int64) -> (date: CivilDate, clock: String) {
        let time = (seconds % secondsPerDay + secondsPerDay) % secondsPerDay
        let clock = [time / 3_600, time / 60 % 60, time % 60].map { Int($0).padded(to: 2) }
        return (CivilDate(dayNumber: (seconds - time) / secondsPerDay), clock.joined(separator: ":"))
    }

    /// Writes seconds since 1970 in UTC.
    /// - Parameter fraction: follows the seconds, and includes its point.
    package static func text(seconds: Int64, fraction: String = "") -> String {
        let (date, clock) = split(seconds: seconds)
        return "\(date.year.padded(to: 4))-\(date.month.padded(to: 2))-\(date.day.padded(to: 2))T\(clock)\(fraction)Z"
    }

    /// Reads a `date-time` of §5.6, without leap seconds, as the time since 1970. `apply` depends on what this accepts.
    package static func time(
        _ text: ArraySlice<UInt8>, plusSigns: [String] = ["+"]
    ) -> (seconds: Int64, nanos: Int32, fractionDigitCount: Int)? {
        var rest = text
        func number(_ range: ClosedRange<Int>, digitCount: Int = 2, then separator: String = "") -> Int? {
            let digits = rest.takeDigits()
            guard digits.count == digitCount, range.contains(digits.decimalValue), rest.take(separator) else {
                return nil
            }
            return digits.decimalValue
        }
        guard let year = number(0...9_999, digitCount: 4, then: "-"), let month = number(1...12, then: "-"),
            let day = number(1...CivilDate(year: year, month: month).monthDayCount, then: "T"),
            let hour = number(0...23, then: ":"), let minute = number(0...59, then: ":"), let second = number(0...59),
            let fraction = rest.takeFraction()
        else { return nil }
        var time: Int = (hour * 60 + minute) * 60 + second
        if !rest.take("Z") {
            let sign = rest.take("-") ? -1 : plusSigns.contains { rest.take($0) } ? 1 : 0
            guard sign != 0, let hours = number(0...23, then: ":"), let minutes = number(0...59) else { return nil }
            time -= sign * (hours * 60 + minutes) * 60
        }
        let seconds = CivilDate(year: year, month: month, day: day).dayNumber * secondsPerDay + Int64(time)
        return rest.isEmpty ? (seconds, fraction.nanos, fraction.digitCount) : nil
    }
}
