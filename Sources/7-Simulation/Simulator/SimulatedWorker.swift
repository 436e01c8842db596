import RaftoralBase
import RaftoralEngine

/// A machine that runs an SDK worker, one life after the other.
final class SimulatedWorker {
    let host: String
    let log: EventLog
    private unowned let simulation: Simulation
    private let profile: WorkerProfile
    private let checker: ExecutionChecker
    private var random: SeededRandom
    private(set) var process: WorkerProcess?
    private(set) var lifeCount = 0

    init(number: Int, _ simulation: Simulation, _ profile: WorkerProfile, _ checker: ExecutionChecker) {
        host = "w\(number + 1)"
        log = EventLog(world: simulation.world)
        self.simulation = simulation
        self.profile = profile
        self.checker = checker
        random = simulation.world.random("worker \(number)")
    }

    func start() {
        guard process == nil, checker.hasNotFailed else { return }
        lifeCount += 1
        log.record("starts life \(lifeCount)")
        let loop = SimulatedLoop(world: simulation.world, host: host)
        loop.promptTurnsPerMille = simulation.profile.promptTurnsPerMille
        let interface = simulation.network.interface(of: loop)
        simulation.network.hostUp(host)
        let environment = loop.environment(
            network: interface, disk: MachineDisk(.init(), liesAboutSync: false), randomSeed: random.next())
        let process = WorkerProcess(
            identity: "\(host)-\(lifeCount)", loop, environment, simulation, profile, checker,
            random: SeededRandom(seed: random.next()))
        process.onCrash = { [weak self] in self?.crash() }
        process.log = log
        self.process = process
        process.begin()
    }

    /// Its cache and its tasks are gone. At times the machine goes with the process, and the nodes hear nothing of it.
    private func crash() {
        let crashed = process
        // Not in the middle of its own turn.
        simulation.world.schedule(after: 1) { [weak self] in
            guard let self, let process, process === crashed else { return }
            log.record("crashes")
            simulation.network.hostDown(process.loop, silently: random.chance(perMille: 300))
            end()
            simulation.world.schedule(after: .milliseconds(random.draw(100...5_000))) { [weak self] in self?.start() }
        }
    }

    func end() {
        process?.end()
        process = nil
    }
}
