import RaftoralBase

/// The machines of the workers. A supervisor starts each process again when it has ended.
final class Workers {
    static let deployment = "shop"
    static let builds = ["v1", "v2"]

    private(set) var running: [Worker] = []
    private unowned let outside: Outside
    private let network: SimulatedNetwork
    private var random: SeededRandom
    private(set) var lifeCount = 0
    private var isOver = false

    init(_ outside: Outside, _ network: SimulatedNetwork) {
        (self.outside, self.network, random) = (outside, network, outside.world.random("workers"))
    }

    func begin(for plan: Plan) {
        var settings = Worker.Settings(
            workMillisecondsMax: random.pick([5, 30, 200]) ?? 1, pollCount: random.draw(1...2),
            handlesOperations: plan.usesNexus, runsSamples: plan.has("sample"))
        for (place, build) in (plan.has("deploy") ? [""] + Self.builds : ["", ""]).enumerated() {
            settings.build = build
            start(on: "w\(place + 1)", settings)
        }
    }

    func start(on host: String, _ settings: Worker.Settings) {
        guard !isOver else { return }
        lifeCount += 1
        let machine = ClientMachine(host, network, seed: random.next())
        let worker = Worker("\(host)-\(lifeCount)", on: machine, outside, settings)
        worker.onFailedStart = { [unowned self, unowned worker] in
            outside.log.record("the worker on \(host) cannot describe its namespace")
            restart(worker)
        }
        running.append(worker)
        worker.begin()
    }

    /// The worker loses its cache and its tasks.
    /// - Parameter silently: its machine goes with the process, so the nodes hear nothing of it.
    func restart(_ worker: Worker, silently: Bool = false) {
        // Not in the middle of its own turn.
        outside.world.schedule(after: 1) { [unowned self] in
            guard let place = running.firstIndex(where: { $0 === worker }) else { return }
            running.remove(at: place)
            network.hostDown(worker.machine.loop, silently: silently)
            worker.end()
            outside.world.schedule(after: .milliseconds(random.drawLogarithmic(10...2_000))) { [unowned self] in
                start(on: worker.machine.loop.host, worker.settings)
            }
        }
    }

    func end() {
        isOver = true
        for worker in running { worker.end() }
        running = []
    }
}
