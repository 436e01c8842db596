import RaftoralArguments

/// Where a node records who has changed what.
struct AuditOptions: ArgumentGroup {
    @Option(
        help: Help(
            "Append a line of JSON for each change, backup and refusal to this file; - is standard output.",
            valueName: "file"), completion: .file)
    var auditLog: String?

    var flags: [String] { auditLog.map { ["--audit-log=\($0)"] } ?? [] }
}
