import RaftoralBase
import RaftoralClusterClient
import RaftoralMessages
import RaftoralRaft
import RaftoralStorage

/// Fetches a state store for a node that cannot start with its own. The log is intact, so the node keeps its id, and needs no majority.
struct StoreFetch {
    let starter: NodeStarter
    let identity: NodeIdentity
    let group: GroupID
    let logs: [GroupID: RecoveredGroup]
    /// Of this instance of the node.
    let token: UInt64

    private var limits: Limits { starter.configuration.limits }

    /// Throws `error` unless it is damage of the store, and a member has replaced that.
    /// - Parameter members: none if the store of the membership is the damaged one. Then `--peers` names them.
    func repair(_ error: NodeError, from members: [MembershipRecord], for machine: any StateMachine)
        async throws(NodeError)
    {
        guard case .storage(let damage) = error, case .damaged(let file, _, _) = damage,
            parentDirectory(of: file) == starter.dataDirectory.statePath, !starter.configuration.repairsFromPeers
        else { throw error }
        let discovery = Discovery(environment: starter.environment, limits: limits)
        var others = members
        if others.isEmpty {
            for answer in await discovery.askOnce(starter.configuration.peers) {
                guard let found = try? answer.result.get() else { continue }
                others.append(MembershipRecord(nodeID: found.nodeID, address: answer.peer.description))
            }
        }
        others.removeAll { $0.nodeID == identity.nodeID }
        try await refuseCopy(asking: others)
        starter.openedStores.removeValue(forKey: group)?.close()
        for address in others.compactMap({ HostPort($0.address) }) {
            let client = discovery.client(address)
            defer { client.close() }
            guard let snapshot = await offer(of: client, discovery) else { continue }
            starter.report(.repairing(reason: damage.finding))
            do { return try await fetch(snapshot, from: client, for: machine, replacing: damage) } catch {
                starter.report(.discoveryFailed(peer: address, reason: "its state store did not arrive: \(error)"))
            }
        }
        throw error
    }

    /// With a new store, an old copy of a data directory would look as if it had everything that its node has acknowledged.
    private func refuseCopy(asking members: [MembershipRecord]) async throws(NodeError) {
        let positions = identity.groups.ordered().map { id in
            let log = logs[id] ?? RecoveredGroup()
            return GroupPosition(groupID: id, index: log.entries.last?.index ?? log.start.index)
        }
        let instance = NodeInstance(
            nodeID: identity.nodeID, incarnation: identity.incarnation, token: token, positions: positions)
        try await StartHandshake(
            environment: starter.environment, limits: limits, directory: starter.configuration.dataDirectory,
            request: HandshakeRequest(clusterID: identity.clusterID, instance: instance)
        ).shake(with: members)
    }

    /// Waits while the member makes an image. The log here has to continue after it.
    private func offer(of client: NodeClient, _ discovery: Discovery) async -> Snapshot? {
        let request = OfferImageRequest(
            clusterID: identity.clusterID, groupID: group, fromNodeID: identity.nodeID,
            lowestIndex: logs[group]?.start.index ?? 0)
        while let offer = try? await client.call(
            RaftServicePath.offerImage, request, OfferImageResponse.self,
            timeout: .milliseconds(limits.node.handshakeTimeoutMilliseconds))
        {
            guard offer.raftMessage.isEmpty else { return offer.message?.snapshot }
            await discovery.pause(.milliseconds(limits.node.imageRetryMilliseconds))
        }
        return nil
    }

    private func fetch(
        _ snapshot: Snapshot, from client: NodeClient, for machine: any StateMachine, replacing damage: StorageError
    ) async throws {
        let reference = try ImageReference(decoding: snapshot.data)
        let (directory, disk) = (starter.dataDirectory.statePath, starter.environment.disk)
        let receiver = ImageReceiver(
            group, snapshot.metadata, byteCount: reference.byteCount, directory: directory, disk: disk)
        let pieces = ReadAhead<ReadImageResponse>(upTo: reference.byteCount, clock: starter.environment.clock) {
            offset, completion in
            let request = ReadImageRequest(
                groupID: group, imageID: reference.imageID, offset: offset, fromNodeID: identity.nodeID)
            client.call(
                RaftServicePath.readImage, request, ReadImageResponse.self,
                timeout: .milliseconds(limits.node.imagePieceTimeoutMilliseconds), completion: completion)
        }
        do {
            var offset: UInt64 = 0
            while offset < reference.byteCount {
                try Task.checkCancellation()
                let piece = try await completed { pieces.read(at: offset, completion: $0) }.get()
                if piece.data.isEmpty { break }
                try receiver.append(piece.data)
                offset += UInt64(piece.data.count)
            }
            _ = try receiver.finish(
                checksum: reference.checksum, schema: starter.machines.schema, limits: limits.state,
                load: machine.preparation)
        } catch {
            receiver.remove()
            throw error
        }
        try StateStore.replaceDamaged(group, in: directory, by: receiver.path, damage, disk: disk)
    }
}
