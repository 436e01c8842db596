import RaftoralArguments
import RaftoralMessages

extension ClusterCommands {
    struct Upgrade: ClientCommand {
        static let info = CommandInfo(
            name: "upgrade",
            summary: "Convert the Swift workflows of an earlier version into the present format.",
            details: """
                Until then they run as before, and clients of Temporal's API cannot start Swift workflows. The command first \
                makes a backup, through the first node of --address that can make it: the only way back is to restore it. \
                Running workflows continue. Repeat the command if it was interrupted.
                """)
        @Include var options: ClientOptions
        @Option(help: "The file for the backup.", completion: .file) var backup: String
        @Flag(help: "Replace the file if it exists.") var force = false

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            try await BackupWriter(client: client, out: backup, force: force).write()
            var left: UInt64?
            while left != 0 {
                let answer = try await progress(client)
                left = answer.left
                if answer.left > 0 { Console.error("\(counted(answer.left, "workflow")) left") }
            }
            client.report(["left": UInt64(0)], "✓ all workflows are in the present format")
        }

        /// A node that has just been upgraded needs a moment to announce its version.
        private func progress(_ client: ClusterClient) async throws(ClientFailure) -> UpgradeResponse {
            for _ in 0..<20 {
                do throws(ClientFailure) { return try await client.call(UpgradeRequest()) } catch {
                    guard error.code == .failedPrecondition else { throw error }
                }
                await client.pause(.milliseconds(250))
            }
            return try await client.call(UpgradeRequest())
        }
    }
}
