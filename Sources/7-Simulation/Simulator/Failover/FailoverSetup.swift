import RaftoralBase
import RaftoralCluster
import RaftoralRaft

/// The machines, flags and workloads of a failover.
struct FailoverSetup {
    static let boundMilliseconds = ArchiveConfiguration.archiveLagMillisecondsMin

    private static let machineFaults: [Fault.Kind] = [
        .kill, .powerLoss, .allLosePower, .pause, .slowDisk, .diskFull, .diskError, .clockJump,
    ]
    private static let clusterFaults: [Fault.Kind] = [
        .shutDown, .isolate, .split, .oneWay, .partial, .slowLink, .reset, .transferLeader, .addNode, .removeNode,
    ]

    private(set) var options: SimulationOptions
    private(set) var standbyWeights: [Fault.Kind: Int] = [:]
    /// The standbys that each operator promotes, by their places among those of a group. The operators act at the same time.
    private(set) var teams = [[0]]
    private(set) var isPlanned = false
    private var profile = FaultProfile.calm
    private var archive = ArchiveProfile()

    /// - Parameter base: gives the seed, the injected bugs, the load of the workers, and what is traced or left out.
    init(_ story: FailoverStory, _ base: SimulationOptions) {
        options = SimulationOptions(seed: base.seed)
        options.bugs = base.bugs
        (options.traceSink, options.leftOut, options.recordsCommands) = (
            base.traceSink, base.leftOut, base.recordsCommands
        )
        (options.usesArchive, options.clientCount, options.recoverySeconds) = (true, 0, 30)
        (profile.snapshotEntryCount, profile.keptEntryCount, profile.thinkMilliseconds) = (16, 2, 2_000)
        switch story {
        case .random: draw()
        case .cutOff, .frozen, .outage: archive.boundsMilliseconds = [Self.boundMilliseconds]
        case .liftedBound: (archive.boundsMilliseconds, options.nodeCount) = ([Self.boundMilliseconds], 4)
        case .gap: (archive.retainsLog, options.nodeCount) = (false, 1)
        case .lateWrite: archive.configuration.keepMilliseconds = 1_000
        case .strayImage: (archive.configuration.pace.imageMilliseconds, options.nodeCount) = (0, 1)
        case .rivals: (teams, options.nodeCount) = ([[0, 1, 2], [3]], 1)
        case .planned: (isPlanned, teams) = (true, [[0, 1, 2]])
        case .randomGroups:
            draw()
            var random = SimulatedWorld(seed: options.seed).random("groups")
            options.groupProfile = GroupProfile(drawnFrom: &random)
            if base.usesShards { options.groupProfile?.drawShards(&random) }
            options.groupProfile?.firstShardCount = 1
            teams = teams.indices.map { [$0] }
            profile.driftPartsPerMillionMax = min(profile.driftPartsPerMillionMax, GroupProfile.driftPartsPerMillionMax)
        case .plannedGroups, .cutOffGroups, .unseenSplit:
            (options.groupProfile, archive.boundsMilliseconds) = (GroupProfile(), [Self.boundMilliseconds])
            options.groupProfile?.nodeCount = 1
            options.nodeCount = 1
            (isPlanned, teams) = story == .plannedGroups ? (true, [[0, 1]]) : (false, [[0], [1]])
        }
        // The ledgers and the families expect all that was acknowledged.
        if !isPlanned {
            options.groupProfile?.ledgerPauseMilliseconds = nil
            options.groupProfile?.familyPauseMilliseconds = nil
        }
        if isPlanned {
            options.clientCount = 1
            profile.workerThinkMilliseconds = base.workerThinkMilliseconds ?? 3_000
        }
        (options.profile, options.archiveProfile) = (profile, archive)
    }

    private mutating func draw() {
        var random = SimulatedWorld(seed: options.seed).random("failover")
        (options.faultSeconds, options.recoverySeconds) = (25, 120)
        isPlanned = random.chance(perMille: 350)
        teams = random.pick([[[0]], [[0]], [[0, 1, 2]], [[0], [1]], [[0, 1, 2], [3]]]) ?? teams
        func drawWeight() -> Int { random.chance(perMille: 500) ? 0 : random.draw(1...10) }
        for kind in Self.machineFaults + Self.clusterFaults { profile.weights[kind] = drawWeight() }
        for kind in Self.machineFaults { standbyWeights[kind] = drawWeight() }
        profile.pauseMillisecondsMean = random.drawLogarithmic(800...6_000)
        profile.promptTurnsPerMille = random.pick([0, 1_000]) ?? 0
        profile.snapshotEntryCount = random.drawLogarithmic(16...200)
        // A standby waits a tenth longer than the bound, which covers two clocks that are each off by this much.
        profile.driftPartsPerMillionMax = random.pick([0, 45_000]) ?? 0
        archive = ArchiveProfile(drawnFrom: &random)
        // Standbys fall below the floor, and seals race with pruning.
        if random.chance(perMille: 400) { archive.configuration.keepMilliseconds = random.draw(500...2_000) }
        // A standby's probe needs about 30 requests in a row to succeed.
        archive.mishaps.failedPerMille /= 4
        archive.mishaps.unansweredPerMille /= 4
        let (short, long) = (Self.boundMilliseconds, Self.boundMilliseconds + 3_000)
        let choices: [[UInt64?]] = [
            [short], [short], [short, long], [short, long], [short, short, long, nil], [nil],
        ]
        archive.boundsMilliseconds = random.pick(choices) ?? [nil]
    }
}
