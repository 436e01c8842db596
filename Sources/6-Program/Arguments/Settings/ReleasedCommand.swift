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
    private let name: String

    init?(_ command: [String]) {
        name = command.joined(separator: " ")
        guard let settings = Self.settingsByCommand[name] else { return nil }
        self.settings = settings
    }

    /// Some flags collect their values in newer commands, but here the last one counts. Removes the earlier ones, and returns
    /// a warning for each flag.
    func dropOverridden(from assignments: inout [Assignment]) -> [String] {
        let isNewStart = assignments.contains { ["--task-queue", "--like"].contains($0.spelling) }
        if name == "workflow start", isNewStart { return [] }
        return ["input", "input-file", "value", "every"].filter(settings.contains).compactMap { flag in
            let overridden = assignments.indices.filter { assignments[$0].spelling == "--" + flag }.dropLast()
            guard !overridden.isEmpty else { return nil }
            for index in overridden.reversed() { assignments.remove(at: index) }
            let advice = flag == "every" ? "intervals, repeat --interval" : "arguments, repeat --arg"
            return "Only the last --\(flag) counts in this command. For several \(advice)."
        }
    }
}
