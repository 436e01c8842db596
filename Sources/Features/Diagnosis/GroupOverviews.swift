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
    /// The other node waits once for its leader, and then reads its store.
    private var timeout: Nanoseconds { .milliseconds(2 * workflows.node.limits.node.surveyMilliseconds) }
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
        if ownGroup != nil, workflows.engine.namespaces[name] != nil {
            return calls.read(request, for: call, completion: completion)
        }
        router.call(request, timeout: timeout) { result in
            switch result {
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
            guard openCount == 0 else { return }
            var whole = empty
            whole.add(parts.compactMap { $0 }, without: zip(groups, parts).filter { $0.1 == nil }.map(\.0))
            completion(whole)
        }
        for (place, group) in groups.enumerated() {
            if group == ownGroup {
                calls.read(request, for: call) { take($0, at: place) }
            } else {
                router.call(request, in: group, timeout: timeout) { take(try? $0.get(), at: place) }
            }
        }
    }

    private var empty: GetOverviewResponse {
        GetOverviewResponse(
            cluster: ClusterReport(), stuckQuery: Explanation.query(WaitReason.stuck),
            nowMilliseconds: workflows.node.clock.wallMilliseconds)
    }
}

extension GetOverviewResponse {
    /// The lists keep the order and the bounds that they have in one group.
    fileprivate mutating func add(_ parts: [GetOverviewResponse], without silent: [GroupID]) {
        let counts: [WritableKeyPath<Self, UInt64>] = [
            \.runningCount, \.stuckCount, \.runningActivityCount, \.stuckActivityCount, \.runningOperationCount,
            \.stuckOperationCount, \.failingCallbackCount, \.failedCount,
        ]
        let smallCounts: [WritableKeyPath<Self, UInt32>] = [
            \.stuckProblemCount, \.omittedProblemCount, \.omittedTypeCount, \.omittedFailureCount,
        ]
        for part in parts {
            for count in counts { self[keyPath: count] &+= part[keyPath: count] }
            for count in smallCounts { self[keyPath: count] &+= part[keyPath: count] }
        }
        learnsAboutWorkers = parts.contains(where: \.learnsAboutWorkers)
        isFailedCountEstimate = parts.contains(where: \.isFailedCountEstimate)
        nowMilliseconds = parts.map(\.nowMilliseconds).max() ?? nowMilliseconds
        stateMilliseconds = parts.map(\.stateMilliseconds).max() ?? 0
        namespaces = Set(parts.flatMap(\.namespaces)).ordered()
        waiting = parts.flatMap(\.waiting).summed(by: WaitReason.all)
        findings = parts.flatMap(\.findings).summed(by: Finding.kinds.map(\.reason))
        addLists(of: parts)
        judge()
        if parts.isEmpty { verdict = "No workflows are known." }
        for group in silent {
            (health, verdict) = (.warning, "\(verdict) Group \(group) does not answer, and is not counted.")
        }
        let summaries: [NamespaceSummary] = parts.flatMap { $0.summary?.namespaces ?? [] }
        summary = OverallSummary(health: health, verdict: verdict, namespaces: summaries.ordered { $0.name < $1.name })
    }

    private mutating func addLists(of parts: [GetOverviewResponse]) {
        let all = parts.flatMap(\.problems).ordered { $0.count > $1.count }
        let reasons = Finding.kinds.map(\.reason)
        problems = all.filter { !reasons.contains($0.reason) }.cut(to: WaitSurvey.problemCountMax, &omittedProblemCount)
        for reason in reasons {
            problems += all.filter { $0.reason == reason }.cut(to: WaitSurvey.findingCountMax, &omittedProblemCount)
        }
        types = parts.flatMap(\.types).ordered { ($0.stuckCount, $0.runningCount) > ($1.stuckCount, $1.runningCount) }
            .cut(to: WaitSurvey.typeCountMax, &omittedTypeCount)
        let largest = parts.flatMap(\.failures).ordered { $0.count > $1.count }
        failures = largest.cut(to: FailureSurvey.listedGroupCountMax, &omittedFailureCount).ordered {
            $0.lastMilliseconds > $1.lastMilliseconds
        }
    }
}

extension Array {
    fileprivate func cut(to countMax: Int, _ omittedCount: inout UInt32) -> Self {
        omittedCount &+= UInt32(clamping: count - countMax)
        return Array(prefix(countMax))
    }
}

extension [WaitCount] {
    fileprivate func summed(by reasons: [WaitReason]) -> Self {
        reasons.compactMap { reason in
            let own = filter { $0.reason == reason }
            return own.first.map { WaitCount(reason: reason, count: own.reduce(0) { $0 &+ $1.count }, query: $0.query) }
        }
    }
}
