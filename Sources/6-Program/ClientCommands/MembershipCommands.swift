import RaftoralArguments
import RaftoralBase
import RaftoralClusterViews
import RaftoralMessages

extension ClusterCommands {
    struct Members: ClientCommand {
        static let info = CommandInfo(
            name: "members",
            summary: "Show the members, and their role in each group as the group's leader sees it.")
        @Include var options: ClientOptions

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let asked = try await client.call(ClusterStatusRequest(allGroups: true))
            if options.output == .json {
                Console.json(ClusterView(asked))
                return try ClusterCommands.requireLeaders(asked)
            }
            var problems = ClusterCommands.DiskProblems(asked)
            let watch = MembershipWatch(client, asked)
            let leaders = await watch.views { problems.add($0) }
            let groups = asked.groups.map(\.groupID)
            Console.out("cluster \(asked.clusterID), protocol level \(asked.protocolLevel)")
            show(watch, leaders)
            problems.print()
            for group in groups {
                if let view = leaders[group], !view.isLeaders { Console.error("! \(view.limits)") }
            }
            let leaderless = groups.filter { leaders[$0] == nil }
            if !leaderless.isEmpty { throw .noLeader(of: leaderless) }
        }

        private func show(_ watch: MembershipWatch, _ leaders: [GroupID: GroupView]) {
            let showsZones = watch.isDivided || watch.members.contains { !$0.givenZone.isEmpty }
            func row(_ first: [String], zone: String, _ directory: String, group: String, _ role: String) -> [String] {
                var cells = first
                if showsZones { cells.append(zone) }
                return cells + (watch.isDivided ? [directory, group, role] : [directory, role])
            }
            var rows = watch.members.map { member in
                let parts = [GroupID.membership, member.group].map {
                    part(of: member.nodeID, in: leaders[$0], isNonVoter: member.isNonVoter) ?? "joining"
                }
                let plan = member.plannedGroupID == 0 ? "-" : "reserved for group \(member.plannedGroupID)"
                return row(
                    ["\(member.nodeID)", member.address, member.protocolLevel == 0 ? "-" : "\(member.protocolLevel)"],
                    zone: member.zone, parts[0], group: member.isSpare ? "spare" : "\(member.group)",
                    member.isSpare ? plan : parts[1])
            }
            // Removed, and still counted by a group that cannot do without them.
            let counted = Set(leaders.values.flatMap(\.status.replicas).map(\.nodeID))
            for node in counted.ordered() where watch.member(node) == nil {
                let group = leaders.keys.filter { $0 != .membership && part(of: node, in: leaders[$0]) != nil }.min()
                let parts = [GroupID.membership, group ?? .firstWorkflows].map {
                    part(of: node, in: leaders[$0]) ?? "-"
                }
                rows.append(
                    row(["\(node)", "removed", "-"], zone: "-", parts[0], group: group?.description ?? "-", parts[1]))
            }
            let role = watch.isDivided ? "ROLE" : "GROUP 1"
            Console.table(row(["ID", "ADDRESS", "LEVEL"], zone: "ZONE", "GROUP 0", group: "GROUP", role), rows)
        }

        /// Nil when it has none.
        private func part(of node: NodeID, in found: GroupView?, isNonVoter: Bool = false) -> String? {
            guard let found else { return "no leader" }
            let view = found.status
            guard let replica = view.replicas.first(where: { $0.nodeID == node }) else { return nil }
            if view.leaderNodeID == node { return "leader" }
            let part = replica.isVoter ? "voter" : isNonVoter ? "non-voter" : "learner"
            // What follows is known to the leader only.
            guard found.isLeaders else { return part }
            if !replica.isRecentlyActive { return "\(part), silent" }
            let missing = view.lastIndex.rawValue - min(view.lastIndex.rawValue, replica.matchIndex.rawValue)
            return missing == 0 ? part : "\(part), \(counted(missing, "entry", plural: "entries")) behind"
        }
    }

    struct Remove: ClientCommand {
        static let info = CommandInfo(
            name: "remove", summary: "Remove a node permanently, and wait until every group works without it.")
        @Include var options: ClientOptions
        @Include var removal: RemovalOptions
        @Argument(help: "The node's id.") var node: UInt64

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let watch = MembershipWatch(client, try await client.call(ClusterStatusRequest()))
            try await removal.remove(NodeID(node), client, watch)
        }
    }

    struct Replace: ClientCommand {
        static let info = CommandInfo(
            name: "replace",
            summary: "Replace a node, which may be up or down, by another one that has joined.",
            details: """
                Start the new node first: raftoral serve --peers …. This command waits until it has caught up in every group, \
                then removes the old one. A spare node first joins the group of the old one. The command can be \
                repeated at any time.
                """)
        @Include var options: ClientOptions
        @Include var removal: RemovalOptions
        @Argument(help: "The id of the node to remove.") var old: UInt64
        @Argument(help: "The id of the node that replaces it.") var new: UInt64

        func validate() throws {
            if old == new { throw UsageError("A node cannot replace itself.") }
        }

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let watch = MembershipWatch(client, try await client.call(ClusterStatusRequest()))
            guard let successor = watch.member(NodeID(new)) else {
                throw ClientFailure(
                    "there is no node \(new) in the cluster"
                        + "\n  • Start it first: raftoral serve --peers ADDRESS …; it prints its id.", .notFound)
            }
            let group = watch.member(NodeID(old))?.group ?? successor.group
            if group != successor.group, group != .spare {
                try await client.write(AssignNodeRequest(nodeID: successor.nodeID, groupID: group))
            }
            let end = client.environment.clock.now + .seconds(max(1, removal.wait))
            try await watch.wait(until: end, "node \(new) to catch up", "node \(new) has not caught up", needed: group)
            { view in
                [GroupID.membership, group].contains(view.status.groupID)
                    && !(view.isLeaders && view.status.hasCaughtUp(NodeID(new)))
            }
            if options.output == .table { Console.out("node \(new) has caught up") }
            try await removal.remove(NodeID(old), client, watch)
        }
    }
}

struct RemovalOptions: ArgumentGroup {
    @Option(
        help: .duration(
            "How long to wait until every group works without the node, such as 5m. The default unit is seconds, and 0 does not wait."
        ), transform: TimeSpan.waitSeconds)
    var wait: UInt64 = 300

    @Flag(help: "Remove the node even if too few live voters remain. Groups keep it until they can work without it.")
    var force = false

    func validate() throws {
        guard wait <= 86_400 else { throw UsageError("--wait must be at most 86400 seconds.") }
    }

    func remove(_ node: NodeID, _ client: ClusterClient, _ watch: MembershipWatch) async throws(ClientFailure) {
        try await client.write(RemoveRequest(nodeID: node, isForced: force))
        if wait > 0 {
            let end = client.environment.clock.now + .seconds(wait)
            try await watch.wait(
                until: end, "the groups to continue without node \(node)", "node \(node) is removed, but still needed",
                needed: watch.member(node)?.group
            ) { view in view.status.replicas.contains { $0.nodeID == node } }
        }
        client.report(["removedNodeID": node.rawValue], "node \(node) is removed")
    }
}

extension GroupStatus {
    /// In the view of the group's leader. As near to the end of the log as a voter has to be.
    fileprivate func hasCaughtUp(_ node: NodeID) -> Bool {
        guard let replica = replicas.first(where: { $0.nodeID == node }), replica.isRecentlyActive else { return false }
        return replica.matchIndex > 0 && replica.matchIndex + 1 >= firstIndex
            && replica.matchIndex + Limits().node.caughtUpEntryCount >= lastIndex
    }
}
