import ArgumentParser
import FoundationEssentials
import RaftoralClientCommands

struct ConfigCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "config", abstract: "Check the settings and files of a node.", subcommands: [Check.self])

    struct Check: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "check",
            abstract: "List the mistakes in a node's settings, certificates, access rules and keys.",
            discussion: """
                It takes the flags, variables and settings file of 'raftoral serve'. It starts no node, calls no address \
                and writes nothing. The exit code is 1 if there is a mistake.
                  raftoral config check --config /etc/raftoral/raftoral.conf
                  raftoral config check --tls-cert node.pem --tls-key node.key
                  raftoral config check access.txt
                """)

        @Option(name: .shortAndLong, help: "The output format.") var output: OutputFormat = .table
        @Option(help: ConfigOption.help, completion: .file()) var config: String?
        @Flag(help: "The flags are those of 'raftoral standby'.") var standby = false
        @Argument(parsing: .allUnrecognized, help: "The flags of the node, or the name of one file.")
        var flags: [String] = []

        func run() throws {
            var findings = ConfigFindings()
            do throws(SettingsFailure) {
                let invocation = try invocation()
                if let node = try NodeFlags(invocation, isStandby: standby, &findings) { findings.check(node) }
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
            return try Invocation(command + flags, environment: environment, root: RaftoralCommand.self)
        }
    }
}
