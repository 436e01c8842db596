import RaftoralArguments
import RaftoralBase
import RaftoralClusterClient
import RaftoralMessages

struct GroupList: ClientCommand {
    static let info = CommandInfo(
        name: "list", summary: "Show the groups with their nodes, size, load and namespaces.")
    @Include var options: ClientOptions

    private struct View: Encodable {
        struct Group: Encodable {
            var groupID, leaderNodeID, storedBytes, entriesPerSecond: UInt64
            var phase, state, problem: String
            var nodeIDs: [UInt64]
            var namespaces: [String]
            var shards: [Shard]
        }

        /// The hashes are hexadecimal texts, because many readers of JSON round large numbers.
        struct Shard: Encodable {
            var namespace, firstHash, lastHash: String
            var fraction: Double
        }

        var groups: [Group]
        var spareNodeIDs: [UInt64]
    }

    func run(_ client: ClusterClient) async throws(ClientFailure) {
        let found = try await client.call(ListGroupsRequest())
        let spares = found.members.filter { $0.isSpare && $0.plannedGroupID == 0 }
        if options.output == .json {
            return Console.json(View(groups: found.groups.map(view), spareNodeIDs: spares.map(\.nodeID.rawValue)))
        }
        Console.table(["GROUP", "STATE", "NODES", "LEADER", "SIZE", "ENTRIES/S", "NAMESPACES"], found.groups.map(row))
        for spare in spares { Console.show("spare: node \(spare.nodeID) at \(spare.address), zone \(spare.zone)") }
        for group in found.groups where group.clockSkewMilliseconds >= 2_000 {
            Console.show(
                "the clock of group \(group.groupID) is \(group.clockSkewMilliseconds / 1_000) s behind the times of backups and the archive, "
                    + "because another group's clock is ahead. Once all machines have the right time, this shrinks by itself"
            )
        }
        for group in found.groups where !group.problem.isEmpty {
            Console.show("! group \(group.groupID): \(group.problem)")
        }
    }

    private func view(_ group: GroupSummary) -> View.Group {
        View.Group(
            groupID: group.groupID.rawValue, leaderNodeID: group.leaderNodeID.rawValue,
            storedBytes: group.storedByteCount,
            entriesPerSecond: group.entriesPerSecond, phase: "\(group.phase)", state: group.state,
            problem: group.problem,
            nodeIDs: group.nodeIDs.map(\.rawValue), namespaces: group.namespaces.map(\.name).ordered(),
            shards: group.namespaces.filter { !$0.hashRange.isWhole }.map {
                View.Shard(
                    namespace: $0.name, firstHash: String($0.hashRange.first, radix: 16),
                    lastHash: String($0.hashRange.last, radix: 16), fraction: $0.hashRange.fraction)
            })
    }

    private func row(_ group: GroupSummary) -> [String] {
        let (names, shownCount) = (group.namespaces.map(\.label).ordered(), 8)
        let more = names.count > shownCount ? " and \(names.count - shownCount) more" : ""
        let figures = [
            "\(group.leaderNodeID)", ByteSize.text(Int64(clamping: group.storedByteCount)), "\(group.entriesPerSecond)",
        ]
        var cells = ["\(group.groupID)", group.state, group.nodeIDs.listed]
        cells += group.leaderNodeID == .none ? ["-", "-", "-"] : figures
        return cells + [names.prefix(shownCount).joined(separator: ", ") + more]
    }
}

extension NamespacePlace {
    fileprivate var label: String { hashRange.isWhole ? name : "\(name) (\(hashRange))" }
}
