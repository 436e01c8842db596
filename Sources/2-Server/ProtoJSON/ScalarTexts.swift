import RaftoralBase

/// The texts that protobuf's JSON has for times and integers (protobuf.dev, "ProtoJSON Format").
enum ScalarTexts {
    typealias Time = (seconds: Int64, nanos: Int32)

    /// From the year 1 to 9999.
    private static let timestampSeconds: ClosedRange<Int64> = -62_135_596_800...253_402_300_799
    /// 10,000 years.
    private static let durationSeconds: ClosedRange<Int64> = -315_576_000_000...315_576_000_000

    /// RFC 3339, in UTC. Nil outside the range.
    static func text(timestamp time: Time) -> String? {
        guard timestampSeconds.contains(time.seconds), (0..<1_000_000_000).contains(time.nanos) else { return nil }
        return CivilDate.text(seconds: time.seconds, fraction: fraction(time.nanos))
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
        return "." + Int(nanos).padded(to: 9).prefix(nanos % 1_000_000 == 0 ? 3 : nanos % 1_000 == 0 ? 6 : 9)
    }

    static func timestamp(_ text: [UInt8]) -> Time? {
        guard let time = CivilDate.time(text[...]), time.fractionDigitCount <= 9 else { return nil }
        return timestampSeconds.contains(time.seconds) ? (time.seconds, time.nanos) : nil
    }

    static func duration(_ text: [UInt8]) -> Time? {
        var rest = text[...]
        let isNegative = rest.take("-")
        guard let seconds = Int64(String(decoding: rest.takeDigits(), as: UTF8.self)),
            durationSeconds.contains(seconds),
            let (nanos, digitCount) = rest.takeFraction(), digitCount <= 9, rest == [UInt8(ascii: "s")]
        else { return nil }
        return isNegative ? (-seconds, -nanos) : (seconds, nanos)
    }

    /// A shortcut for most numbers: up to 9 digits, of which the first is no 0.
    static func smallInteger(_ text: ArraySlice<UInt8>) -> UInt64? {
        let zero = UInt8(ascii: "0")
        guard (1...9).contains(text.count), text.first != zero, text.allSatisfy({ $0 &- zero < 10 }) else { return nil }
        return text.reduce(0) { 10 * $0 + UInt64($1 & 15) }
    }

    /// The exact value of a number of JSON, such as `1e3` or `5.0`. Nil if it has a fraction, or more than 20 digits.
    static func integer(_ number: ArraySlice<UInt8>) -> Int128? {
        var rest = number
        let isNegative = rest.take("-")
        var all = Array(rest.takeDigits())
        var point = all.count
        if rest.take(".") { all += rest.takeDigits() }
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

/// Returns the time in the format of RFC 3339, in UTC.
package func timestampText(milliseconds: Int64) -> String? {
    ScalarTexts.text(timestamp: (milliseconds / 1000, Int32(milliseconds % 1000) * 1_000_000))
}
