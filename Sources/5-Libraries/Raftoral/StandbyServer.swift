import RaftoralAccess
import RaftoralArchive
import RaftoralBase
import RaftoralCluster
import RaftoralMessages
import RaftoralNode
import RaftoralObjectStores
import RaftoralReactor
import RaftoralStorage
import RaftoralTelemetry
import RaftoralTransport

/// A standby with the ports of the node that it will become. It uses that node's addresses and files from its start, so that a
/// mistake in them shows before a promotion. Confined to the loop.
package final class StandbyServer {
    package let standby: Standby
    private var configuration: NodeConfiguration
    private let loop: EventLoop
    private let security: Security
    private let files: SecurityFiles
    private let logger: RaftoralLogger
    private var hasOpenedColdStorage = false

    package init(
        _ configuration: NodeConfiguration, clusterID: String?, group: GroupID?, security files: SecurityFiles,
        on loop: EventLoop,
        logger: RaftoralLogger
    ) throws {
        guard let archive = configuration.archive else { invariantBroken("a standby has an archive") }
        (self.configuration, self.loop, self.files) = (configuration, loop, files)
        self.logger = logger
        try configuration.limits.validate()
        try configuration.prepareOutsideCalls()
        let environment = loop.environment(disk: FileDisk(), randomSeed: .random(in: .min ... .max))
        security = try Security(
            files, environment: environment, files: FileDisk(), limits: configuration.limits,
            metrics: MetricsRegistry(), log: logger)
        standby = try Standby(
            directory: configuration.dataDirectory, address: configuration.advertised(bound: configuration.address),
            clusterID: clusterID, group: group,
            store: try ObjectStores.open(
                archive.location, on: loop, awaitsCredentials: configuration.hasData(on: FileDisk())),
            keys: try ArchiveKeys(file: archive.keyFile, acceptsPlain: archive.isPlain, disk: FileDisk()),
            machines: Node.machines(limits: configuration.limits, skipping: configuration.skippedEntries) {
                logger(.info, $0)
            }, environment: environment,
            limits: configuration.limits)
    }

    package func reloadSecurityFiles() { security.reload() }

    /// As `Standby.run`. The ports are free again when it returns.
    /// - Parameter onListening: gets the address of the admin server. It is not called for a directory that is promoted already.
    package func run(adminAddress: HostPort?, willServe: Bool, onListening: (HostPort?) -> Void) async throws
        -> NodeIdentity?
    {
        defer { security.close() }
        if standby.report.phase == .promoted { return try await standby.run() }
        try configuration.limitNetworks(by: files, adminAddress: adminAddress) { [logger] in logger(.warning, $0) }
        // The node would refuse to start only after the promotion.
        try await configuration.refuseOutside(
            [configuration.advertised(bound: configuration.address)], security.environment)
        try security.supplyKeys(on: loop, directory: configuration.dataDirectory, metrics: MetricsRegistry())
        // The provider may be lost together with the cluster.
        security.allowSavingKeys(true)
        let (server, network) = (makeServer(willServe: willServe), security.environment.network)
        defer { server.drain(grace: 0) { withExtendedLifetime(server) {} } }
        let listener: any Listener
        do throws(NetworkError) {
            listener = try network.listen(on: configuration.address) { server.accept($0) }
        } catch {
            throw NodeError.cannotBind(error)
        }
        defer { listener.close() }
        var admin: AdminServer?
        do throws(NetworkError) {
            if let adminAddress {
                admin = try AdminServer(on: loop, address: adminAddress, for: configuration, logger: logger)
            }
        } catch {
            throw NodeError.cannotBindAdmin(error)
        }
        defer { admin?.close() }
        admin?.standby = standby
        if willServe { standby.findNodeProblem = { [weak self] in self?.nodeProblem } }
        if let admin { security.report(to: admin.standbyProblems) }
        onListening(admin?.address)
        return try await standby.run()
    }

    /// Takes the steps of a node's start that a standby does not need, and reads the files again, as the node will.
    private var nodeProblem: String? {
        do {
            if let failure = SecurityReading(files, from: FileDisk()).fileFailures.first { return "\(failure)" }
            _ = try ArchiveKeys(file: configuration.archive?.keyFile, acceptsPlain: true, disk: FileDisk())
            try configuration.prepareOutsideCalls()
            if configuration.auditLog != "-" { try configuration.openAuditLog()?.close() }
            // A store lives as long as the loop.
            if !hasOpenedColdStorage { _ = try configuration.openColdStorage(on: loop, awaitsCredentials: true) }
            hasOpenedColdStorage = true
            guard let address = configuration.clientAddress else { return nil }
            do { try security.environment.network.listen(on: address) { $0.close() }.close() } catch {
                return "cannot bind --client-address \(address): \(error)"
            }
            return nil
        } catch { return "\(error)" }
    }

    private func makeServer(willServe: Bool) -> GRPCServer {
        let limits = configuration.limits.wire.fittingDescriptors(configuration.limits.reactor)
        let server = GRPCServer(clock: loop.clock, turns: loop.turns, limits: limits)
        server.sourceFilter = configuration.sourceFilter(clock: loop.clock, logger: logger)
        // Workers may know this address already. They try again after this status, but would end after `UNIMPLEMENTED`.
        let refusal = GRPCStatus(.unavailable, "this is a standby, which serves only after 'raftoral standby promote'")
        for method in Method.all { server.unary(method.path) { call, _ in call.fail(refusal) } }
        let probe = SyncProbe(directory: configuration.dataDirectory, security.environment)
        server.unary(DescribeStandbyRequest.methodPath) { [standby, clock = loop.clock] call, bytes in
            let proofID = (try? DescribeStandbyRequest(decoding: bytes))?.proofID ?? 0
            standby.prove(proofID)
            probe.reading(forProof: proofID).write(to: &call.responseTrailers)
            var report = standby.report
            report.willServe = willServe
            var message = report.message
            message.clockMilliseconds = clock.wallMilliseconds
            call.respond(message.encoded())
            standby.hurry()
        }
        server.unary(DetachStandbyRequest.methodPath) { [standby] call, bytes in
            guard let order = try? DetachStandbyRequest(decoding: bytes) else {
                return call.fail(GRPCStatus(.invalidArgument, "the request cannot be read"))
            }
            standby.detach(order) { error in
                if let error {
                    call.fail(GRPCStatus(.failedPrecondition, "\(error)"))
                } else {
                    call.respond(standby.report.message.encoded())
                }
            }
        }
        let ownPaths = [DescribeStandbyRequest.methodPath, DetachStandbyRequest.methodPath]
        server.setPolicies { path in
            var policy = RoutePolicy()
            policy.dismissal = ownPaths.contains(path) ? .stays : .fails
            return policy
        }
        server.dismissal = PreparedFailure(refusal)
        server.authorizePatiently { [access = security.access] in
            access?.refusal(of: $0, needing: ownPaths.contains($0.path) ? .admin : .anyone)
        }
        return server
    }
}
