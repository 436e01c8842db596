import RaftoralBase
import RaftoralMessages
import RaftoralTransport

/// The other nodes: who is a member, where each one is, its stream to this node, and when it was last heard.
final class PeerTable {
    /// An address that a search has found for a member is used for so long, unless the search finds it again.
    static let foundAddressMilliseconds: UInt64 = 15_000
    /// The members for which a node keeps such an address.
    static let foundAddressCountMax = 1_024

    private struct FoundAddress {
        var address: HostPort
        /// What the membership had then. A later record is newer than this finding.
        var recorded: HostPort?
        /// The peer has answered there. Otherwise another member has a stream from it, whose sender may be gone.
        var isFirstHand: Bool
        var until: Nanoseconds
    }

    let membership: MembershipMachine
    let links: PeerLinks
    private let node: NodeContext
    private let groups: [RaftGroup]
    /// The newest stream from each peer.
    private(set) var inboundStreams = FlatMap<NodeID, ServerStream>()
    private(set) var lastHeard = FlatMap<NodeID, Nanoseconds>()
    /// When each member last answered a heartbeat of this node. Other messages do not prove that it hears this node.
    private var lastFollowed = FlatMap<NodeID, Nanoseconds>()
    /// Since when each voter has had no stream to this node.
    private var unlinkedSince = FlatMap<NodeID, Nanoseconds>()
    /// Addresses that peers gave of themselves; used until the membership has them.
    private var greetedAddresses = FlatMap<NodeID, HostPort>()
    /// What `MemberSearch` has found, where that differs from the membership.
    private var foundAddresses = FlatMap<NodeID, FoundAddress>()

    init(node: NodeContext, groups: [RaftGroup], membership: MembershipMachine, links: PeerLinks) {
        self.node = node
        self.groups = groups
        self.membership = membership
        self.links = links
    }

    func isMember(_ peer: NodeID) -> Bool { membership.isMember(peer) || groups.contains { $0.members.contains(peer) } }

    func address(of peer: NodeID) -> HostPort? {
        // A node that was started with another address is heard from there before the membership has it.
        if inboundStreams[peer] != nil, let greeted = greetedAddresses[peer] { return greeted }
        if let found = foundAddresses[peer] { return found.address }
        // A removed node has no address in the membership, and gets messages until its groups are without it.
        return membership.address(of: peer) ?? greetedAddresses[peer] ?? links.address(of: peer)
    }

    /// Opens the stream to the peer, which tells it this node's address.
    func greet(_ peer: NodeID) {
        if peer != node.id, let address = address(of: peer) { links.greet(peer, at: address) }
    }

    // MARK: - Members that have moved

    /// True if the peer is dialed at another address from now on.
    func didFind(_ peer: NodeID, at address: HostPort, isFirstHand: Bool) -> Bool {
        let (known, former) = (foundAddresses[peer], self.address(of: peer))
        guard isFirstHand || known?.isFirstHand != true,
            known != nil || foundAddresses.count < Self.foundAddressCountMax
        else { return false }
        let recorded = membership.address(of: peer)
        let found = FoundAddress(
            address: address, recorded: recorded, isFirstHand: isFirstHand,
            until: node.clock.now + .milliseconds(Self.foundAddressMilliseconds))
        foundAddresses[peer] = address == recorded ? nil : found
        return self.address(of: peer) != former
    }

    /// The peers whose address is known from a stream or a search.
    var locatedPeers: [NodeID] { inboundStreams.map(\.key) + foundAddresses.map(\.key) }

    /// The peers with a stream to this node. The voters come first, because one of them will lead. A peer need not be known as a
    /// member: a node that has just joined knows none, and may be the only link between two others.
    var contacts: [MemberContact] {
        let listsUnknown = !node.configuration.injectedBugs.contains(.listsOnlyKnownMembers)
        let present = inboundStreams.map(\.key).filter { isMember($0) || listsUnknown && !membership.isRemoved($0) }
        let voters = Set(groups.flatMap(\.configuration.voters))
        return (present.filter(voters.contains) + present.filter { !voters.contains($0) })
            .prefix(DiscoveryResponse.contactCountMax)
            .compactMap { peer in address(of: peer).map { MemberContact(nodeID: peer, address: $0.description) } }
    }

    func forgetFoundAddresses(_ now: Nanoseconds) {
        for (peer, found) in foundAddresses where now >= found.until || found.recorded != membership.address(of: peer) {
            foundAddresses[peer] = nil
        }
    }

    // MARK: - Liveness

    /// Only members are recorded: there could be any number of other senders.
    func didHear(_ peer: NodeID) { if lastHeard[peer] != nil || isMember(peer) { lastHeard[peer] = node.clock.now } }

    func didFollow(_ peer: NodeID) { if lastHeard[peer] != nil { lastFollowed[peer] = node.clock.now } }

    func isConnected(_ peer: NodeID, _ now: Nanoseconds) -> Bool { inboundStreams[peer] != nil && isFresh(peer, now) }

    /// Whether the peer adds nothing to the majority of a group that this node leads.
    func isCutOff(_ peer: NodeID, from group: RaftGroup, _ now: Nanoseconds) -> Bool {
        guard group.isLeader, peer != node.id, group.configuration.isVoter(peer) else { return false }
        let last = min(lastFollowed[peer] ?? 0, (group.standstills[peer]?.since ?? now) + group.pace.slack(at: now))
        return now >= max(last, group.leadingSince) + .milliseconds(node.limits.node.stalledMilliseconds)
    }

    /// Voters keep streams to each other, because they need them when the leader fails. Called a few times a second.
    func watchLinks(_ now: Nanoseconds) {
        var found = FlatMap<NodeID, Nanoseconds>()
        for voter in groups.filter(\.isVoter).flatMap(\.configuration.voters)
        where voter != node.id && inboundStreams[voter] == nil {
            found[voter] = unlinkedSince[voter] ?? now
        }
        unlinkedSince = found
    }

    func isUnlinked(_ peer: NodeID, _ now: Nanoseconds) -> Bool {
        inboundStreams[peer] == nil
            && now >= (unlinkedSince[peer] ?? now) + .milliseconds(node.limits.node.stalledMilliseconds)
    }

    /// Whether the member has fallen silent a moment ago, or earlier. Only voters and leaders expect to hear it.
    func isMissed(_ peer: NodeID, _ now: Nanoseconds) -> Bool {
        unlinkedSince[peer] != nil || groups[0].isLeader && !isFresh(peer, now)
    }

    func isAlive(_ peer: NodeID, _ now: Nanoseconds) -> Bool {
        wasHeard(peer, within: node.limits.node.ownerFailureMilliseconds, now)
    }

    /// Heard within a few heartbeats. `isAlive` would be too slow for a removal, whose majority could be gone by then.
    func isFresh(_ peer: NodeID, _ now: Nanoseconds) -> Bool {
        let heartbeat = node.limits.raft.tickMilliseconds * UInt64(node.limits.raft.heartbeatTicks)
        return wasHeard(peer, within: node.limits.node.freshContactHeartbeatCount * heartbeat, now)
    }

    private func wasHeard(_ peer: NodeID, within milliseconds: UInt64, _ now: Nanoseconds) -> Bool {
        peer == node.id || lastHeard[peer].map { now < $0 + .milliseconds(milliseconds) } ?? false
    }

    func forgetFormerMembers() {
        links.retain(idleFor: .milliseconds(node.limits.node.ownerFailureMilliseconds)) { isMember($0) }
        for (peer, _) in lastHeard where !isMember(peer) {
            lastHeard[peer] = nil
            lastFollowed[peer] = nil
        }
        for (peer, _) in greetedAddresses where !isMember(peer) && inboundStreams[peer] == nil {
            greetedAddresses[peer] = nil
        }
    }

    // MARK: - Streams

    func addStream(_ stream: ServerStream, _ greeting: PeerHandshake) {
        // A peer that connects anew has given up its older stream.
        let older = inboundStreams.updateValue(stream, forKey: greeting.nodeID)
        // An error makes the peer connect again, which heals a link that has led to the wrong node.
        let isQuiet = node.configuration.injectedBugs.contains(.takesStreamsOfFormer)
        older?.finish(isQuiet ? .ok : GRPCStatus(code: .aborted, message: "replaced by a newer stream"))
        greetedAddresses[greeting.nodeID] = greeting.address
        didHear(greeting.nodeID)
    }

    /// False: the stream is not the peer's newest one.
    func removeStream(_ stream: ServerStream, of peer: NodeID) -> Bool {
        guard inboundStreams[peer] === stream else { return false }
        inboundStreams[peer] = nil
        if node.phase == .running { suspect(peer) }
        return true
    }

    /// When the leader's stream is gone, this node does not wait for the election timeout. It forgets the leader, so that it grants
    /// pre-votes, and campaigns after a short random time. A false alarm is harmless: nodes that still hear the leader refuse.
    private func suspect(_ peer: NodeID) {
        for group in groups where group.leader == peer && !group.isLeader {
            guard (try? group.core.forgetLeader()) != nil, group.isVoter else { continue }
            let delay = UInt64.random(in: 1...node.limits.node.suspicionMilliseconds, using: &node.random)
            _ = node.clock.schedule(after: .milliseconds(delay)) { [node, weak group] in
                guard let group, node.phase == .running, group.leader == .none else { return }
                try? group.core.campaign()
                node.requestTurn()
            }
        }
        node.requestTurn()
    }
}
