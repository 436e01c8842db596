import RaftoralBase
import RaftoralClusterClient
import RaftoralMessages
import RaftoralStorage

// A node whose data is damaged.
extension NodeStarter {
    /// Leaves the cluster as the node whose data is damaged, drops the data, and joins again as a new member.
    ///
    /// What that node had acknowledged may be lost, so it must never acknowledge or vote again: first the cluster lets
    /// it go, which takes a majority without it, then its identity is given up, and only then is anything dropped.
    ///
    /// This is as safe as a permanent crash: two majorities share a voter, which is not the damaged node, and the new
    /// id has made no promises. Catching up under the old id would not be, because nobody knows which promises the node
    /// had made.
    ///
    /// After a crash the next attempt finds that the old id is removed, and continues. Without a majority of undamaged
    /// voters nothing is deleted.
    func repair(
        _ damage: NodeError, of identity: NodeIdentity?, _ advertised: HostPort
    ) async throws(NodeError) -> Cluster {
        report(.repairing(reason: damage.firstLine))
        await withCheckedContinuation { continuation in
            guard let openedLog else { return continuation.resume() }
            openedLog.close { continuation.resume() }
        }
        openedLog = nil
        closeStores()
        let (found, discovery, deadline) = try await discover(advertised)
        if let identity, let other = found.map(\.clusterID).first(where: { $0 != identity.clusterID }) {
            throw .foreignCluster(
                directory: configuration.dataDirectory, node: identity.nodeID, clusterID: identity.clusterID,
                peersClusterID: other)
        }
        var former = identity?.nodeID
        if former == nil { former = try await memberID(at: advertised, found, discovery, deadline: deadline) }
        if let former { try await leave(former, found, discovery, deadline: deadline) }
        report(.dropping(former))
        try onStorage { () throws(StorageError) in
            try dataDirectory.retire()
            try dataDirectory.dropData()
        }
        return try await join(advertised, as: nil)
    }

    func leave(
        _ node: NodeID, _ found: [DiscoveredPeer], _ discovery: Discovery, deadline: Nanoseconds
    ) async throws(NodeError) {
        var isGone = false
        do throws(NodeError) {
            _ = try await ask(
                found, ClusterServicePath.remove, RemoveRequest(nodeID: node, isOnlyIfSilent: true),
                RemoveResponse.self, discovery, deadline: deadline
            ) { status, _ in
                // An earlier attempt was interrupted after this step.
                isGone = status.code == .notFound
                return .cannotRepair(reason: status.message)
            }
        } catch {
            guard isGone else { throw error }
        }
    }

    /// Who has this node's address in the directory: for when its own identity cannot be read.
    func memberID(
        at advertised: HostPort, _ found: [DiscoveredPeer], _ discovery: Discovery, deadline: Nanoseconds
    ) async throws(NodeError) -> NodeID? {
        let status = try await ask(
            found, ClusterServicePath.status, ClusterStatusRequest(), ClusterStatusResponse.self, discovery,
            deadline: deadline
        ) { status, _ in .cannotRepair(reason: status.message) }
        return status.members.first { $0.address == advertised.description }?.nodeID
    }
}
