import ArgumentParser
import RaftoralBase
import RaftoralMessages

extension WorkflowCommands {
    struct Terminate: ClientCommand {
        static let configuration = CommandConfiguration(
            abstract: "End a running workflow at once, on whichever node executes it.",
            discussion: """
                Its steps are not undone, and its id can be used again. A workflow that has ended stays as it is.
                """)

        @OptionGroup var options: ClientOptions
        @OptionGroup var scope: NamespaceOption
        @Argument(help: "The workflow's id.") var id: String
        @Option(name: .customLong("run"), help: "The run's id. Default: the newest run.") var run: String?
        @Option(help: "Stored with the run, as its failure.") var reason: String = ""

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            var run = self.run.flatMap(RunID.init)
            if run == nil { run = try await client.resolve(self.run, of: id, in: scope.namespace).id }
            let answer = try await client.call(
                TerminateWorkflowRequest(workflowID: id, runID: run, reason: reason, namespace: scope.namespace),
                kind: .write)
            let names = RunNames(id: answer.runID, uuid: answer.runUUID)
            switch options.output {
            case .json:
                Console.json(names.json(with: ["workflowID": id, "status": "\(answer.status)"]))
            case .table:
                let wasOver = answer.status == .terminated ? "" : "had ended before: "
                Console.show("\(id), run \(names): \(wasOver)\(answer.status)")
            }
        }
    }
}
