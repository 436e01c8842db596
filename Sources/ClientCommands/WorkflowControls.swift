import ArgumentParser
import FoundationEssentials
import RaftoralBase
import RaftoralMessages
import RaftoralTemporalMessages

extension WorkflowCommands {
    struct Signal: ClientCommand {
        static let configuration = CommandConfiguration(
            abstract: "Send a signal to a running workflow.",
            discussion: "The workflow receives the value when it waits for the next signal of this name.")

        @OptionGroup var options: ClientOptions
        @OptionGroup var target: RunTarget
        @Argument(help: "The signal's name.") var name: String
        @Option(parsing: .unconditional, help: "The value, as JSON. Default: no argument.") var value: String?
        @Option(help: "An id for this signal. A repetition with the same one has no effect.") var requestID: String = ""

        func validate() throws { _ = try value.map { try WorkflowInput.argument($0) } }

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let value = try WorkflowInput.read(value, orFile: nil)
            try await client.write(
                SignalWorkflowRequest(
                    workflowID: target.id,
                    runID: try await client.shortID(target.run, of: target.id, in: target.namespace), name: name,
                    value: self.value == nil ? nil : Payload(data: Array(value.text.utf8)),
                    requestID: requestID.isEmpty ? UUID().uuidString : requestID, namespace: target.namespace))
            client.report(["workflowID": target.id, "signal": name], "✓ \(target.id) has the signal '\(name)'")
        }
    }

    struct Cancel: ClientCommand {
        static let configuration = CommandConfiguration(
            abstract: "Ask a running workflow to end.",
            discussion: "Its code may undo finished steps first. To end it at once: raftoral workflow terminate.")

        @OptionGroup var options: ClientOptions
        @OptionGroup var target: RunTarget
        @Option(help: "Stored with the run.") var reason: String = ""

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            try await client.write(
                CancelWorkflowRequest(
                    workflowID: target.id,
                    runID: try await client.shortID(target.run, of: target.id, in: target.namespace), reason: reason,
                    namespace: target.namespace))
            client.report(["workflowID": target.id], "✓ \(target.id) is asked to end")
        }
    }

    struct Terminate: ClientCommand {
        static let configuration = CommandConfiguration(
            abstract: "End a running workflow at once, on whichever node executes it.",
            discussion: """
                Its steps are not undone, and its id can be used again. A workflow that has ended stays as it is.
                """)

        @OptionGroup var options: ClientOptions
        @OptionGroup var target: RunTarget
        @Option(help: "Stored with the run, as its failure.") var reason: String = ""

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            var run = target.run.flatMap(RunID.init)
            if run == nil { run = try await client.resolve(target.run, of: target.id, in: target.namespace).id }
            let answer = try await client.write(
                TerminateWorkflowRequest(workflowID: target.id, runID: run, reason: reason, namespace: target.namespace)
            )
            let names = RunNames(id: answer.runID, uuid: answer.runUUID)
            let wasOver = answer.status == .terminated ? "" : "had ended before: "
            let view = names.json(with: ["workflowID": target.id, "status": "\(answer.status)"])
            client.report(view, "\(target.id), run \(names): \(wasOver)\(answer.status)")
        }
    }

    struct Pause: ClientCommand {
        static let configuration = CommandConfiguration(
            abstract: "Hold back the tasks of a workflow.",
            discussion: "Tasks that workers have already may end. Signals and timers are recorded for later.")

        @OptionGroup var options: ClientOptions
        @OptionGroup var target: WorkflowTarget
        @Option(help: "Why. Stored in the history.") var reason: String = ""

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            try await client.write(
                Temporal.PauseWorkflowExecutionRequest(
                    namespace: target.scope.name, workflowID: target.id, identity: "raftoral", reason: reason,
                    requestID: UUID().uuidString))
            client.report(["workflowID": target.id], "✓ \(target.id) is paused")
        }
    }

    struct Unpause: ClientCommand {
        static let configuration = CommandConfiguration(
            abstract: "Let a paused workflow continue.")

        @OptionGroup var options: ClientOptions
        @OptionGroup var target: WorkflowTarget
        @Option(help: "Why. Stored in the history.") var reason: String = ""

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            try await client.write(
                Temporal.UnpauseWorkflowExecutionRequest(
                    namespace: target.scope.name, workflowID: target.id, identity: "raftoral", reason: reason,
                    requestID: UUID().uuidString))
            client.report(["workflowID": target.id], "✓ \(target.id) continues")
        }
    }

    struct Delete: ClientCommand {
        static let configuration = CommandConfiguration(
            abstract: "Remove a run of a workflow with its history.",
            discussion: "A run that has not ended is terminated first. Other runs of the same id stay.")

        @OptionGroup var options: ClientOptions
        @OptionGroup var target: RunTarget

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let run = try await client.resolve(target.run, of: target.id, in: target.namespace)
            do throws(ClientFailure) {
                try await client.write(
                    DeleteWorkflowRequest(workflowID: target.id, runID: run.id, namespace: target.namespace))
            } catch {
                // The run was there a moment ago, so this answers a repetition of the call.
                guard error.exit == .notFound, target.run == nil || !run.uuid.isEmpty else { throw error }
            }
            client.report(run.json(with: ["workflowID": target.id]), "✓ \(target.id), run \(run) is deleted")
        }
    }
}
