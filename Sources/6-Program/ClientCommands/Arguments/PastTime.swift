import Glibc
import RaftoralArguments
import RaftoralBase
import RaftoralTemporalMessages

/// A time on the command line, for flags that look back. All values are milliseconds.
package enum PastTime: Sendable {
    case exact(Int64)
    /// The last such time of day, from midnight in UTC.
    case daily(Int64)
    case ago(Int64)

    package static let forms = "2026-01-31T13:00:00+01:00, 2026-01-31 or 14:03:20 (both UTC), or 10m (ago)"

    package static func argument(_ text: String) throws -> PastTime {
        if let time = date(text) { return .exact(time) }
        if let time = date("1970-01-01T\(text)") ?? date("1970-01-01T\(text)Z") { return .daily(time) }
        if let offset = offset(text) ?? offset(text + " ago") { return .ago(-offset) }
        throw UsageError("write a time such as \(forms). A date with a time needs Z or an offset")
    }

    package func milliseconds(by clock: any Clock) -> Int64 {
        let now = clock.wallMilliseconds
        return switch self {
        case .exact(let time): time
        case .daily(let time): now - (now - time) % (CivilDate.secondsPerDay * 1_000)
        case .ago(let span): now - span
        }
    }

    /// Reads RFC 3339, where the seconds or the whole time of day may be missing.
    fileprivate static func date(_ text: String) -> Int64? {
        var bytes = Array(text.uppercased().replacing(" UTC", with: "Z").replacing(" ", with: "T").utf8)
        if bytes.count == "2026-01-31".count { bytes += "T00:00Z".utf8 }
        let minuteEnd = "2026-01-31T13:00".count
        if bytes.count > minuteEnd, bytes[minuteEnd] != UInt8(ascii: ":") {
            bytes.insert(contentsOf: ":00".utf8, at: minuteEnd)
        }
        return CivilDate.time(bytes[...]).map { $0.seconds * 1_000 + Int64($0.nanos / 1_000_000) }
    }

    /// Reads `now`, `in 2h` or `2h ago` as the distance from now.
    fileprivate static func offset(_ text: String) -> Int64? {
        if text.lowercased() == "now" { return 0 }
        if text.hasPrefix("in ") { return try? TimeSpan.argument(String(text.dropFirst(3))).milliseconds }
        guard text.hasSuffix(" ago"), let span = try? TimeSpan.argument(String(text.dropLast(4))) else { return nil }
        return -span.milliseconds
    }
}

extension Temporal.Timestamp {
    /// Reads a time that may be in the past or in the future, so a duration alone is not enough.
    static func argument(_ text: String) throws -> Self {
        if let exact = PastTime.date(text) { return Self(milliseconds: exact) }
        guard let offset = PastTime.offset(text) else {
            throw UsageError("write a time such as 2026-01-31T13:00:00+01:00, 2026-01-31 (UTC), now or 'in 2h'")
        }
        return Self(milliseconds: Int64(Glibc.time(nil)) * 1_000 + offset)
    }
}
