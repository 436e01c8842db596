import RaftoralBase
import RaftoralRaft
import RaftoralMessages

/// The other members, for threads that act while the loop is blocked.
package final class MemberList: @unchecked Sendable {
    // Unchecked, because the lock guards all state.
    private let lock = Lock()
    private var members: [MembershipRecord] = []

    func update(_ members: [MembershipRecord]) { lock.withLock { self.members = members } }

    package func others(than node: NodeID) -> [(id: NodeID, address: HostPort)] {
        let members = lock.withLock { self.members }
        return members.compactMap { member in
            guard member.nodeID != node, let address = HostPort(member.address) else { return nil }
            return (member.nodeID, address)
        }
    }
}

extension RaftEnvelope {
    /// Says nothing but that the sender lives: an answer to a heartbeat of a term long past, which Raft ignores.
    package static func signOfLife(from node: NodeID, to other: NodeID, in clusterID: String) -> RaftEnvelope {
        let message = Message(kind: .heartbeatResponse, to: other, from: node, term: 1)
        return RaftEnvelope(
            raftMessage: PeerMessage(group: .membership, message: message).encoded(), clusterID: clusterID,
            fromNodeID: node, toNodeID: other)
    }
}
