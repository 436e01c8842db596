import RaftoralBase
import RaftoralMessages
import RaftoralProtobuf
import RaftoralTransport

/// A call in a cluster with several groups, at the node that its client has called. It makes one attempt at a time, here or at
/// another node, and a further one only if the last has not acted or its method is safe to repeat.
final class RoutedCall {
    /// The pause before a call's second attempt to find its group. It doubles with each further one.
    static let pauseMillisecondsMin: UInt64 = 5
    /// The longest pause of a call whose namespace is frozen, or whose group has no leader.
    static let pauseMillisecondsMax: UInt64 = 100

    private let call: any ServiceCall
    private let request: any RoutedRequest
    private let byteCount: Int
    private let router: Router
    private let groups: GroupRouter
    private var routing: CallRouting
    /// Empty until the call leaves this node.
    private var callID: String
    private var copy: UInt32
    private var attemptCount = 0
    /// Since when no fit replica has kept the call.
    private var searchStart: Nanoseconds
    /// The group that the map names knows no such namespace.
    private var asksRegistry = false
    /// Why the last attempt has failed.
    private var obstacle: String?
    private var isWaitingForMove = false
    /// Nil unless the call has changed to its plain hash.
    private var hashOfObject: UInt64?
    private var sent: ClientCall?

    init(
        _ call: any ServiceCall, _ request: any RoutedRequest, _ routing: CallRouting, byteCount: Int, _ router: Router,
        _ groups: GroupRouter
    ) {
        (self.call, self.request, self.routing, self.byteCount) = (call, request, routing, byteCount)
        (self.router, self.groups) = (router, groups)
        (callID, copy) = (call.callID, call.copy)
        searchStart = router.environment.clock.now
    }

    private var directory: any GroupDirectory { groups.directory }
    private var clock: any Clock { router.environment.clock }

    // MARK: - Attempts

    func attempt() {
        guard !call.isCancelled else { return }
        guard !groups.isClosed else { return call.fail(CommandError.shuttingDown) }
        let ownObstacle = directory.obstacle
        let group = findGroup(trustsOwnState: ownObstacle == nil)
        routing.groupID = group
        let isOwn = group == directory.ownGroup
        // Only the leader renews a lease without waiting for a disk. If that is not found soon, any replica will do.
        if request.method.isHeartbeat { routing.isForLeader = attemptCount < 3 && (!isOwn || router.group.isSlow) }
        let mayServe = isOwn && (!routing.isForLeader || router.group.isLeader)
        if mayServe, ownObstacle == nil || !router.group.isRunning { return serveHere(isFit: ownObstacle == nil) }
        guard router.group.isRunning else { return call.fail(CommandError.shuttingDown) }
        let method = request.method
        if let lease = router.answers.lease, lease.isStopped, method.needsLease, let problem = lease.problem {
            return lease.refuse(call, with: GRPCStatus(.unavailable, problem))
        }
        let isLenient = method.acceptsUnfitReplica
        if mayServe, isLenient, routing.isForLeader { return serveHere(isFit: false) }
        guard request.screen(call) else { return }
        let replicas = groups.replicas
        if let replica = replicas.choose(in: group, wantsLeader: routing.isForLeader, acceptsUnfitLeader: isLenient) {
            return send(to: replica)
        }
        if mayServe, isLenient { return serveHere(isFit: false) }
        if isLenient, let replica = replicas.chooseUnfit(in: group, attempt: attemptCount) { return send(to: replica) }
        if isOwn, let ownObstacle { obstacle = ownObstacle }
        isWaitingForMove = false
        pause()
    }

    /// A group may own a namespace before the map says so.
    private func findGroup(trustsOwnState: Bool) -> GroupID {
        let (target, own) = (routing.target, trustsOwnState ? directory.ownGroup : nil)
        if case .group(let id) = target { return id }
        if let own, router.standing(of: target) == .owned { return own }
        // The map lacks what a group could not tell group 0. Then each group is asked once, between the usual attempts.
        if attemptCount % 2 == 1, attemptCount / 2 < directory.groups.count, case .shard(let name, let hash) = target,
            case let known = directory.shards(ofNamespace: name), isWaitingForMove || !known.isEmpty,
            !known.contains(where: { $0.range.contains(hash) })
        {
            return directory.groups[attemptCount / 2]
        }
        if asksRegistry { return .firstWorkflows }
        if case .shardOfNumber(let number, let hash) = target {
            return directory.group(ofNamespaceNumber: number, hash: hash)
        }
        return directory.group(ofNamespace: routing.namespace, hash: routing.hash)
    }

    private func serveHere(isFit: Bool) {
        let served = ServedCall(request, routing, id: callID, copy: copy, carrier: call, isFromPeer: false)
        if !callID.isEmpty { copy += 1 }
        let start = isFit ? clock.now : nil
        groups.server.serve(served, byteCount: byteCount, router) { [self] in take($0, keptSince: start) }
    }

    private func send(to replica: Replicas.Replica) {
        if callID.isEmpty { (callID, copy) = (router.group.makeRequestID(), 1) }
        let message = ForwardedCall(
            method: request.method.path, request: request.encoded(), callID: callID, copy: copy,
            routing: routingWithCaller)
        copy += 1
        let now = clock.now
        let start = replica.seemsFit ? now : nil
        let number = groups.addForwarded(self)
        sent = replica.forward(message, timeout: call.deadline.map { max(1, $0 - min($0, now)) }) { [self] result in
            groups.removeForwarded(number)
            let wasSent = sent.take()?.wasSent ?? true
            call.onCancel = nil
            switch result {
            case .success(let bytes): receive(bytes, from: replica, keptSince: start)
            case .failure(let status): lose(status, at: replica, wasSent: wasSent, keptSince: start)
            }
        }
        call.onCancel = { [weak self] in self?.sent?.cancel() }
    }

    private var routingWithCaller: CallRouting {
        var full = routing
        (full.clusterID, full.principal, full.trace) = (directory.clusterID, call.principal, call.trace)
        (full.supportedFeatures, full.clientName) = (call.supportedFeatures, call.clientName)
        full.visit = call.visit
        full.obstacleToWaiting = call.obstacleToWaiting?.message ?? ""
        full.lacksClusterRole = request.method.role == .admin && !router.caller(of: call, has: .admin, in: nil)
        // Within one log, times are in order already.
        if routing.groupID == directory.ownGroup { full.logMilliseconds = 0 }
        return full
    }

    /// This node shuts down, and does not wait for what may take long.
    func leave() { if request.method.isSafeToRepeat { sent?.cancel() } }

    // MARK: - Outcomes

    private func receive(_ bytes: [UInt8], from replica: Replicas.Replica, keptSince start: Nanoseconds?) {
        guard let answer = try? ForwardedAnswer(decoding: bytes) else {
            return call.fail(.internalError, "the answer of node \(replica.id) cannot be read")
        }
        groups.replicas.didHear(replica, isFit: answer.isFit, leader: answer.leaderNodeID)
        if call.isCancelled { return abandon(answer, at: replica) }
        guard answer.logMilliseconds > 0, !router.injectedBugs.contains(.skipsTimeOfAnswers) else {
            return take(answer, keptSince: start)
        }
        directory.reach(answer.logMilliseconds) { [self] result in
            switch result {
            case .success: take(answer, keptSince: start)
            // Only `UNAVAILABLE` tells the sender that the call may have acted.
            case .failure(let error): call.fail(.unavailable, error.status.message)
            }
        }
    }

    /// Returns a task to its group, because its worker has gone.
    private func abandon(_ answer: ForwardedAnswer, at replica: Replicas.Replica) {
        guard request.method.loadKind == .poll, !answer.response.isEmpty, !groups.isClosed else { return }
        reached("a forwarded poll's task returns because its worker is gone")
        let message = ForwardedCall(
            method: request.method.path, request: answer.response,
            routing: CallRouting(groupID: replica.group, clusterID: directory.clusterID, isAbandonedAnswer: true))
        replica.forward(message, timeout: groups.patience) { _ in }
    }

    private func lose(_ status: GRPCStatus, at replica: Replicas.Replica, wasSent: Bool, keptSince start: Nanoseconds?)
    {
        guard !call.isCancelled else { return }
        // A node that has lost its disk serves no forwarded calls until it has joined again.
        guard [.unavailable, .cancelled, .unimplemented].contains(status.code) else { return call.fail(status) }
        groups.replicas.didMiss(replica)
        let reason = "node \(replica.id) has not answered: \(status.message)"
        guard
            !wasSent || status.code == .unimplemented || request.method.isSafeToRepeat
                || routing.shardNeed == .steadyRange
        else {
            reached("a forwarded call is lost and cannot be repeated")
            return call.fail(CommandError.outcomeUnknown(reason))
        }
        take(ForwardedAnswer(message: reason, detour: .otherNode), keptSince: wasSent ? start : nil)
    }

    /// - Parameter start: when the attempt began, if it went to a fit replica.
    private func take(_ answer: ForwardedAnswer, keptSince start: Nanoseconds?) {
        if answer.forbidsRepetition { call.forbidRepetition() }
        if answer.hasCounted { routing.needsQuota = false }
        guard answer.detour != .noDetour else { return finish(with: answer) }
        guard answer.detour != .allShards else {
            // By its id, a poll finds a task whose answer was lost.
            let keepsID = request.method.loadKind == .poll && !callID.isEmpty
            return request.serveSpread(keepsID ? RelayedCall(call, id: callID, copy: copy, isForwarded: false) : call)
        }
        // The shard of the plain hash may have heard already that the namespace gets objects.
        if answer.detour == .otherGroup, let hash = hashOfObject.take() {
            (routing.hash, routing.plainHash) = (hash, routing.hash)
        }
        if answer.detour == .plainHash {
            hashOfObject = routing.hash
            (routing.hash, routing.plainHash) = (routing.plainHash, 0)
        }
        isWaitingForMove = answer.detour != .otherNode
        if isWaitingForMove { asksRegistry = answer.detour == .unknownName } else { obstacle = answer.message }
        // The time that a long poll has waited for its result is no part of the search.
        if let start, clock.now >= start + .seconds(1) { (searchStart, attemptCount) = (clock.now, 0) }
        pause()
    }

    private func finish(with answer: ForwardedAnswer) {
        if routing.shardNeed == .nextRange, answer.hasCode(.notFound), let next = answer.hashRange.next,
            next > routing.hash
        {
            (routing.hash, asksRegistry) = (next, false)
            return attempt()
        }
        call.didReachShard(answer.hashRange, in: routing.groupID)
        answer.give(to: call)
    }

    // MARK: - Waiting

    private func pause() {
        guard router.group.isRunning else { return call.fail(CommandError.shuttingDown) }
        let pause = Nanoseconds.milliseconds(
            min(Self.pauseMillisecondsMin << UInt64(min(attemptCount, 8)), Self.pauseMillisecondsMax))
        attemptCount += 1
        // The caller is to get the reason before its deadline.
        guard clock.now + 2 * pause < min(searchStart + groups.patience, call.deadline ?? .max) else {
            reached("a call finds no group before its deadline")
            return call.fail(failure, details: nil)
        }
        let group = routing.groupID
        if let refusal = call.obstacleToWaiting ?? groups.beginWait(for: group, byteCount: byteCount) {
            return call.fail(refusal, details: nil)
        }
        _ = clock.schedule(after: pause) { [self] in
            groups.endWait(for: group, byteCount: byteCount)
            attempt()
        }
    }

    private var failure: GRPCStatus {
        let reason =
            isWaitingForMove
            ? "the namespace is moving between groups, and none serves it yet"
            : "group \(routing.groupID) cannot serve (\(obstacle ?? "none of its nodes is ready"))"
        return GRPCStatus(.unavailable, "\(reason): try again later, and see 'raftoral group list'")
    }
}
