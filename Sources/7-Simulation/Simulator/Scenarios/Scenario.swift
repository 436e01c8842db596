import RaftoralBase

/// Hosts an exercise in a run without a plan. It notes what the exercise waits for, so that the run can name the rule that a stall breaks.
final class Scenario {
    /// What a scenario waits for, and the rule that is broken if it never happens.
    struct Goal {
        let rule: String
        let detail: String
    }

    private(set) lazy var client = Exercise(name, host, seed: seed)
    /// A failed check or an endless wait of the exercise breaks this rule.
    var rule: String
    private let name: String
    private let seed: UInt64
    private unowned let simulation: Simulation
    private let loop: SimulatedLoop
    private let environment: Environment
    private let log: EventLog
    /// Nil while the scenario does not play.
    private var awaited: String?

    init(
        _ name: String, rule: String, _ simulation: Simulation, _ loop: SimulatedLoop, _ environment: Environment,
        _ log: EventLog, seed: UInt64
    ) {
        self.name = name
        self.rule = rule
        self.simulation = simulation
        self.loop = loop
        self.environment = environment
        self.log = log
        self.seed = seed
    }

    var goal: Goal? { awaited.map { Goal(rule: rule, detail: "\(name) waits for \($0)") } }

    /// The scenario has a goal until `body` returns. Its workers continue until somebody closes the client.
    func play(_ body: @escaping (Exercise) async throws -> Void) {
        awaited = "its first calls"
        client.spawn { [self] in
            try await body(client)
            log.record("\(name) has ended")
            awaited = nil
        }
    }

    private var host: Exercise.Host {
        Exercise.Host(
            loop: loop, environment: environment, cluster: { [unowned simulation] in simulation },
            onWait: { [weak self] in self?.noteWait(for: $0) },
            onFailure: { [weak self] detail in
                if let self { simulation.checker.fail(rule, "\(name): \(detail)") }
            })
    }

    private func noteWait(for subject: String) {
        guard awaited != nil, awaited != subject else { return }
        awaited = subject
        log.record("\(name) waits for \(subject)")
    }
}
