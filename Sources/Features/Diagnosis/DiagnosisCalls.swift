import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralRouter
import RaftoralStorage
import RaftoralWorkflows

/// `raftoral.DiagnosisService`. No call waits for a majority: they are needed most when there is none.
struct DiagnosisCalls {
    let workflows: Workflows
    unowned let router: Router
    let cluster: ClusterSurvey

    /// Runs for which one call asks why they wait.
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
        let names = Dictionary(uniqueKeysWithValues: asked.map { ($0.number, $0.name) })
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
            let roles: [(Method.Role, String)] = [(.admin, "admin"), (.operator_, "operator")]
            overview.role = roles.first { router.caller(of: call, has: $0.0, in: name) }?.1 ?? "reader"
            if !request.allNamespaces { overview.usage = asked.first.map(NamespaceUsage.init(of:)) }
            call.respond(overview)
        }
        cluster.ask {
            nodes = $0
            answer()
        }
        let stateMilliseconds = max(1, workflows.engine.newestMilliseconds)
        let schedules = workflows.scheduleTroubles
        let ofNamespaces = asked.compactMap(Finding.init(quotaOf:)) + asked.compactMap(Finding.init(importOf:))
        survey(names.keys.ordered(), for: call) { survey throws(StorageError) in
            var overview = try survey.overview(names, schedules: schedules, ofNamespaces: ofNamespaces)
            if !survey.pollers.hasLeader { overview.stateMilliseconds = stateMilliseconds }
            return overview
        } completion: {
            overview = $0
            answer()
        }
    }

    func getWaits(_ call: any ServiceCall, _ request: GetWaitsRequest) {
        guard request.runIDs.count <= Self.runCountMax else {
            return call.fail(.invalidArgument, "run_ids has more than \(Self.runCountMax) ids: ask in several calls")
        }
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
