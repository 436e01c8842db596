import RaftoralBase
import RaftoralMessages
import RaftoralTransport

/// Serves the calls for this node's group in a cluster with several groups, whichever node their client has called. It checks that
/// the group owns the namespace, and says where to try next if it does not. Confined to the loop.
final class GroupServer {
    private let directory: any GroupDirectory
    private let graceTicks: UInt64
    private var calls: [UInt64: ServedCall] = [:]
    private var lastNumber: UInt64 = 0
    private var unfitTicks: UInt64 = 0

    init(_ directory: any GroupDirectory, limits: Limits) {
        self.directory = directory
        graceTicks = limits.ticks(limits.node.unreadyGraceMilliseconds)
    }

    /// Takes a call that another node has passed on.
    func receive(
        _ call: any ServiceCall, _ forwarded: ForwardedCall, _ routing: CallRouting, _ route: any ForwardedRoute,
        _ router: Router
    ) {
        guard routing.clusterID == directory.clusterID, routing.groupID == directory.ownGroup else {
            var answer = ForwardedAnswer(detour: .otherNode)
            answer.replace(with: GRPCStatus(.unavailable, "the node that was asked is not in the group"))
            return call.respond(answer)
        }
        if routing.isAbandonedAnswer {
            route.abandon?(forwarded.request)
            return call.respond(ForwardedAnswer())
        }
        var routing = routing
        let hasCounted = call.isRepeated && routing.needsQuota
        if hasCounted { routing.needsQuota = false }
        do {
            let served = ServedCall(
                try route.decode(forwarded.request), routing, id: forwarded.callID, copy: forwarded.copy, carrier: call,
                isFromPeer: true)
            served.answer.hasCounted = hasCounted
            serve(served, byteCount: forwarded.request.count, router) { call.respond($0) }
        } catch {
            call.fail(.invalidArgument, "\(error)")
        }
    }

    /// Calls `completion` once, unless the call is cancelled or postponed.
    func serve(_ call: ServedCall, byteCount: Int, _ router: Router, completion: @escaping (ForwardedAnswer) -> Void) {
        lastNumber += 1
        let number = lastNumber
        calls[number] = call
        call.onEnd = { [self] answer in
            calls[number] = nil
            if let answer { completion(review(answer, of: call, router)) }
        }
        if call.isFromPeer, !call.request.method.acceptsUnfitReplica, let obstacle = directory.obstacle {
            return call.turnAway(.otherNode, obstacle)
        }
        guard call.isFromPeer, call.routing.logMilliseconds > 0, router.group.isLeader,
            !router.injectedBugs.contains(.skipsTimeOfRequests)
        else { return admit(call, byteCount: byteCount, hasCaughtUp: false, router) }
        directory.reach(call.routing.logMilliseconds) { [self] result in
            switch result {
            case .success: admit(call, byteCount: byteCount, hasCaughtUp: false, router)
            case .failure(let error): call.fail(error)
            }
        }
    }

    private func admit(_ call: ServedCall, byteCount: Int, hasCaughtUp: Bool, _ router: Router) {
        guard !call.isCancelled else { return call.withdraw(with: nil) }
        let (routing, request) = (call.routing, call.request)
        guard !routing.isForLeader || router.group.isLeader else {
            return call.turnAway(.otherNode, "its leader is not known, or does not answer")
        }
        let standing = router.standing(of: routing.target)
        if !hasCaughtUp, standing == .unknown || standing == .elsewhere {
            // The group may have got the namespace a moment ago.
            return router.catchUp(call) { [self] in admit(call, byteCount: byteCount, hasCaughtUp: true, router) }
        }
        if let detour = detour(for: standing) { return call.turnAway(detour, GRPCStatus.moved.message) }
        if standing == .unknown, request.method.namespace != .named {
            return call.failForUnknownNamespace(
                routing.namespace.isEmpty ? "number \(routing.namespaceOrdinal &- 1)" : routing.namespace)
        }
        if routing.plainHash != 0, router.lacksObjects(routing.namespace) {
            return call.turnAway(.plainHash, GRPCStatus.moved.message)
        }
        call.answer.hashRange = router.range(of: routing.target) ?? .whole
        if routing.shardNeed == .wholeRange, !call.answer.hashRange.isWhole {
            return call.turnAway(.allShards, GRPCStatus.moved.message)
        }
        if routing.needsQuota {
            call.answer.hasCounted = true
            guard router.admission.tenants.charge(call, to: request.namespaceName) else { return }
        }
        request.dispatch(call, by: router, byteCount: routing.needsAdmission ? byteCount : nil)
    }

    /// Nil: this group is the one to answer.
    private func detour(for standing: NamespaceStanding) -> Detour? {
        switch standing {
        case .owned: nil
        case .frozen, .elsewhere: .otherGroup
        case .unknown: directory.ownGroup == .firstWorkflows ? nil : .unknownName
        }
    }

    private func detour(after call: ServedCall, _ router: Router) -> Detour? {
        if let range = router.range(of: call.routing.target), range != call.answer.hashRange { return .otherGroup }
        return detour(for: router.standing(of: call.routing.target))
    }

    private func review(_ outcome: ForwardedAnswer, of call: ServedCall, _ router: Router) -> ForwardedAnswer {
        let method = call.request.method
        var answer = outcome
        (answer.leaderNodeID, answer.isFit) = (directory.leader, directory.obstacle == nil)
        guard answer.detour == .noDetour else { return answer }
        // Reads bypass `apply`, and a read of the store may see rows vanish. So the group must still be the owner at their end.
        // A wait that has found its run answers with what names that run in the next group.
        let isRead = method.isRead && !answer.forbidsRepetition || call.routing.shardNeed == .steadyRange
        let needsRange = isRead || call.routing.shardNeed == .wholeRange && call.request.changesAllShards
        if needsRange || answer.hasCode(.notFound), !router.injectedBugs.contains(.readsMovedRuns),
            let detour = detour(after: call, router)
        {
            answer.replace(with: .moved)
            answer.detour = detour
        } else if answer.hasCode(.unavailable), !call.isFailureFinal, router.answers.lease?.isStopped != true,
            method.node == .leader || method.isRead && !answer.isFit
        {
            answer.detour = .otherNode
        } else if call.isFromPeer, call.routing.logMilliseconds > 0 {
            answer.logMilliseconds = directory.newestMilliseconds
        }
        return answer
    }

    /// A node that stays unfit may keep its clients, because it can forward. Their waiting calls must not stay with its handlers.
    func tick() {
        guard let obstacle = directory.obstacle else {
            unfitTicks = 0
            return
        }
        unfitTicks += 1
        guard unfitTicks >= graceTicks else { return }
        withdrawCalls(with: CommandError.outcomeUnknown(obstacle).status) { $0.whenUnready == .fails }
    }

    func close() { withdrawCalls(with: CommandError.shuttingDown.status) { _ in true } }

    private func withdrawCalls(with status: GRPCStatus, where isMeant: (Method) -> Bool) {
        for number in calls.keys.ordered() {
            if let call = calls[number], isMeant(call.request.method) { call.withdraw(with: status) }
        }
    }
}

extension Limits {
    func ticks(_ milliseconds: UInt64) -> UInt64 { max(1, milliseconds / raft.tickMilliseconds) }
}
