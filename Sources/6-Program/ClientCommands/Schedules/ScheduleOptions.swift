import RaftoralArguments
import RaftoralEngine
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// The flags of `schedule create` and `schedule update` that say when a schedule starts workflows.
struct ScheduleOptions: ArgumentGroup {
    @Option(
        help:
            "A cron expression, such as '0 6 * * MON'. 7 fields begin with the second and end with the year. May be repeated.",
        transform: ScheduleOptions.unambiguous)
    var cron: [String] = []
    @Option(
        "--every --interval",
        help: .duration(
            "An interval, such as 12h. 1h/15m is 15 minutes past every hour. May be repeated."),
        transform: ScheduleOptions.interval)
    var every: [Temporal.IntervalSpec] = []
    @Option(help: "The time zone of the cron expressions, such as Europe/Berlin. A new schedule uses UTC.")
    var timeZone: String?
    @Option(help: .duration("Delay each run by a random time up to this."), transform: TimeSpan.precise)
    var jitter: TimeSpan?
    @Option(help: .time("Start no run before this time."), transform: Temporal.Timestamp.argument)
    var startTime: Temporal.Timestamp?
    @Option(help: .time("Start no run after this time."), transform: Temporal.Timestamp.argument)
    var endTime: Temporal.Timestamp?
    @Option(help: Help("Stop after this many more runs. Triggers and backfills do not count.", valueName: "n"))
    var remainingActions: UInt32?
    @Option(help: "What to do if the previous run is still open. Default for a new schedule: skip.") var overlap:
        Overlap?
    @Option(
        help: .duration("Drop runs that an outage delays by more than this. Default for a new schedule: 365d."),
        transform: TimeSpan.argument)
    var catchUpWindow: TimeSpan?
    @Flag(help: "Pause the schedule when a run fails or times out.") var pauseOnFailure: Bool?
    @Option(help: "A note that is shown with the schedule.") var notes: String?

    private var hasTimes: Bool { !cron.isEmpty || !every.isEmpty }

    var isGiven: Bool {
        let values: [Any?] = [
            timeZone, jitter, startTime, endTime, remainingActions, overlap, catchUpWindow, pauseOnFailure, notes,
        ]
        return hasTimes || values.contains { $0 != nil }
    }

    /// Changes only what is given.
    func apply(to schedule: inout Temporal.Schedule) throws(ClientFailure) {
        var spec = schedule.spec ?? .init()
        if hasTimes { (spec.structuredCalendar, spec.cronString, spec.interval) = ([], cron, every) }
        if let timeZone { spec.timezoneName = timeZone }
        if let jitter { spec.jitter = jitter.duration }
        if let startTime { spec.startTime = startTime }
        if let endTime { spec.endTime = endTime }
        if startTime != nil || endTime != nil, let start = spec.startTime, let end = spec.endTime,
            end.seconds < start.seconds
        {
            throw ClientFailure("the schedule would end before it starts: change --start-time or --end-time")
        }
        var policies = schedule.policies ?? .init()
        if let overlap { policies.overlapPolicy = overlap.policy }
        if let catchUpWindow { policies.catchupWindow = catchUpWindow.duration }
        if let pauseOnFailure { policies.pauseOnFailure = pauseOnFailure }
        var state = schedule.state ?? .init()
        if let notes { state.notes = notes }
        if let remainingActions { (state.limitedActions, state.remainingActions) = (true, Int64(remainingActions)) }
        (schedule.spec, schedule.policies, schedule.state) = (spec, policies, state)
    }

    /// Refuses the two forms that other programs read differently than a schedule does.
    private static func unambiguous(_ cron: String) throws -> String {
        let fields = CronWords(cron.prefix { $0 != "#" }).fields
        let five = fields.prefix(5).joined(separator: " ")
        if fields.count == 6, !fields[5].split(whereSeparator: { !$0.isNumber }).contains(where: { $0.count == 4 }) {
            throw UsageError(
                "'\(cron)' has 6 fields, which begin with the minute and end with the year: write "
                    + "'\(five) \(fields[5]) *' if the first field means seconds, or else '\(five)'.")
        }
        if fields.count == 5 || fields.count == 6, [fields[2], fields[4]].allSatisfy({ $0 != "*" && $0 != "?" }) {
            throw UsageError(
                "'\(cron)' names days of the month and of the week. Cron fires if either matches, but a schedule only if both "
                    + "do: write '0 \(five) \(fields.count == 6 ? fields[5] : "*")' for both, or two expressions for either."
            )
        }
        return cron
    }

    private static func interval(_ text: String) throws -> Temporal.IntervalSpec {
        let parts = text.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
        let offset = try parts.dropFirst().first.map(TimeSpan.precise)
        return Temporal.IntervalSpec(interval: try TimeSpan.argument(parts[0]).duration, phase: offset?.duration)
    }
}
