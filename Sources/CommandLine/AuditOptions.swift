import ArgumentParser

/// Where a node records who has changed what.
struct AuditOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Append a line of JSON for each change, backup and refusal to this file; - is standard output.",
            valueName: "file"), completion: .file())
    var auditLog: String?

    var flags: [String] { auditLog.map { ["--audit-log=\($0)"] } ?? [] }
}
