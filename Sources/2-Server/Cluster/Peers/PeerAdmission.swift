import RaftoralBase
import RaftoralClusterViews
import RaftoralMessages
import RaftoralRouter
import RaftoralStorage
import RaftoralTransport

/// Which instances of the nodes take part, on one member: judges those that come, has this node judged by the others, and
/// keeps what it knows.
///
/// A node shakes hands with the members that it can reach before it serves (`StartHandshake`). A member that was away
/// then refuses its stream, and is asked when that happens.
final class PeerAdmission {
    private let node: NodeContext
    private let groups: [RaftGroup]
    private let peers: PeerTable
    private let instance: NodeInstance
    private let file: InstanceFile
    private(set) var instances = PeerInstances()

    /// What each node with a stream here has said of itself.
    private var present = FlatMap<NodeID, NodeInstance>()
    /// Nodes whose present instance was asked for a sign of life.
    private var probes = FlatMap<NodeID, Probe>()
    private var probeCount: UInt64 = 0
    /// Members that are being asked about this node.
    private var asked: Set<NodeID> = []
    /// Versions of `instances` that were sent, by member, and saved.
    private var reported = FlatMap<NodeID, UInt64>()
    private var reportAt: Nanoseconds = 0
    private var savedVersion: UInt64 = 0
    private(set) var saved = FlatMap<NodeID, NodeInstance>()
    private var saveAt: Nanoseconds = 0

    private struct Probe {
        var number: UInt64
        var waiting: [(_ isAlive: Bool) -> Void]
    }

    /// - Parameter instance: this node's, with the ends of its logs.
    init(node: NodeContext, groups: [RaftGroup], peers: PeerTable, instance: NodeInstance, directory: String) {
        self.node = node
        self.groups = groups
        self.peers = peers
        self.instance = instance
        file = InstanceFile(
            directory: directory, disk: node.environment.disk, work: node.environment.work)
        instances.injectedBugs = node.configuration.injectedBugs
    }

    /// Reads what an earlier instance of this node has kept. Called before the node serves. Blocks.
    func begin() {
        load()
        _ = instances.merge([NodeInstance(of: instance)]) { _ in true }
    }

    /// What cannot be read is learnt again. Until then an old copy may pass unnoticed, and nothing else is lost.
    private func load() {
        do {
            guard let bytes = try file.load() else { return }
            let kept = try InstanceReport(decoding: bytes)
            // A recovery or a restore has begun another cluster.
            guard kept.clusterID == node.clusterID else { return }
            _ = instances.merge(kept.instances) { _ in true }
            savedVersion = instances.version
        } catch {
            node.log(.warning, "cannot read what is known of other nodes' instances", ["error": "\(error)"])
        }
    }

    // MARK: - Others ask

    func answer(_ call: any ServiceCall, _ request: HandshakeRequest) {
        let peer = request.instance.nodeID
        guard request.clusterID == node.clusterID else {
            return call.fail(
                .failedPrecondition, "this node belongs to cluster \(node.clusterID), not \(request.clusterID)")
        }
        guard peer != node.id, peer != .none, request.instance.incarnation > 0 else {
            return call.fail(.invalidArgument, "\(peer) is not the id of a peer, or has no incarnation")
        }
        learnPresent(peer)
        updateAcknowledged()
        var other = request.instance
        other.positions += peers.membership.state.positionsOfRemovedGroups
        judge(call, other, peers.inboundStreams[peer] == nil ? .none : .unproven)
    }

    private func judge(_ call: any ServiceCall, _ other: NodeInstance, _ contact: PeerInstances.Contact) {
        if isShutOut(other.nodeID) {
            return call.respond(HandshakeResponse(verdict: .outdated, reason: HandshakeResponse.expulsion))
        }
        // Whoever is no member has acknowledged nothing, and could be anybody, and any number.
        guard peers.isMember(other.nodeID) || instances.known[other.nodeID] != nil else {
            return call.respond(HandshakeResponse(verdict: .admitted))
        }
        switch instances.judge(other, contact: contact) {
        case .admitted: call.respond(HandshakeResponse(verdict: .admitted))
        case .probe:
            guard probes[other.nodeID]?.waiting.count ?? 0 < node.limits.node.waitingHandshakeCountMax else {
                return call.fail(.resourceExhausted, "too many handshakes of node \(other.nodeID)")
            }
            probe(other.nodeID) { [weak self] isAlive in self?.judge(call, other, isAlive ? .proven : .none) }
        case .refused(let verdict, let reason):
            // Only calls over the wire have one.
            let address = (call as? UnaryCall)?.remoteAddress.host ?? ""
            node.log(
                .warning, "refusing a copy of a node's data directory",
                ["node": "\(other.nodeID)", "address": "\(address)", "reason": "\(reason)"])
            call.respond(HandshakeResponse(verdict: verdict, reason: reason))
        }
    }

    /// The former members of a refounded group could elect a leader, and serve beside the new ones. Their streams are refused, so
    /// they ask for a handshake, whose refusal stops them. Group 0 may need their votes until then.
    private func isShutOut(_ peer: NodeID) -> Bool { peers.membership.isExpelled(peer) && !peers.isMember(peer) }

    /// Finds out whether the instance that has a stream here answers.
    private func probe(_ peer: NodeID, completion: @escaping (_ isAlive: Bool) -> Void) {
        if probes[peer] != nil {
            probes[peer]?.waiting.append(completion)
        } else {
            probes[peer] = Probe(number: 0, waiting: [completion])
            sendProbe(to: peer)
        }
    }

    private func sendProbe(to peer: NodeID) {
        guard let stream = peers.inboundStreams[peer] else { return endProbe(of: peer, isAlive: false) }
        probeCount += 1
        let number = probeCount
        probes[peer]?.number = number
        // Twice: a process that is ending may answer once more before its end is seen.
        stream.probe { [weak self, weak stream] in
            stream?.probe {
                guard let self, self.probes[peer]?.number == number else { return }
                self.endProbe(of: peer, isAlive: true)
            }
        }
        // In two parts: after a pause of this process the first one ends before the answers that came meanwhile are read.
        let half = Nanoseconds.milliseconds(node.limits.node.instanceProbeMilliseconds) / 2
        _ = node.clock.schedule(after: half) { [weak self, weak stream] in
            _ = self?.node.clock.schedule(after: half) { self?.giveUpProbe(number, of: peer, on: stream) }
        }
    }

    private func giveUpProbe(_ number: UInt64, of peer: NodeID, on stream: ServerStream?) {
        guard probes[peer]?.number == number else { return }
        // It has opened another stream meanwhile.
        guard let stream, peers.inboundStreams[peer] === stream else { return sendProbe(to: peer) }
        streamClosed(peer, stream)
        stream.finish(GRPCStatus(code: .unavailable, message: "no answer to a PING"))
    }

    private func endProbe(of peer: NodeID, isAlive: Bool) {
        guard let probe = probes.removeValue(forKey: peer) else { return }
        for completion in probe.waiting { completion(isAlive) }
    }

    /// Nil: the stream is the peer's from now on. Otherwise why it is refused.
    func admit(_ stream: ServerStream, _ greeting: PeerHandshake) -> GRPCStatus? {
        let peer = greeting.nodeID
        guard peer != node.id, (1...MembershipMachine.highestAssignableID).contains(peer) else {
            return GRPCStatus(.invalidArgument, "\(peer) is not the id of a peer")
        }
        // A joining node gets streams before it can know who is a member.
        guard peers.isMember(peer) || peers.inboundStreams.count < node.limits.node.peerStreamCountMax else {
            return GRPCStatus(.resourceExhausted, "too many streams of nodes that are no members")
        }
        guard !isShutOut(peer), admits(greeting) else {
            return GRPCStatus(.failedPrecondition, "this instance of node \(peer) needs a handshake first")
        }
        peers.addStream(stream, greeting)
        return nil
    }

    func streamClosed(_ peer: NodeID, _ stream: ServerStream) {
        guard peers.removeStream(stream, of: peer) else { return }
        present[peer] = nil
        endProbe(of: peer, isAlive: false)
    }

    /// Whether the node that opens a stream may do so without a handshake.
    private func admits(_ greeting: PeerHandshake) -> Bool {
        let peer = greeting.nodeID
        learnPresent(peer)
        if peers.isMember(peer) || instances.known[peer] != nil {
            let version = instances.version
            guard let other = greeting.instance, instances.begin(other) else { return false }
            if instances.version != version { save(node.clock.now) }
        }
        present[peer] = greeting.instance
        return true
    }

    /// Its stream may be older than what this member knows of the node.
    private func learnPresent(_ peer: NodeID) {
        if let other = present[peer], peers.isMember(peer) { instances.learn(other) }
    }

    // MARK: - This node asks

    /// The member has refused a stream.
    func ask(_ member: NodeID) {
        guard node.phase != .stopped, let address = peers.address(of: member), asked.insert(member).inserted else {
            return
        }
        let request = HandshakeRequest(clusterID: node.clusterID, instance: instance)
        peers.links.call(
            RaftServicePath.handshake, request.encoded(), to: member, at: address,
            timeout: .milliseconds(2 * node.limits.node.handshakeTimeoutMilliseconds)
        ) { [weak self] result in
            guard let self, node.phase != .stopped else { return }
            asked.remove(member)
            // Without an answer the next message to the member leads here again.
            guard let response = try? HandshakeResponse(decoding: result.get()) else { return }
            if response.verdict == .admitted { return peers.links.greet(member, at: address) }
            let error = NodeError(
                response, directory: node.configuration.dataDirectory, node: node.id, member: member, at: address)
            // Not here, inside a callback of the connection.
            _ = node.clock.schedule(after: 0) { [weak self] in self?.node.stop(because: error) }
        }
    }

    // MARK: - What is known

    /// Called a few times a second.
    func tick(now: Nanoseconds) {
        instances.retain { !peers.membership.isRemoved($0) }
        for (peer, _) in present { learnPresent(peer) }
        keepStreams()
        for peer in peers.membership.state.expelledNodeIDs {
            guard let stream = peers.inboundStreams[peer], isShutOut(peer) else { continue }
            streamClosed(peer, stream)
            stream.finish(GRPCStatus(.failedPrecondition, HandshakeResponse.expulsion))
        }
        if now >= reportAt {
            reportAt = now + .milliseconds(node.limits.node.instanceReportMilliseconds)
            updateAcknowledged()
            if groups.contains(where: \.isLeader) { report(now) }
        }
        if now >= saveAt, savedVersion != instances.version { save(now) }
    }

    /// So that the voters know the instances of all members without a leader, and notice when one is lost.
    private func keepStreams() {
        for group in groups { for voter in group.configuration.voters { peers.greet(voter) } }
    }

    /// What the groups that this node leads have been told, by earlier instances than any that is judged now: messages of
    /// one that was not admitted do not get here.
    private func updateAcknowledged() {
        for group in groups where group.isLeader {
            // Removed nodes are forgotten, though they may be voters yet.
            for progress in group.core.status.progress where !peers.membership.isRemoved(progress.id) {
                // The new nodes of a split give up their log of the old group, and after an abort that of the new one.
                guard group.id == .membership || peers.membership.state.group(ofNode: progress.id) == group.id else {
                    continue
                }
                instances.acknowledged(progress.id, group.id, upTo: group.acknowledgedIndex(of: progress))
            }
        }
    }

    private func report(_ now: Nanoseconds) {
        let led = groups.first(where: \.isLeader)?.id ?? .membership
        let audience = peers.membership.state.members(of: led)
        var bytes: [UInt8]?
        for listener in audience where listener.nodeID != node.id && peers.isAlive(listener.nodeID, now) {
            let member = listener.nodeID
            // Positions in a workflow group change all the time, and only its own members keep them.
            let version = groups[listener.group] == nil ? instances.sharedVersion : instances.version
            guard reported[member] != version, let address = peers.address(of: member) else { continue }
            let message = bytes ?? record(for: audience).encoded()
            bytes = message
            reported[member] = version
            peers.links.call(
                RaftServicePath.reportInstances, message, to: member, at: address,
                timeout: .milliseconds(node.limits.node.handshakeTimeoutMilliseconds)
            ) { [weak self] result in
                if case .failure = result { self?.reported[member] = nil }
            }
        }
    }

    func take(_ report: InstanceReport) {
        let told = report.instances.filter { $0.nodeID != node.id }.map { instance in
            var instance = instance
            instance.positions.removeAll { groups[$0.groupID] == nil }
            return instance
        }
        for peer in instances.merge(told, isMember: peers.isMember) {
            guard let stream = peers.inboundStreams[peer], let other = present[peer], let known = instances.known[peer],
                !known.isSame(as: other)
            else { continue }
            streamClosed(peer, stream)
            stream.finish(GRPCStatus(code: .aborted, message: "another instance of node \(peer) takes part"))
        }
    }

    private var record: InstanceReport {
        InstanceReport(clusterID: node.clusterID, instances: instances.known.map(\.value))
    }

    private func record(for audience: [MembershipRecord]) -> InstanceReport {
        var report = record
        guard audience.count < peers.membership.state.members.count else { return report }
        report.instances.removeAll { instance in !audience.contains { $0.nodeID == instance.nodeID } }
        return report
    }

    private func save(_ now: Nanoseconds) {
        // The next look tries again.
        guard !file.isSaving, node.phase != .stopped else { return }
        let (version, known) = (instances.version, instances.known)
        saveAt = now + .milliseconds(node.limits.node.instanceSaveMilliseconds)
        file.save(record.encoded()) { [weak self] result in
            guard let self else { return }
            node.log.attempted(result, "cannot save what is known of other nodes' instances")
            guard case .success = result else { return }
            savedVersion = version
            saved = known
        }
    }

    func close(completion: @escaping () -> Void) { file.close(completion: completion) }
}

extension NodeInstance {
    /// Without positions.
    fileprivate init(of other: NodeInstance) {
        self.init(nodeID: other.nodeID, incarnation: other.incarnation, token: other.token)
    }
}

extension HandshakeResponse {
    fileprivate static let expulsion = "its group was recovered without it"
}

extension NodeError {
    init(_ refusal: HandshakeResponse, directory: String, node: NodeID, member: NodeID, at address: HostPort) {
        guard refusal.reason != HandshakeResponse.expulsion else {
            self = .removed(node)
            return
        }
        self = .refusedCopy(
            directory: directory, node: node, refusedBy: "node \(member) at \(address)", reason: refusal.reason,
            originalRuns: refusal.verdict == .originalRuns)
    }
}
