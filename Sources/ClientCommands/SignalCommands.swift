import ArgumentParser
import FoundationEssentials
import RaftoralBase
import RaftoralMessages

extension WorkflowCommands {
    struct Signal: ClientCommand {
        static let configuration = CommandConfiguration(
            abstract: "Send a signal to a running workflow.",
            discussion: "The workflow receives the value when it waits for the next signal of this name.")

        @OptionGroup var options: ClientOptions
        @OptionGroup var scope: NamespaceOption
        @Argument(help: "The workflow's id.") var id: String
        @Argument(help: "The signal's name.") var name: String
        @Option(parsing: .unconditional, help: "The value, as JSON. Default: no argument.") var value: String?
        @Option(name: .customLong("run"), help: "The run's id. Default: the newest run.") var run: String?
        @Option(help: "An id for this signal. A repetition with the same one has no effect.") var requestID: String = ""

        func validate() throws { _ = try value.map { try WorkflowInput.argument($0) } }

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let value = try WorkflowInput.read(value, orFile: nil)
            _ = try await client.call(
                SignalWorkflowRequest(
                    workflowID: id, runID: try await client.shortID(run, of: id, in: scope.namespace), name: name,
                    value: self.value == nil ? nil : Payload(data: Array(value.text.utf8)),
                    requestID: requestID.isEmpty ? UUID().uuidString : requestID, namespace: scope.namespace),
                kind: .write)
            Console.answer(options.output, ["workflowID": id, "signal": name], "✓ \(id) has the signal '\(name)'")
        }
    }

    struct Cancel: ClientCommand {
        static let configuration = CommandConfiguration(
            abstract: "Ask a running workflow to end.",
            discussion: "Its code may undo finished steps first. To end it at once: raftoral workflow terminate.")

        @OptionGroup var options: ClientOptions
        @OptionGroup var scope: NamespaceOption
        @Argument(help: "The workflow's id.") var id: String
        @Option(name: .customLong("run"), help: "The run's id. Default: the newest run.") var run: String?
        @Option(help: "Stored with the run.") var reason: String = ""

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            _ = try await client.call(
                CancelWorkflowRequest(
                    workflowID: id, runID: try await client.shortID(run, of: id, in: scope.namespace), reason: reason,
                    namespace: scope.namespace), kind: .write)
            Console.answer(options.output, ["workflowID": id], "✓ \(id) is asked to end")
        }
    }
}
