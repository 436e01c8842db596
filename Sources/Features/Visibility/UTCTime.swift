/// A time like `2026-01-31T23:59:59.5Z` or with an offset (RFC 3339), as seconds since 1970.
struct UTCTime {
    let seconds: Double

    init?(_ text: String) {
        let bytes = Array(text.utf8)
        func number(_ range: Range<Int>) -> Int? {
            guard range.upperBound <= bytes.count else { return nil }
            return bytes[range].reduce(0 as Int?) { sum, digit in
                guard let sum, (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(digit) else { return nil }
                return sum * 10 + Int(digit - UInt8(ascii: "0"))
            }
        }
        guard let year = number(0..<4), let month = number(5..<7), let day = number(8..<10), (1...12).contains(month)
        else {
            return nil
        }
        // Days from the civil date, counted in years that begin in March.
        let (shifted, moved) = month > 2 ? (year, month - 3) : (year - 1, month + 9)
        let days = 365 * shifted + shifted / 4 - shifted / 100 + shifted / 400 + (153 * moved + 2) / 5 + day - 719_469
        var seconds = Double(days) * 86_400
        if bytes.count > 10 {
            guard let hour = number(11..<13), let minute = number(14..<16), let second = number(17..<19) else {
                return nil
            }
            seconds += Double(hour * 3_600 + minute * 60 + second)
            var rest = bytes[19...]
            if rest.first == UInt8(ascii: ".") {
                let digits = rest.dropFirst().prefix { (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) }
                seconds += Double("0." + String(decoding: digits, as: UTF8.self)) ?? 0
                rest = rest.dropFirst(digits.count + 1)
            }
            if let sign = rest.first, sign == UInt8(ascii: "+") || sign == UInt8(ascii: "-") {
                let start = rest.startIndex + 1
                guard let hours = number(start..<start + 2), let minutes = number(start + 3..<start + 5) else {
                    return nil
                }
                seconds -= (sign == UInt8(ascii: "-") ? -1 : 1) * Double(hours * 3_600 + minutes * 60)
            }
        }
        self.seconds = seconds
    }
}
