import RaftoralBase

// Bugs of splits and of calls between groups. Each has to be caught by the rule that it names.
extension InjectedBug {
    static let ofGroups: [InjectedBug] = [
        splitBug("an abort drops the namespace", .dropsWithoutCommit, .timeout, GroupChecker.outcomeRule),
        splitBug("a node founds from a late image", .foundsFromLateState, .lateFounder, GroupChecker.foundingRule),
        splitBug("an entry of an earlier plan takes effect", .ignoresPlanIDs, .timeout, GroupChecker.planRule),
        splitBug("an abort is handled only once", .endsOnlyOwnAborts, .lostLeader, SimulatedGroups.endRule),
        splitBug("a split commits with one copy", .commitsWithOneCopy, .timeout, GroupChecker.copiesRule),
        splitBug("a new group serves before the commit", .servesBeforeCommit, .move, GroupChecker.outcomeRule),
        splitBug("frozen runs change", .actsWhileFrozen, .timeout, GroupChecker.freezeRule),
        splitBug("a read finds a moved run", .readsMovedRuns, .staleReplica, Ledger.readRule),
        splitBug("a split has no timeout", .neverAbortsSplits, .timeout, SimulatedGroups.endRule),
        nexusBug("a request does not raise the time", .skipsTimeOfRequests, [:], GroupChecker.cutRule),
        nexusBug("an answer does not raise the time", .skipsTimeOfAnswers, [:], GroupChecker.cutRule),
        nexusBug(
            "a completion without an answer counts as delivered", .dropsUnansweredCompletions, [.kill: 1, .isolate: 1],
            ExerciseKind.nexus.rule.description),
    ]

    private static func splitBug(_ name: String, _ mistake: InjectedBugs.Kind, _ story: GroupStory, _ rule: String)
        -> InjectedBug
    {
        var bug = bug("groups: \(name)", seeds: 60, [:]) {
            $0.play(story)
            $0.bugs = [mistake]
        }
        bug.rule = rule
        return bug
    }

    /// Operations cross groups of one node each, whose clocks drift apart.
    private static func nexusBug(
        _ name: String, _ mistake: InjectedBugs.Kind, _ weights: [Fault.Kind: Int], _ rule: String
    )
        -> InjectedBug
    {
        var bug = bug("groups: \(name)", seeds: 30, seconds: 20, weights) {
            var groups = GroupProfile()
            (groups.nodeCount, groups.groupCountMax, groups.addPerMille) = (1, 3, 1_000)
            (groups.pauseMilliseconds, groups.ledgerPauseMilliseconds) = (200, nil)
            $0.playCalmly(.nexus)
            ($0.groupProfile, $0.weights, $0.bugs, $0.nodeCount, $0.recoverySeconds) = (
                groups, weights, [mistake], 1, 90
            )
            $0.profile?.driftPartsPerMillionMax = 30_000
            // A call to another group is given up only after 10 s.
            $0.profile?.faultMilliseconds = 12_000...15_000
            $0.profile?.pauseMillisecondsMean = 4_000
        }
        bug.rule = rule
        return bug
    }
}
