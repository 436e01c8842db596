import ArgumentParser
import RaftoralMessages

package struct WebhookCommand: ParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "webhook", abstract: "Resend webhooks whose delivery has failed permanently.",
        subcommands: [Resend.self, Dismiss.self])

    package init() {}

    struct Selection: ParsableArguments {
        @OptionGroup var scope: NamespaceOption
        @Argument(help: "The workflow's id.") var id: String?
        @Option(name: .run, help: "The run's id. Default: the newest run.") var run: String?
        @Option(help: "Only those to this server, such as https://shop.example.com.") var origin: String?
        @Flag(help: "All failed webhooks of the namespace that 'raftoral status' reports.") var all = false

        func validate() throws {
            let named = [id, run, origin].compactMap { $0 }
            guard all == named.isEmpty, !named.contains("") else {
                throw ValidationError("Name a workflow, --run or --origin, or else give --all.")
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
        static let configuration = CommandConfiguration(
            commandName: "resend", abstract: "Resend webhooks whose delivery has failed permanently.",
            discussion: "Each begins with its first attempt, and is retried as usual.")

        @OptionGroup var options: ClientOptions
        @OptionGroup var selection: Selection

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            try await selection.send(dismisses: false, client)
        }
    }

    struct Dismiss: ClientCommand {
        static let configuration = CommandConfiguration(
            commandName: "dismiss", abstract: "Stop reporting webhooks whose delivery has failed permanently.",
            discussion: "You can still send them again by the id of their workflow.")

        @OptionGroup var options: ClientOptions
        @OptionGroup var selection: Selection

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            try await selection.send(dismisses: true, client)
        }
    }
}
