import RaftoralArguments
import RaftoralMessages

/// `raftoral override …`
package struct OverrideCommand: NamedCommand {
    package static let info = CommandInfo(
        name: "override", summary: "Let a limit, a rate or a schedule follow the code again.",
        details: "A value that you change by hand overrides the app's code. 'raftoral status' shows those that differ.",
        subcommands: [Lift.self])

    struct Lift: ClientCommand {
        static let info = CommandInfo(
            name: "lift", summary: "End an override.",
            details: "The code's value applies within seconds, if the app's workers run and agree on it.")

        @Include var options: ClientOptions
        @Include var scope: NamespaceOption
        @Argument(help: "The name that the status shows, such as function/export/limit.") var name: String

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            try await client.write(LiftOverrideRequest(namespace: scope.namespace, name: name))
            client.report(["lifted": name], "✓ \(name) follows the code, once the app's workers agree")
        }
    }
}
