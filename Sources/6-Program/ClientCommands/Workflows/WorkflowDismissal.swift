import RaftoralArguments
import RaftoralMessages

extension WorkflowCommands {
    struct Dismiss: ClientCommand {
        static let info = CommandInfo(
            name: "dismiss", summary: "Take a failed workflow off the list of failures.",
            details: """
                Use it for a run that has failed on purpose, or that you have settled by hand. Its history stays. To repair, \
                reset or copy it then needs --allow-repeats. It also takes the run's cancelled and skipped steps off the status.
                """)

        @Include var options: ClientOptions
        @Include var target: RunTarget
        @Option(help: "The reason, which is stored with the run.") var reason: String = ""

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let run = try await client.pinnedExecution(target)
            try await client.write(
                DismissFailureRequest(
                    namespace: target.namespace, workflowID: target.id, runUUID: run.runID, reason: reason))
            client.report(["workflowID": target.id], "✓ The failure of \(target.id) is dismissed")
        }
    }
}
