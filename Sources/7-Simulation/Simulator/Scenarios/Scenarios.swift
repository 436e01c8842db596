import RaftoralBase
@_spi(Simulation) import RaftoralCluster
import RaftoralEngine
@_spi(Simulation) import RaftoralNode

/// A short program of Temporal's API with workflows, task queues and workers of its own. Each one would stall if a rule of liveness
/// were broken.
public enum ScenarioKind: Sendable {
    /// Queries to a run that always has a workflow task.
    case queries
    /// A run continues as new and ends under steady signals.
    case signals
    /// One of three updates breaks its workflow task.
    case updates
    /// Workers poll while a run is paused.
    case pause
    /// An activity gives a Nexus operation without a workflow its result.
    case operation
    /// Tasks end while they are handed to a poll, and a worker shuts down.
    case polls
    /// A worker neglects its sticky queue.
    case stickyQueue
    /// A queue with a rate has tasks of an ended run.
    case rate
    /// Ended runs of a namespace expire, and the namespace is deleted.
    case retention
    /// Ended runs go to cold storage.
    case coldStorage
    /// Runs and their activities wait for limits.
    case limits
    /// A worker deployment ramps to another version and back.
    case versions
    /// A batch job signals some runs.
    case batch
    /// Activities without a workflow fail once, and then complete.
    case activities
    /// A workflow calls Nexus operations in another namespace.
    case nexus
    /// Tasks of two priorities and two fairness keys wait.
    case priorities
    /// A schedule acts each second, and backfills.
    case schedule
    /// A workflow calls an operation at a URL, and has a callback to one.
    case urls
    /// A parent starts, signals, cancels and leaves children.
    case children
    /// A cancelled workflow cancels its timer, its activities and its operation.
    case cancellation
    /// The search attributes, the memo and the priority of a run change.
    case attributes
    /// The runs of a cron workflow complete, fail and are retried.
    case cron
    /// An operator resets a run that has continued as new, and deletes it.
    case reset
    /// Signals and updates start their workflow.
    case withStart
    /// An operator pauses, moves and resets an activity.
    case controls
    /// An operator cancels, terminates and deletes standalone activities and operations.
    case standaloneEnds
    /// An endpoint and a namespace change, and are deleted.
    case registry
    /// A schedule with a time zone is triggered while its run is open.
    case overlap
    /// A batch job cancels, resets or changes runs or activities.
    case jobs
    /// The code of a Swift workflow does not fit its history.
    case stall
    /// An operator stops a batch job.
    case stoppedJob
    /// A handler completes a Nexus operation over HTTP.
    case completion
    /// A namespace reaches its quotas of running workflows and stored bytes.
    case quotas
    /// A family of runs is exported, and imported into another namespace.
    case move
    /// Batch jobs and a call repair failed workflows.
    case repair
    /// A batch job and a call repair a failed Swift workflow.
    case swiftRepair
    /// The only pinned run of a draining version passes its work on to a child, again and again.
    case drainage
    /// An operator resets a parent whose children are just beginning and ending.
    case adoption

    /// Seeds with spread namespaces play these besides the ordinary ones, and so some of them twice as often.
    static let acrossShards: [ScenarioKind] = [
        .drainage, .drainage, .adoption, .nexus, .limits, .quotas, .schedule, .overlap, .batch,
    ]

    public static let ordinary: [ScenarioKind] = [
        .nexus,
        .pause, .operation,
        .activities,
        .queries, .signals, .updates, .polls, .stickyQueue, .rate, .versions, .retention, .limits, .batch, .priorities,
        .schedule, .urls, .coldStorage,
        .children, .cancellation, .attributes, .cron, .reset, .withStart, .controls, .standaloneEnds, .registry,
        .overlap, .jobs, .stall, .stoppedJob, .completion, .quotas, .move, .repair, .swiftRepair,
    ]

    package init?(named name: Substring) {
        guard let kind = (Self.ordinary + Self.acrossShards).first(where: { "\($0)" == name }) else { return nil }
        self = kind
    }

    /// The features of the plans that play it. They are empty if exercises do.
    var features: Set<Feature> {
        switch self {
        case .pause: [.pauses, .activities]
        case .children: [.children, .messages, .cancellations]
        case .withStart: [.updates, .repetitions]
        case .cancellation: [.cancellations, .activities, .timers, .nexus]
        case .cron: [.cron, .retries]
        case .stall: [.swift, .terminations]
        case .registry: [.namespaces, .nexus]
        case .urls: [.webhooks, .nexus]
        case .attributes: [.attributes, .namespaces]
        case .reset: [.resets, .continuations, .children, .deletions, .repetitions]
        case .signals, .polls, .stickyQueue: [.races]
        case .updates: [.races, .updates]
        case .queries: [.races, .queries]
        case .repair: [.races, .repairs]
        case .adoption: [.races, .children, .resets, .distances]
        default: []
        }
    }

    /// The scenario plays one of these exercises. They are empty if plans play it.
    fileprivate var exercises: [ExerciseKind] {
        switch self {
        case .pause, .children, .withStart, .cancellation, .cron, .stall, .registry, .urls, .attributes, .reset: []
        case .signals, .polls, .stickyQueue, .updates, .queries, .repair, .adoption: []
        case .operation: [.operations]
        case .rate: [.pace]
        case .retention: [.retention]
        case .limits: [.runSlots, .activitySlots]
        case .versions: [.routing]
        case .batch: [.signalJob, .endingJob]
        case .activities: [.standalone]
        case .nexus: [.nexus]
        case .priorities: [.dispatch]
        case .schedule: [.cadence]
        case .coldStorage: [.coldStorage]
        case .controls: [.controls]
        case .standaloneEnds: [.standalone, .operations]
        case .overlap: [.overlap, .calendar]
        case .jobs: [.workflowJob, .workflowJob, .activityJob]
        case .stoppedJob: [.stoppedJob]
        case .completion: [.completion]
        case .move: [.move]
        case .swiftRepair: [.swiftRepair]
        case .drainage: [.drainage]
        case .quotas: [.quotas]
        }
    }
}

/// The machine that plays scenarios, one after the other.
final class Scenarios {
    private let host = "x2"
    private let log: EventLog
    private unowned let simulation: Simulation
    private let loop: SimulatedLoop
    private let environment: Environment
    private var random: SeededRandom
    /// Ended ones stay, because their timers and calls may still complete.
    private var played: [Scenario] = []
    private var isAsking = true
    private var isLastDue = false

    /// Nil: there are none.
    init?(_ simulation: Simulation) {
        guard simulation.options.usesWorkers, !simulation.profile.scenarios.isEmpty else { return nil }
        self.simulation = simulation
        log = EventLog(world: simulation.world)
        random = simulation.world.random("scenarios")
        loop = SimulatedLoop(world: simulation.world, host: host)
        loop.promptTurnsPerMille = simulation.profile.promptTurnsPerMille
        environment = loop.environment(
            network: simulation.network.interface(of: loop), disk: MachineDisk(.init(), liesAboutSync: false),
            randomSeed: random.next())
    }

    func begin() { loop.deliver { [unowned self] in playLater() } }

    /// Begins nothing more; what is under way is brought to its end.
    func stopAsking() { isAsking = false }

    /// Plays one more after the recovery, because most seeds have no other calm period.
    func beginLast() {
        isLastDue = true
        simulation.world.schedule(after: Simulation.settlingTime) { [unowned self] in
            loop.deliver { [unowned self] in
                isLastDue = false
                play()
            }
        }
    }

    var isIdle: Bool { !isAsking && !isLastDue && goal == nil }

    /// What the scenario that is under way waits for.
    var goal: Scenario.Goal? { played.last?.goal }

    var tails: [(host: String, lines: [String])] { [(host, log.tail)] }

    func end() { loop.crash(endWork: { _ in }) { played.last?.client.close() } }

    private func playLater() {
        let pause = random.draw(1...2 * simulation.profile.scenarioPauseMilliseconds)
        _ = environment.clock.schedule(after: .milliseconds(pause)) { [unowned self] in
            guard isAsking else { return }
            if hasCurrentRules { play() } else { playLater() }
        }
    }

    /// A node that joins has no rules until it has the state.
    private var hasCurrentRules: Bool {
        simulation.members.contains {
            $0.node?.workflows.engine.rules.isBelowFloor == false
        }
    }

    private func play() {
        guard let kind = random.pick(simulation.profile.scenarios.filter(\.features.isEmpty)),
            let exercise = random.pick(kind.exercises)
        else { return }
        let scenario = Scenario(
            "\(kind)-\(played.count + 1)", rule: exercise.rule.description, simulation, loop, environment, log,
            seed: random.next())
        played.append(scenario)
        scenario.play { [unowned self] client in
            try await exercise.play(client, sharesNamespace: true)
            simulation.statistics.scenarios += 1
            if client.isCalm { simulation.statistics.calmScenarios += 1 }
            playLater()
        }
    }
}
