import RaftoralBase
import RaftoralMessages
import RaftoralProtobuf
import RaftoralTransport

/// The nodes that this one forwards to: their connections, whether each is fit, and which one leads. It learns that from their
/// answers, and probes only nodes that it needs, so idle nodes do not all talk to each other.
///
/// A node that does not answer is probed through the others, and calls take a path on which it has answered. The direct one is tried
/// again meanwhile. A call is relayed at most once.
///
/// Times are counted in ticks, because a blocked event loop says nothing about other nodes. Confined to the loop.
final class Replicas {
    /// A node that has forwarded calls is probed when it has answered nothing for this long.
    static let quietMilliseconds: UInt64 = 500
    /// A node that answers neither its probe nor anything else for this long loses its forwarded calls.
    static let silenceMillisecondsMax: UInt64 = 2_000
    /// The time between two probes of a node that no call is waiting for.
    static let probeMilliseconds: UInt64 = 1_000
    /// The connections for forwarded calls are closed when they were not needed for this long.
    static let idleMilliseconds: UInt64 = 60_000

    final class Replica {
        fileprivate enum Health { case unknown, fit, unfit, unreachable }

        let id: NodeID
        let group: GroupID
        let address: HostPort
        fileprivate(set) var channels: ChannelPool
        /// The node that passes the calls on.
        fileprivate var relayAddress: HostPort?
        /// The connection on which another path is being tried.
        fileprivate var scout: ChannelPool?
        fileprivate var scoutedTick: UInt64 = 0
        fileprivate var scoutCount = 0
        fileprivate var health = Health.unknown
        fileprivate var neededTick: UInt64 = 0
        /// Of its last answer, or of the last probe that has failed.
        fileprivate var checkedTick: UInt64 = 0
        /// When the open probe began.
        fileprivate var probeTick: UInt64?
        fileprivate var isProbeDue = false
        /// Why it has refused the last probe.
        fileprivate var refusal: String?

        fileprivate init(_ place: GroupDirectory.Replica, in group: GroupID, _ channels: ChannelPool) {
            (id, address, self.group, self.channels) = (place.id, place.address, group, channels)
        }

        var seemsFit: Bool { health == .fit || health == .unknown }
        private var relay: Relay? { relayAddress == nil ? nil : Relay(groupID: group, nodeID: id) }

        @discardableResult
        func forward(
            _ call: ForwardedCall, timeout: Nanoseconds?, completion: @escaping (Result<[UInt8], GRPCStatus>) -> Void
        ) -> ClientCall {
            var call = call
            call.routing?.relay = relay
            return channels.call(
                ForwardedCall.methodPath, call.encoded(), to: relayAddress == nil ? id : nil,
                at: relayAddress ?? address, timeout: timeout,
                completion: completion)
        }

        @discardableResult
        func probe(completion: @escaping (Result<[UInt8], GRPCStatus>) -> Void) -> ClientCall {
            channels.forgetFailures()
            return channels.call(
                ProbeGroupRequest.methodPath, ProbeGroupRequest(relay: relay).encoded(),
                to: relayAddress == nil ? id : nil, at: relayAddress ?? address,
                timeout: nil, completion: completion)
        }

        fileprivate func close() {
            scout.take()?.close()
            channels.close()
        }
    }

    private let directory: any GroupDirectory
    private let environment: Environment
    private let limits: Limits
    private var known = FlatMap<NodeID, Replica>()
    private var leaders = FlatMap<GroupID, NodeID>()
    private var tickCount: UInt64 = 0
    /// The node of another group by which this one knows that it can forward.
    private var witness: Replica?
    private var witnessCount = 0
    private var witnessedTick: UInt64?

    init(_ directory: any GroupDirectory, environment: Environment, limits: Limits) {
        (self.directory, self.environment, self.limits) = (directory, environment, limits)
    }

    func leader(of group: GroupID) -> NodeID {
        group == directory.ownGroup && directory.leader != .none ? directory.leader : leaders[group] ?? .none
    }

    /// A node of another group was fit a moment ago.
    var reachesOtherGroup: Bool {
        witnessedTick.map { tickCount < $0 + limits.ticks(limits.node.stalledMilliseconds) } ?? false
    }

    var problem: String? {
        for (id, replica) in known where replica.health == .unreachable {
            if let refusal = replica.refusal { return ForwardingWatch.problem(with: id, refusal) }
        }
        return nil
    }

    // MARK: - Choosing

    /// Returns the leader if that is wanted and known, and otherwise a fit replica, which can name it.
    func choose(in group: GroupID, wantsLeader: Bool, acceptsUnfitLeader: Bool) -> Replica? {
        let (places, leader) = (directory.replicas(of: group), leader(of: group))
        if wantsLeader, let place = places.first(where: { $0.id == leader }) {
            let replica = need(place, in: group)
            if replica.seemsFit || acceptsUnfitLeader && replica.health == .unfit { return replica }
            replica.isProbeDue = true
        }
        for place in places {
            let replica = need(place, in: group)
            if replica.seemsFit { return replica }
            probeIfStale(replica)
        }
        for place in places { known[place.id]?.isProbeDue = true }
        return nil
    }

    /// Returns a replica that answers but is not fit, and another one for the next attempt.
    func chooseUnfit(in group: GroupID, attempt: Int) -> Replica? {
        let unfit = directory.replicas(of: group).compactMap { known[$0.id] }.filter { $0.health == .unfit }
        return unfit.isEmpty ? nil : unfit[attempt % unfit.count]
    }

    /// Whether all other nodes of the group are known to be unfit or unreachable. Asking keeps that up to date.
    func areAllUnfit(in group: GroupID) -> Bool {
        let others = directory.replicas(of: group).map { need($0, in: group) }
        for replica in others { probeIfStale(replica) }
        return !others.contains { $0.seemsFit }
    }

    private func need(_ place: GroupDirectory.Replica, in group: GroupID) -> Replica {
        if let replica = known[place.id], replica.group == group, replica.address == place.address {
            replica.neededTick = tickCount
            return replica
        }
        let replica = Replica(place, in: group, makePool())
        (replica.neededTick, replica.checkedTick) = (tickCount, tickCount)
        known.updateValue(replica, forKey: place.id)?.close()
        return replica
    }

    private func makePool() -> ChannelPool {
        ChannelPool(clusterID: directory.clusterID, environment: environment, limits: limits.peerWire)
    }

    // MARK: - Learning

    func didHear(_ replica: Replica, isFit: Bool, leader: NodeID) {
        (replica.health, replica.checkedTick) = (isFit ? .fit : .unfit, tickCount)
        if leader != .none || leaders[replica.group] == replica.id { leaders[replica.group] = leader }
        if isFit, replica.group != directory.ownGroup { (witness, witnessedTick) = (replica, tickCount) }
    }

    func didMiss(_ replica: Replica) { replica.health = .unreachable }

    func tick() {
        tickCount += 1
        watchWitness()
        for (id, replica) in known {
            scout(for: replica)
            let hasCalls = replica.channels.callCount > 0
            if let probeTick = replica.probeTick {
                guard tickCount >= max(probeTick, replica.checkedTick) + patience(with: replica) else { continue }
                didMiss(replica)
                replica.channels.close()
            } else if replica.isProbeDue && tickCount > replica.checkedTick + 1
                || hasCalls && tickCount >= replica.checkedTick + limits.ticks(Self.quietMilliseconds)
            {
                probe(replica)
            } else if !hasCalls, tickCount >= replica.neededTick + limits.ticks(Self.idleMilliseconds) {
                known[id] = nil
                replica.close()
            }
        }
    }

    /// Polls need not wait long at a silent node when this node's own group has elected another leader.
    private func patience(with replica: Replica) -> UInt64 {
        let isDeposed =
            replica.group == directory.ownGroup && directory.obstacle == nil && directory.leader != replica.id
        return limits.ticks(isDeposed ? Self.quietMilliseconds : Self.silenceMillisecondsMax)
    }

    /// Keeps one node of another group under watch, and tries the others in turn when that one fails. A leader always
    /// visits them in turn, to hear their times.
    private func watchWitness() {
        if let witness, witness.health == .fit, known[witness.id] === witness, witness.group != directory.ownGroup {
            witness.neededTick = tickCount
            probeIfStale(witness)
            guard directory.isLeader, tickCount % limits.ticks(2 * Self.probeMilliseconds) == 0 else { return }
        } else if tickCount % 4 != 1 {
            return
        }
        let groups = directory.groups.filter { $0 != directory.ownGroup }
        guard !groups.isEmpty else { return }
        let group = groups[witnessCount % groups.count]
        let places = directory.replicas(of: group)
        if !places.isEmpty { need(places[witnessCount / groups.count % places.count], in: group).isProbeDue = true }
        witnessCount += 1
    }

    private func probeIfStale(_ replica: Replica) {
        if tickCount >= replica.checkedTick + limits.ticks(Self.probeMilliseconds) { replica.isProbeDue = true }
    }

    private func probe(_ replica: Replica) {
        replica.probeTick = tickCount
        replica.probe { [self, path = replica.relayAddress] result in
            (replica.probeTick, replica.isProbeDue, replica.checkedTick) = (nil, false, tickCount)
            guard path == replica.relayAddress else { return }
            replica.refusal =
                if case .failure(let status) = result, status.cause == .refusal { status.message } else { nil }
            guard let answer = answer(in: result, of: replica) else { return didMiss(replica) }
            didHear(replica, isFit: answer.isFit, leader: answer.leaderNodeID)
            if replica.group != directory.ownGroup { directory.follow(logMilliseconds: answer.logMilliseconds) }
        }
    }

    private func answer(in result: Result<[UInt8], GRPCStatus>, of replica: Replica)
        -> ProbeGroupResponse?
    {
        guard let bytes = try? result.get(), let answer = try? ProbeGroupResponse(decoding: bytes),
            answer.clusterID == directory.clusterID, answer.groupID == replica.group
        else { return nil }
        return answer
    }

    // MARK: - Other paths

    /// The node to which this one is to pass a call; nil if it has no direct link to it either.
    func target(of relay: Relay) -> Replica? {
        let place = directory.replicas(of: relay.groupID).first { $0.id == relay.nodeID }
        guard let replica = place.map({ need($0, in: relay.groupID) }), replica.relayAddress == nil else { return nil }
        probeIfStale(replica)
        return replica.health == .unreachable ? nil : replica
    }

    private func scout(for replica: Replica) {
        let (interval, isLost) = (limits.ticks(Self.probeMilliseconds), replica.health == .unreachable)
        guard isLost || replica.relayAddress != nil, replica.scout == nil, tickCount >= replica.scoutedTick + interval,
            tickCount < replica.neededTick + limits.ticks(limits.node.proposalTimeoutMilliseconds)
        else { return }
        replica.scoutedTick = tickCount
        var paths: [HostPort?] = isLost ? relays(to: replica) : []
        if replica.relayAddress != nil { paths.insert(nil, at: 0) }
        guard !paths.isEmpty else { return }
        let (path, scout) = (
            paths[replica.scoutCount % paths.count], makePool()
        )
        (replica.scout, replica.scoutCount) = (scout, isLost ? replica.scoutCount + 1 : 0)
        let request = ProbeGroupRequest(relay: path.map { _ in Relay(groupID: replica.group, nodeID: replica.id) })
        scout.call(
            ProbeGroupRequest.methodPath, request.encoded(), to: path == nil ? replica.id : nil,
            at: path ?? replica.address,
            timeout: .milliseconds(Self.silenceMillisecondsMax)
        ) { [self] result in
            guard replica.scout.take() != nil else { return }
            guard let answer = answer(in: result, of: replica),
                path == nil || replica.health == .unreachable
            else { return scout.close() }
            if path != nil { reached("a node is reached through another one") }
            // Calls on the former path end as if its connection had broken.
            let former = replica.channels
            (replica.channels, replica.relayAddress, replica.scoutCount) = (scout, path, 0)
            former.close()
            didHear(replica, isFit: answer.isFit, leader: answer.leaderNodeID)
        }
    }

    /// The nodes of its own group come first, because they must have links to it.
    private func relays(to replica: Replica) -> [HostPort] {
        ([replica.group] + directory.groups.filter { $0 != replica.group }).flatMap(directory.replicas)
            .filter { known[$0.id]?.health != .unreachable && known[$0.id]?.relayAddress == nil }.map(\.address)
    }

    func close() {
        let all = known
        (known, witness) = (FlatMap(), nil)
        for (_, replica) in all { replica.close() }
    }
}
