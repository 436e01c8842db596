import RaftoralBase
import RaftoralCoreMessages

/// One answer to `Discover`.
public struct DiscoveredPeer: Equatable, Sendable {
    public var address: HostPort
    public var nodeID: NodeID
    public var role: NodeRole
    public var highestKnownNodeID: NodeID
    public var clusterID: String
    /// Nil when the peer knows of no leader.
    public var leaderAddress: HostPort?
    /// From the question to the answer, a new connection included.
    public var latency: Nanoseconds

    public init(
        address: HostPort, nodeID: NodeID, role: NodeRole, highestKnownNodeID: NodeID, clusterID: String = "",
        leaderAddress: HostPort? = nil, latency: Nanoseconds = 0
    ) {
        self.address = address
        self.nodeID = nodeID
        self.role = role
        self.highestKnownNodeID = highestKnownNodeID
        self.clusterID = clusterID
        self.leaderAddress = leaderAddress
        self.latency = latency
    }
}

/// A joining node tries the leader first, then the other peers by latency.
package func joinTargets(_ found: [DiscoveredPeer]) -> [HostPort] {
    let leaders = found.filter { $0.role == .leader }.map(\.address) + found.compactMap(\.leaderAddress)
    var seen: Set<HostPort> = []
    return (leaders + found.ordered { $0.latency < $1.latency }.map(\.address)).filter { seen.insert($0).inserted }
}

/// The id that a joiner expects: one above the highest that any peer has ever heard of; 1 without peers.
public func nextNodeID(_ peers: [DiscoveredPeer]) -> NodeID {
    let highest = peers.map { max($0.highestKnownNodeID, $0.nodeID).rawValue }.max() ?? 0
    return NodeID(highest == .max ? highest : highest + 1)
}

extension DiscoveredPeer {
    package init(_ answer: DiscoveryResponse, askedAt address: HostPort, latency: Nanoseconds = 0) {
        self.init(
            address: address, nodeID: answer.nodeID, role: answer.role,
            highestKnownNodeID: answer.highestKnownNodeID, clusterID: answer.clusterID,
            leaderAddress: HostPort(answer.leaderAddress), latency: latency)
    }
}
