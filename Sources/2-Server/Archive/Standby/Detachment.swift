import RaftoralBase
import RaftoralCluster
import RaftoralClusterClient
import RaftoralMessages

/// A promotion without the archive. There is no seal, so nothing stops the old cluster, and the standbys cannot catch up.
package struct Detachment {
    package let successor: MembershipState
    /// The standbys that have the newest state of their groups.
    package let members: [StandbyReport]

    /// - Parameter acceptsUnevenGroups: the groups may continue from different times, and a group without a standby is awaited.
    package init(of standbys: [StandbyReport], acceptsUnevenGroups: Bool, randomSeed: UInt64) throws(ArchiveError) {
        guard Set(standbys.map(\.record.clusterID)).count == 1,
            Set(standbys.map(\.record.address)).count == standbys.count
        else {
            throw .refused("The standbys follow different clusters, or one is named twice. Check --members")
        }
        let known = standbys.filter { $0.index > 0 && $0.record.lastLink != nil }
        var (members, groups, place) = ([StandbyReport](), [GroupID.firstWorkflows], 0)
        var last: ObjectHeader?
        // As in the archive, each group announces its branches.
        while place < groups.count {
            let team = known.filter { $0.record.group == groups[place] }
            place += 1
            guard let newest = team.max(by: { ($0.index, $0.milliseconds) < ($1.index, $1.milliseconds) }),
                let link = newest.record.lastLink
            else { continue }
            members += team.filter { $0.index == newest.index }.prefix(Succession.firstVoterCountMax)
            last = last ?? link
            last?.members.learn(from: link.members)
            groups += link.branches.filter {
                $0.sinceMilliseconds <= newest.milliseconds && !groups.contains($0.group)
                    && last?.members.record(of: $0.group)?.phase != .removed
            }.map(\.group)
        }
        guard var last else { throw .refused("No standby has followed group 1 with this release. Check --members") }
        let times = groups.map { group in members.filter { $0.record.group == group }.map(\.milliseconds).max() }
        guard acceptsUnevenGroups || Set(times).count == 1 else {
            let states = zip(groups, times).map {
                "group \($0) \($1.map { "is at " + ArchivePoint.text($0) } ?? "has no standby")"
            }
            throw .refused(
                "The groups have no common time: \(states.joined(separator: ", ")).\n  • To continue all the same: --cut newest. Nexus operations, children and signals between groups may then be lost or act twice."
            )
        }
        last.members = last.members.continuing(with: groups.ordered())
        var random = SeededRandom(seed: randomSeed)
        successor = try Promotion.successor(after: last, of: members, mayAwaitGroups: true, &random)
        self.members = members
    }
}

extension StandbyRecord {
    /// - Parameter index: of the standby's durable state.
    mutating func take(_ order: DetachStandbyRequest, at index: LogIndex) throws(ArchiveError) {
        guard let successor = try? MembershipState(decoding: order.successor),
            ObjectNames.isClusterID(successor.clusterID), member(of: successor) != nil, lastLink != nil
        else { throw .refused("the new cluster does not name this standby") }
        if order.commits || seal != nil && !isPromised {
            guard seal?.members.clusterID == successor.clusterID else {
                throw .refused("another promotion has taken this standby")
            }
            isPromised = false
            return
        }
        guard index == order.appliedIndex else {
            throw .refused("this standby is at entry \(index) by now: repeat the command")
        }
        var last = ObjectHeader(.entries)
        (last.last, last.members) = (index, successor)
        (seal, isPromised) = (last.next(.seal), true)
    }
}
