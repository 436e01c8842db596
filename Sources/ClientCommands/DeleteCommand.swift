import ArgumentParser
import RaftoralMessages

extension WorkflowCommands {
    struct Delete: ClientCommand {
        static let configuration = CommandConfiguration(
            abstract: "Remove a run of a workflow with its history.",
            discussion: "A run that has not ended is terminated first. Other runs of the same id stay.")

        @OptionGroup var options: ClientOptions
        @OptionGroup var scope: NamespaceOption
        @Argument(help: "The workflow's id.") var id: String
        @Option(name: .customLong("run"), help: "The run's id. Default: the newest run.") var run: String?

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let run = try await client.resolve(run, of: id, in: scope.namespace)
            do throws(ClientFailure) {
                _ = try await client.call(
                    DeleteWorkflowRequest(workflowID: id, runID: run.id, namespace: scope.namespace), kind: .write)
            } catch {
                // The run was there a moment ago, so this answers a repetition of the call.
                guard error.exit == .notFound, self.run == nil || !run.uuid.isEmpty else { throw error }
            }
            Console.answer(options.output, run.json(with: ["workflowID": id]), "✓ \(id), run \(run) is deleted")
        }
    }
}
