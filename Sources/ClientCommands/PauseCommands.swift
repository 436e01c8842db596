import ArgumentParser
import FoundationEssentials
import RaftoralTemporalMessages

extension WorkflowCommands {
    struct Pause: ClientCommand {
        static let configuration = CommandConfiguration(
            abstract: "Hold back the tasks of a workflow.",
            discussion: "Tasks that workers have already may end. Signals and timers are recorded for later.")

        @OptionGroup var options: ClientOptions
        @OptionGroup var scope: NamespaceOption
        @Argument(help: "The workflow's id.") var id: String
        @Option(help: "Why. Stored in the history.") var reason: String = ""

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            _ = try await client.call(
                Temporal.PauseWorkflowExecutionRequest(
                    namespace: scope.name, workflowID: id, identity: "raftoral", reason: reason,
                    requestID: UUID().uuidString), kind: .write)
            Console.answer(options.output, ["workflowID": id], "✓ \(id) is paused")
        }
    }

    struct Unpause: ClientCommand {
        static let configuration = CommandConfiguration(
            abstract: "Let a paused workflow continue.")

        @OptionGroup var options: ClientOptions
        @OptionGroup var scope: NamespaceOption
        @Argument(help: "The workflow's id.") var id: String
        @Option(help: "Why. Stored in the history.") var reason: String = ""

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            _ = try await client.call(
                Temporal.UnpauseWorkflowExecutionRequest(
                    namespace: scope.name, workflowID: id, identity: "raftoral", reason: reason,
                    requestID: UUID().uuidString), kind: .write)
            Console.answer(options.output, ["workflowID": id], "✓ \(id) continues")
        }
    }
}
