import RaftoralArguments
import RaftoralMessages

package struct WebhookCommand: NamedCommand {
    package static let info = CommandInfo(
        name: "webhook", summary: "Resend webhooks whose delivery has failed permanently.",
        subcommands: [Resend.self, Dismiss.self])

    struct Selection: ArgumentGroup {
        @Include var scope: NamespaceOption
        @Argument(help: "The workflow's id.") var id: String?
        @Option("--run --run-id", help: "The run's id. Default: the newest run.") var run: String?
        @Option(help: "Only those to this server, such as https://shop.example.com.") var origin: String?
        @Flag(help: "All failed webhooks of the namespace that 'raftoral status' reports.") var all = false

        func validate() throws {
            let named = [id, run, origin].compactMap { $0 }
            guard all == named.isEmpty, !named.contains("") else {
                throw UsageError("Name a workflow, --run or --origin, or else give --all.")
            }
        }

        fileprivate func send(dismisses: Bool, _ client: ClusterClient) async throws(ClientFailure) {
            var request = ResendCallbacksRequest(
                namespace: scope.namespace, workflowID: id ?? "", run: run ?? "", origin: origin ?? "",
                dismisses: dismisses)
            var count: UInt64 = 0
            repeat {
                let answer = try await client.write(request)
                (count, request.pageToken) = (count &+ answer.count, answer.nextPageToken)
            } while !request.pageToken.isEmpty
            let noun = count == 1 ? "webhook is" : "webhooks are"
            client.report(["count": count], "✓ \(count) \(noun) \(dismisses ? "dismissed" : "sent again")")
        }
    }

    struct Resend: ClientCommand {
        static let info = CommandInfo(
            name: "resend", summary: "Resend webhooks whose delivery has failed permanently.",
            details: "Each begins with its first attempt, and is retried as usual.")

        @Include var options: ClientOptions
        @Include var selection: Selection

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            try await selection.send(dismisses: false, client)
        }
    }

    struct Dismiss: ClientCommand {
        static let info = CommandInfo(
            name: "dismiss", summary: "Stop reporting webhooks whose delivery has failed permanently.",
            details: "You can still send them again by the id of their workflow.")

        @Include var options: ClientOptions
        @Include var selection: Selection

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            try await selection.send(dismisses: true, client)
        }
    }
}
