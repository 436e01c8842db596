import RaftoralBase

/// The machines of the workers. A supervisor starts each process again when it has ended.
final class Workers {
    static let count = 2

    private(set) var running: [Worker] = []
    private unowned let outside: Outside
    private let network: SimulatedNetwork
    private var random: SeededRandom
    private let workMillisecondsMax: UInt64
    private var lifeCount = 0
    private var isOver = false

    init(_ outside: Outside, _ network: SimulatedNetwork) {
        (self.outside, self.network, random) = (outside, network, outside.world.random("workers"))
        workMillisecondsMax = random.pick([5, 30, 200]) ?? 1
    }

    func begin() { for place in 1...Self.count { start(on: "w\(place)") } }

    private func start(on host: String) {
        guard !isOver else { return }
        lifeCount += 1
        let machine = ClientMachine(host, network, seed: random.next())
        let worker = Worker("\(host)-\(lifeCount)", on: machine, outside, workMillisecondsMax: workMillisecondsMax)
        worker.onFailedStart = { [unowned self, unowned worker] in
            outside.log.record("the worker on \(host) cannot describe its namespace")
            restart(worker)
        }
        running.append(worker)
        worker.begin()
    }

    /// Its cache and its tasks are gone.
    func restart(_ worker: Worker) {
        // Not in the middle of its own turn.
        outside.world.schedule(after: 1) { [unowned self] in
            guard let place = running.firstIndex(where: { $0 === worker }) else { return }
            running.remove(at: place)
            network.hostDown(worker.machine.loop, silently: false)
            worker.end()
            outside.world.schedule(after: .milliseconds(random.drawLogarithmic(10...2_000))) { [unowned self] in
                start(on: worker.machine.loop.host)
            }
        }
    }

    func end() {
        isOver = true
        for worker in running { worker.end() }
        running = []
    }
}
