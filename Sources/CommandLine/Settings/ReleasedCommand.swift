/// A command that has gained flags since release 0.3.0, whose command lines and settings must keep their meaning.
struct ReleasedCommand {
    /// A setting such as `cron`, written for schedules, must not reach the newer flag of that name in `workflow start`.
    private static let settingsByCommand: [String: Set<String>] = [
        "workflow start": ["type", "id", "input", "input-file", "wait"],
        "workflow signal": ["run", "value"],
        "workflow list": ["type", "status", "query", "stuck", "limit", "page"],
        "workflow pause": ["reason"],
        "workflow unpause": ["reason"],
        "activity start": [
            "type", "task-queue", "id", "input", "input-file", "attempt-timeout", "attempts", "delay", "priority",
            "wait",
        ],
        "activity pause": ["run"],
        "activity unpause": ["run"],
        "activity reset": ["run"],
        "batch start": ["query", "id", "reason", "signal", "value", "rate", "job", "wait", "activities"],
        "schedule create": [
            "type", "task-queue", "workflow-id", "input", "input-file", "cron", "every", "time-zone", "jitter",
            "overlap",
            "catch-up-window", "pause-on-failure", "paused",
        ],
        "schedule backfill": ["from", "to", "overlap"],
        "deployment ramp": ["build", "unversioned", "identity", "percent", "end"],
        "deployment pin": ["build", "id"],
        "deployment unpin": ["id", "auto-upgrade"],
    ]

    /// The settings that it takes, besides those of the connection.
    let settings: Set<String>
    /// The flags of which the last one counts, although the parser collects all.
    private let singleFlags: [String]

    init?(_ arguments: [String]) {
        let name = arguments.prefix(2).joined(separator: " ")
        guard let settings = Self.settingsByCommand[name] else { return nil }
        self.settings = settings
        let isNewStart =
            name == "workflow start" && arguments.contains { $0.hasPrefix("--task-queue") || $0.hasPrefix("--like") }
        singleFlags = isNewStart ? [] : ["input", "input-file", "value", "every"].filter { settings.contains($0) }
    }

    /// Removes the flags that a later one overrides, and returns a warning for each name.
    func dropOverridden(from arguments: inout [String]) -> [String] {
        var warnings: [String] = []
        for name in singleFlags {
            let flag = "--\(name)"
            let options = arguments.prefix { $0 != "--" }
            let overridden = options.indices.filter { options[$0].prefix { $0 != "=" } == flag }.dropLast()
            guard !overridden.isEmpty else { continue }
            let dropped = Set(overridden.flatMap { options[$0] == flag ? [$0, $0 + 1] : [$0] })
            arguments = arguments.enumerated().filter { !dropped.contains($0.offset) }.map(\.element)
            let advice = name == "every" ? "intervals, repeat --interval" : "arguments, repeat --arg"
            warnings.append("Only the last \(flag) counts in this command. For several \(advice).")
        }
        return warnings
    }
}
