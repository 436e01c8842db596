import RaftoralBase
import RaftoralClusterClient
import RaftoralMessages
import RaftoralTransport

/// Finds the members whose addresses have changed while this node's has, too, as when all containers of a cluster are recreated.
///
/// A node that moves alone opens streams to the others, which learn its address from them. If all have moved, every recorded
/// address is dead, and no majority can record a new one. So a node without a leader asks its `--peers` and the members who they
/// are and whose streams they have, and opens a stream to each. It is enough that `--peers` connects the members in any direction.
///
/// An address is only a hint. A stream names its receiver, and counts only after `PeerAdmission` has admitted its sender.
final class MemberSearch {
    /// How often a node that has no leader at its new address asks for the addresses of the other members.
    static let movedSearchMilliseconds: UInt64 = 500
    /// How often any other node without a leader asks for them.
    static let memberSearchMilliseconds: UInt64 = 10_000
    /// The members that one round of that search asks, besides `--peers`.
    static let askedMemberCountMax = 8

    private let node: NodeContext
    private let groups: [RaftGroup]
    private let peers: PeerTable
    private let discovery: Discovery
    /// The later of the time when the node lost its leader and the beginning of the last round. Nil: it has a leader.
    private var waitingSince: Nanoseconds?
    private var isAskingPeers = false
    private var roundCount = 0

    init(node: NodeContext, groups: [RaftGroup], peers: PeerTable) {
        self.node = node
        self.groups = groups.filter { $0.id != .spare }
        self.peers = peers
        discovery = Discovery(environment: node.environment, limits: node.limits)
        node.problems.add("moved") { [weak self] in self?.problem.map { [$0] } ?? [] }
    }

    /// Nil on a node that has joined, and has not received the membership yet.
    private var recordedAddress: HostPort? { peers.membership.address(of: node.id) }

    private var problem: String? {
        guard groups[0].leader == .none, roundCount > 1, let recorded = recordedAddress, recorded != node.address else {
            return nil
        }
        return
            "it has moved from \(recorded) to \(node.address), and finds no majority. If the others have moved, too, "
            + "start it with their new addresses in --peers, and keep all data directories"
    }

    /// Called a few times a second.
    func watch(_ now: Nanoseconds) {
        guard node.phase == .running, groups.contains(where: { $0.leader == .none }),
            !node.configuration.injectedBugs.contains(.searchesNoMembers)
        else {
            waitingSince = nil
            roundCount = 0
            return
        }
        let since = waitingSince ?? now
        waitingSince = since
        let pause = recordedAddress == node.address ? Self.memberSearchMilliseconds : Self.movedSearchMilliseconds
        guard now >= since + .milliseconds(pause) else { return }
        waitingSince = now
        askPeers()
        askMembers()
        roundCount += 1
    }

    private func askPeers() {
        guard !isAskingPeers else { return }
        isAskingPeers = true
        PeerClusters.ask(
            node.configuration.peers, DiscoveryRequest(listsContacts: true), discovery, on: node.environment.network
        ) { [weak self] found in
            self?.isAskingPeers = false
            self?.take(found)
        }
    }

    /// Asks those that are likely to answer, in turn if they are many.
    private func askMembers() {
        let likely = Set(groups.flatMap(\.configuration.voters) + peers.locatedPeers).subtracting([node.id]).ordered()
        let count = min(likely.count, Self.askedMemberCountMax)
        for index in 0..<count {
            let member = likely[(roundCount * count + index) % likely.count]
            guard let address = peers.address(of: member) else { continue }
            peers.links.call(
                RaftServicePath.discover, DiscoveryRequest(listsContacts: true).encoded(), to: member, at: address,
                timeout: Discovery.attemptTimeout
            ) { [weak self] result in
                guard let self, let answer = try? DiscoveryResponse(decoding: result.get()) else { return }
                // A link cannot be replaced inside a callback of its connection.
                _ = node.clock.schedule(after: 0) { [weak self] in self?.take(answer) }
            }
        }
    }

    /// Also gets what `RivalWatch` has heard, because a member without `--peers` may wait to be found by a working cluster.
    func take(_ found: [PeerClusters]) { for answer in found.flatMap(\.answers) { take(answer) } }

    private func take(_ answer: DiscoveryResponse) {
        guard node.phase == .running, answer.clusterID == node.clusterID,
            !node.configuration.injectedBugs.contains(.searchesNoMembers)
        else { return }
        for (member, address) in answer.memberAddresses
        where member != node.id && !peers.membership.isRemoved(member) {
            let isNews = peers.didFind(member, at: address, isFirstHand: member == answer.nodeID)
            if isNews {
                node.log(.notice, "found a member at another address", ["node": "\(member)", "address": "\(address)"])
            }
            if isNews || waitingSince != nil { peers.greet(member) }
        }
    }
}

extension DiscoveryResponse {
    /// The members with a stream to a node that it lists when it is asked for their addresses.
    static let contactCountMax = 64

    /// The node that has answered, then its contacts.
    var memberAddresses: [(member: NodeID, address: HostPort)] {
        ([MemberContact(nodeID: nodeID, address: address)] + contacts.prefix(Self.contactCountMax)).compactMap {
            guard $0.nodeID != .none, $0.address.utf8.count <= ClusterService.textByteCountMax,
                let address = HostPort($0.address)
            else { return nil }
            return ($0.nodeID, address)
        }
    }
}
