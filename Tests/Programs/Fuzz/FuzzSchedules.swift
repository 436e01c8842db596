import RaftoralEngine
import RaftoralEngineMessages
import RaftoralFeatures
import RaftoralTemporalMessages
import RaftoralWorkflows

/// Specifications of schedules, as cron strings or as messages, and the files of time zones.
enum FuzzSchedules {
    /// What the bytes from 0x80 on stand for in a cron string.
    private static let phrases = [
        "* ", "*/7 ", "0 ", "1-5 ", "2,30 ", "* * * * *", "0 0 30 2 *", "MON-FRI ", "feb ", "7 ", "2100 ", "@every ",
        "@daily",
        "90m/10m", "CRON_TZ=Zone ", "2147483647", "9999999999999d", "#", "\n",
    ]
    private static let zones = [
        "Zone": TimeZoneRules(
            name: "Zone", changeSeconds: [1_800_000_000, 1_800_003_000, 1_900_000_000],
            offsetSeconds: [3_600, -86_400, 7_200, 0])
    ]

    static func read(_ bytes: UnsafeRawBufferPointer) {
        let rest = Array(bytes.dropFirst())
        switch (bytes.first ?? 0) % 3 {
        case 0:
            let text = rest.flatMap { $0 < 0x80 ? [$0] : Array(phrases[Int($0 - 0x80) % phrases.count].utf8) }
            let lines = String(decoding: text, as: UTF8.self).split(separator: "\n").map { String($0) }
            _ = CronSchedule(lines.first ?? "", zones: zones)?.next(after: 1_799_999_000_000)
            guard var spec = try? Temporal.ScheduleSpec(cronString: lines).canonical() else { return }
            if spec.structuredCalendar.count > 1 {
                spec.excludeStructuredCalendar = [spec.structuredCalendar.removeLast()]
            }
            search(spec, zones)
        case 1: if let spec = try? Temporal.ScheduleSpec(decoding: rest).canonical() { search(spec, zones) }
        default:
            guard let rules = TimeZoneRules(name: "Zone", release: "", file: rest),
                let spec = try? Temporal.ScheduleSpec(cronString: ["TZ=Zone 30 2 * * *"]).canonical()
            else { return }
            search(spec, ["Zone": rules])
        }
    }

    /// An accepted specification is accepted again as it is stored, and each search gets further.
    private static func search(_ spec: Temporal.ScheduleSpec, _ zones: TimeZones) {
        precondition((try? spec.canonical()) == spec, "the stored form changes")
        var (times, cursor): (ScheduleTimes, Int64) = (ScheduleTimes(spec, zones: zones), 1_799_999_000)
        for _ in 0..<5 {
            switch times.next(after: cursor) {
            case .never: return
            case .after(let time):
                precondition(time > cursor, "the search does not get further")
                cursor = time
            case .at(let time):
                precondition(time > cursor && times.dueMilliseconds(of: time) >= time * 1_000, "time goes back")
                cursor = time
            }
        }
    }
}
