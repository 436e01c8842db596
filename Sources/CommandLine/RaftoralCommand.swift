import ArgumentParser
import FoundationEssentials
import Raftoral
import RaftoralBase
import RaftoralClientCommands
import RaftoralStorage

@main
struct RaftoralCommand: ParsableCommand {
    static func main() {
        StandardDescriptors.open()
        StateDatabase.skipMemoryStatistics()
        let arguments: [String]
        do throws(ProgramArguments.Malformed) {
            arguments = TestServerCommand.naming(Array(try ProgramArguments.read().dropFirst()))
        } catch {
            exit(withError: ValidationError(error.description))
        }
        do throws(SettingsFailure) {
            // A test must not depend on the settings that its shell has for other nodes.
            let environment = arguments.first == TestServerCommand.name ? [:] : ProcessInfo.processInfo.environment
            let invocation = try Invocation(arguments, environment: environment, root: self)
            if let text = (invocation.mistakes.texts + invocation.unreadableFiles.texts).first {
                throw SettingsFailure(text)
            }
            run(invocation)
        } catch {
            Console.error("Error: \(error.text)")
            exit(withError: ExitCode.validationFailure)
        }
    }

    private static func run(_ invocation: Invocation) {
        if let complaint = CommandSuggestion.complaint(about: invocation.given, of: self) {
            exit(withError: ValidationError(complaint))
        }
        for text in invocation.warnings.map({ $0.escapingControls() }) {
            Console.error(invocation.logFormat == .json ? LogFormat.json.line(.warning, text) : "! \(text)")
        }
        do {
            var command = try parseAsRoot(invocation.arguments)
            do { try command.run() } catch { fail(error, invocation) }
        } catch {
            let hint = CommandSuggestion.hint(for: invocation.arguments, of: self)
            let isMistake = exitCode(for: error) == .validationFailure
            let hints = hint.map { [$0] } ?? (isMistake ? invocation.sources(about: message(for: error)) : [])
            guard !hints.isEmpty else { finish(error) }
            Console.error(([fullMessage(for: error)] + hints).joined(separator: "\n  • "))
            exit(withError: exitCode(for: error))
        }
    }

    /// The command has said why. A forgotten setting may have given it the wrong node, namespace or token.
    private static func fail(_ error: any Error, _ invocation: Invocation) -> Never {
        let code = ClientExit(rawValue: exitCode(for: error).rawValue)
        if [.notFound, .unavailable, .notAllowed].contains(code), invocation.logFormat == .text {
            for line in invocation.sources(about: "") { Console.error("  • \(line)") }
        }
        finish(error)
    }

    /// The parser delivers help as an error.
    private static func finish(_ error: any Error) -> Never {
        guard exitCode(for: error) == .success else { exit(withError: error) }
        let text = fullMessage(for: error)
        if !text.isEmpty { Console.out(HelpLayout.arranged(text)) }
        exit(withError: nil)
    }

    static let configuration = CommandConfiguration(
        commandName: "raftoral",
        abstract: "Durable workflows that survive the loss of machines, in one program.",
        discussion: """
            Run a development server for Temporal's SDKs, and see what is stuck:
              raftoral dev
              raftoral status

            Start a cluster of two nodes, and run a sample workflow:
              raftoral --address 127.0.0.1:5001 --bootstrap
              raftoral --address 127.0.0.1:5002 --peers 127.0.0.1:5001
              raftoral workflow start --type fibonacci --input '{"n":30}' --wait

            Flags of a node ('raftoral serve --help' has all of them):
              -a, --address HOST:PORT   where to listen (also --listen)
              -b, --bootstrap           start a new cluster
              -p, --peers A,B           join the cluster of these nodes
              --bootstrap-expect N      join --peers, or found a cluster with them
              -n, --node-id N           the node's id, instead of an assigned one
              --data-dir PATH           where the node keeps its data
              --config FILE             a file with a line NAME = VALUE for each flag

            The environment sets flags, too: RAFTORAL_DATA_DIR is --data-dir.
            """,
        version: Version.text,
        groupedSubcommands: [
            CommandGroup(
                name: "Workflow",
                subcommands: [
                    StatusCommand.self, WorkflowCommand.self, ActivityCommand.self, ScheduleCommand.self,
                    BatchCommand.self,
                    OperationCommand.self, WebhookCommand.self, VariableCommand.self, UICommand.self,
                ]),
            CommandGroup(
                name: "Worker and namespace",
                subcommands: [
                    QueueCommand.self, WorkerCommand.self, DeploymentCommand.self, LimitCommand.self,
                    NamespaceCommand.self,
                    SearchAttributeCommand.self, EndpointCommand.self,
                ]),
            CommandGroup(
                name: "Server",
                subcommands: [
                    DevCommand.self, ServerCommand.self, TestServerCommand.self, ServeCommand.self, ClusterCommand.self,
                    GroupCommand.self,
                    ConfigCommand.self, LogCommand.self,
                ]),
            CommandGroup(
                name: "Backup and migration",
                subcommands: [
                    BackupCommand.self, RestoreCommand.self, ArchiveCommand.self, StandbyCommand.self,
                    ImportCommand.self,
                    ExportCommand.self,
                ]),
            CommandGroup(
                name: "Setup",
                subcommands: [LoginCommand.self, LogoutCommand.self, TokenCommand.self, CompletionCommand.self]),
        ],
        defaultSubcommand: ServeCommand.self)
}

struct WorkflowCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "workflow", abstract: "Start, inspect and repair workflows.",
        subcommands: WorkflowCommands.all + [ReplayCheck.self])
}

struct ClusterCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "cluster", abstract: "Inspect the cluster, and change its members.",
        subcommands: ClusterCommands.all + [Recover.self])
}
