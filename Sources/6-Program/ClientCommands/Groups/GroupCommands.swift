import FoundationEssentials
import RaftoralArguments
import RaftoralBase
import RaftoralClusterClient
import RaftoralMessages

/// `raftoral group …`
package struct GroupCommand: NamedCommand {
    package static let info = CommandInfo(
        name: "group", summary: "Scale out: put namespaces on additional groups of nodes.",
        subcommands: [GroupList.self, Add.self, Split.self, Abort.self, Remove.self])

    struct NewNodes: ArgumentGroup {
        @Option(
            help: Help(
                "The ids of the spare nodes that form the group, separated by commas. (default: 3 nodes, spread over the zones)",
                valueName: "ids"))
        var nodes: String?

        @Flag(help: "Do not wait until the group serves.") var noWait: Bool = false

        private var numbers: [UInt64?] {
            nodes?.split(separator: ",", omittingEmptySubsequences: false).map { UInt64($0.drop { $0 == " " }) } ?? []
        }
        var ids: [NodeID] { numbers.compactMap { $0 }.map { NodeID($0) } }

        func validate() throws {
            if numbers.contains(nil) {
                throw UsageError(
                    "--nodes takes node ids, such as 4,5,6. 'raftoral group list' shows the spare nodes.")
            }
        }
    }

    struct Add: ClientCommand {
        static let info = CommandInfo(
            name: "add", summary: "Make an empty group of spare nodes.",
            details: "Start the nodes with --peers and --spare first.")
        @Include var options: ClientOptions
        @Include var new: NewNodes

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let added = try await client.write(AddGroupRequest(nodeIDs: new.ids, requestID: UUID().uuidString))
            if !new.noWait { try await GroupWatch(client: client, group: added.groupID).waitUntilServing() }
            client.report(
                NewGroupView(added.groupID, added.nodeIDs),
                "added group \(added.groupID) on \(added.nodeIDs.named). Next: raftoral namespace create NAME --group \(added.groupID)"
            )
        }
    }

    struct Split: ClientCommand {
        static let info = CommandInfo(
            name: "split",
            summary: "Move namespaces, or half of one, to a new group of spare nodes, while they run.",
            details: """
                The new nodes first copy the whole group. Then calls for the namespaces pause for a moment. The cluster \
                continues if this command ends. A committed split cannot be undone.
                """)
        @Include var options: ClientOptions
        @Argument(help: "The group that has the namespaces now.") var group: UInt64
        @Option("--namespace -n", help: "A namespace to move. Repeat the flag for several.") var namespace: [String] =
            []
        @Option(
            help: Help(
                "Move half of the workflows that this namespace has in the group. Repeat the flag for several.",
                valueName: "namespace"))
        var halve: [String] = []
        @Include var new: NewNodes

        func validate() throws {
            guard namespace.isEmpty == halve.isEmpty else { return }
            throw UsageError(
                "Name the namespaces either with --namespace, to move them, or with --halve.")
        }

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let plan = try await client.write(
                SplitGroupRequest(
                    groupID: GroupID(group), namespaces: namespace + halve, nodeIDs: new.ids,
                    requestID: UUID().uuidString, halves: !halve.isEmpty))
            let names = namespace + halve.map { "half of \($0)" }
            let move =
                "\(names.joined(separator: ", ")) from group \(group) to group \(plan.groupID) on \(plan.nodeIDs.named)"
            let (view, begun) = (
                NewGroupView(plan.groupID, plan.nodeIDs),
                "moving \(move). To stop: raftoral group abort \(plan.groupID)"
            )
            if new.noWait { return client.report(view, begun) }
            Console.error(begun.escapingControls())
            try await GroupWatch(client: client, group: plan.groupID).waitUntilServing()
            for side in [GroupID(group), plan.groupID] where !halve.isEmpty {
                await GroupWatch(client: client, group: side).waitUntilStraysAreGone()
            }
            client.report(view, "moved \(move)")
        }
    }

    struct Remove: ClientCommand {
        static let info = CommandInfo(
            name: "remove", summary: "Retire a group that has no namespaces. Its nodes become spare.",
            details:
                "The group must be running. Earlier backups, and earlier times of the archive, still restore with it.")
        @Include var options: ClientOptions
        @Argument(help: "The group.") var group: UInt64

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            _ = try await client.write(RemoveGroupRequest(groupID: GroupID(group)))
            client.report(
                ["groupID": group],
                "removed group \(group). Its nodes are spare. To take one out: raftoral cluster remove NODE")
        }
    }

    struct Abort: ClientCommand {
        static let info = CommandInfo(
            name: "abort", summary: "Stop a split that is not committed yet.")
        @Include var options: ClientOptions
        @Argument(help: "The new group, or the one that is being split.") var group: UInt64

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let plan = try await client.write(AbortSplitRequest(groupID: GroupID(group))).groupID
            client.report(
                ["groupID": plan.rawValue],
                "aborted the split to group \(plan). The namespaces stay where they are, and the new nodes become spare again"
            )
        }
    }
}

private struct NewGroupView: Encodable {
    var groupID: UInt64
    var nodeIDs: [UInt64]

    init(_ group: GroupID, _ nodes: [NodeID]) { (groupID, nodeIDs) = (group.rawValue, nodes.map(\.rawValue)) }
}

extension [NodeID] {
    var listed: String { map { "\($0)" }.joined(separator: ",") }
    var named: String { "\(count == 1 ? "node" : "nodes") \(listed)" }
}
