import RaftoralEngine
import RaftoralBase
import RaftoralMessages
import RaftoralRouter
import RaftoralTransport
import RaftoralWorkflows

/// Asks all workflow groups for one caller's overview, and adds their answers up. The verdict names a group that does not answer.
struct GroupOverviews {
    private let calls: OverviewCalls
    private let call: any ServiceCall
    private let router: Router

    init(calls: OverviewCalls, call: any ServiceCall) { (self.calls, self.call, router) = (calls, call, calls.router) }

    private var workflows: Workflows { calls.workflows }
    private var timeout: Nanoseconds { workflows.surveyTimeout }
    /// This node reads its own group directly, because that works without a majority.
    private var ownGroup: GroupID? {
        workflows.group.membership.group(ofNode: workflows.node.id) == workflows.group.id ? workflows.group.id : nil
    }

    func gather(_ request: GetOverviewRequest, completion: @escaping (GetOverviewResponse) -> Void) {
        if request.allNamespaces { return sumReadable(onlyNames: false, completion) }
        var (own, whole): (GetOverviewResponse?, GetOverviewResponse?) = (nil, nil)
        func answer() {
            guard var own, let whole else { return }
            own.namespaces = Set(whole.namespaces + [request.namespaceName]).ordered()
            own.summary = request.withSummary ? whole.summary : nil
            if whole.stateMilliseconds > 0, own.stateMilliseconds == 0 {
                own.summary?.verdict += " The figures of another group are out of date."
            }
            completion(own)
        }
        ask(forNamespace: request.namespaceName) {
            own = $0
            answer()
        }
        sumReadable(onlyNames: !request.withSummary) {
            whole = $0
            answer()
        }
    }

    private func ask(forNamespace name: String, _ completion: @escaping (GetOverviewResponse) -> Void) {
        let request = GetGroupOverviewRequest(namespace: name, isRestricted: true)
        if ownGroup != nil, workflows.engine.namespaces[name]?.isSpread == false {
            return calls.read(request, for: call, completion: completion)
        }
        router.surveyShards(of: name, timeout: timeout) { _ in
            request
        } completion: { shards in
            let parts = shards.map { try? $0.answer.get() }
            if parts.count > 1, parts.contains(where: { $0 != nil }) {
                return add(parts, of: shards.map(\.group), completion)
            }
            switch shards[0].answer {
            case .success(let overview): completion(overview)
            case .failure(let status) where status.code == .notFound: call.failForUnknownNamespace(name)
            case .failure:
                var overview = empty
                (overview.health, overview.stateMilliseconds) = (.warning, 1)
                overview.verdict = "The group of this namespace does not answer, so its workflows are not known."
                completion(overview)
            }
        }
    }

    /// Only this node knows the caller's roles, so it first learns the names if the caller may not read all namespaces.
    private func sumReadable(onlyNames: Bool, _ completion: @escaping (GetOverviewResponse) -> Void) {
        let readsAll = router.caller(of: call, has: .reader, in: nil)
        sum(GetGroupOverviewRequest(wantsOnlyNames: onlyNames || !readsAll)) { found in
            var whole = found
            whole.namespaces.removeAll { !readsAll && !router.caller(of: call, has: .reader, in: $0) }
            if readsAll || onlyNames { return completion(whole) }
            sum(GetGroupOverviewRequest(isRestricted: true, readable: whole.namespaces), completion)
        }
    }

    private func sum(_ request: GetGroupOverviewRequest, _ completion: @escaping (GetOverviewResponse) -> Void) {
        let groups = workflows.group.membership.workflowGroups
        var (parts, openCount) = ([GetOverviewResponse?](repeating: nil, count: groups.count), groups.count)
        func take(_ part: GetOverviewResponse?, at place: Int) {
            (parts[place], openCount) = (part, openCount - 1)
            if openCount == 0 { add(parts, of: groups, completion) }
        }
        for (place, group) in groups.enumerated() {
            if group == ownGroup {
                calls.read(request, for: call) { take($0, at: place) }
            } else {
                router.call(request, in: group, timeout: timeout) { take(try? $0.get(), at: place) }
            }
        }
    }

    /// - Parameter parts: nil for a group that has not answered.
    private func add(
        _ parts: [GetOverviewResponse?], of groups: [GroupID], _ completion: @escaping (GetOverviewResponse) -> Void
    ) {
        let (answers, silent) = (parts.compactMap { $0 }, zip(groups, parts).filter { $0.1 == nil }.map(\.0))
        // A second wait for a silent group would find nothing.
        SpreadDeadlocks.find(behind: silent.isEmpty ? answers : [], router, timeout: timeout) {
            deadlocks in
            var whole = empty
            whole.add(answers, without: silent, deadlocks: deadlocks)
            completion(whole)
        }
    }

    private var empty: GetOverviewResponse {
        GetOverviewResponse(
            cluster: ClusterReport(), stuckQuery: Explanation.query(WaitReason.stuck),
            nowMilliseconds: workflows.node.clock.wallMilliseconds)
    }
}

extension Workflows {
    var ownedRowsOfShards: [Namespace.Number: OwnedRows] {
        Dictionary(uniqueKeysWithValues: engine.namespaces.all.filter(\.isSpread).map { ($0.number, OwnedRows($0)) })
    }
}
