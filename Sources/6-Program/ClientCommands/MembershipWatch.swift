import RaftoralBase
import RaftoralClusterClient
import RaftoralMessages

/// A group as one node sees it.
struct GroupView {
    var status: GroupStatus
    /// The node leads the group: only then it knows who is silent and who is behind.
    var isLeaders: Bool
    /// Where the leader is said to be.
    var leaderAddress: String

    var limits: String {
        "node \(status.leaderNodeID), which leads group \(status.groupID), cannot be reached from here at \(leaderAddress): "
            + "it is not known which nodes are silent or behind. Add an address of this node to --address."
    }
}

/// Looks at the groups through the eyes of their leaders: what others know of a configuration may be old.
struct MembershipWatch {
    let client: ClusterClient
    let members: [ClusterMember]

    /// The time between two requests of a command that waits for a change of the membership.
    private static let pause = Nanoseconds.milliseconds(250)

    init(_ client: ClusterClient, _ asked: ClusterStatusResponse) {
        self.client = client
        members = asked.members
    }

    /// No node has all groups, but each asks their leaders.
    var isDivided: Bool { members.contains { $0.group != .firstWorkflows } }

    func member(_ node: NodeID) -> ClusterMember? { members.first { $0.nodeID == node } }

    /// By group; without those that have no leader now. Of two that both say so, the one of the later term.
    ///
    /// The nodes' names for each other may mean nothing to this machine: the addresses that the command was given count as
    /// well, and a leader that cannot be reached is asked through another node. If that fails too, what the others say of it
    /// counts. `visit` sees the answer of each node.
    func views(_ visit: (ClusterStatusResponse) -> Void = { _ in }) async -> [GroupID: GroupView] {
        var views: [GroupID: GroupView] = [:]
        var others: [(address: HostPort, status: ClusterStatusResponse)] = []
        var seen: Set<HostPort> = []
        let given = client.options.address.addresses
        let known = members.compactMap { HostPort($0.address) }
        for address in isDivided ? given + known : known + given where seen.insert(address).inserted {
            guard
                let status = try? await client.call(
                    ClusterStatusRequest(allGroups: isDivided), at: address, timeout: min(5, client.options.timeout))
            else { continue }
            others.append((address, status))
            visit(status)
            for group in status.groups where group.role == .leader {
                if let known = views[group.groupID], known.status.term > group.term { continue }
                views[group.groupID] = GroupView(status: group, isLeaders: true, leaderAddress: status.address)
            }
            // The rest may be dead, and would only take time.
            let isComplete = status.groups.allSatisfy { $0.term <= views[$0.groupID]?.status.term ?? 0 }
            if views.count == status.groups.count, isComplete { break }
            if isDivided, views[.membership] != nil { break }
        }
        for (address, status) in others {
            for group in status.groups where views[group.groupID] == nil && group.leaderNodeID != .none {
                let leader = status.members.first { $0.nodeID == group.leaderNodeID }
                let relayed = try? await client.call(
                    ClusterStatusRequest(), by: NodeRoute(address, to: group.leaderNodeID), timeout: client.probeTimeout
                )
                if let relayed { visit(relayed) }
                let own = relayed?.groups.first { $0.groupID == group.groupID && $0.role == .leader }
                views[group.groupID] = GroupView(
                    status: own ?? group, isLeaders: own != nil, leaderAddress: leader?.address ?? "?")
            }
        }
        return views
    }

    /// Waits until no group is `unfinished`, and tells which are whenever that changes.
    /// - Parameter needed: with several groups, the one that must have a leader.
    func wait(
        until deadline: Nanoseconds, _ what: String, _ failure: String, needed: GroupID?,
        unfinished: (GroupView) -> Bool
    ) async throws(ClientFailure) {
        var told = ""
        while true {
            let views = await views()
            let left = views.values.filter(unfinished)
            // Group 0 always exists; without its leader nothing is known.
            let isKnown = !isDivided || needed == .spare || views[needed ?? .membership] != nil
            if views[.membership] != nil, left.isEmpty, isKnown { return }
            let names = left.map(\.status.groupID).ordered().map { "group \($0)" }.joined(separator: ", ")
            let limits = left.first { !$0.isLeaders }.map { "; \($0.limits)" } ?? ""
            let state = (names.isEmpty ? "no leader is known" : names) + limits
            // Beside the answer, which others may read.
            if state != told { Console.error("waiting for \(what): \(state)") }
            told = state
            guard client.environment.clock.now < deadline else {
                throw ClientFailure(
                    "\(failure): \(state)\n  • 'raftoral cluster members' shows which nodes are silent. The cluster"
                        + " continues by itself once it can. To wait longer, run the command again.", .unavailable)
            }
            await client.pause(Self.pause)
        }
    }
}
