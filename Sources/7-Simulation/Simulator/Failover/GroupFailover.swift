import RaftoralArchive
import RaftoralBase
@_spi(Simulation) import RaftoralCluster
import RaftoralClusterViews
import RaftoralMessages

/// What a `Failover` does besides when the old cluster has several groups.
final class GroupFailover {
    static let cutRule = "a promotion continues all groups from one time"

    private unowned let failover: Failover
    private let groups: SimulatedGroups

    init?(_ failover: Failover) {
        guard let groups = failover.old.groups else { return nil }
        (self.failover, self.groups) = (failover, groups)
    }

    /// The groups of the old cluster whose chains have a seal.
    var sealedGroups: [GroupID] { groups.membership.workflowGroups.filter { failover.chain(of: $0).seal != nil } }

    /// The operator starts standbys for each group as soon as it is planned.
    func addStandbys() {
        let new = failover.new
        guard failover.successor == nil else { return }
        for record in groups.membership.groups where !new.members.contains(where: { $0.joinedGroup == record.groupID })
        {
            for _ in failover.setup.teams.joined() { new.addMember(to: record.groupID).start() }
        }
    }

    /// Splits the default namespace off twice, and adds an empty group.
    func grow() {
        for step in 0..<3 {
            groups.addSpares(groups.profile.nodeCount)
            if step == 1 { groups.add() } else { groups.split([defaultNamespace]) }
            groups.settle()
            failover.wait(for: "all leases", rule: Failover.leaseRule) { failover.haveAllLeases }
        }
        failover.awaitArchive()
    }

    /// The source loses the bucket before it has archived its split. The new group still reaches the bucket.
    func splitUnseen() {
        let (bucket, hosts) = (failover.archive.bucket, failover.old.members.map(\.host))
        groups.addSpares(groups.profile.nodeCount)
        groups.onStep = { step, _ in if step == .frozen { bucket.isReachable = { !hosts.contains($0) } } }
        groups.split([defaultNamespace])
        groups.settle()
        failover.old.pass(.seconds(1))
    }

    /// Returns the indexes of the stop entries.
    func stopAll(_ clusterID: String) -> [GroupID: LogIndex] {
        failover.endFaults()
        // By then the operator's last request for a group has had its effect.
        failover.old.pass(.seconds(6))
        failover.wait(for: "the groups to settle", rule: SimulatedGroups.endRule) { groups.isSettled }
        var indexes: [GroupID: LogIndex] = [:]
        for group in groups.membership.workflowGroups {
            indexes[group] = failover.ask(failover.old, StopClusterRequest(clusterID: clusterID, groupID: group))?.index
        }
        return indexes
    }

    /// Compares the cut with the entries that the old groups have applied.
    func check(_ cut: Cut) {
        let checker = failover.old.checker
        for position in cut.positions where !failover.setup.isPlanned {
            for entry in checker.entries(of: position.group) where entry.kind == .normal {
                guard let time = ProposalEnvelope.milliseconds(of: entry.data),
                    (time <= cut.header.lastMilliseconds) != (entry.index <= position.point.index)
                else { continue }
                checker.fail(
                    Self.cutRule, "group \(position.group) at \(position.point): entry \(entry.index) has \(time)")
            }
        }
    }
}
