import RaftoralBase
import RaftoralMessages

/// Which members run and replicate. Raft's own traffic decides: a survey takes other connections, so it errs in both directions.
package struct Attendance {
    /// The members that have answered the survey, or are connected to one that has.
    package private(set) var running: Set<NodeID>
    /// The running voters that do not follow the leader of their workflow group.
    package private(set) var cutOff: Set<NodeID> = []
    /// Pairs of voters of a workflow group that follow their leader, but do not reach each other.
    private(set) var brokenLinks: [[NodeID]] = []
    /// Something listens at their addresses, and refuses the surveying node.
    let refusing: Set<NodeID>
    /// Groups whose leader was not asked, although a follower hears it. It would step down without a majority.
    private(set) var unseenGroups: Set<GroupID> = []

    /// Groups whose leader commits nothing, although a majority answers it.
    package private(set) var stalledGroups: Set<GroupID> = []

    /// - Parameter views: the groups as the answering members see them.
    package init(answering: Set<NodeID>, refusing: Set<NodeID> = [], views: [GroupStatus]) {
        running = answering.union(views.flatMap { $0.replicas.filter(\.isConnected).map(\.nodeID) })
        self.refusing = refusing
        // A node that is heard counts as answering, although its view may never arrive.
        let viewers = Set(views.map(\.viewerNodeID))
        for (group, views) in Dictionary(grouping: views, by: \.groupID) {
            if let leader = views.ofLeader {
                if leader.isStalled { stalledGroups.insert(group) }
                guard group != .membership else { continue }
                cutOff.formUnion(leader.replicas.filter(\.isCutOff).map(\.nodeID).filter(running.contains))
            } else if views.contains(where: { $0.hearsLeader && !viewers.contains($0.leaderNodeID) }) {
                unseenGroups.insert(group)
            }
        }
        let working = running.subtracting(cutOff)
        let links = views.filter { $0.groupID != .membership }.flatMap { view in
            view.replicas.filter { $0.isVoter && $0.isUnlinked }.map { [$0.nodeID, view.viewerNodeID].ordered() }
        }
        brokenLinks = Set(links.filter { working.isSuperset(of: $0) }).ordered { $0.lexicographicallyPrecedes($1) }
    }

    /// How many of the voters may fail. It is negative if a majority of them seems to have ended.
    func margin(of group: GroupID, voters: [NodeID]) -> Int {
        let majority = voters.count / 2 + 1
        let possibleCount = voters.count { running.contains($0) || refusing.contains($0) }
        if possibleCount < majority, !unseenGroups.contains(group) { return possibleCount - majority }
        guard !unseenGroups.contains(group) else { return 0 }
        // Those that are left all reach each other, so any majority of them can elect a leader.
        var linked = running.subtracting(cutOff)
        for link in brokenLinks where linked.isSuperset(of: link) { linked.remove(link[1]) }
        return max(0, voters.count(where: linked.contains) - majority)
    }

    var isFlawless: Bool { cutOff.isEmpty && brokenLinks.isEmpty && stalledGroups.isEmpty }
}

extension GroupStatus {
    fileprivate var hearsLeader: Bool { replicas.contains { $0.nodeID == leaderNodeID && $0.isConnected } }
}

extension ClusterStatusResponse {
    /// The answering node may be the only one that knows no leader.
    package mutating func takeLeaders(from views: [GroupStatus]) {
        for (index, group) in groups.enumerated() where group.leaderNodeID == .none {
            groups[index] = views.filter { $0.groupID == group.groupID }.ofLeader ?? group
        }
    }
}

extension [GroupStatus] {
    fileprivate var ofLeader: GroupStatus? { filter { $0.role == .leader }.max { $0.term < $1.term } }
}
