import RaftoralBase
import RaftoralClusterClient
import RaftoralMessages
import RaftoralStorage
import RaftoralTelemetry

/// Looks for another cluster among the node's `--peers`, because clients may reach both under one name.
///
/// Every node reports such a rival. Only one whose start was refused because of it stays unready, so that a stray cluster cannot
/// stop a working one. Silence does not lift that: the rival may be restarting. A rival that is a lost member of this cluster is
/// stopped: see `MetPeers`.
final class RivalWatch {
    /// How often a node asks those of its `--peers` that have no stream to it which cluster they serve.
    static let rivalSearchMilliseconds: UInt64 = 10_000
    /// How often it asks while it misses a member that one of its `--peers` has led to.
    static let missedMemberSearchMilliseconds: UInt64 = 500

    private let node: NodeContext
    private let peers: PeerTable
    private let search: MemberSearch
    private let discovery: Discovery
    private let file: FoundingFile
    private var refusal: RivalRecord?
    private var sightings: [String] = []
    private var met: MetPeers
    private var searchAt: Nanoseconds
    /// Nil during a search.
    private var searchedAt: Nanoseconds? = 0

    init(node: NodeContext, peers: PeerTable, search: MemberSearch) {
        self.node = node
        self.peers = peers
        self.search = search
        discovery = Discovery(environment: node.environment, limits: node.limits)
        file = FoundingFile(node.configuration, node.environment)
        met = MetPeers(of: node.clusterID, node.configuration, node.environment)
        // A node that has joined by `--peers` must know its peer before that can lose its disk.
        let isMeeting = node.configuration.bootstrapExpect == nil && !node.configuration.peers.allSatisfy(met.contains)
        searchAt = isMeeting ? 0 : node.clock.now + .milliseconds(Self.rivalSearchMilliseconds)
        if var known = try? file.record()?.rival, known.ownClusterID == node.clusterID {
            known.peers = known.peers.filter(node.configuration.peers.map(\.description).contains)
            refusal = known
            searchAt = 0
            node.problems.addObstacle { [weak self] in self?.obstacle }
        }
        node.problems.add("rival") { [weak self] in self?.obstacle.map { [$0] } ?? self?.sightings ?? [] }
    }

    /// A node needs no peers to resume. Whoever names some expects their cluster, though, and must not get another one.
    static func refuseForeignPeers(
        _ found: [PeerClusters], of identity: NodeIdentity, _ configuration: NodeConfiguration,
        _ environment: Environment
    ) throws(NodeError) {
        let clusterIDs = found.flatMap(\.clusterIDs)
        guard !clusterIDs.contains(identity.clusterID), let rival = clusterIDs.first else { return }
        let names = found.filter { $0.clusterIDs.contains(rival) }.map(\.name.description)
        try FoundingFile(configuration, environment).update {
            $0.rival = RivalRecord(ownClusterID: identity.clusterID, rivalClusterID: rival, peers: names)
        }
        throw .foreignCluster(
            directory: configuration.dataDirectory, node: identity.nodeID, clusterID: identity.clusterID,
            peersClusterID: rival)
    }

    private var obstacle: String? {
        guard let refusal, let name = refusal.peers.first else { return nil }
        return
            "it serves no clients, because its peer \(name) was last seen in another cluster, \(refusal.rivalClusterID): "
            + "let the peer join this cluster, or remove the peer from --peers. Keep this node's data directory, which may "
            + "have the only data"
    }

    /// Called a few times a second.
    func watch(_ now: Nanoseconds) {
        guard let last = searchedAt, node.phase == .running else { return }
        let missesMember =
            now >= last + .milliseconds(Self.missedMemberSearchMilliseconds)
            && met.all.contains { peers.isMissed($0.nodeID, now) }
        guard now >= searchAt || missesMember else { return }
        searchedAt = nil
        let isAbsent = { [peers] in peers.inboundStreams[$0] == nil || peers.isMissed($0, now) }
        let present = peers.membership.state.members.filter { !isAbsent($0.nodeID) }.map {
            peers.address(of: $0.nodeID)
        }
        let names = node.configuration.peers.filter {
            $0 != node.address && !(present.contains($0) && met.contains($0))
        }
        let claims = met.claims(by: node.address) { isAbsent($0) && !peers.membership.isRemoved($0) }
        PeerClusters.ask(names, DiscoveryRequest(), claiming: claims, discovery, on: node.environment.network) {
            [weak self] found in
            self?.take(found)
            self?.search.take(found)
        }
    }

    private func take(_ found: [PeerClusters]) {
        guard node.phase == .running else { return }
        let former = sightings
        sightings = found.compactMap { peer in
            if peer.refuses {
                return
                    "its peer \(peer.name) refuses it, and may serve another cluster: compare the cluster tokens, or correct --peers"
            }
            return peer.clusterIDs.first { $0 != node.clusterID }.map {
                "its peer \(peer.name) serves another cluster, \($0), and clients that reach both could run workflows twice: "
                    + "stop that cluster, or correct --peers"
            }
        }
        if former.isEmpty, let first = sightings.first {
            node.log(.warning, "a peer serves another cluster", ["reason": "\(first)"])
        }
        updateRefusal(by: found)
        do { try met.learn(from: found, by: node.id, isRemoved: peers.membership.isRemoved) } catch {
            node.log(.warning, "cannot save which peers are members", ["error": "\(error)"])
        }
        searchedAt = node.clock.now
        searchAt =
            node.clock.now + (obstacle == nil ? .milliseconds(Self.rivalSearchMilliseconds) : Discovery.backoffMax)
    }

    private func updateRefusal(by found: [PeerClusters]) {
        guard var known = refusal else { return }
        let names = found.filter {
            $0.clusterIDs.contains(known.rivalClusterID) || !$0.isComplete && known.peers.contains($0.name.description)
        }.map(\.name.description)
        guard names != known.peers else { return }
        known.peers = names
        refusal = known
        do { try file.update { $0.rival = known } } catch {
            node.log(.warning, "cannot save what is known of another cluster", ["error": "\(error)"])
        }
    }
}
