import Glibc
import RaftoralArguments
import RaftoralBase
import RaftoralClientCommands
import RaftoralTransfer

struct ImportCommand: ClientCommand {
    static let info = CommandInfo(
        name: "import",
        summary: "Import workflows from Temporal, including running ones, or from an export or a backup.",
        details: """
            Find the obstacles, and then move a namespace. The second command terminates the running workflows on Temporal:
              raftoral import --from temporal:7233 --namespace shop --check
              raftoral import --from temporal:7233 --namespace shop

            If the command is interrupted, repeat it.
            """)

    @Option(help: "HOST:PORT of a Temporal server, or the path of an export or a backup.", completion: .file)
    var from = ""
    @Include var scope: NamespaceOption
    @Option("--query -q", help: "A filter that selects the runs, such as \"WorkflowType = 'Order'\".")
    var query = ""
    @Option("--workflow-id", help: "One workflow of an export, of a backup, or of the held runs.")
    var workflowID: String?
    @Flag(help: "Only read, and report the obstacles and the expected pause.") var check = false
    @Flag("--yes -y", help: "Do not ask for confirmation.") var yes = false
    @Flag(help: "Do not wait for the source's workers and their attempts.") var force = false
    @Flag(help: "Give up an unfinished import, and resume its runs on the source.") var undo = false
    @Option(help: "Act on the runs that have stayed held.") var held: HeldRunsAction?
    @Flag(help: "The same as --output json.") var json = false
    @Include(title: "The source") var source: SourceOptions
    @Include var options: ClientOptions

    private var namespace: String { scope.namespace.isEmpty ? defaultNamespace : scope.namespace }
    /// It is nil if `from` is a path.
    private var server: HostPort? { from.contains("/") || access(from, F_OK) == 0 ? nil : HostPort(from) }

    func validate() throws {
        guard [check, undo, held != nil].count(where: { $0 }) <= 1 else {
            throw UsageError("Give only one of --check, --undo and --held.")
        }
        guard workflowID != "" else { throw UsageError("--workflow-id is empty.") }
        if held != nil {
            guard query.isEmpty else { throw UsageError("--held takes --workflow-id, and no --query.") }
        } else if from.isEmpty || from.contains("://") {
            throw UsageError("Give --from: HOST:PORT of a Temporal server, or the path of an export or a backup.")
        } else if workflowID != nil, server != nil {
            throw UsageError("Select a workflow of a Temporal server by --query \"WorkflowId = 'ID'\".")
        }
    }

    func run(_ client: ClusterClient) async throws(ClientFailure) {
        let format = json ? .json : options.output
        var hasFailed = false
        try await client.transfer { context in
            let target = client.target(namespace: namespace, context)
            if let held {
                return try await held.run(on: target, workflowID: workflowID ?? "", asks: !yes, format, context)
            }
            var report = try await transfer(to: target, client, context)
            (report.namespace, report.source) = (namespace, from)
            if format == .json { Console.json(report) } else { show(report) }
            hasFailed = report.problemCount > 0 || report.outcome == .stopped
        }
        if hasFailed { throw ClientFailure("") }
    }

    private func transfer(to target: ImportTarget, _ client: ClusterClient, _ context: TransferContext) async throws
        -> ImportReport
    {
        let temporal = try server.map { try source.connect(to: $0, namespace: namespace, client, context) }
        defer { temporal?.close() }
        if undo {
            if temporal != nil { context.reporter.note(ImportUndo.caveats) }
            if !yes { try await context.requireConsent("to undo the import into namespace '\(namespace)'") }
            return try await ImportUndo(source: temporal, target: target, context: context).run()
        }
        guard let temporal else {
            let selection = FileSelection(
                path: from, namespace: source.fromNamespace ?? namespace, query: query, workflowID: workflowID ?? "")
            return try await FileImport(selection, target: target, context: context, openBackup: BackupRuns.open).run(
                from: FileImport.source(at: from), checksOnly: check)
        }
        let cutover = try Cutover(source: temporal, target: target, context: context, query: query, isForced: force)
        return try await check ? cutover.check() : cutover.run(asks: !yes)
    }

    private func show(_ report: ImportReport) {
        for warning in report.warnings { Console.show("! \(warning)") }
        for problem in report.problems {
            let run = problem.workflowID.isEmpty ? "" : "workflow '\(problem.workflowID)', run \(problem.runID): "
            Console.show("✗ \(problem.kind.rawValue): \(run)\(problem.message)")
        }
        let summary =
            switch report.outcome {
            case .checked: "Checked the import from \(from) into namespace '\(namespace)'. Nothing has changed."
            case .imported: "Imported from \(from) into namespace '\(namespace)'."
            case .stopped: "The import from \(from) into namespace '\(namespace)' has stopped."
            case .undone: "The import from \(from) into namespace '\(namespace)' is undone."
            }
        Console.show(summary)
        let counts = [report.running, report.ended, report.held, report.schedules, report.problemCount]
        Console.table(["RUNNING", "ENDED", "HELD", "SCHEDULES", "PROBLEMS"], [counts.map { "\($0)" }])
        if report.outcome == .checked, report.pauseSeconds > 0 {
            Console.show("Expected pause of the running workflows: about \(report.pauseSeconds) s.")
        }
        if report.held > 0, report.outcome == .imported || report.outcome == .undone {
            Console.show(
                "'raftoral import --namespace \(namespace) --held list' shows the held runs; release or delete them with --held."
            )
        }
    }
}
