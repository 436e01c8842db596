import RaftoralBase
import RaftoralMessages
import RaftoralProtobuf
import RaftoralTelemetry
import RaftoralTransport

// Calls in a cluster with several workflow groups, or with nodes that have none.
extension Router {
    /// Call it once, before `open`.
    package func serveGroups(by directory: any GroupDirectory) {
        groups = GroupRouter(directory, environment: environment, limits: limits)
        serve { [unowned self] (call, request: ProbeGroupRequest) in
            if let relay = request.relay, let groups { return groups.relayProbe(call, relay) }
            call.respond(
                ProbeGroupResponse(
                    clusterID: directory.clusterID, groupID: directory.ownGroup ?? .membership,
                    leaderNodeID: directory.leader, isFit: directory.obstacle == nil,
                    logMilliseconds: directory.logMilliseconds))
        }
        serve { [unowned self] (call, request: FindTaskRequest) in
            guard let report = try? forwardedRoutes[request.method]?.decode(request.request) else {
                return call.fail(.invalidArgument, "the request has no report about a task")
            }
            TaskSearch.answer(call, about: report, directory)
        }
    }

    /// Has a node of the group answer, whichever group the method's row names. Returns what cancels the call.
    @discardableResult
    package func call<Request: MethodRequest>(
        _ request: Request, in group: GroupID, timeout: Nanoseconds?,
        completion: @escaping (Result<Request.Answer, GRPCStatus>) -> Void
    ) -> () -> Void {
        call(request, by: CallRouting(.group(group)), trace: nil, timeout: timeout, completion: completion)
    }

    /// Tells the leader of another workflow group something that this node's group has applied. Each side first applies an entry that
    /// is as late as the newest one of the other side, so all entries up to any time are a consistent cut.
    ///
    /// After `UNAVAILABLE` or `DEADLINE_EXCEEDED` the call may have acted. Returns what cancels it.
    /// - Parameter keepsTime: false for a call that comes from outside, and has nothing to do with this node's group.
    /// - Parameter searchesShards: as `ShardKey.unknown`.
    @discardableResult
    package func callGroup<Request: MethodRequest>(
        _ target: GroupTarget, _ request: Request, timeout: Nanoseconds?, keepsTime: Bool = true,
        searchesShards: Bool = false,
        completion: @escaping (Result<Request.Answer, GRPCStatus>) -> Void
    ) -> () -> Void {
        var routing = routing(toLeaderOf: target, keepsTime: keepsTime)
        if searchesShards { routing.shardNeed = .nextRange }
        // This group may have to write the time of the answer.
        let timeout = timeout.map { keepsTime ? max($0, $0 &+ group.slack) : $0 }
        return call(request, by: routing, trace: nil, timeout: timeout, completion: completion)
    }

    func routing(toLeaderOf target: GroupTarget, keepsTime: Bool) -> CallRouting {
        var routing = CallRouting(target)
        routing.isForLeader = true
        // The first node of a recovered group leads before it knows the membership, and so before it serves.
        if keepsTime, let directory = groups?.directory, directory.ownGroup != nil || group.isLeader {
            routing.logMilliseconds = max(1, directory.newestMilliseconds)
        }
        return routing
    }

    /// As far as this node has heard; `.none` if it has not.
    package func knownLeader(of group: GroupID) -> NodeID { groups?.replicas.leader(of: group) ?? .none }

    /// A node of another workflow group was fit to serve a moment ago.
    package var reachesOtherGroup: Bool { groups?.replicas.reachesOtherGroup ?? false }

    /// No other node of the group is fit to serve it. The first answers are false, until the nodes have been probed.
    package func findsNoOtherReplica(of group: GroupID) -> Bool { groups?.replicas.areAllUnfit(in: group) ?? false }

    /// Gives `body` the namespace of a worker's report, from whichever group has the task; an empty name if none has.
    package func findNamespace<Request: MethodRequest>(
        of report: Request, for call: any ServiceCall, _ body: @escaping (String) -> Void
    ) {
        guard isAmongGroups, let groups else {
            return route(of: Request.self)?.namespaceOfTask?.find(call, report, body) ?? body("")
        }
        let request = FindTaskRequest(method: Request.methodPath, request: report.encoded())
        TaskSearch(request, for: call, self, patience: groups.patience, completion: body)
            .begin(in: [.firstWorkflows] + groups.directory.groups)
    }

    package func tick() {
        answers.tick()
        forwarding.tick()
        if isAmongGroups { groups?.tick(isRunning: group.isRunning) }
    }

    package func collect(into exposition: inout Exposition) {
        admission.collect(into: &exposition)
        guard isAmongGroups, let groups else { return }
        exposition.counter(
            "raftoral_forwarded_calls_total", "Attempts to have another node answer a call.", groups.forwardedCount)
        exposition.gauge(
            "raftoral_unrouted_calls", "Calls that wait for a group that serves them.", groups.waitingCount)
    }

    /// - Parameter given: nil to follow the method's row.
    /// - Parameter byteCount: nil for a call that needs neither quota nor admission.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func routeToGroup<Request>(
        _ call: any ServiceCall, _ request: Request, _ route: Route<Request>, by given: CallRouting? = nil,
        byteCount: Int? = nil
    ) {
        guard let groups else { invariantBroken("a node among groups has their directory") }
        if !route.method.isServedBelowFloor, group.clusterFloor != nil {
            return holdBelowFloor(call, while: { [group] in group.clusterFloor }) { [self] in
                routeToGroup(call, request, route, by: given, byteCount: byteCount)
            }
        }
        let typed = TypedRequest(request, route)
        let followsRow = given == nil
        var routing = given ?? CallRouting(typed.target)
        if followsRow, !routing.namespace.isEmpty, !route.shards.aim(&routing, for: request, self) {
            return typed.serveSpread(call)
        }
        if route.method.node == .leader { routing.isForLeader = true }
        routing.needsAdmission = byteCount != nil
        routing.needsQuota = byteCount != nil && route.countsForQuota && !call.isRepeated
        RoutedCall(call, typed, routing, byteCount: byteCount ?? 0, self, groups).attempt()
    }

    func standing(of target: GroupTarget) -> NamespaceStanding {
        switch target {
        case .group: .owned
        case .shard(let name, let hash):
            rangeOfName(name).map { $0.contains(hash) ? .owned : .elsewhere } ?? standingOfName(name)
        case .shardOfNumber(let number, let hash):
            rangeOfNumber(number).map { $0.contains(hash) ? .owned : .elsewhere } ?? standingOfNumber(number)
        }
    }

    func range(of target: GroupTarget) -> HashRange? {
        switch target {
        case .group: nil
        case .shard(let name, _): rangeOfName(name)
        case .shardOfNumber(let number, _): rangeOfNumber(number)
        }
    }
}
