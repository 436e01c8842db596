import ArgumentParser
import Raftoral
import RaftoralBase
import RaftoralClientCommands

@main
struct RaftoralCommand: ParsableCommand {
    static func main() {
        StandardDescriptors.open()
        do throws(ProgramArguments.Malformed) {
            let arguments = Array(try ProgramArguments.read().dropFirst())
            if let complaint = CommandSuggestion.complaint(about: arguments, of: self) {
                exit(withError: ValidationError(complaint))
            }
            run(arguments)
        } catch {
            exit(withError: ValidationError(error.description))
        }
    }

    private static func run(_ arguments: [String]) {
        do {
            var command = try parseAsRoot(arguments)
            do { try command.run() } catch { exit(withError: error) }
        } catch {
            guard let hint = CommandSuggestion.hint(for: arguments, of: self) else { exit(withError: error) }
            Console.error("\(fullMessage(for: error))\n  • \(hint)")
            exit(withError: exitCode(for: error))
        }
    }

    static let configuration = CommandConfiguration(
        commandName: "raftoral",
        abstract: "Durable workflows that survive the loss of machines, in one program.",
        discussion: """
            A node for development, for workers and clients of Temporal's SDKs at 127.0.0.1:7233:
              raftoral dev

            The first node of a cluster, another one, and a workflow on them:
              raftoral --address 127.0.0.1:5001 --bootstrap
              raftoral --address 127.0.0.1:5002 --peers 127.0.0.1:5001
              raftoral workflow start --type fibonacci --input '{"n":30}' --wait

            Flags of a node ('raftoral serve --help' has all of them):
              -a, --address HOST:PORT   where to listen (also --listen)
              -b, --bootstrap           start a new cluster
              -p, --peers A,B           join the cluster of these nodes
              -n, --node-id N           the node's id, instead of an assigned one
              --data-dir PATH           where the node keeps its data
            """,
        version: Version.text,
        subcommands: [
            ServeCommand.self, StatusCommand.self, WorkflowCommand.self, ScheduleCommand.self, BatchCommand.self,
            QueueCommand.self,
            LimitCommand.self, NamespaceCommand.self, VariableCommand.self, ClusterCommand.self, LogCommand.self,
            BackupCommand.self, RestoreCommand.self, DevCommand.self, ServerCommand.self,
        ],
        defaultSubcommand: ServeCommand.self)
}

struct WorkflowCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "workflow", abstract: "Start workflows and look at them.",
        subcommands: WorkflowCommands.all + [ReplayCheck.self])
}

struct ClusterCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "cluster", abstract: "Show the cluster and change it.",
        subcommands: ClusterCommands.all + [Recover.self])
}
