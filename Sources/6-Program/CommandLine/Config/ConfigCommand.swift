import FoundationEssentials
import RaftoralArguments
import RaftoralClientCommands

struct ConfigCommand: NamedCommand {
    static let info = CommandInfo(
        name: "config", summary: "Check the settings and files of a node.", subcommands: [Check.self])

    struct Check: ProgramCommand {
        static let info = CommandInfo(
            name: "check",
            summary: "List the mistakes in a node's settings, certificates, access rules and keys.",
            details: """
                It takes the flags, variables and settings file of 'raftoral serve'. It starts no node, calls no address \
                and writes nothing. The exit code is 1 if there is a mistake.
                  raftoral config check --config /etc/raftoral/raftoral.conf
                  raftoral config check --tls-cert node.pem --tls-key node.key
                  raftoral config check access.txt
                """)

        @Option("--output -o", help: "The output format.") var output: OutputFormat = .table
        @Option(help: ConfigOption.help, completion: .file) var config: String?
        @Flag(help: "The flags are those of 'raftoral standby'.") var standby = false
        @Unrecognized(help: "The flags of the node, or the name of one file.")
        var flags: [String]

        func run() throws {
            var findings = ConfigFindings()
            do throws(SettingsFailure) {
                if let node = NodeFlags(try invocation(), &findings) { findings.check(node) }
            } catch {
                findings.addMistake(error.text)
            }
            if output == .json { Console.json(findings) } else { findings.show() }
            if !findings.isValid { throw ExitCode(ClientExit.failed.rawValue) }
        }

        private func invocation() throws(SettingsFailure) -> Invocation {
            var flags = self.flags + (config.map { ["--config=\($0)"] } ?? [])
            var environment = ProcessInfo.processInfo.environment
            if flags.count == 1, !flags[0].hasPrefix("-") {
                let name = try FileKind.flag(for: flags[0])
                flags = ["--\(name)=\(flags[0])"]
                if name != "config" { environment = [:] }
            }
            let command = standby ? ["standby", "follow"] : ["serve"]
            return try RaftoralCommand.invocation(command + flags, environment: environment)
        }
    }
}
