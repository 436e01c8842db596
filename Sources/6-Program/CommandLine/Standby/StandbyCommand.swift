import RaftoralArguments
import RaftoralBase

struct StandbyCommand: NamedCommand {
    static let info = CommandInfo(
        name: "standby", summary: "Follow a cluster's archive at another site, ready to take over.",
        details: """
            A standby takes the flags of the node that it will become ('raftoral standby follow --help'):
              raftoral standby --archive LOCATION --archive-key-file FILE --data-dir DIR --address HOST:PORT
              raftoral standby promote --archive LOCATION --archive-key-file FILE --data-dir DIR
            """, subcommands: [Follow.self, Promote.self], defaultSubcommand: Follow.self)

    struct Follow: NodeCommand {
        static let info = CommandInfo(
            name: "follow", summary: "Run a standby. After its promotion the same command runs the node.")

        @Include var standby: StandbyOptions
        @Include var node: NodeOptions

        func brokenRules() -> [String] {
            var broken: [String] = []
            if node.archiving.archive == nil {
                broken.append("A standby follows an archive: give the cluster's --archive.")
            }
            if let group = standby.group, group == 0 || group >= GroupID.spare.rawValue {
                broken.append("--group must be the id of a workflow group, as 'raftoral archive list' shows it.")
            }
            if node.address.port == 0 {
                broken.append("A standby needs a fixed --address for its promotion: give a port other than 0.")
            }
            return broken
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

struct StandbyOptions: ArgumentGroup {
    @Option(
        help: Help("The cluster, if the archive has several. Default: the newest successor.", valueName: "id"))
    var cluster: String?

    @Option(
        help: Help(
            "The workflow group to follow. Each group needs standbys of its own. Default: 1.", valueName: "id"))
    var group: UInt64?

    @Flag(
        help: "Exit when the data directory has become a node's, so that a program with Swift workflows can serve it.")
    var exitWhenPromoted = false
}
