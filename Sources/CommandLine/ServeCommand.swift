import ArgumentParser
import FoundationEssentials
import Glibc
import Logging
import Raftoral
import RaftoralClientCommands
import RaftoralReactor
import RaftoralWorkflow
import RaftoralBase

struct ServeCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "serve", abstract: "Run a node (this is what raftoral does without a subcommand).")

    @Option(
        name: [.short, .long, .customLong("listen")], help: "Where to listen: HOST:PORT.", transform: HostPort.argument)
    var address: HostPort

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

    @OptionGroup(title: "TLS and access") var security: SecurityOptions

    @Option(help: "trace, debug, info, notice, warning, error or critical.")
    var logLevel: Logger.Level = .info

    @Option(help: "text or json. Logs go to standard error.")
    var logFormat: LogFormat = .text

    func validate() throws {
        if bootstrap, !peers.addresses.isEmpty {
            throw ValidationError("--bootstrap starts a new cluster and --peers joins one: give one of them.")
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
        let configuration = configuration
        let reactor = configuration.limits.reactor
        DescriptorBudget.raise(to: configuration.limits.wire.connectionCountMax + 2 * reactor.reservedDescriptorCount)
        try Console.writeInBackground(limits: configuration.limits.telemetry, metrics: configuration.metrics) {
            [logFormat] count in
            logFormat.line(.warning, "lines were dropped, because nobody read them in time", ["count": "\(count)"])
        }
        LineLogHandler.install(level: logLevel, format: logFormat)
        let loop = try EventLoop()
        let code = ServerProcess(self, configuration, on: loop).run()
        loop.close()
        Console.flush()
        if code != 0 { throw ExitCode(code) }
    }

    private var configuration: NodeConfiguration {
        var configuration = NodeConfiguration(
            address: address, dataDirectory: inMemory ? "/data" : dataDirectory, bootstrap: bootstrap,
            peers: peers.addresses, nodeID: nodeID.map { NodeID($0) }, advertisedAddress: advertiseAddress,
            discoveryTimeoutSeconds: discoveryTimeout, hostName: ProcessInfo.processInfo.hostName)
        configuration.repairsFromPeers = repairFromPeers
        return configuration
    }

    private var dataDirectory: String {
        dataDir ?? "raftoral-data/" + address.description.map { $0.isLetter || $0.isNumber || $0 == "." ? $0 : "-" }
    }
}

/// What a node ends with, for whoever starts it again. Documented in docs/commands.md.
private enum ServerExit: Int32 {
    case failed = 1
    /// It is no member any more: starting it again would only end the same way.
    case removed = 3
}

/// The life of `raftoral serve`: the node, and the signals that end it.
private final class ServerProcess {
    private let loop: EventLoop
    private let flags: ServeCommand
    private let configuration: NodeConfiguration
    private var report = StartReport()
    private var node: RunningNode?
    private var exitCode: Int32 = 0
    private var isStopping = false
    private var signals: SignalWatch?
    private var reloads: SignalWatch?

    init(_ flags: ServeCommand, _ configuration: NodeConfiguration, on loop: EventLoop) {
        self.flags = flags
        self.configuration = configuration
        self.loop = loop
    }

    /// Returns the exit code once the node has ended.
    func run() -> Int32 {
        signals = loop.onSignal([SIGINT, SIGTERM]) { [unowned self] _ in stopGracefully() }
        // Also without files to read again, and while the node starts: unhandled, it would end the process.
        reloads = loop.onSignal([SIGHUP]) { [unowned self] _ in reload() }
        // A background job that writes to its terminal would be stopped by default.
        signal(SIGTTOU, SIG_IGN)
        let bound = LoopBound(self, to: loop)
        loop.start { await bound.value.start() }
        loop.run()
        return exitCode
    }

    private func start() async {
        let process = LoopBound(self, to: loop)
        do {
            node = try await RunningNode.start(
                configuration, on: loop, disk: flags.inMemory ? MemoryDisk() : FileDisk(),
                adminAddress: flags.adminAddress, security: flags.security.files,
                onStop: { process.value.fail($0) },
                report: { process.value.report.print($0) },
                onAdminListening: { Console.out("📊 Admin server listening on http://\($0)") },
                workflows: { SampleWorkflows.register(in: &$0) })
            // Once the first answers are out: parsing of flags, joining and recovery are over.
            _ = loop.clock.schedule(after: .seconds(1)) { ProcessMemory.release() }
        } catch {
            fail(error)
        }
    }

    private func fail(_ error: any Error) {
        guard !isStopping else { return }
        switch flags.logFormat {
        case .text: Console.error("✗ \(error)")
        case .json: Console.error(flags.logFormat.line(.critical, "\(error)"))
        }
        exitCode = if case NodeError.removed = error { ServerExit.removed.rawValue } else { ServerExit.failed.rawValue }
        end()
    }

    private func stopGracefully() {
        if isStopping { leave(130) }
        isStopping = true
        Console.out("🛑 Shutdown signal received, stopping gracefully...")
        guard let node else {
            // Still starting: nobody has been promised anything.
            Console.out("✓ Server stopped")
            leave(0)
        }
        let bound = LoopBound((process: self, node: node), to: loop)
        loop.start {
            await bound.value.node.shutdown()
            bound.value.process.finish()
        }
    }

    private func reload() {
        if flags.security.files.isEmpty {
            Logger(label: "raftoral").notice("SIGHUP: this node has no files of TLS or access to read again")
        } else {
            node?.reloadSecurityFiles()
        }
    }

    private func leave(_ code: Int32) -> Never {
        Console.flush()
        exit(code)
    }

    private func finish() {
        Console.out("✓ Server stopped")
        end()
    }

    private func end() {
        signals?.cancel()
        reloads?.cancel()
        loop.stop()
    }
}

extension Logger.Level: @retroactive ExpressibleByArgument {}
