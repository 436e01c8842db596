import ArgumentParser
import RaftoralBase
import RaftoralClientCommands

/// A time on the command line of `raftoral archive`. All values are milliseconds.
enum PastTime {
    case exact(Int64)
    /// The last such time of day, from midnight in UTC.
    case daily(Int64)
    case ago(Int64)

    static let forms = "2026-01-31T13:00:00+01:00, 14:03:20 (UTC) or 10m (ago)"

    static func argument(_ text: String) throws -> PastTime {
        func parse(_ text: String) -> Int64? {
            CivilDate.time(Array(text.utf8)[...]).map { $0.seconds * 1_000 + Int64($0.nanos / 1_000_000) }
        }
        if let time = parse(text.replacing(" ", with: "T")) { return .exact(time) }
        if let time = parse("1970-01-01T\(text)") ?? parse("1970-01-01T\(text)Z") { return .daily(time) }
        if let span = try? TimeSpan.argument(text) { return .ago(span.seconds * 1_000) }
        throw ValidationError("write a time such as \(forms). A date needs Z or an offset")
    }

    func milliseconds(by clock: any Clock) -> Int64 {
        let now = clock.wallMilliseconds
        return switch self {
        case .exact(let time): time
        case .daily(let time): now - (now - time) % (CivilDate.secondsPerDay * 1_000)
        case .ago(let span): now - span
        }
    }
}
