import Glibc

/// The texts that protobuf's JSON has for times and integers (protobuf.dev, "ProtoJSON Format").
enum ScalarTexts {
    typealias Time = (seconds: Int64, nanos: Int32)

    /// From the year 1 to 9999.
    private static let timestampSeconds: ClosedRange<Int64> = -62_135_596_800...253_402_300_799
    /// 10,000 years.
    private static let durationSeconds: ClosedRange<Int64> = -315_576_000_000...315_576_000_000

    /// RFC 3339, in UTC. Nil outside the range.
    static func text(timestamp time: Time) -> String? {
        var (seconds, parts) = (time_t(time.seconds), tm())
        guard timestampSeconds.contains(time.seconds), (0..<1_000_000_000).contains(time.nanos),
            gmtime_r(&seconds, &parts) != nil
        else { return nil }
        let day = "\(padded(parts.tm_year + 1900, 4))-\(padded(parts.tm_mon + 1, 2))-\(padded(parts.tm_mday, 2))"
        let clock = "\(padded(parts.tm_hour, 2)):\(padded(parts.tm_min, 2)):\(padded(parts.tm_sec, 2))"
        return "\(day)T\(clock)\(fraction(time.nanos))Z"
    }

    static func text(duration time: Time) -> String? {
        guard durationSeconds.contains(time.seconds), time.nanos.magnitude < 1_000_000_000,
            time.seconds.signum() * Int64(time.nanos.signum()) >= 0
        else { return nil }
        let sign = time.seconds < 0 || time.nanos < 0 ? "-" : ""
        return "\(sign)\(time.seconds.magnitude)\(fraction(abs(time.nanos)))s"
    }

    /// With 0, 3, 6 or 9 digits.
    private static func fraction(_ nanos: Int32) -> String {
        if nanos == 0 { return "" }
        if nanos % 1_000_000 == 0 { return "." + padded(nanos / 1_000_000, 3) }
        return "." + (nanos % 1000 == 0 ? padded(nanos / 1000, 6) : padded(nanos, 9))
    }

    private static func padded(_ number: Int32, _ width: Int) -> String {
        let digits = String(number)
        return String(repeating: "0", count: max(0, width - digits.utf8.count)) + digits
    }

    static func timestamp(_ text: [UInt8]) -> Time? {
        var rest = text[...]
        guard let year = number(&rest, 4, "-"), let month = number(&rest, 2, "-"), let day = number(&rest, 2, "T"),
            let hour = number(&rest, 2, ":"), let minute = number(&rest, 2, ":"), let second = number(&rest, 2, nil),
            let nanos = nanos(&rest), let offset = offsetSeconds(rest), hour < 24, minute < 60, second < 60
        else { return nil }
        var parts = tm()
        (parts.tm_year, parts.tm_mon, parts.tm_mday) = (year - 1900, month - 1, day)
        (parts.tm_hour, parts.tm_min, parts.tm_sec) = (hour, minute, second)
        let seconds = Int64(timegm(&parts)) - Int64(offset)
        // `timegm` moves a day that does not exist into another month.
        return parts.tm_mon == month - 1 && timestampSeconds.contains(seconds) ? (seconds, nanos) : nil
    }

    private static func offsetSeconds(_ text: ArraySlice<UInt8>) -> Int32? {
        if text == [UInt8(ascii: "Z")] { return 0 }
        var rest = text.dropFirst()
        guard text.first == UInt8(ascii: "+") || text.first == UInt8(ascii: "-"), let hours = number(&rest, 2, ":"),
            let minutes = number(&rest, 2, nil), rest.isEmpty, hours < 24, minutes < 60
        else { return nil }
        return (hours * 3600 + minutes * 60) * (text.first == UInt8(ascii: "-") ? -1 : 1)
    }

    static func duration(_ text: [UInt8]) -> Time? {
        let isNegative = text.first == UInt8(ascii: "-")
        var rest = text.dropFirst(isNegative ? 1 : 0)
        guard let seconds = Int64(String(decoding: digits(&rest), as: UTF8.self)), durationSeconds.contains(seconds),
            let nanos = nanos(&rest), rest == [UInt8(ascii: "s")]
        else { return nil }
        return isNegative ? (-seconds, -nanos) : (seconds, nanos)
    }

    private static func digits(_ rest: inout ArraySlice<UInt8>) -> ArraySlice<UInt8> {
        let digits = rest.prefix { $0 &- UInt8(ascii: "0") < 10 }
        rest = rest.dropFirst(digits.count)
        return digits
    }

    private static func number(_ rest: inout ArraySlice<UInt8>, _ count: Int, _ separator: Unicode.Scalar?) -> Int32? {
        let found = digits(&rest)
        guard found.count == count, separator.map({ rest.popFirst() == UInt8(ascii: $0) }) ?? true else { return nil }
        return Int32(String(decoding: found, as: UTF8.self))
    }

    private static func nanos(_ rest: inout ArraySlice<UInt8>) -> Int32? {
        guard rest.first == UInt8(ascii: ".") else { return 0 }
        rest = rest.dropFirst()
        let found = digits(&rest)
        guard (1...9).contains(found.count) else { return nil }
        return Int32(String(decoding: found, as: UTF8.self) + String(repeating: "0", count: 9 - found.count))
    }

    /// The exact value of a number of JSON, such as `1e3` or `5.0`. Nil if it has a fraction, or more than 20 digits.
    static func integer(_ number: ArraySlice<UInt8>) -> Int128? {
        let isNegative = number.first == UInt8(ascii: "-")
        var rest = number.dropFirst(isNegative ? 1 : 0)
        var all = Array(digits(&rest))
        var point = all.count
        if rest.first == UInt8(ascii: ".") {
            rest = rest.dropFirst()
            all += digits(&rest)
        }
        let zero = UInt8(ascii: "0")
        guard let first = all.firstIndex(where: { $0 != zero }), let last = all.lastIndex(where: { $0 != zero }) else {
            return 0
        }
        if !rest.isEmpty {
            guard let exponent = Int32(String(decoding: rest.dropFirst(), as: UTF8.self)) else { return nil }
            point += Int(exponent)
        }
        guard last < point, point - first <= 20 else { return nil }
        var value: Int128 = 0
        for index in first..<point { value = value * 10 + Int128(index <= last ? all[index] - zero : 0) }
        return isNegative ? -value : value
    }
}
