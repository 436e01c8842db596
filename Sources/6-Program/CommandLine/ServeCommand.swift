import Raftoral
import RaftoralArguments
import RaftoralBase
import RaftoralClientCommands
import RaftoralCluster

struct ServeCommand: NodeCommand {
    static let info = CommandInfo(
        name: "serve", summary: "Run a node (this is what raftoral does without a subcommand).")

    @Flag("--bootstrap -b", help: "Start a new cluster with this node as its first.")
    var bootstrap = false

    @Option(
        help: Help(
            """
            The number of initial members, which --peers names. Give every node the same flags: an empty node joins their \
            cluster, or forms it with them if all are empty.
            """, valueName: "count"))
    var bootstrapExpect: Int?

    @Flag(help: "Keep all data and serve clients, but never vote or lead.")
    var nonVoter = false

    @Flag(help: "Join without a workflow group, and forward all calls until a new group takes this node.")
    var spare = false

    @Option(help: "The workflow group to join. Default: that of the member at this address, or else group 1.")
    var group: UInt64?

    @Option(
        "--peers -p", help: "Addresses of nodes of the cluster to join, separated by commas.",
        transform: PeerList.argument)
    var peers: PeerList = PeerList(addresses: [])

    @Option("--node-id -n", help: "The node's id. Default: assigned by the cluster.")
    var nodeID: UInt64?

    @Flag(help: "Keep everything in memory: nothing survives the end of the process.")
    var inMemory = false

    @Option(
        help: .duration(
            "How long to try --peers, such as 2m. The default unit is seconds. With --bootstrap-expect there is no limit."
        ),
        transform: TimeSpan.waitSeconds)
    var discoveryTimeout: UInt64 = 30

    @Flag(
        help: """
            If the data of this node is damaged, delete it, and join the cluster of --peers again under a new id. \
            The same holds for a copy that the members refuse. No other data is deleted.
            """)
    var repairFromPeers = false

    /// `raftoral dev --nodes` gives this flag to its nodes.
    @Flag(help: .hidden) var partOfDev = false

    @Include var node: NodeOptions

    private func setMembership(in configuration: inout NodeConfiguration) {
        configuration.bootstrap = bootstrap
        configuration.bootstrapExpect = bootstrapExpect
        configuration.isNonVoter = nonVoter
        configuration.isSpare = spare
        configuration.group = group.map { GroupID($0) }
        configuration.peers = peers.addresses
        configuration.nodeID = nodeID.map { NodeID($0) }
    }

    func brokenRules() -> [String] {
        var broken: [String] = []
        var membership = NodeConfiguration(address: HostPort(host: "", port: 0), dataDirectory: "")
        setMembership(in: &membership)
        if let problem = membership.membershipProblem { broken.append(problem) }
        if bootstrap, !peers.addresses.isEmpty {
            broken.append("--bootstrap starts a new cluster and --peers joins one: give one of them.")
        }
        if nodeID == 0 { broken.append("--node-id must be at least 1.") }
        if !(1...86_400).contains(discoveryTimeout) {
            broken.append("--discovery-timeout must be from 1 to 86400 seconds.")
        }
        if repairFromPeers, peers.addresses.isEmpty {
            broken.append("--repair-from-peers fetches the data from --peers: give at least one address there.")
        }
        if inMemory, node.dataDir != nil { broken.append("--in-memory keeps no data: leave --data-dir out.") }
        return broken
    }

    var settings: ServerSettings {
        var settings = node.settings
        settings.isInMemory = inMemory
        if inMemory { settings.configuration.dataDirectory = "/data" }
        setMembership(in: &settings.configuration)
        settings.configuration.discoveryTimeoutSeconds = discoveryTimeout
        settings.configuration.repairsFromPeers = repairFromPeers
        settings.configuration.isDevelopment = partOfDev
        return settings
    }

    func run() throws {
        try ServerProcess.run(settings)
    }
}
