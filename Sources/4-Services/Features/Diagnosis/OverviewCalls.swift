import RaftoralBase
import RaftoralCluster
import RaftoralClusterViews
import RaftoralEngine
import RaftoralMessages
import RaftoralRouter
import RaftoralStorage
import RaftoralWorkflows

/// Joins what the nodes say of themselves with the overview of the workflows.
struct OverviewCalls {
    let workflows: Workflows
    unowned let router: Router
    let cluster: ClusterSurvey

    func getOverview(_ call: any ServiceCall, _ request: GetOverviewRequest) {
        let name = request.namespaceName
        guard request.allNamespaces || router.caller(of: call, has: .reader, in: name) else {
            return call.fail(
                .permissionDenied, "the overview needs the role reader for the namespace '\(name.prefix(255))'")
        }
        var (overview, nodes): (GetOverviewResponse?, ClusterSurvey.Result?) = (nil, nil)
        // The wait for a silent member may outlast this node's change of its group, which releases the router.
        let kept: Router = router
        func answer() {
            guard let overview, let nodes else { return }
            withExtendedLifetime(kept) { call.respond(complete(overview, nodes, request, for: call)) }
        }
        func take(_ found: GetOverviewResponse) {
            overview = found
            answer()
        }
        cluster.ask {
            nodes = $0
            answer()
        }
        guard workflows.group.membership.isUndivided else {
            return GroupOverviews(calls: self, call: call).gather(request, completion: take)
        }
        let readable = workflows.engine.namespaces.all.filter { router.caller(of: call, has: .reader, in: $0.name) }
        read(request, readable, for: call, completion: take)
    }

    func getGroupOverview(_ call: any ServiceCall, _ request: GetGroupOverviewRequest) {
        read(request, for: call) { call.respond($0) }
    }

    func read(
        _ request: GetGroupOverviewRequest, for call: any ServiceCall,
        completion: @escaping (GetOverviewResponse) -> Void
    ) {
        let names = Set(request.readable)
        let readable = workflows.engine.namespaces.all.filter { !request.isRestricted || names.contains($0.name) }
        if request.wantsOnlyNames {
            return completion(GetOverviewResponse(cluster: ClusterReport(), namespaces: readable.map(\.name)))
        }
        let own = GetOverviewRequest(namespace: request.namespace, allNamespaces: request.namespace.isEmpty)
        read(own, readable, for: call, completion: completion)
    }

    /// Reads this node's own store.
    private func read(
        _ request: GetOverviewRequest, _ readable: [Namespace], for call: any ServiceCall,
        completion: @escaping (GetOverviewResponse) -> Void
    ) {
        let name = request.namespaceName
        let asked = request.allNamespaces ? readable : [workflows.engine.namespaces[name]].compactMap { $0 }
        guard request.allNamespaces || !asked.isEmpty else { return call.failForUnknownNamespace(name) }
        let query = OverviewQuery(
            asked, summarizing: request.allNamespaces || request.withSummary ? readable : nil, workflows)
        let holdsRestoredWork = workflows.engine.restoredIndex > 0
        scan(query, of: asked.count == 1 ? asked[0].number : nil, for: call) { found in
            var overview = found
            overview.holdsRestoredWork = holdsRestoredWork
            overview.namespaces = readable.map(\.name).ordered()
            if !request.allNamespaces { overview.usage = asked.first.map(NamespaceUsage.init(of:)) }
            completion(overview)
        }
    }

    private func scan(
        _ query: OverviewQuery, of namespace: Namespace.Number?, for call: any ServiceCall,
        completion: @escaping (GetOverviewResponse) -> Void
    ) {
        Freshness.check(workflows) { [workflows] freshness in
            Pollers.ask(workflows) { pollers in
                workflows.runs.scan(
                    for: call, of: namespace, mayBeStale: true,
                    { database throws(StorageError) in try query.answer(database, pollers, freshness) },
                    completion: completion)
            }
        }
    }

    private func complete(
        _ found: GetOverviewResponse, _ nodes: ClusterSurvey.Result, _ request: GetOverviewRequest,
        for call: any ServiceCall
    ) -> GetOverviewResponse {
        var overview = found
        let hasLeader = overview.stateMilliseconds == 0
        let upgradeAdvice = workflows.group.upgradeAdvice
        overview.cluster = nodes.report(
            hasLeader: hasLeader, upgradeAdvice: upgradeAdvice, nowMilliseconds: overview.nowMilliseconds)
        if upgradeAdvice != nil { overview.judgeBelowFloor() }
        overview.cluster.groups = groups(of: nodes.status, knowing: overview.namespaces)
        // The workflows continue in the new cluster.
        if nodes.stopReason != nil, hasLeader {
            overview.stateMilliseconds = max(1, workflows.engine.newestMilliseconds)
        }
        // The group that is down is not the one of this namespace.
        if overview.cluster.health == .down, overview.stateMilliseconds == 0, !request.allNamespaces,
            !nodes.status.isUndivided, upgradeAdvice == nil,
            nodes.attendance.stalledGroups.isDisjoint(with: router.shards(of: request.namespaceName).map(\.group))
        {
            overview.cluster.health = .warning
        }
        if overview.cluster.health != .well { overview.health = overview.cluster.health }
        if !router.caller(of: call, has: .reader, in: nil) {
            overview.cluster = ClusterReport(health: overview.cluster.health, verdict: overview.cluster.verdict)
        }
        overview.role = role(of: call, in: request.namespaceName)
        if var summary = overview.summary {
            if overview.cluster.health != .well { summary.health = overview.cluster.health }
            for (index, one) in summary.namespaces.enumerated() {
                summary.namespaces[index].role = role(of: call, in: one.name)
            }
            overview.summary = summary
        }
        return overview
    }

    /// - Parameter names: the namespaces of the groups that have answered. Group 1 claims none, and has all that no other claims.
    private func groups(of status: ClusterStatusResponse, knowing names: [String]) -> [GroupReport] {
        let (groups, claims) = (status.workflowGroups, workflows.group.membership.claims)
        guard groups.count > 1 else { return [] }
        let places = Set(names + claims.flatMap(\.namespaces).map(\.name)).ordered().map { name in
            (name: name, groups: router.shards(of: name).map(\.group))
        }
        return groups.map { group in
            GroupReport(
                groupID: group, nodeIDs: status.members.filter { $0.group == group && !$0.isSpare }.map(\.nodeID),
                namespaces: places.filter { $0.groups.contains(group) }.map(\.name))
        }
    }

    private func role(of call: any ServiceCall, in namespace: String) -> String {
        let roles: [(Method.Role, String)] = [(.admin, "admin"), (.operator_, "operator")]
        return roles.first { router.caller(of: call, has: $0.0, in: namespace) }?.1 ?? "reader"
    }
}
