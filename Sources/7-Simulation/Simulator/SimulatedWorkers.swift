import RaftoralBase
@_spi(Simulation) import RaftoralCluster
@_spi(Simulation) import RaftoralNode

/// The SDK workers of one simulation, and the client whose workflows they advance.
final class SimulatedWorkers {
    private let checker: ExecutionChecker
    private let client: WorkerClient
    private let workers: [SimulatedWorker]

    /// Nil: there are none.
    init?(_ simulation: Simulation) {
        guard simulation.options.usesWorkers, var profile = simulation.profile.workers else { return nil }
        profile.thinkMilliseconds = simulation.options.workerThinkMilliseconds ?? profile.thinkMilliseconds
        let checker = ExecutionChecker(simulation.checker)
        self.checker = checker
        client = WorkerClient(simulation, profile, checker)
        workers = (0..<profile.workerCount).map { [profile] in
            SimulatedWorker(number: $0, simulation, profile, checker)
        }
    }

    func begin() {
        for worker in workers { worker.start() }
        client.begin()
    }

    func stopAsking() { client.stopAsking() }

    var isIdle: Bool { client.isIdle }
    var waitingFor: String? { client.waitingFor }
    var lifeCount: Int { workers.reduce(0) { $0 + $1.lifeCount } }
    var tails: [(host: String, lines: [String])] {
        workers.map { ($0.host, $0.log.tail) } + [(client.host, client.log.tail)]
    }

    func willRestore() {
        checker.forgetAttempts()
        for worker in workers { worker.process?.markCacheAsStale() }
    }

    func resume(afterRestoreOf backups: [GroupID: Backup], _ shards: DefaultShards) {
        client.resume(afterRestoreOf: backups, shards)
    }

    func check(_ shards: DefaultShards) {
        client.check(shards)
    }

    func end() {
        for worker in workers { worker.end() }
        client.end()
    }
}
