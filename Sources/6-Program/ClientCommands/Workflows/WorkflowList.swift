import RaftoralArguments
import RaftoralBase
import RaftoralMessages
import RaftoralModel

extension WorkflowCommands {
    struct List: ClientCommand {
        static let info = CommandInfo(name: "list", summary: "List workflows, newest first.")

        @Argument(help: "A part of a workflow id, or the start of a run id.") var search: String?
        @Option(help: "Only this type.") var type: String = ""
        @Option(help: "Only this status.") var status: StatusFilter?
        @Option("--query -q", help: "Only runs that match this list filter. Running ones come first.")
        var query: String = ""
        @Flag(help: "Only runs that are stuck.") var stuck = false
        @Flag(help: "Also the items of maps, and calls that workflows have made. A search or filter always finds them.")
        var all = false
        @Option(
            help: .time("Only runs started since this time, such as 2h or 2026-01-31."), transform: PastTime.argument)
        var since: PastTime?
        @Option(help: "The number of workflows on a page, up to 1000.") var limit: UInt32 = 100
        @Option(help: "The token that the previous page printed.") var page: String = ""
        @Include var scope: NamespaceOption
        @Include var options: ClientOptions

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let answer = try await client.call(
                ListWorkflowsRequest(
                    type: type, status: status?.status, pageSize: limit, pageToken: page, namespace: scope.namespace,
                    query: try await filter(client), isFolded: isFolded))
            await client.warnOfUnknownNames(in: query, scope.name)
            let waits = await client.waits(of: answer.workflows, in: scope.namespace)
            let failures = await client.failures(of: answer.workflows, in: scope.namespace)
            if options.output == .json {
                let views = answer.workflows.map { SummaryView($0, waits[$0], failures[$0.runID.description]) }
                return Console.json(ListView(workflows: views, nextPage: answer.nextPageToken))
            }
            let showsOwners = answer.workflows.isEmpty || answer.workflows.contains(where: \.isSwift)
            let hasOpenRuns = answer.workflows.contains { !$0.status.isEnded }
            let last = failures.isEmpty ? "WAITS FOR" : hasOpenRuns ? "WAITS FOR / FAILURE" : "FAILURE"
            Console.table(
                [
                    "WORKFLOW", "RUN", "TYPE", "STATUS", showsOwners ? "OWNER" : "QUEUE",
                    showsOwners ? "STEPS" : "EVENTS", "AGE", last,
                ],
                answer.workflows.map { run -> [String] in
                    let failure = failures[run.runID.description].map {
                        $0.summary + ($0.resetRunID.isEmpty ? "" : " (was reset)")
                    }
                    return [
                        run.workflowID, "\(run.names)", run.title, waits.status(of: run),
                        run.isSwift ? run.ownerNodeID.ownerName : run.taskQueue,
                        "\(run.checkpointCount)", age(run.startedMilliseconds, waits.nowMilliseconds),
                        waits[run].map(waits.text) ?? failure ?? "",
                    ]
                })
            if !answer.nextPageToken.isEmpty { Console.out("more: --page \(answer.nextPageToken)") }
        }

        private var isFolded: Bool { !all && !stuck && search == nil && type.isEmpty && query.isEmpty }

        /// Combines the flags into one list filter.
        private func filter(_ client: ClusterClient) async throws(ClientFailure) -> String {
            var parts = [query, status?.query ?? ""]
            if stuck { parts.append(try await client.call(GetOverviewRequest(namespace: scope.namespace)).stuckQuery) }
            if let time = since?.milliseconds(by: client.environment.clock) {
                parts.append("StartTime >= '\(CivilDate.text(seconds: max(0, time) / 1_000))'")
            }
            if let search {
                let found = try await client.call(SearchWorkflowsRequest(namespace: scope.namespace, text: search))
                for note in notes(about: found, search) { Console.error(note.escapingControls()) }
                // The search returns a limited number of ids. A filter finds all that begin with the text.
                let literal = search.replacing("\\", with: "\\\\").replacing("'", with: "\\'")
                parts.append("WorkflowId STARTS_WITH '\(literal)'" + (found.query.isEmpty ? "" : " OR \(found.query)"))
            }
            parts.removeAll(where: \.isEmpty)
            return parts.count == 1 ? parts[0] : parts.map { "(\($0))" }.joined(separator: " AND ")
        }

        private func notes(about found: SearchWorkflowsResponse, _ text: String) -> [String] {
            var notes =
                found.query.isEmpty && !found.isPartial
                ? ["Found no workflow id with '\(text)' in namespace \(scope.name)."] : []
            if found.isPartial {
                notes.append("! The search stopped early, so more ids may match. Give more of the id, or use --query.")
            }
            return notes
                + found.otherQueries.map {
                    "See also: \(shellCommand("workflow list" + typedConnectionFlags(), in: scope.name)) --query \($0.shellQuoted)"
                }
        }
    }
}

/// A value of `--status`. Raftoral's own API counts paused runs as running and continued ones as completed, so those need a filter.
struct StatusFilter: ArgumentValue {
    private(set) var status: WorkflowStatus?
    private(set) var query = ""

    /// Also takes the numbers of the protocol.
    init?(argument: String) {
        let key = Spelling.key(argument)
        if let name = ["Paused", "ContinuedAsNew"].first(where: { Spelling.key($0) == key }) {
            query = "ExecutionStatus = '\(name)'"
        } else {
            status = WorkflowStatus.allCases.first { Spelling.key("\($0)") == key || "\($0.rawValue)" == key }
            if status == nil { return nil }
        }
    }

    static var choices: [String] { WorkflowStatus.allCases.map { "\($0)" } + ["paused", "continuedAsNew"] }
}
