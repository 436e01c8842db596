import ArgumentParser
import FoundationEssentials
import Logging
import Raftoral
import RaftoralBase
import RaftoralClientCommands
import RaftoralCluster

struct ServeCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "serve", abstract: "Run a node (this is what raftoral does without a subcommand).")

    @Option(
        name: [.short, .long, .customLong("listen")], help: "Where to listen: HOST:PORT.", transform: HostPort.argument)
    var address: HostPort

    @Option(
        help: """
            A second port, for clients and workers: HOST:PORT. It is closed while the node cannot serve, so that they try \
            another node.
            """, transform: HostPort.argument)
    var clientAddress: HostPort?

    @Flag(name: .shortAndLong, help: "Start a new cluster with this node as its first.")
    var bootstrap = false

    @Option(
        name: .shortAndLong, help: "Addresses of nodes of the cluster to join, separated by commas.",
        transform: PeerList.argument)
    var peers: PeerList = PeerList(addresses: [])

    @Option(name: .shortAndLong, help: "The node's id. Default: assigned by the cluster.")
    var nodeID: UInt64?

    @Option(help: "Where the node keeps its data. Default: a directory named after the address in ./raftoral-data.")
    var dataDir: String?

    @Flag(help: "Keep everything in memory: nothing survives the end of the process.")
    var inMemory = false

    @Option(
        help: "Where other nodes reach this one, when that differs from --address.", transform: HostPort.argument)
    var advertiseAddress: HostPort?

    @Option(
        help: "Where to serve metrics, health and state over HTTP/1.1: HOST:PORT. Default: not served.",
        transform: HostPort.argument)
    var adminAddress: HostPort?

    @Option(help: "Seconds to keep asking --peers before giving up.")
    var discoveryTimeout: UInt64 = 30

    @Flag(
        help: """
            If the data of this node is damaged, delete it, and join the cluster of --peers again under a new id. \
            The same holds for a copy that the members refuse. No other data is deleted.
            """)
    var repairFromPeers = false

    @OptionGroup var resources: ResourceOptions

    @OptionGroup var http: HTTPOptions

    @OptionGroup(title: "Calls to URLs") var outside: OutsideOptions

    @OptionGroup(title: "Archive") var archiving: ArchiveOptions

    @OptionGroup(title: "TLS and access") var security: SecurityOptions

    @Option(help: "trace, debug, info, notice, warning, error or critical.")
    var logLevel: Logger.Level = .info

    @Option(help: "text or json. Logs go to standard error.")
    var logFormat: LogFormat = .text

    func validate() throws {
        if bootstrap, !peers.addresses.isEmpty {
            throw ValidationError("--bootstrap starts a new cluster and --peers joins one: give one of them.")
        }
        if clientAddress == address, address.port != 0 {
            throw ValidationError("--client-address is a second port: give it another one than --address.")
        }
        if nodeID == 0 { throw ValidationError("--node-id is from 1.") }
        if !(1...86_400).contains(discoveryTimeout) {
            throw ValidationError("--discovery-timeout is from 1 to 86400 seconds.")
        }
        if repairFromPeers, peers.addresses.isEmpty {
            throw ValidationError("--repair-from-peers fetches the data from --peers: name some.")
        }
        if inMemory, dataDir != nil { throw ValidationError("--in-memory keeps no data: leave --data-dir out.") }
    }

    func run() throws {
        try ServerProcess.run(
            ServerSettings(
                configuration: configuration, isInMemory: inMemory, adminAddress: adminAddress,
                security: security.files, logLevel: logLevel, logFormat: logFormat))
    }

    private var configuration: NodeConfiguration {
        var configuration = NodeConfiguration(
            address: address, dataDirectory: inMemory ? "/data" : dataDirectory, bootstrap: bootstrap,
            peers: peers.addresses, nodeID: nodeID.map { NodeID($0) }, advertisedAddress: advertiseAddress,
            discoveryTimeoutSeconds: discoveryTimeout, hostName: ProcessInfo.processInfo.hostName)
        configuration.clientAddress = clientAddress
        configuration.repairsFromPeers = repairFromPeers
        configuration.archive = archiving.configuration
        configuration.abandonedArchiveIndex = archiving.abandonArchive
        http.apply(to: &configuration)
        outside.apply(to: &configuration)
        resources.apply(to: &configuration.limits)
        return configuration
    }

    private var dataDirectory: String {
        dataDir ?? "raftoral-data/" + address.description.map { $0.isLetter || $0.isNumber || $0 == "." ? $0 : "-" }
    }
}

extension Logger.Level: @retroactive ExpressibleByArgument {}
