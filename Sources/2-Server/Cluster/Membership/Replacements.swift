import RaftoralBase
import RaftoralClusterViews
import RaftoralMessages
import RaftoralRaft

/// Two members at one address are a former member and its successor. `MembershipPlan` moves the vote between them, and a leader
/// ends the replacement here, in favor of the one that follows its log.
///
/// A node with an empty disk needs a new id. The entry that adds it makes it the *successor* of all members at its
/// address. An address is only a hint, so each step is safe even if the former member lives:
///
/// 1. When a learner has caught up and the former member has not, they exchange roles in one joint change. The group
///    promotes nobody else meanwhile. Of four voters with a dead one, the next lost disk would leave no majority. If
///    the successor has caught up but is a non-voter or votes already, the former member becomes a learner without an
///    exchange.
/// 2. The leader of group 0 removes the former member when it votes nowhere and does not follow the log.
/// 3. A former member that follows the log stays, if one of the two moves or the successor is silent.
///
/// A stream names its receiver, because one for the former member would displace the one for its successor.
final class Replacements {
    /// A member that still works keeps its place when the node that has joined at its address is silent for so long.
    private static let silentSuccessorMilliseconds: UInt64 = 30_000

    private let node: NodeContext
    private let groups: [RaftGroup]
    /// Group 0.
    private let group: LocalGroup
    private let peers: PeerTable
    /// Since when each former member works while its successor does not.
    private var outlivingSince: [NodeID: Nanoseconds] = [:]

    init(node: NodeContext, groups: [RaftGroup], membershipGroup: LocalGroup, peers: PeerTable) {
        (self.node, self.groups, group, self.peers) = (node, groups, membershipGroup, peers)
    }

    private var members: [MembershipRecord] { peers.membership.state.members }

    /// The voter whose place this node is about to take.
    var awaitedPredecessor: NodeID? {
        guard !node.configuration.isNonVoter else { return nil }
        return members.first {
            $0.successorNodeID == node.id && Self.awaits(node.id, voteOf: $0.nodeID, in: groups.map(\.configuration))
        }?.nodeID
    }

    /// A successor may have got another member's vote, and then needs none from its predecessor.
    static func awaits(_ successor: NodeID, voteOf former: NodeID, in groups: [ConfState]) -> Bool {
        // Until a joint change ends, the group also needs a majority of the outgoing voters.
        groups.contains { group in
            [group.voters, group.votersOutgoing].contains { $0.contains(former) && !$0.contains(successor) }
        }
    }

    func reconcile(now: Nanoseconds) {
        let earlier = outlivingSince
        outlivingSince = [:]
        for former in members where former.successorNodeID != .none {
            // A new leader has heard of nobody yet.
            guard let judge = judge(of: former), judge.isLeader,
                now >= judge.leadingSince + .milliseconds(node.limits.node.ownerFailureMilliseconds)
            else { continue }
            if !follows(former.nodeID, judge, now) {
                remove(former)
            } else if peers.membership.member(former.successorNodeID)?.address != former.address {
                keep(former)
            } else if !follows(former.successorNodeID, judge, now) {
                let since = earlier[former.nodeID] ?? now
                outlivingSince[former.nodeID] = since
                if now >= since + .milliseconds(Self.silentSuccessorMilliseconds) { keep(former) }
            }
        }
    }

    /// The group whose leader decides. It has to know both configurations in which the former member can vote.
    private func judge(of former: MembershipRecord) -> RaftGroup? {
        if peers.membership.isUndivided || former.isSpare { return group.raft }
        return peers.membership.isExpelled(node.id) ? nil : groups[former.group]
    }

    private func votes(_ member: NodeID) -> Bool { groups.contains { $0.configuration.isVoter(member) } }

    /// A node whose address leads elsewhere can still send, but it acknowledges nothing.
    private func follows(_ member: NodeID, _ judge: RaftGroup, _ now: Nanoseconds) -> Bool {
        member == node.id || peers.isAlive(member, now) && judge.progress(of: member)?.state == .replicate
    }

    private var mayPropose: Bool { group.proposalCount == 0 && group.takesCommands }

    private func remove(_ former: MembershipRecord) {
        let successor = members.first {
            $0.protocolLevel > 0 && $0.successorNodeID == .none
                && ($0.nodeID == former.successorNodeID || $0.address == former.address)
        }
        guard let successor, !votes(former.nodeID), mayPropose else { return }
        node.log(
            .notice, "removing a member that was replaced", ["node": "\(former.nodeID)", "by": "\(successor.nodeID)"])
        group.propose(.remove(MembershipCommand.Remove(nodeID: former.nodeID))) { _ in }
    }

    private func keep(_ former: MembershipRecord) {
        guard mayPropose else { return }
        node.log(.notice, "keeping a member at whose address another node has joined", ["node": "\(former.nodeID)"])
        let change = MembershipCommand.SetAddress(
            nodeID: former.nodeID, address: former.address, isNonVoter: former.isNonVoter,
            successorNodeID: former.successorNodeID, zone: former.givenZone)
        group.propose(.setAddress(change)) { _ in }
    }
}
