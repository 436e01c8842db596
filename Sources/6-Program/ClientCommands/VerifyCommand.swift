import RaftoralArguments
import RaftoralBase
import RaftoralClusterClient
import RaftoralClusterViews
import RaftoralMessages

extension ClusterCommands {
    struct Verify: ClientCommand {
        static let info = CommandInfo(
            name: "verify", summary: "Compare the state of all replicas, and name the runs that differ.",
            details: """
                The cluster continues to work. The exit code is 1 if replicas differ or shards do not fit, and 4 if \
                a member could not be compared.
                """)
        @Include var options: ClientOptions

        private struct Member {
            let nodeID: NodeID
            let group: GroupID
            /// Nil: its address is not valid.
            let route: NodeRoute?
        }

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let status = try await client.call(ClusterStatusRequest())
            var members: [Member] = []
            for member in status.members where member.group != .spare {
                // The failure on the direct route says best why a member is not compared.
                let found = await client.find(member.nodeID, at: member.address, in: status.clusterID)
                let route = found?.route ?? HostPort(member.address).map { NodeRoute($0) }
                members.append(Member(nodeID: member.nodeID, group: member.group, route: route))
            }
            let groups = Set(status.members.map(\.group)).ordered()
            guard groups.contains(where: { $0 != .firstWorkflows }) else {
                try report([try await compare(members, of: nil, client)])
                return try await checkCoverage(client)
            }
            var found: [ReplicaComparison] = []
            for group in groups where group != .spare {
                found.append(try await compare(members.filter { $0.group == group }, of: group, client))
            }
            try report(found)
            try await checkCoverage(client)
        }

        /// Equal replicas do not show that the groups fit together.
        private func checkCoverage(_ client: ClusterClient) async throws(ClientFailure) {
            let listed = try await client.call(ListGroupsRequest())
            if let awaited = listed.groups.first(where: { $0.phase == .awaited }) {
                throw ClientFailure(
                    "group \(awaited.groupID) waits for its data: restore or recover its first node", .unavailable)
            }
            // A namespace that is being created or deleted lacks shards for a moment.
            let (clock, start) = (client.environment.clock, client.environment.clock.now)
            var faults = listed.coverageFaults
            while !faults.isEmpty, Double(clock.now - start) / 1e9 < Double(options.timeout) {
                await client.pause(.milliseconds(500))
                let lasting = Set(try await client.call(ListGroupsRequest()).coverageFaults)
                faults.removeAll { !lasting.contains($0) }
            }
            guard !faults.isEmpty else { return }
            let advice = "  • See 'Shards that do not fit' in docs/operating/scaling.md."
            throw ClientFailure(lines: faults + [advice])
        }

        /// Only a node of the group can propose to it.
        private func begin(_ request: BeginVerifyRequest, at members: [Member], _ client: ClusterClient)
            async throws(ClientFailure) -> BeginVerifyResponse
        {
            var last = ClientFailure("it has no valid address")
            for route in members.compactMap(\.route) {
                do throws(ClientFailure) {
                    return try await client.call(request, by: route, timeout: options.timeout)
                } catch {
                    last = error
                }
            }
            throw last
        }

        /// - Parameter group: nil if all nodes are in group 1.
        private func compare(_ all: [Member], of group: GroupID?, _ client: ClusterClient)
            async throws(ClientFailure) -> ReplicaComparison
        {
            var (members, comparison) = (all, ReplicaComparison(group: group?.rawValue))
            var next: LogIndex? = 0
            while let after = next {
                let request = BeginVerifyRequest(afterIndex: after)
                let begun: BeginVerifyResponse
                do throws(ClientFailure) {
                    begun =
                        group == nil ? try await client.call(request) : try await begin(request, at: members, client)
                } catch {
                    // A group that is down does not keep the others from being compared.
                    guard group != nil, error.exit == .unavailable else { throw error }
                    comparison.unverified += members.map { .init(nodeID: $0.nodeID.rawValue, reason: error.text) }
                    break
                }
                var parts: [GetChecksumsResponse] = []
                for member in members {
                    do throws(ClientFailure) {
                        let part = try await checksums(begun.verifyID, of: member, client)
                        guard part.appliedIndex == parts.first?.appliedIndex ?? part.appliedIndex else {
                            throw ClientFailure("it has answered for another entry: try again")
                        }
                        parts.append(part)
                    } catch {
                        comparison.unverified.append(.init(nodeID: member.nodeID.rawValue, reason: error.text))
                        members.removeAll { $0.nodeID == member.nodeID }
                    }
                }
                next = comparison.add(parts).flatMap { $0 > after ? $0 : nil }
            }
            return comparison
        }

        /// The reason why a member is missing is the text of another failure, whose hints have lines of their own.
        private static func lines(of text: String) -> [String] { text.split(separator: "\n").map(String.init) }

        private func checksums(_ id: UInt64, of member: Member, _ client: ClusterClient)
            async throws(ClientFailure) -> GetChecksumsResponse
        {
            guard let route = member.route else { throw ClientFailure("it has no valid address") }
            let clock = client.environment.clock
            let start = clock.now
            repeat {
                let part = try await client.call(
                    GetChecksumsRequest(verifyID: id), by: route, timeout: options.timeout)
                guard part.nodeID == member.nodeID else { throw ClientFailure("node \(part.nodeID) has its address") }
                if part.appliedIndex > 0 { return part }
                await client.pause(.milliseconds(50))
            } while Double(clock.now - start) / 1e9 < Double(options.timeout)
            throw ClientFailure("it has not applied and stored the entry in time: see 'raftoral cluster status'")
        }

        private func report(_ groups: [ReplicaComparison]) throws(ClientFailure) {
            let found = groups.count == 1 ? groups[0] : ReplicaComparison(sumOf: groups)
            for same in groups where options.output != .json && same.differenceCount == 0 && same.unverified.isEmpty {
                let state = same.group.map { "the state of group \($0)" } ?? "the state"
                let nodes = same.nodeIDs.map(String.init).joined(separator: ", ")
                Console.out(
                    "✓ \(state) is the same on nodes \(nodes): \(counted(same.runCount, "run")) up to entry \(same.index)"
                )
            }
            if options.output == .json {
                Console.json(found)
            } else if !found.differences.isEmpty {
                Console.table(
                    ["NAMESPACE", "WORKFLOW", "RUN", "DIFFERS IN", "NODES THAT AGREE"],
                    found.differences.map { difference in
                        let sides = difference.nodeIDs.map { $0.map(String.init).joined(separator: ",") }
                        return [
                            difference.namespace ?? "-", difference.workflowID ?? "-", difference.runUUID ?? "-",
                            difference.part, sides.joined(separator: " | "),
                        ]
                    })
            }
            let missing = found.unverified.map { "node \($0.nodeID) was not compared: \($0.reason)" }
            if found.differenceCount > 0 {
                let verdict = "the replicas differ in \(found.differenceCount) of their runs and tables"
                let advice = "  • Make a backup from each side, then replace the nodes of the minority."
                throw ClientFailure(lines: [verdict, advice] + missing.flatMap(Self.lines))
            }
            guard missing.isEmpty else { throw ClientFailure(lines: missing.flatMap(Self.lines), .unavailable) }
        }
    }
}
