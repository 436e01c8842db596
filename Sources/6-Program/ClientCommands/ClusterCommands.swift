import RaftoralArguments
import RaftoralBase
import RaftoralClusterViews
import RaftoralMessages

/// `raftoral cluster …`
package enum ClusterCommands {
    package static let all: [any NamedCommand.Type] = [
        Status.self, Members.self, Remove.self, Replace.self, TransferLeader.self, Verify.self,
    ]

    static func requireLeaders(_ asked: ClusterStatusResponse) throws(ClientFailure) {
        let leaderless = asked.groups.filter { $0.leaderNodeID == .none }.map(\.groupID)
        if !leaderless.isEmpty { throw .noLeader(of: leaderless) }
    }

    struct Status: ClientCommand {
        static let info = CommandInfo(
            name: "status", summary: "Show every node of the cluster.")
        @Include var options: ClientOptions

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let asked = try await client.call(ClusterStatusRequest(allGroups: true))
            if options.output == .json {
                Console.json(ClusterView(asked))
            } else {
                await show(asked, client)
            }
            try ClusterCommands.requireLeaders(asked)
        }

        private func show(_ asked: ClusterStatusResponse, _ client: ClusterClient) async {
            var rows: [[String]] = []
            var problems = DiskProblems(asked)
            var answering: Set<NodeID> = []
            var views = asked.groups
            for member in asked.members {
                let own = await ownStatus(of: member, asked, client)
                if let own {
                    problems.add(own)
                    answering.insert(own.nodeID)
                    views += own.groups
                }
                for group in asked.groups where [.membership, member.group].contains(group.groupID) {
                    rows.append(row(member, group, own: own, asked))
                }
            }
            let hasLeaders = asked.groups.allSatisfy { $0.leaderNodeID != .none }
            let seen = asked.verdict(Attendance(answering: answering, views: views), hasLeader: hasLeaders)
            let verdict = await verdict(checking: seen, client)
            Console.show("cluster \(asked.clusterID), asked node \(asked.nodeID) at \(asked.address): \(verdict)")
            Console.table(
                ["ID", "ADDRESS", "GROUP", "ROLE", "MEMBER", "LAST CONTACT", "TERM", "APPLIED", "DIGEST"], rows)
            problems.print()
        }

        /// Raft's state shows neither a stop for a standby nor a disk that has just hung.
        private func verdict(checking seen: ClusterReport, _ client: ClusterClient) async -> String {
            let deadline = client.environment.clock.now + .seconds(3)
            guard seen.health != .down,
                let report = try? await client.call(GetOverviewRequest(allNamespaces: true), until: deadline).cluster,
                report.health == .down || seen.health == .well && report.nodes.contains(where: \.isCutOff)
            else { return seen.verdict }
            return report.verdict
        }

        /// A node's own word; nil when it does not answer.
        private func ownStatus(
            of member: ClusterMember, _ asked: ClusterStatusResponse, _ client: ClusterClient
        ) async -> ClusterStatusResponse? {
            if member.nodeID == asked.nodeID { return asked }
            return await client.find(member.nodeID, at: member.address, in: asked.clusterID)?.status
        }

        private func row(
            _ member: ClusterMember, _ group: GroupStatus, own: ClusterStatusResponse?, _ asked: ClusterStatusResponse
        ) -> [String] {
            let replica = group.replicas.first { $0.nodeID == member.nodeID }
            let mine = own?.groups.first { $0.groupID == group.groupID }
            // The asked node knows no replicas of another group that has no leader.
            let replicas = group.replicas.isEmpty ? mine?.replicas ?? [] : group.replicas
            let membership = replicas.first { $0.nodeID == member.nodeID }.map {
                $0.isVoter ? "voter" : member.isNonVoter ? "non-voter" : "learner"
            }
            let contact =
                switch replica?.lastContactMilliseconds {
                case nil, -1: "-"
                case 0 where member.nodeID == asked.nodeID: "asked"
                case let milliseconds?: "\(milliseconds) ms"
                }
            return [
                "\(member.nodeID)", member.address, "\(group.groupID)",
                mine.map { $0.role.title } ?? "no answer",
                membership ?? (replicas.isEmpty ? "unknown" : "joining"),
                contact,
                mine.map { "\($0.term)" } ?? "-",
                mine.map { "\($0.appliedIndex)" } ?? "-", mine?.appliedDigest ?? "-",
            ]
        }
    }

    /// What nodes say of their own disks and of those of others.
    struct DiskProblems {
        private var texts: [NodeID: String] = [:]

        init(_ status: ClusterStatusResponse) { add(status) }

        mutating func add(_ status: ClusterStatusResponse) {
            for member in status.members where !member.diskProblem.isEmpty { texts[member.nodeID] = member.diskProblem }
        }

        func print() { for (_, text) in texts.ordered(by: { $0.key < $1.key }) { Console.out("! \(text)") } }
    }

    struct TransferLeader: ClientCommand {
        static let info = CommandInfo(
            name: "transfer-leader", summary: "Transfer the leadership of a group to a node.")
        @Include var options: ClientOptions
        @Argument(help: "The node's id.") var node: UInt64
        @Option(help: "The group: 0 has the membership, the others have workflows. Default: the node's workflow group.")
        var group: UInt64?

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            var group = self.group ?? GroupID.firstWorkflows.rawValue
            if self.group == nil {
                let members = try await client.call(ClusterStatusRequest()).members
                group = members.first { $0.nodeID == NodeID(node) && !$0.isSpare }?.group.rawValue ?? group
            }
            _ = try await client.call(TransferLeaderRequest(groupID: GroupID(group), nodeID: NodeID(node)))
            client.report(
                ["groupID": group, "nodeID": node],
                "asked the leader of group \(group) to transfer leadership to node \(node)")
        }
    }
}
