import RaftoralArguments

/// Flags of `temporal server start-dev` that `raftoral dev` accepts, so that scripts and test environments work unchanged.
enum IneffectiveFlags {
    private static let groups: [(reason: String, withValue: [String], withoutValue: [String])] = [
        (
            "the web UI is served on the port of gRPC",
            ["--ui-port", "--ui-ip", "--ui-asset-path", "--ui-public-path"],
            ["--ui-disable-news-fetch"]
        ),
        ("the HTTP API is served on the port of gRPC", ["--http-port"], []),
        ("it configures Temporal's server", ["--dynamic-config-value", "--sqlite-pragma"], ["--log-config"]),
        (
            "it configures Temporal's command line",
            [
                "--client-connect-timeout", "--color", "--command-timeout", "--config-file", "--env", "--env-file",
                "--output", "-o", "--profile", "--time-format",
            ],
            ["--disable-config-env", "--disable-config-file", "--no-json-shorthand-payloads"]
        ),
    ]

    /// One line for each flag. Throws for an argument that is no such flag.
    static func notes(for arguments: [String]) throws(UsageError) -> [String] {
        var rest = arguments[...]
        var notes: [String] = []
        while var text = rest.popFirst() {
            let name = String(text.prefix { $0 != "=" })
            guard let group = groups.first(where: { ($0.withValue + $0.withoutValue).contains(name) }) else {
                if name.hasPrefix("-") { throw DevCommand.unknownFlag(name) }
                throw UsageError("Unexpected argument '\(text)'. A folder is named by --data-dir.")
            }
            if name == text, group.withValue.contains(name) {
                guard let value = rest.popFirst() else { throw UsageError("Missing value for '\(name)'") }
                text += " \(value)"
            }
            notes.append("\(text) has no effect: \(group.reason)")
        }
        return notes
    }
}
