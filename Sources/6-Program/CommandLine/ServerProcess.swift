import RaftoralArchive
import FoundationEssentials
import Glibc
import Raftoral
import RaftoralArguments
import RaftoralBase
import RaftoralClientCommands
import RaftoralCluster
import RaftoralReactor
import RaftoralRuntime
import RaftoralStorage
import RaftoralTelemetry

/// How this process runs its node.
struct ServerSettings {
    var configuration: NodeConfiguration
    var isInMemory: Bool
    var adminAddress: HostPort?
    var security = SecurityFiles()
    var logLevel: RaftoralLogger.Level
    var logFormat: LogFormat
    /// Of a node for development: the lines that it prints once it serves, instead of the report of its start.
    var banner: ((RunningNode) -> [String])?
    /// The process is a standby until it is promoted.
    var standby: StandbyOptions?
    /// The file of `--config`.
    var settingsFile: String?
}

/// What a node ends with, for whoever starts it again. Documented in docs/reference/commands.md.
private enum ServerExit: Int32 {
    case failed = 1
    /// It is no member any more: starting it again would only end the same way.
    case removed = 3
    /// Its settings do not say how it finds a cluster.
    case unconfigured = 64
}

/// The life of `raftoral serve`, `dev` and `standby`: the node, and the signals that end it.
final class ServerProcess {
    private let loop: EventLoop
    private var settings: ServerSettings
    private let logger: RaftoralLogger
    private let supervisor: Supervisor?
    private let service: ServiceState?
    private var report = StartReport()
    private var node: RunningNode?
    private var standby: StandbyServer?
    private var exitCode: Int32 = 0
    private var isStopping = false
    private var signals: SignalWatch?
    private var reloads: SignalWatch?

    private init(_ settings: ServerSettings, on loop: EventLoop) {
        self.settings = settings
        self.loop = loop
        logger = settings.logFormat.logger(level: settings.logLevel)
        supervisor = Supervisor(environment: ProcessInfo.processInfo.environment, clock: loop.clock)
        service = supervisor.map { ServiceState($0, clock: loop.clock) }
    }

    /// Returns once the node has ended.
    static func run(_ settings: ServerSettings) throws {
        let configuration = settings.configuration
        let reactor = configuration.limits.reactor
        DescriptorBudget.raise(to: configuration.limits.wire.connectionCountMax + 2 * reactor.reservedDescriptorCount)
        try Console.writeInBackground(limits: configuration.limits.telemetry, metrics: configuration.metrics) {
            [logFormat = settings.logFormat] count in
            let text = "lines were dropped, because nobody read them in time"
            return Journal.marked(logFormat.line(.warning, text, ["count": "\(count)"]), as: .warning)
        }
        let loop = try EventLoop(limits: reactor)
        let code = ServerProcess(settings, on: loop).run()
        loop.close()
        Console.flush()
        if code != 0 { throw ExitCode(code) }
    }

    private var isForDevelopment: Bool { settings.banner != nil }

    /// Returns the exit code once the node has ended.
    private func run() -> Int32 {
        signals = loop.onSignal([SIGINT, SIGTERM]) { [unowned self] _ in stopGracefully() }
        // Also without files to read again, and while the node starts: unhandled, it would end the process.
        reloads = loop.onSignal([SIGHUP]) { [unowned self] _ in reload() }
        // A background job that writes to its terminal would be stopped by default.
        signal(SIGTTOU, SIG_IGN)
        watchLookups()
        let bound = LoopBound(self, to: loop)
        loop.start { await bound.value.start() }
        loop.run()
        return exitCode
    }

    private func watchLookups() {
        loop.onSlowLookup { [logger] host, milliseconds in
            logger(
                .warning, "a DNS lookup was slow, which delays connections: check the name servers in /etc/resolv.conf",
                ["name": host, "milliseconds": "\(milliseconds)"])
        }
    }

    private func start() async {
        let process = LoopBound(self, to: loop)
        ProcessMemory.keep(within: settings.configuration.limits.memoryByteCount, on: loop)
        do {
            var replaced: (record: StandbyRecord, end: ObjectHeader)?
            if let options = settings.standby {
                do { try await follow(options) } catch StandbyError.isMember(let record, let end)
                    where !options.exitWhenPromoted
                {
                    Console.show("\(StandbyError.isMember(record, end))")
                    settings.configuration.peers = end.members.members.filter { $0.address != record.address }
                        .compactMap { HostPort($0.address) }
                    replaced = (record, end)
                }
                if options.exitWhenPromoted { return end() }
            }
            let skipsTime = settings.configuration.development?.timeSkipping != nil
            let node = try await RunningNode.start(
                settings.configuration, on: loop, disk: settings.isInMemory ? MemoryDisk() : FileDisk(),
                adminAddress: settings.adminAddress, security: settings.security, logger: logger,
                onStop: { process.value.fail($0) },
                report: { process.value.show($0) },
                onAdminListening: { Console.out("📊 Admin server listening on http://\($0)") },
                adjusting: { environment in
                    if skipsTime { WorkflowClock(environment.clock).control(&environment) }
                },
                workflows: { SampleWorkflows.register(in: &$0) })
            self.node = node
            if let (record, end) = replaced {
                try record.saveAsPromoted(
                    after: end, to: StandbyFile(directory: settings.configuration.dataDirectory, disk: FileDisk()))
            }
            try await announce(node)
            supervisor?.didStart()
            if service != nil { try await node.call { node -> Void in process.value.service?.watch(node) } }
            // Once the first answers are out: parsing of flags, joining and recovery are over.
            _ = loop.clock.schedule(after: .seconds(1)) { ProcessMemory.release() }
        } catch {
            await node?.shutdown(grace: .zero)
            fail(error)
        }
    }

    /// Returns once the data directory is that of a node.
    private func follow(_ options: StandbyOptions) async throws {
        let configuration = settings.configuration
        if let warning = MemoryLimit.ofProcess.warning(about: configuration.limits) {
            logger(.warning, warning.text, warning.details)
        }
        let server = try StandbyServer(
            configuration, clusterID: options.cluster, group: options.group.map { GroupID($0) },
            security: settings.security, on: loop, logger: logger)
        standby = server
        defer { standby = nil }
        server.standby.onEvent = StandbyLog(logger, clock: loop.clock).record
        let identity = try await server.run(adminAddress: settings.adminAddress, willServe: !options.exitWhenPromoted) {
            if let address = $0 { Console.out("📊 Admin server listening on http://\(address)") }
            if let warning = Confinement.warning(aboutDataIn: configuration.dataDirectory) {
                logger(.warning, warning.text, warning.details)
            }
            Console.show("✓ Standby listening on \(configuration.address)")
            supervisor?.didStart()
            service?.settle(as: "Standby")
        }
        settings.configuration.archive?.isProbed = server.standby.hasProbedStore
        guard let identity else { invariantBroken("only the end of the process stops its standby") }
        Console.show("✓ \(configuration.dataDirectory) is node \(identity.nodeID) of cluster \(identity.clusterID)")
    }

    private func show(_ event: StartEvent) {
        if !isForDevelopment { report.print(event) }
        if case .discovering = event, settings.configuration.bootstrapExpect != nil {
            service?.settle(as: "Waiting for its peers")
        }
    }

    private func announce(_ node: RunningNode) async throws {
        guard let banner = settings.banner else {
            let usesTLS = settings.security.tlsCertificate != nil
            if let url = settings.configuration.pageURL(at: node.address, usesTLS: usesTLS) {
                logger(.info, "the web UI and the HTTP API are served", ["url": "\(url)"])
            }
            let address = node.clientAddress.map {
                ["0.0.0.0", "::"].contains($0.host) ? HostPort(host: node.address.host, port: $0.port) : $0
            }
            return logger(
                .info, "Temporal SDKs can connect",
                ["TEMPORAL_ADDRESS": "\(address ?? node.address)", "tls": "\(usesTLS)"])
        }
        try await node.call { node throws(GRPCStatus) in try await node.beginDevelopment() }
        for line in banner(node) { Console.show(line) }
    }

    private func text(of error: any Error) -> String {
        guard let error = error as? NodeError else { return "\(error)" }
        if case .nothingToDo = error, let file = settings.settingsFile {
            return "\(error)\n  • The settings are in \(file), where a flag is a line such as 'bootstrap-expect = 3'."
        }
        guard case .cannotBind(.addressInUse(let address)) = error else { return DirectoryAdvice.text(of: error) }
        if address == settings.configuration.clientAddress {
            return "\(error)".replacing("--address", with: "--client-address")
        }
        guard isForDevelopment else { return "\(error)" }
        return """
            Cannot bind \(address): the address is in use.
              • Perhaps another 'raftoral dev' or a Temporal server runs there: stop it, or choose another --port.
              • 'ss -ltnp' shows who listens.
            """
    }

    private func fail(_ error: any Error) {
        guard !isStopping else { return }
        switch settings.logFormat {
        case .text: Console.fail(text(of: error))
        case .json: Console.error(settings.logFormat.line(.critical, text(of: error)), level: .critical)
        }
        let code: ServerExit =
            switch error as? NodeError {
            case .removed?: .removed
            case .nothingToDo?: .unconfigured
            default: .failed
            }
        exitCode = code.rawValue
        end()
    }

    private func stopGracefully() {
        if isStopping { leave(130) }
        isStopping = true
        supervisor?.willStop()
        Console.out("🛑 Shutdown signal received, stopping gracefully...")
        guard let node else {
            // Still starting, or a standby: nobody has been promised anything.
            Console.out("✓ Server stopped")
            leave(0)
        }
        let bound = LoopBound((process: self, node: node), to: loop)
        let grace = Duration.milliseconds(settings.configuration.limits.node.shutdownGraceMilliseconds)
        loop.start {
            await bound.value.node.shutdown(grace: grace)
            bound.value.process.finish()
        }
    }

    private func reload() {
        if settings.security.isEmpty {
            logger(.notice, "SIGHUP: this node has no TLS or access files to reload")
        } else {
            node?.reloadSecurityFiles()
            standby?.reloadSecurityFiles()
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
        service?.close()
        supervisor?.close()
        signals?.cancel()
        reloads?.cancel()
        loop.stop()
    }
}
