import ArgumentParser
import RaftoralBase

struct StandbyCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "standby", abstract: "Follow a cluster's archive in another place, and take over from it.",
        discussion: """
            A standby takes the flags of the node that it will become ('raftoral standby follow --help'):
              raftoral standby --archive LOCATION --archive-key-file FILE --data-dir DIR --address HOST:PORT
              raftoral standby promote --archive LOCATION --archive-key-file FILE --data-dir DIR
            """, subcommands: [Follow.self, Promote.self], defaultSubcommand: Follow.self)

    struct Follow: NodeCommand {
        static let configuration = CommandConfiguration(
            commandName: "follow", abstract: "Run a standby. After its promotion the same command runs the node.")

        @OptionGroup var standby: StandbyOptions
        @OptionGroup var node: NodeOptions

        func validate() throws {
            if node.archiving.archive == nil {
                try FlagRules.refuse("A standby follows an archive: give the cluster's --archive.")
            }
            if let group = standby.group, group == 0 || group >= GroupID.spare.rawValue {
                try FlagRules.refuse("--group is the id of a workflow group, as 'raftoral archive list' shows it.")
            }
            if node.address.port == 0 {
                try FlagRules.refuse("A seal names a standby by its --address: give a port other than 0.")
            }
        }

        var settings: ServerSettings {
            var settings = node.settings
            settings.standby = standby
            return settings
        }

        func run() throws {
            try ServerProcess.run(settings)
        }
    }
}

struct StandbyOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp("The cluster, if the archive has several. Default: the newest successor.", valueName: "id"))
    var cluster: String?

    @Option(
        help: ArgumentHelp(
            "The workflow group to follow. Each group needs standbys of its own. Default: 1.", valueName: "id"))
    var group: UInt64?

    @Flag(
        help: "Exit when the data directory has become a node's, so that a program with Swift workflows can serve it.")
    var exitWhenPromoted = false
}
