import ArgumentParser
import RaftoralBase

/// A length of time on the command line, such as `30d` or `1h30m`.
package struct TimeSpan: Equatable, CustomStringConvertible {
    /// 100 years. Temporal's API has no other word for a retention that never ends.
    package static let forever = TimeSpan(seconds: 36_500 * 86_400)
    private static let units: [(letter: Substring, seconds: Int64)] = [
        ("d", 86_400), ("h", 3_600), ("m", 60), ("s", 1),
    ]

    package let seconds: Int64

    package init(seconds: Int64) { self.seconds = seconds }

    /// From 1 s to `forever`.
    package static func argument(_ text: String) throws -> TimeSpan {
        if text == "forever" { return forever }
        let lengths = Dictionary(uniqueKeysWithValues: units.map { ($0.letter, Double($0.seconds)) })
        guard let terms = DurationTerm.all(in: text[...], units: lengths), !text.contains("."),
            zip(terms, terms.dropFirst()).allSatisfy({ $0.unit > $1.unit })
        else { throw ValidationError("write whole days, hours, minutes or seconds, such as 30d, 12h or 1h30m") }
        guard let seconds = Int64(exactly: terms.reduce(0) { $0 + $1.length }), (1...forever.seconds).contains(seconds)
        else {
            throw ValidationError("the time is from 1s to \(forever.seconds / 86_400)d, which is also written forever")
        }
        return TimeSpan(seconds: seconds)
    }

    package var description: String {
        guard seconds < Self.forever.seconds else { return "forever" }
        var (rest, text) = (seconds, "")
        for unit in Self.units where rest >= unit.seconds {
            text += "\(rest / unit.seconds)\(unit.letter)"
            rest %= unit.seconds
        }
        return text.isEmpty ? "0s" : text
    }
}
