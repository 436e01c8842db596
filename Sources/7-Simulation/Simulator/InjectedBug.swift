import RaftoralAuditor
import RaftoralBase
import RaftoralCluster
import RaftoralNode
import RaftoralRaft

/// A known mistake, and the kind of weather in which it shows. The hunter is hunted with these: each has to be caught
/// within a bounded number of seeds.
package struct InjectedBug: Sendable {
    package var name: String
    /// Where the hunt begins by default: a little before a seed that is known to catch it, to be quick.
    package var firstSeed: UInt64
    package var seedCount: UInt64
    package var faultSeconds: UInt64
    /// The rule that has to catch the bug; nil if any rule may.
    package var rule: String?
    /// A known fault may break the same rule, so the seed has to keep that rule without the bug.
    package var needsControl = false
    private var weights: [Fault.Kind: Int]
    private var inject: @Sendable (inout SimulationOptions) -> Void

    package func options(seed: UInt64) -> SimulationOptions {
        var options = SimulationOptions(seed: seed)
        options.faultSeconds = faultSeconds
        var random = SeededRandom(seed: seed ^ 0xB06)
        var profile = FaultProfile(drawnFrom: &random)
        profile.weights = weights
        profile.tickMilliseconds = 50
        profile.promptTurnsPerMille = 0
        profile.pauseMillisecondsMean = random.drawLogarithmic(300...3_000)
        profile.thinkMilliseconds = random.drawLogarithmic(20...200)
        profile.snapshotEntryCount = random.drawLogarithmic(16...100)
        profile.keptEntryCount = random.draw(0...profile.snapshotEntryCount / 4)
        profile.workerThinkMilliseconds = nil
        profile.workerTroubleMilliseconds = nil
        profile.scenarios = []
        options.profile = profile
        inject(&options)
        return options
    }

    /// Adds only the mistake, without the work and the faults that lead to it.
    package func add(to options: inout SimulationOptions) {
        let own = self.options(seed: options.seed)
        options.bugs.formUnion(own.bugs)
        if own.leasesMissSuspends { options.leasesMissSuspends = true }
        options.storeDistortion = own.storeDistortion ?? options.storeDistortion
        guard let distort = own.distortion else { return }
        options.distortion = { [earlier = options.distortion] in distort(earlier?($0) ?? $0) }
    }

    static func bug(
        _ name: String, from: UInt64 = 1, seeds: UInt64 = 60, seconds: UInt64 = 40, _ weights: [Fault.Kind: Int],
        _ inject: @escaping @Sendable (inout SimulationOptions) -> Void
    ) -> InjectedBug {
        InjectedBug(
            name: name, firstSeed: from, seedCount: seeds, faultSeconds: seconds, weights: weights, inject: inject)
    }

    /// Shows where nothing else goes wrong.
    private static func workerBug(_ name: String, _ mistake: InjectedBugs.Kind) -> InjectedBug {
        self.bug(name, seconds: 15, [:]) {
            $0.bugs = [mistake]
            $0.clientCount = 0
            $0.profile?.workerThinkMilliseconds = 500
        }
    }

    /// Shows in one kind of scenario, in a calm cluster.
    private static func scenarioBug(_ name: String, _ mistake: InjectedBugs.Kind, _ kind: ScenarioKind) -> InjectedBug {
        self.bug(name, seeds: 10, seconds: 6, [:]) {
            $0.bugs = [mistake]
            $0.playCalmly(kind)
        }
    }

    private static func raceBug(_ name: String, _ mistake: InjectedBugs.Kind, _ kind: Race.Kind, _ rule: Rule)
        -> InjectedBug
    {
        let steps = (1...4).map { "\($0) \(100 * $0) race \(kind)" }
        var bug = bug(name, seeds: 30, [:]) {
            ($0.profile, $0.bugs) = (.calm, [mistake])
            $0.plan = try? Plan("nodes 3 shards 1 archive false\n" + steps.joined(separator: "\n"))
        }
        (bug.rule, bug.needsControl) = (rule.description, true)
        return bug
    }

    /// Shows in a plan of one step.
    static func exerciseBug(
        _ name: String, _ kind: ExerciseKind, _ inject: @escaping @Sendable (inout SimulationOptions) -> Void
    ) -> InjectedBug {
        var bug = bug(name, seeds: 30, [:]) {
            $0.profile = .calm
            $0.plan = try? Plan("nodes 1 shards 1 archive false\n1 0 exercise \(kind)")
            inject(&$0)
        }
        bug.rule = kind.rule.description
        return bug
    }

    private static let partitions: [Fault.Kind: Int] = [
        .isolate: 4, .split: 3, .oneWay: 2, .partial: 3, .transferLeader: 3, .pause: 2,
    ]
    private static let crashes: [Fault.Kind: Int] = [
        .kill: 3, .powerLoss: 3, .allLosePower: 1, .isolate: 2, .transferLeader: 2, .slowLink: 1,
    ]
    private static let elections: [Fault.Kind: Int] = [
        .kill: 6, .allLosePower: 4, .transferLeader: 4, .slowLink: 2,
    ]
    private static let changes: [Fault.Kind: Int] = [
        .addNode: 4, .removeNode: 4, .kill: 2, .isolate: 2, .transferLeader: 2, .powerLoss: 1,
    ]

    package static let all: [InjectedBug] = [
        ofNodes, ofCommands, ofOperations, ofFailovers, ofFounding, ofGroups, ofGroupFailovers, ofShards, ofPlans,
        ofObjects, ofEnds, ofOwners,
    ].flatMap { $0 }

    private static let ofEnds: [InjectedBug] = [
        exerciseBug("a timeout skips the compensations of a function", .timeouts) { $0.bugs = [.endsAtTimeouts] },
        exerciseBug("a cancellation ends a blocked function after its step", .cancellations) {
            $0.bugs = [.endsBegunRuns]
        },
        exerciseBug("signals overfill the history of a function", .fullHistories) { $0.bugs = [.overfillsHistories] },
        exerciseBug("a child ignores its delay", .delays) { $0.bugs = [.ignoresDelaysOfChildren] },
    ]

    private static let ofNodes: [InjectedBug] = [
        // The core.
        bug("core commits entries of older terms by count", elections) { $0.bugs = [.commitsOlderTermByCount] },
        bug("core keeps progress on leadership", from: 3, seeds: 100, [.depose: 8, .isolate: 1, .partial: 1]) {
            $0.bugs = [.keepsProgressOnLeadership]
            $0.nodeCount = 5
        },
        bug("core forgets its vote on restart", from: 45, seeds: 200, elections) {
            $0.bugs = [.forgetsVoteOnRestart]
        },
        bug("core answers reads without a quorum", from: 8, partitions) { $0.bugs = [.readsWithoutQuorum] },
        bug("core votes for stale logs", partitions) { $0.bugs = [.votesForStaleLogs] },
        bug("core takes appends of deposed leaders", from: 11, partitions) { $0.bugs = [.ignoresTermOnAppend] },
        bug("core acknowledges before the write", crashes) { $0.bugs = [.acknowledgesBeforeDurable] },
        bug("core restores snapshots without their configuration", changes) {
            $0.bugs = [.snapshotSkipsConfiguration]
        },
        // The node and the machines on it.
        bug("node answers reads without a barrier", partitions) { $0.bugs = [.readsWithoutBarrier] },
        bug("node forgets its hard state", from: 24, crashes) { $0.bugs = [.forgetsHardState] },
        bug("node ids are used again", changes) { $0.bugs = [.reusesNodeIDs] },
        bug("apply reads the clock", [.kill: 1]) { $0.bugs = [.readsClockInApply] },
        bug("node responds before the write", crashes) { $0.bugs = [.respondsBeforeWritten] },
        bug("node takes snapshots without restoring them", [.isolate: 5, .kill: 1]) {
            $0.bugs = [.skipsRestoringSnapshots]
        },
        bug("earlier owners of a run may record", from: 4, [.pause: 5, .isolate: 3, .kill: 1]) {
            $0.bugs = [.ignoresEpochs]
        },
        bug("repeated proposals are applied twice", partitions) { $0.bugs = [.appliesRepetitions] },
        bug("request ids are forgotten too early", from: 24, [.kill: 5, .slowLink: 4, .pause: 3]) {
            $0.bugs = [.forgetsRequests]
        },
        bug("a group's time is the time of day", [.clockJump: 8, .kill: 1]) { $0.bugs = [.followsWallClock] },
        bug("members admit any instance of a node", [.copyDisk: 2, .kill: 1]) { $0.bugs = [.admitsAnyInstance] },
        bug("members admit logs that end too early", [.olderDisk: 2, .kill: 1]) { $0.bugs = [.admitsShortLogs] },
        // The workflows of SDK workers.
        workerBug("events are appended during a workflow task", .appendsDuringTasks),
        workerBug("a worker ends a run without its last events", .closesOverUnseenEvents),
        workerBug("signals that are sent again count again", .forgetsSignals),
        bug("tasks stay with dead polls", seconds: 15, [:]) {
            $0.bugs = [.keepsTasksOfDeadPolls]
            $0.beCalmWithDyingPolls()
        },
        raceBug("signals keep a run from ending", .neverProtectsTasks, .signals, .runsEndUnderSignals),
        raceBug("a run forgets the signals of the run before it", .forgetsSignalsOfEarlierRuns, .signals, .actsOnce),
        raceBug("an update breaks one task after the other", .keepsBreakingUpdates, .updates, .updatesFailAlone),
        exerciseBug("a repeated start begins another activity", .standalone) { $0.bugs = [.forgetsActivityStarts] },
        scenarioBug("attempts of an operation differ in their request ids", .changesRequestIDs, .nexus),
        scenarioBug("callbacks are lost at continue-as-new", .forgetsCallbacks, .nexus),
        raceBug("queries wait until a run is idle", .queriesWaitForIdleness, .queries, .nothingIsLate),
        exerciseBug("a failed export counts as done", .coldStorage) { $0.bugs = [.ignoresFailedExports] },
        raceBug("polls of ended tasks are forgotten", .forgetsPolls, .polls, .pollsAreAnswered),
        raceBug("sticky timeouts are ignored", .ignoresStickyTimeouts, .stickyQueue, .nothingIsLate),
        exerciseBug("pinned runs follow the current version", .routing) { $0.bugs = [.forgetsPins] },
        exerciseBug("a quota refuses a repeated start", .quotas) { $0.bugs = [.checksQuotaFirst] },
        exerciseBug("deleted runs count for a quota", .quotas) { $0.bugs = [.keepsDeletedBytes] },
        exerciseBug("dead tasks stay in their queues", .pace) { $0.bugs = [.keepsDeadTasks] },
        exerciseBug("continue-as-new frees chosen ids", .messageIDs) { $0.bugs = [.forgetsChosenIDs] },
        exerciseBug("another signal under a used id succeeds", .messageIDs) { $0.bugs = [.takesOtherRequests] },
        exerciseBug("another start under a used id succeeds", .startIDs) { $0.bugs = [.takesOtherRequests] },
        exerciseBug("the id of an ended function runs again", .startIDs) { $0.bugs = [.rerunsIDs] },
        // The disk.
        bug("the disk lies about what is durable", [.powerLoss: 2, .allLosePower: 3]) { $0.bugs = [.lyingDisk] },
    ]
}

extension SimulationOptions {
    /// Scenarios of one kind follow each other, and nothing else happens.
    mutating func playCalmly(_ kind: ScenarioKind) {
        playOnly([kind])
        if plan == nil { recoverySeconds = 12 }
        profile = .calm
    }

    /// Polls die while their tasks are being written to the log, and nothing else goes wrong: no task is lost on the way to a
    /// worker, and none has to time out. Whoever waits for a timeout waits for longer than the recovery takes.
    mutating func beCalmWithDyingPolls() {
        clientCount = 0
        recoverySeconds = 40
        var calm = FaultProfile.calm
        calm.latency = 50_000...100_000
        calm.workLatency = 5_000_000...10_000_000
        calm.workerThinkMilliseconds = 200
        calm.hasDyingPolls = true
        profile = calm
    }
}
