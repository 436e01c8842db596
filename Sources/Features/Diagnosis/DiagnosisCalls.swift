import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralRouter
import RaftoralStorage
import RaftoralWorkflows

/// `raftoral.DiagnosisService`. Only the search waits for a majority: the other calls are needed most when there is none.
struct DiagnosisCalls {
    let workflows: Workflows
    unowned let router: Router
    let cluster: ClusterSurvey

    /// Runs for which one call asks why they wait or have failed.
    private static let runCountMax = 1_000

    func getOverview(_ call: any ServiceCall, _ request: GetOverviewRequest) {
        let name = request.namespaceName
        let readable = workflows.engine.namespaces.all.filter { router.caller(of: call, has: .reader, in: $0.name) }
        guard request.allNamespaces || router.caller(of: call, has: .reader, in: name) else {
            return call.fail(
                .permissionDenied, "the overview needs the role reader for the namespace '\(name.prefix(255))'")
        }
        let asked = request.allNamespaces ? readable : [workflows.engine.namespaces[name]].compactMap { $0 }
        guard request.allNamespaces || !asked.isEmpty else { return call.failForUnknownNamespace(name) }
        var (overview, nodes): (GetOverviewResponse?, ClusterSurvey.Result?) = (nil, nil)
        func answer() {
            guard var overview, let nodes else { return }
            let hasLeader = overview.stateMilliseconds == 0
            overview.cluster = nodes.report(hasLeader: hasLeader, nowMilliseconds: overview.nowMilliseconds)
            if overview.cluster.health != .well { overview.health = overview.cluster.health }
            if !router.caller(of: call, has: .reader, in: nil) {
                overview.cluster = ClusterReport(health: overview.cluster.health, verdict: overview.cluster.verdict)
            }
            overview.namespaces = readable.map(\.name).ordered()
            overview.role = role(of: call, in: name)
            if var summary = overview.summary {
                if overview.cluster.health != .well { summary.health = overview.cluster.health }
                for (index, one) in summary.namespaces.enumerated() {
                    summary.namespaces[index].role = role(of: call, in: one.name)
                }
                overview.summary = summary
            }
            if !request.allNamespaces { overview.usage = asked.first.map(NamespaceUsage.init(of:)) }
            call.respond(overview)
        }
        cluster.ask {
            nodes = $0
            answer()
        }
        let stateMilliseconds = max(1, workflows.engine.newestMilliseconds)
        let query = OverviewQuery(
            asked, summarizing: request.allNamespaces || request.withSummary ? readable : nil, workflows)
        survey(asked.map(\.number).ordered(), for: call) { survey throws(StorageError) in
            var overview = try query.answer(survey)
            if !survey.pollers.hasLeader { overview.stateMilliseconds = stateMilliseconds }
            return overview
        } completion: {
            overview = $0
            answer()
        }
    }

    private func role(of call: any ServiceCall, in namespace: String) -> String {
        let roles: [(Method.Role, String)] = [(.admin, "admin"), (.operator_, "operator")]
        return roles.first { router.caller(of: call, has: $0.0, in: namespace) }?.1 ?? "reader"
    }

    private static func problem(inRunIDs ids: [String]) -> String? {
        ids.count > runCountMax ? "run_ids has more than \(runCountMax) ids: ask in several calls" : nil
    }

    func getFailures(_ call: any ServiceCall, _ request: GetFailuresRequest) {
        guard call.accept(unless: Self.problem(inRunIDs: request.runIDs)),
            let namespace = workflows.namespace(request.namespaceName, for: call)?.number
        else { return }
        workflows.runs.scan(for: call, of: namespace, mayBeStale: true) {
            [group = workflows.group.id] database throws(StorageError) -> [UInt8] in
            var response = GetFailuresResponse()
            for id in request.runIDs {
                guard let run = try RunReader(database, group: group).workflow("", run: id, in: namespace),
                    var failure = try FailureIndex.failure(of: run, database)
                else { continue }
                failure.runID = id
                response.failures.append(failure)
            }
            return response.encoded()
        } completion: {
            call.respond($0)
        }
    }

    func searchWorkflows(_ call: any ServiceCall, _ request: SearchWorkflowsRequest) {
        guard
            call.accept(
                unless: request.text.isEmpty
                    ? "text is empty: give a part of a workflow id" : Validation.name(request.text, "text"))
        else { return }
        VisibilityCalls(workflows: workflows).search(FilterSyntax(), in: request.namespaceName, for: call) {
            search, _ throws(StorageError) in
            try IDSearch(search: search, text: request.text).answer().encoded()
        }
    }

    func getWaits(_ call: any ServiceCall, _ request: GetWaitsRequest) {
        guard call.accept(unless: Self.problem(inRunIDs: request.runIDs)) else { return }
        guard let namespace = workflows.namespace(request.namespaceName, for: call)?.number else { return }
        survey([namespace], for: call) { [group = workflows.group.id] survey throws(StorageError) in
            GetWaitsResponse(
                waits: try survey.waits(of: request.runIDs, in: namespace, group: group),
                nowMilliseconds: survey.pollers.nowMilliseconds
            ).encoded()
        } completion: {
            call.respond($0)
        }
    }

    func listQueues(_ call: any ServiceCall, _ request: ListQueuesRequest) {
        guard let namespace = workflows.namespace(request.namespaceName, for: call)?.number else { return }
        survey([namespace], detailing: request.namespaceName, for: call) { survey throws(StorageError) in
            try survey.queues(in: namespace).encoded()
        } completion: {
            call.respond($0)
        }
    }

    private func survey<Output: Sendable>(
        _ namespaces: [Namespace.Number], detailing name: String = "", for call: any ServiceCall,
        _ query: @escaping @Sendable (WaitSurvey) throws(StorageError) -> Output, completion: @escaping (Output) -> Void
    ) {
        Pollers.ask(workflows, detailing: name) { pollers in
            // A node whose disk is full cannot store its newest runs, and still has to say so.
            workflows.runs.scan(
                for: call, of: namespaces.count == 1 ? namespaces.first : nil, mayBeStale: true,
                { [group = workflows.group.id] database throws(StorageError) in
                    try query(try WaitSurvey(of: namespaces, pollers, group: group, database))
                }, completion: completion)
        }
    }
}

extension Workflows {
    var scheduleTroubles: [ScheduleTrouble] {
        engine[Schedules.self]?.troubles(at: max(engine.newestMilliseconds, group.milliseconds)) ?? []
    }
}
