import FoundationEssentials
import RaftoralArguments
import RaftoralBase
import RaftoralMessages

extension WorkflowCommands {
    /// Only a worker knows which signals do not fit, so the command is a signal to the SDK.
    struct Discard: ClientCommand {
        static let info = CommandInfo(
            name: "discard", summary: "Discard signals that do not fit the types of a durable function.",
            details: """
                A run is stuck while it waits for a signal, and has only such ones. Its error names this command. Signals \
                that fit stay. For example: raftoral workflow discard order-17 paid --through 12
                """)

        @Include var target: RunTarget
        @Argument(help: "The signals' name.") var name: String
        @Option(help: "The id of the last event whose signal is discarded.") var through: UInt64
        @Include var options: ClientOptions

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            try await client.refuseSwift(target, "it sets unfit signals aside by itself")
            try await client.write(
                SignalWorkflowRequest(
                    workflowID: target.id,
                    runID: try await client.shortID(target.run, of: target.id, in: target.namespace),
                    name: "\(SDKName.discardPrefix)\(through)/\(name)", value: nil, requestID: UUID().uuidString,
                    namespace: target.namespace))
            client.report(
                ["workflowID": target.id, "signal": name],
                "✓ \(target.id) will discard its unfit signals '\(name)' through event \(through)")
        }
    }
}
