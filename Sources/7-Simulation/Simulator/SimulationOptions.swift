import RaftoralArchive
import RaftoralBase
import RaftoralCluster
import RaftoralNode
import RaftoralRaft
import RaftoralEngineMessages
import RaftoralRuntime

/// What one run of the simulation does, besides what its seed decides.
public struct SimulationOptions: Sendable {
    public var seed: UInt64
    /// Nodes of the first cluster; one to three more may join.
    public var nodeCount = 3
    /// Virtual time with faults. Before it the cluster forms, after it it has to recover.
    public var faultSeconds: UInt64 = 60
    /// Virtual time that the cluster gets to recover once all faults have ended.
    public var recoverySeconds: UInt64 = 120
    public var clientCount = 3
    /// Whether clients read and write variables besides.
    public var usesVariables = true
    /// Whether SDK workers take part, with workflows of their own, as far as the profile has any.
    public var usesWorkers = true
    /// Between two starts of their workflows, on average. Nil: as the seed draws it.
    public var workerThinkMilliseconds: UInt64?
    /// What clients start, each as likely as the others.
    public var workflows = SimulatedWorkflow.all
    /// Registers workflows besides those of `SimulatedWorkflow.all`, on every node.
    public var register: (@Sendable (inout WorkflowRegistry, SideEffects) -> Void)?
    /// What is wrong with the outside world at the end, when all faults and all workflows have ended; nil: nothing.
    public var endProblem: (@Sendable (SideEffects) -> String?)?
    /// Faults to leave out, by their place in the schedule: what `--minimise` shrinks by.
    public var leftOut: Set<Int> = []
    /// Gets a line for every event.
    public var traceSink: (@Sendable (String) -> Void)?
    /// Replaces the weights of the classes of faults that the seed draws; those that are left out have none.
    public var weights: [Fault.Kind: Int]?
    /// The members change all the time, and all who are to stay have to be voters or learners of every group at the end.
    public var isChurning = false
    /// Under churn: all nodes change their addresses at once, at least one time. Otherwise a third of the moves do.
    package var movesAllNodes = false
    /// See `playOnly`.
    private(set) var onlyScenarios: [ScenarioKind]?
    /// Nil: as the seed draws it.
    public var profile: FaultProfile?
    package var bugs: InjectedBugs = []
    /// An injected bug: every node applies the returned command instead of the one in its log.
    package var distortion: (@Sendable (ExecutionCommand) -> ExecutionCommand)?
    /// An injected bug: a restore, an extract or a recovery ends with this SQL in its new store.
    package var storeDistortion: String?
    /// An injected bug: the clock of a remote owner's lease stands still while its machine is suspended.
    package var leasesMissSuspends = false
    /// Whether the statistics list the kinds of accepted commands, which takes time.
    var recordsCommands = false
    /// Nodes execute only a few Swift runs at once, and each new leader brings a limit of its own into the log.
    var hasTightLimits = false
    /// Whether the nodes write an archive, with a profile that the seed draws.
    package var usesArchive = false
    /// Replaces that profile.
    var archiveProfile: ArchiveProfile?
    /// What all nodes announce.
    var protocolLevel = Version.protocolLevel
    /// The run is this failover, and nothing else.
    package var onlyFailover: FailoverStory?
    /// The run is this story of equal nodes, and nothing else.
    package var onlyFounding: FoundingStory?
    /// This failover follows the run, in a world of its own.
    package var laterFailover: FailoverStory?
    /// Whether an operator adds groups and splits them, with a profile that the seed draws.
    package var usesGroups = false
    /// Whether that profile also spreads and halves namespaces.
    package var usesShards = false
    /// Replaces that profile.
    var groupProfile: GroupProfile?
    var groupStory: (any Story)?
    /// Whether most nodes have tiny caches, each another one.
    var variesCaches = true
    /// The run carries out this plan for the auditor, in place of the other workloads and of the schedule of faults.
    package var plan: Plan?
    /// Nil: only nodes execute Swift workflows.
    package var owners: OwnerSetup?
    /// The names of the machines begin with it.
    var hostPrefix = "n"

    public init(seed: UInt64) { self.seed = seed }

    var hasGroups: Bool { usesGroups || groupProfile != nil }

    /// - Parameter features: nil if the seed chooses them.
    /// - Parameter groups: whether the cluster has several; nil if the seed decides.
    /// - Parameter drills: without a catalog, no seed draws drills.
    package mutating func drawPlan(
        features: Set<Feature>? = nil, groups: Bool? = nil, drills: (any DrillCatalog)? = nil
    ) {
        plan = Planner.plan(seed: seed, features: features, shards: groups, drills: drills)
    }

    /// Gives a quarter of the seeds several groups. These are others than those that `drawArchive` changes.
    package mutating func drawGroups() {
        var random = SimulatedWorld(seed: seed).random("use of the archive")
        usesGroups = random.draw(0...3) == 2
    }

    /// Gives most of the seeds that have several groups spread namespaces.
    package mutating func drawShards() {
        var random = SimulatedWorld(seed: seed).random("use of shards")
        usesShards = random.chance(perMille: 600)
    }

    /// Gives a quarter of the seeds an archive, and another quarter a failover. The others keep their course.
    package mutating func drawArchive() {
        var random = SimulatedWorld(seed: seed).random("use of the archive")
        switch random.draw(0...3) {
        case 0: usesArchive = true
        case 1: laterFailover = random.chance(perMille: 200) ? .randomGroups : .random
        default: break
        }
    }

    /// These scenarios follow each other closely, and there is no other client. If none has an exercise, the run is a plan with their features.
    public mutating func playOnly(_ scenarios: [ScenarioKind]) {
        if !scenarios.isEmpty, scenarios.allSatisfy({ !$0.features.isEmpty }) {
            return drawPlan(features: Set(scenarios.flatMap(\.features)), groups: hasGroups)
        }
        clientCount = 0
        onlyScenarios = scenarios
    }
}

/// How rough the world is. Every class of faults gets another weight from each seed, some none at all, so that each meets
/// the others in every proportion ("swarm testing").
public struct FaultProfile: Sendable {
    /// How often each class of faults is drawn, against the others. 0: never.
    public var weights: [Fault.Kind: Int] = [:]
    /// Between one fault and the next, on average.
    public var pauseMillisecondsMean: UInt64 = 2_000
    /// How long a fault lasts. Short durations are more likely than long ones.
    var faultMilliseconds: ClosedRange<UInt64> = 20...15_000
    public var latency: ClosedRange<UInt64> = 50_000...2_000_000
    public var lossPerMille = 0
    public var chunkPerMille = 100
    public var workLatency: ClosedRange<UInt64> = 50_000...400_000
    public var driftPartsPerMillionMax = 0
    public var snapshotEntryCount: UInt64 = 200
    public var keptEntryCount: UInt64 = 50
    /// Between the operations of one client, on average: of those on workflows, and of those on variables.
    public var thinkMilliseconds: UInt64 = 200
    /// Of Raft. A heartbeat takes two of them, an election timeout 600 ms, and six at least.
    public var tickMilliseconds: UInt64 = 200
    /// Of the turns of a loop, how many in a thousand follow at once on the event that asks for them. The others come a
    /// little later, with whatever arrives until then.
    public var promptTurnsPerMille = 1_000
    /// Between comparisons of the states of all nodes.
    public var compareSeconds: UInt64 = 15
    /// The mean time between two starts of workflows for SDK workers. Nil: there are no such workers.
    public var workerThinkMilliseconds: UInt64?
    /// The mean time between two troubles of those workers, such as a crash or a late response. Nil: they have none.
    public var workerTroubleMilliseconds: UInt64?
    /// Many polls of those workers die at once, and their tasks have timeouts that outlast the recovery.
    var hasDyingPolls = false
    /// What one further client of Temporal's API plays, each as likely as the others.
    public var scenarios: [ScenarioKind] = []
    /// Between two of them, on average.
    public var scenarioPauseMilliseconds: UInt64 = 10_000

    public init() {}

    /// Nothing goes wrong.
    public static let calm = FaultProfile()

    init(drawnFrom random: inout SeededRandom) {
        for kind in Fault.Kind.drawn {
            weights[kind] = random.chance(perMille: 350) ? 0 : random.draw(1...10)
        }
        pauseMillisecondsMean = random.drawLogarithmic(300...8_000)
        let fastest = random.drawLogarithmic(20_000...5_000_000)
        latency = fastest...(fastest * random.draw(1...8))
        lossPerMille = random.chance(perMille: 500) ? 0 : random.draw(1...50)
        chunkPerMille = random.draw(0...500)
        let write = random.drawLogarithmic(30_000...10_000_000)
        workLatency = write...(write * random.draw(1...10))
        driftPartsPerMillionMax = random.chance(perMille: 500) ? 0 : random.draw(10...50_000)
        snapshotEntryCount = random.drawLogarithmic(16...400)
        keptEntryCount = random.draw(0...snapshotEntryCount - 1)
        // From a heavy load to one that lets much time pass.
        thinkMilliseconds = random.drawLogarithmic(20...8_000)
        // From a copy: what is drawn after the profile stays what it was before these were.
        var further = random
        tickMilliseconds = further.pick([50, 100, 100, 200]) ?? 50
        promptTurnsPerMille = further.pick([0, 500, 900, 1_000]) ?? 0
        compareSeconds = further.drawLogarithmic(3...30)
        weights[.flipByte] = further.chance(perMille: 500) ? 0 : further.draw(1...6)
        weights[.copyDisk] = further.chance(perMille: 800) ? 0 : 1
        weights[.olderDisk] = further.chance(perMille: 800) ? 0 : 1
        // A workflow of an SDK worker takes several times as many log entries as one that runs inside the nodes.
        workerThinkMilliseconds = max(600, 4 * thinkMilliseconds)
        workerTroubleMilliseconds = further.chance(perMille: 100) ? nil : further.drawLogarithmic(500...8_000)
        scenarios = ScenarioKind.ordinary
    }

    /// These weights come from a stream of their own, so that a seed without them keeps its faults.
    mutating func drawOperations(_ stream: SeededRandom) {
        var random = stream
        for kind in Fault.Kind.operations { weights[kind] = random.chance(perMille: 700) ? 0 : random.draw(2...6) }
    }
}

/// One fault, planned before the run begins, so that leaving some out does not change the others.
public struct Fault: Sendable, CustomStringConvertible {
    public enum Kind: String, Sendable, CaseIterable {
        /// The process dies and is started again.
        case kill
        /// The machine loses power: what was not synchronized is lost in part.
        case powerLoss
        /// A node leaves in order and is started again.
        case shutDown
        /// A process is stopped for a while and continues.
        case pause
        /// One node is cut off from all others.
        case isolate
        /// The nodes fall into two halves.
        case split
        /// Nothing passes from one node to another; the other way is open.
        case oneWay
        /// Two nodes do not see each other, and both see the others.
        case partial
        case slowLink
        /// A connection breaks.
        case reset
        case slowDisk
        case diskFull
        /// Operations of a disk fail, writes in part.
        case diskError
        case transferLeader
        case addNode
        case removeNode
        case clockJump
        /// All machines lose power.
        case allLosePower
        /// A byte that was durable becomes another one; if the node refuses to start, another machine takes its place.
        case flipByte
        /// A copy of a machine's disk starts on another machine, beside the original.
        case copyDisk
        /// A machine comes back with an older copy of its disk.
        case olderDisk
        /// For a while whoever begins to lead is cut off within a round trip.
        case depose
        /// Under churn only: a machine is lost for good, and another one takes its place.
        case replaceNode
        /// Under churn only: one node, or every node, is started again at another address.
        case moveNode
        /// An operator fetches a backup. The run ends with a restore of the newest one.
        case backUp
        /// All machines are lost but for one disk, from which an operator recovers the cluster.
        case loseMajority
        /// All disks fill up to their reserves, until an operator has deleted a workflow.
        case allDisksFull

        static let operations: [Kind] = [.backUp, .loseMajority, .allDisksFull]

        var changesMembers: Bool { [.addNode, .removeNode, .flipByte, .copyDisk, .olderDisk].contains(self) }

        /// What any seed may draw. Others would change the course of every seed that is written down somewhere.
        static let drawn = allCases.filter {
            ![.flipByte, .copyDisk, .olderDisk, .depose, .replaceNode, .moveNode].contains($0)
                && !operations.contains($0)
        }
    }

    public var kind: Kind
    /// After the beginning of the faults.
    public var at: Nanoseconds
    /// How long it lasts, where that means something.
    public var duration: Nanoseconds
    /// Chooses which node it affects, and how.
    public var choice: UInt64

    public var description: String {
        "\(at / 1_000_000) ms \(kind.rawValue) for \(duration / 1_000_000) ms, choice \(choice % 1_000)"
    }

    static func schedule(
        _ profile: FaultProfile, seconds: UInt64, _ random: inout SeededRandom
    ) -> [Fault] {
        let kinds = Kind.allCases.flatMap { [Kind](repeating: $0, count: profile.weights[$0] ?? 0) }
        guard !kinds.isEmpty else { return [] }
        var faults: [Fault] = []
        var at: Nanoseconds = 0
        while true {
            at += .milliseconds(random.draw(1...2 * profile.pauseMillisecondsMean))
            guard at < .seconds(seconds), let kind = random.pick(kinds) else { return faults }
            faults.append(
                Fault(
                    kind: kind, at: at, duration: .milliseconds(random.drawLogarithmic(profile.faultMilliseconds)),
                    choice: random.next()))
        }
    }
}
