import Raftoral
import RaftoralArguments
import RaftoralClientCommands
import RaftoralMessages
import RaftoralRuntime

extension WorkflowCommand {
    struct ReplayCheck: ClientCommand {
        static let info = CommandInfo(
            name: "replay-check",
            summary: "Check whether running workflows can continue with this program.",
            details: """
                Replays what each running workflow has recorded with the workflows of this program, and lists those that would \
                stop. Nothing is executed. Run it before a new version is deployed.
                """)

        @Include var options: ClientOptions
        @Include var scope: NamespaceOption
        @Option(help: "Only this type.") var type: String?
        @Option(help: "The maximum number of workflows to check, newest first. Without it, all.") var limit: Int?

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            var registry = WorkflowRegistry()
            SampleWorkflows.register(in: &registry)
            let report = try await ReplayReport(of: type, in: scope.namespace, limit: limit ?? .max) {
                request throws(ClientFailure) in
                try await client.call(request)
            } describe: { request throws(ClientFailure) in
                try await client.describeIfPresent(request)
            } check: { history throws(ClientFailure) in
                do throws(WorkflowCallError) {
                    return try await history.divergence(
                        from: registry, executor: client.environment.executor, clock: client.environment.clock)
                } catch { throw ClientFailure("\(history.workflowID): \(error)") }
            }
            show(report)
            guard report.divergences.isEmpty else {
                throw ClientFailure(
                    "\(report.divergences.count) of \(counted(report.checkedCount, "running workflow")) cannot continue with this program"
                )
            }
        }

        private func show(_ report: ReplayReport) {
            guard options.output == .table else { return Console.json(ReplayView(report)) }
            for divergence in report.divergences { Console.show("✗ \(divergence)") }
            if report.divergences.isEmpty {
                Console.show("✓ \(counted(report.checkedCount, "running workflow")) can continue with this program")
            }
        }
    }
}

private struct ReplayView: Encodable {
    struct Divergence: Encodable { var workflowID, runID, runUUID, type, reason: String }
    var checkedCount: Int
    var divergences: [Divergence]

    init(_ report: ReplayReport) {
        checkedCount = report.checkedCount
        divergences = report.divergences.map {
            Divergence(
                workflowID: $0.workflowID, runID: $0.runID?.description ?? "", runUUID: $0.runUUID, type: $0.type,
                reason: $0.reason)
        }
    }
}
