import RaftoralBase

// One bug for each rule of Tests/Models/fence.pml, under the name of its switch, and one for several groups.
// Each has to be caught by the rule that it names.
extension InjectedBug {
    static let ofFailovers: [InjectedBug] = [
        failoverBug("NO_GAP_OBJECT: a leader skips names", .gap, ChainChecker.chainRule, .skipsNames),
        failoverBug("NO_IMAGE_FIRST: a gap precedes its image", .gap, ChainChecker.imageRule, .writesGapFirst),
        failoverBug(
            "NO_IMAGE_IN_CHAIN: any image counts", .strayImage, Failover.promotionRule, .trustsAnyImage),
        failoverBug("NO_FLOOR: a pruned name counts", .lateWrite, ChainChecker.acceptanceRule, .ignoresFloor),
        failoverBug(
            "NO_SEAL_MEMBERS: each standby makes a cluster", .rivals, Failover.successorRule,
            .sealsWithoutMembers),
        failoverBug("NO_ACK_CHECK: answers need no lease", .frozen, FenceChecker.fenceRule, .answersWithoutLease),
        // A stored attempt needs an entry, and so the lease. Only a run of an earlier level repeats its step without one.
        failoverBug(
            "NO_STEP_CHECK: steps need no lease", .cutOff, FenceChecker.fenceRule, .attemptsWithoutLease,
            level: Version.contractLevel),
        failoverBug(
            "NO_OWN_CLOCK: old news gives a lease", .frozen, FenceChecker.fenceRule, .leasesByArchivedIndex),
        failoverBug(
            "NO_RENEW_ALWAYS: a renewal needs a lease", .outage, Failover.leaseRule, .renewsOnlyWithLease),
        failoverBug("NO_RENEW_EARLY: renewals come late", .outage, Failover.leaseRule, .renewsLate),
        failoverBug(
            "NO_ARCHIVED_BOUND: a standby does not wait", .cutOff, FenceChecker.fenceRule,
            .ignoresArchivedBound),
        failoverBug("NO_STOP_ENTRY: a switch stops one node", .planned, FenceChecker.lossRule, .stopsOnlyOneNode),
    ]

    static let ofGroupFailovers: [InjectedBug] = [
        failoverBug(
            "groups: a chain begins before it is announced", .unseenSplit, FenceChecker.fenceRule,
            .beginsUnannounced)
    ]

    private static func failoverBug(
        _ name: String, _ story: FailoverStory, _ rule: String, _ kind: InjectedBugs.Kind,
        level: UInt32 = Version.protocolLevel
    ) -> InjectedBug {
        var bug = bug(name, seeds: 6, [:]) {
            $0.onlyFailover = story
            $0.bugs = [kind]
            $0.protocolLevel = level
        }
        bug.rule = rule
        return bug
    }
}
