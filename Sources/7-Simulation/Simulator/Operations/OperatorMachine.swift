import RaftoralBase
import RaftoralClusterClient
import RaftoralMessages
@_spi(Simulation) import RaftoralNode
import RaftoralProtobuf

/// The machine that operators sit at.
final class OperatorMachine {
    let log: EventLog
    let loop: SimulatedLoop
    private unowned let simulation: Simulation
    let environment: Environment
    private var random: SeededRandom
    private var scenarios: [Scenario] = []
    private var connections: [NodeConnection] = []
    private var nextReleaseAt: Nanoseconds = 0

    init(_ simulation: Simulation) {
        self.simulation = simulation
        log = EventLog(world: simulation.world)
        random = simulation.world.random("operators")
        loop = SimulatedLoop(world: simulation.world, host: "ops")
        let interface = simulation.network.interface(of: loop)
        environment = loop.environment(
            network: interface, disk: MachineDisk(.init(), liesAboutSync: false), randomSeed: random.next())
    }

    /// - Parameter use: runs on the machine's loop, and has to close the client.
    func connect(to target: HostPort, _ use: @escaping (NodeClient) -> Void) {
        loop.deliver { [self] in
            use(
                NodeClient(
                    environment: environment, limits: WireLimits(), target: target,
                    random: SeededRandom(seed: random.next())))
        }
    }

    func call<Request: WireMessage, Response: WireMessage>(
        _ target: HostPort, _ path: String, _ request: Request, _ type: Response.Type
    ) {
        connect(to: target) { client in client.call(path, request, type, timeout: .seconds(5)) { _ in client.close() } }
    }

    /// Asks for the release now and then while a node holds restored work. Returns true if none does.
    func releaseRestoredWork() -> Bool {
        let holders = simulation.active.filter { $0.node?.workflows.engine.restoredIndex ?? 0 > 0 }
        guard !holders.isEmpty else { return true }
        if simulation.world.now >= nextReleaseAt, let member = random.pick(holders) {
            nextReleaseAt = simulation.world.now + .seconds(1)
            log.record("releases the restored work")
            call(
                member.address, ReleaseRestoredWorkRequest.methodPath, ReleaseRestoredWorkRequest(),
                ReleaseRestoredWorkResponse.self)
        }
        return false
    }

    /// Returns a scenario that plays on this machine, beside those of `Scenarios`.
    func addScenario(_ name: String, rule: String) -> Scenario {
        let scenario = Scenario(name, rule: rule, simulation, loop, environment, log, seed: random.next())
        scenarios.append(scenario)
        return scenario
    }

    /// Returns a connection that always goes to this node, and stays open until the simulation ends.
    func addConnection(to target: HostPort) -> NodeConnection {
        let connection = NodeConnection(simulation, environment, random: SeededRandom(seed: random.next()))
        connection.target = target
        connections.append(connection)
        return connection
    }

    func end() {
        loop.crash(endWork: { _ in }) {
            for scenario in scenarios { scenario.client.close() }
            for connection in connections { connection.close() }
        }
    }
}
