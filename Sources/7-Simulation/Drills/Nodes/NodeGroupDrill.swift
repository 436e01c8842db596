import RaftoralBase
import RaftoralMessages
import RaftoralSimulator
import RaftoralTransport

/// Two spare nodes become a third group, and then spare again.
struct NodeGroupDrill {
    let console: NodeConsole

    func play() async throws {
        let old = console.running.map(console.id)
        let spares = (0..<2).map { _ in console.cluster.addMember(to: .spare) }
        try await console.start(spares)
        let ids = spares.map(console.id).sorted()
        let first = old.map { [$0] }
        try await expect(first, spare: ids)
        try await checkRefusals(member: old[1], spare: ids[0])
        for _ in 0..<2 {
            let added = try await console.client.send(AddGroupRequest(nodeIDs: [ids[0]], requestID: "third"))
            try console.equal("the new group", added, AddGroupResponse(groupID: 3, nodeIDs: [ids[0]]))
        }
        try await expect(first + [[ids[0]]], spare: [ids[1]])
        for _ in 0..<2 { try await console.client.send(AssignNodeRequest(nodeID: ids[1], groupID: 3)) }
        try await console.eventually {
            // A node of another group forwards the call.
            try await console.ask(TransferLeaderRequest(groupID: 3, nodeID: ids[1]), at: console.running[0])
            let listed = try await console.ask(ListGroupsRequest(groupID: 3)).groups
            try console.equal("the leader of group 3", listed.map(\.leaderNodeID), [ids[1]])
        }
        try await expect(first + [ids], spare: [])
        for _ in 0..<2 { try await console.client.send(RemoveGroupRequest(groupID: 3)) }
        try await expect(first, spare: ids)
        let listed = try await console.client.send(ListGroupsRequest(groupID: 3)).groups
        try console.equal("the phase of group 3", listed.map(\.phase), [.removed])
        for spare in spares { try await console.remove(spare) }
        try await expect(first, spare: [])
    }

    private func checkRefusals(member: NodeID, spare: NodeID) async throws {
        try await console.refuse(AddGroupRequest(nodeIDs: [member]), .failedPrecondition)
        try await console.refuse(AssignNodeRequest(nodeID: member, groupID: 1), .failedPrecondition)
        try await console.refuse(AssignNodeRequest(nodeID: spare, groupID: 9), .failedPrecondition)
        try await console.refuse(ListGroupsRequest(groupID: 9), .notFound)
        try await console.refuse(AbortSplitRequest(groupID: 9), .notFound)
        try await console.refuse(SplitGroupRequest(groupID: 1, namespaces: ["none"], nodeIDs: [spare]), .notFound)
        for group: GroupID in [1, 2] {
            try await console.refuse(RemoveGroupRequest(groupID: group), .failedPrecondition)
        }
        try await console.refuse(RemoveRequest(nodeID: member, isForced: true), .failedPrecondition)
        try await console.refuse(BeginBackupRequest(), .failedPrecondition)
    }

    /// - Parameter groups: the nodes of each group, from group 1 on. The last node of each leads.
    private func expect(_ groups: [[NodeID]], spare: [NodeID]) async throws {
        let (ids, leaders) = ((1...groups.count).map { GroupID(UInt64($0)) }, groups.compactMap(\.last))
        for member in console.cluster.active {
            try await console.eventually {
                let list = try await console.ask(ListGroupsRequest(), at: member)
                try console.equal("the groups", list.groups.map(\.groupID), ids)
                try console.equal("their nodes", list.groups.map(\.nodeIDs), groups)
                try console.equal("their leaders", list.groups.map(\.leaderNodeID), leaders)
                try console.equal("the spare nodes", list.members.filter(\.isSpare).map(\.nodeID), spare)
                for group in list.groups {
                    try console.equal("the phase", group.phase, .serving)
                    try console.equal(
                        "a shard of default", group.namespaces.contains { $0.number == 0 }, group.groupID < 3)
                }
                let status = try await console.ask(ClusterStatusRequest(allGroups: true), at: member)
                try console.equal("the viewers of all groups", status.groups.dropFirst().map(\.viewerNodeID), leaders)
                try await console.expectHealth(.serving, of: member)
            }
        }
        try await console.eventually {
            let report = try await console.ask(GetOverviewRequest()).cluster
            try console.equal("the groups of the overview", report.groups.map(\.nodeIDs), groups)
        }
    }
}
