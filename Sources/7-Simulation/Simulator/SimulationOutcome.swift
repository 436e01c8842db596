import RaftoralBase

/// What came of one run.
public struct SimulationOutcome: Sendable {
    public var seed: UInt64
    public var violation: Violation?
    public var traceHash: UInt64
    public var stepCount: UInt64
    /// How much virtual time has passed.
    public var virtualTime: Nanoseconds
    public var statistics: SimulationStatistics
    public var schedule: [Fault]
    /// The last events of each node.
    public var tails: [(host: String, lines: [String])]
    /// Nil unless the run had a plan.
    package var examined: ExaminationReport?

    public var isPassed: Bool { violation == nil }
}

public struct SimulationStatistics: Sendable {
    public var workflowsStarted = 0
    public var workflowsEnded = 0
    public var variableOperations = 0
    public var unknownOutcomes = 0
    /// Workflows that SDK workers advance.
    public var executionsStarted = 0
    public var executionsEnded = 0
    public var signals = 0
    public var workerLives = 0
    /// How often an operator has answered a single attempt that a disaster has left in doubt.
    var attemptsInDoubt = 0
    public var scenarios = 0
    /// Those of them to which the rules with a time applied throughout.
    public var calmScenarios = 0
    /// With `recordsCommands`: the kinds of commands that a node has accepted, such as `ExecutionCommand.reset`.
    var acceptedCommands: Set<String> = []
    /// The calls of clients and workers that have had a final answer.
    package var calls = 0
    public var entries = 0
    public var leaders = 0
    public var installedSnapshots = 0
    public var faults = 0
    public var lives = 0
    public var flippedBytes = 0
    /// Whose data was damaged, and that others took the place of.
    public var replacedMachines = 0
    /// Whose data was damaged, and that have fetched it again as other members.
    public var repairedMachines = 0
    /// Starts from copies of disks that were refused.
    public var refusedCopies = 0
    public var backups = 0
    public var restores = 0
    /// New clusters that `cluster recover` has made.
    public var recoveries = 0
    /// How often all nodes have changed their addresses at once.
    var movesOfAll = 0
    /// How often all disks were full at once.
    public var fullDisks = 0
    /// The links of all chains, and those of them that are gaps, or below the floor.
    var archivedObjects = 0
    var gaps = 0
    var prunedObjects = 0
    /// Extracts that were compared with the cluster's state.
    var extracts = 0
    var addedGroups = 0
    var splits = 0
    /// Those of them that have halved a range.
    var halvings = 0
    var families = 0
    /// Starts of children and signals that have gone to another group.
    var crossings = 0
    var abortedSplits = 0
    /// Those of them that had frozen their namespaces.
    var thawedSplits = 0
    /// Empty without remote owners.
    package var ownerCounts: [OwnerEvent: Int] = [:]
    /// Describes the failover, if the seed has one.
    var failover: String?
    /// When the first standby was promoted, unless that was quick.
    var slowlyPromotedAt: Nanoseconds?
    /// Histories of variables that would have taken too long to judge.
    public var undecidedHistories = 0
}
