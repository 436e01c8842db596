import RaftoralBase

/// The header `Retry-After` (RFC 9110, 10.2.3).
enum RetryAfter {
    private static let months = "Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec".split(separator: " ")

    /// Returns how long the server asks to wait, or 0 if it does not ask or the header is malformed.
    static func milliseconds(in fields: HTTPFields, now: Int64) -> Int64 {
        guard let text = fields.value(of: "retry-after"), !text.isEmpty else { return 0 }
        if text.utf8.allSatisfy({ (0x30...0x39).contains($0) }) { return Int64(UInt32(text) ?? .max) * 1_000 }
        guard let end = milliseconds(ofDate: text) else { return 0 }
        // The server's clock may differ from that of this node.
        return max(0, end - (fields.value(of: "date").flatMap(milliseconds(ofDate:)) ?? now))
    }

    /// Reads any of the three formats of RFC 9110, 5.6.7.
    private static func milliseconds(ofDate text: String) -> Int64? {
        var words = Array(text.split { " ,-:".contains($0) }.dropFirst().prefix(6))
        guard words.count == 6 else { return nil }
        if months.contains(words[0]) { words = [1, 0, 5, 2, 3, 4].map { words[$0] } }
        let numbers = words.compactMap { UInt16($0) }.map { Int($0) }
        guard let month = months.firstIndex(of: words[1]), numbers.count == 5 else { return nil }
        let year = numbers[1] < 70 ? numbers[1] + 2_000 : numbers[1]
        let seconds: Int = (numbers[2] * 60 + numbers[3]) * 60 + numbers[4]
        let day = CivilDate(year: year, month: month + 1, day: numbers[0]).dayNumber
        return (day * CivilDate.secondsPerDay + Int64(seconds)) * 1_000
    }
}
