import RaftoralBase
import RaftoralMessages
import RaftoralStorage

/// The entries of `--peers` that have led to a member of this node's cluster. The node keeps them on its disk.
///
/// The name of a container's service outlives its host name, which the membership has. So when a member loses its disk and returns
/// with `--bootstrap`, only these entries tell it from a stranger. The node then claims it, and `BootstrapGuard` there stops it.
struct MetPeers {
    private let file: FoundingFile
    private let clusterID: String
    private(set) var all: [MetPeer]

    init(of clusterID: String, _ configuration: NodeConfiguration, _ environment: Environment) {
        (file, self.clusterID) = (FoundingFile(configuration, environment), clusterID)
        let names = configuration.peers.map(\.description)
        // What cannot be read is learnt again.
        all = ((try? file.record())?.metPeers ?? []).filter { $0.clusterID == clusterID && names.contains($0.name) }
        if configuration.injectedBugs.contains(.forgetsMetPeers) { all = [] }
    }

    func contains(_ name: HostPort) -> Bool { all.contains { $0.name == name.description } }

    func claims(by caller: HostPort, where isAbsent: (NodeID) -> Bool) -> [MemberClaim] {
        all.filter { isAbsent($0.nodeID) }.map { MemberClaim(peer: $0, callerAddress: caller.description) }
    }

    /// A name that stands for several nodes is no member's own. The name of a removed member is free for any other cluster.
    mutating func learn(from found: [PeerClusters], by own: NodeID, isRemoved: (NodeID) -> Bool) throws(NodeError) {
        var met = all
        for peer in found where peer.isComplete && peer.answers.count == 1 {
            let answer = peer.answers[0]
            guard answer.clusterID == clusterID, answer.nodeID != own else { continue }
            let entry = MetPeer(name: peer.name.description, clusterID: clusterID, nodeID: answer.nodeID)
            if !met.contains(entry) { met = met.filter { $0.name != entry.name } + [entry] }
        }
        met.removeAll { isRemoved($0.nodeID) }
        guard met != all else { return }
        all = met
        try file.update { $0.metPeers = met }
    }
}
