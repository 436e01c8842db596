import RaftoralBase

/// How the cluster of one seed grows beyond one workflow group. With the defaults, only a story or a test adds groups.
struct GroupProfile: Sendable {
    /// The size of each new group.
    var nodeCount = 3
    /// The operator stops when the cluster has this many workflow groups.
    var groupCountMax = 1
    /// The mean time between two requests of the operator.
    var pauseMilliseconds: UInt64 = 3_000
    /// The share of these requests that add an empty group. The others ask for splits.
    var addPerMille = 0
    /// The shares of a split's steps that are followed by an abort, by a fault, and by a late copy of an earlier entry.
    var abortPerMille = 0
    var faultPerMille = 0
    var echoPerMille = 0
    /// The mean time between two calls to each ledger; nil if there are none.
    var ledgerPauseMilliseconds: UInt64? = 400
    /// The shards of `default` before the workloads begin.
    var firstShardCount = 1
    /// The share of the splits that halve a range, and of the scenarios' namespaces that are created spread.
    var spreadPerMille = 0
    /// The share of the messages between shards whose answers meet a fault.
    var lostAnswerPerMille = 0
    /// The mean time between two `Families`; nil if there are none.
    var familyPauseMilliseconds: UInt64?
    /// The concurrency limit of their runs; nil if neither these nor their activities have one.
    var familyLimit: Int?

    // Calls between groups wait for as long as the groups' times differ, so a seed must keep these within seconds.
    static let driftPartsPerMillionMax = 5_000
    static let clockJumpMillisecondsMax: UInt64 = 1_000

    init() {}

    init(drawnFrom random: inout SeededRandom) {
        nodeCount = random.chance(perMille: 300) ? 1 : 3
        groupCountMax = nodeCount == 1 ? random.draw(3...5) : random.draw(2...3)
        pauseMilliseconds = random.drawLogarithmic(700...4_000)
        addPerMille = random.pick([0, 100, 250]) ?? 0
        abortPerMille = random.pick([0, 200, 500]) ?? 0
        faultPerMille = random.pick([100, 250, 500]) ?? 0
        echoPerMille = random.pick([0, 300]) ?? 0
    }

    /// Groups of one node are more frequent here, because they give more shards for the same time.
    mutating func drawShards(_ random: inout SeededRandom) {
        nodeCount = random.chance(perMille: 600) ? 1 : 3
        firstShardCount = random.pick(nodeCount == 1 ? [1, 2, 2, 3] : [1, 2, 2]) ?? 1
        groupCountMax = nodeCount == 1 ? firstShardCount + 2 : 3
        spreadPerMille = 750
        lostAnswerPerMille = random.pick([0, 30, 100]) ?? 0
        familyPauseMilliseconds = random.drawLogarithmic(300...3_000)
        familyLimit = random.chance(perMille: 500) ? random.draw(1...2) : nil
        ledgerPauseMilliseconds = 800
    }
}

extension FaultProfile {
    /// Scenarios follow each other closely, so that a split meets one. The lighter load pays for them and for the further nodes.
    mutating func adaptToGroups(withShards: Bool) {
        driftPartsPerMillionMax = min(driftPartsPerMillionMax, GroupProfile.driftPartsPerMillionMax)
        // A split begins only while all its nodes are well. Further faults aim at its steps.
        pauseMillisecondsMean = max(pauseMillisecondsMean, 1_000)
        thinkMilliseconds = max(thinkMilliseconds, 500)
        workerThinkMilliseconds = 4 * thinkMilliseconds
        scenarios +=
            withShards ? ScenarioKind.acrossShards : [ScenarioKind](repeating: .nexus, count: scenarios.count / 5)
        scenarioPauseMilliseconds = 1_000
    }
}
