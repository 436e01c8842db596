import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralRouter
import RaftoralStorage
import RaftoralWorkflows

/// `raftoral.DiagnosisService`. Only the search waits for a majority: the other calls are needed most when there is none.
struct DiagnosisCalls {
    let workflows: Workflows

    /// Runs for which one call asks why they wait or have failed.
    static let runCountMax = 1_000
    /// Runs for which one call asks why they wait, with whole messages.
    private static let describedRunCountMax = 100

    private static func problem(inRunIDs ids: [String], countMax: Int = runCountMax) -> String? {
        ids.count > countMax ? "run_ids has more than \(countMax) ids: ask in several calls" : nil
    }

    func getFailures(_ call: any ServiceCall, _ request: GetFailuresRequest) {
        guard call.accept(unless: Self.problem(inRunIDs: request.runIDs)),
            let namespace = workflows.namespace(request.namespaceName, for: call)?.number
        else { return }
        let owned = OwnedRows(workflows.engine.namespaces[number: namespace])
        workflows.runs.scan(for: call, of: namespace, mayBeStale: true) {
            [group = workflows.group.id] database throws(StorageError) -> [UInt8] in
            var response = GetFailuresResponse()
            for id in request.runIDs {
                guard let run = try RunReader(database, group: group).workflow("", run: id, in: namespace),
                    owned.contains(id: run.request.workflowID),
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
        let countMax = request.wantsWholeMessages ? Self.describedRunCountMax : Self.runCountMax
        guard call.accept(unless: Self.problem(inRunIDs: request.runIDs, countMax: countMax)) else { return }
        guard let namespace = workflows.namespace(request.namespaceName, for: call)?.number else { return }
        survey([namespace], for: call) { survey throws(StorageError) in
            GetWaitsResponse(
                hasNoStuckRun: survey.pollers.shards[namespace] != nil && !survey.hasStuckRun,
                waits: try survey.waits(
                    of: request.runIDs, in: namespace, request.wantsWholeMessages ? .whole : .start),
                nowMilliseconds: survey.pollers.nowMilliseconds
            ).encoded()
        } completion: {
            call.respond($0)
        }
    }

    func getStuckChildren(_ call: any ServiceCall, _ request: GetStuckChildrenRequest) {
        guard call.accept(unless: Self.problem(inRunIDs: request.parents.map(\.runUUID))),
            let namespace = workflows.namespace(request.namespaceName, for: call)?.number
        else { return }
        survey([namespace], for: call) { survey throws(StorageError) in
            let extent: Explanation.Extent = request.wantsWholeMessages ? .whole : .start
            return GetWaitsResponse(waits: try survey.awaitedRuns(of: request.parents, in: namespace, extent)).encoded()
        } completion: {
            call.respond($0)
        }
    }

    func getBlockedRuns(_ call: any ServiceCall, _ request: GetBlockedRunsRequest) {
        guard let namespace = workflows.namespace(request.namespaceName, for: call) else { return }
        if request.asksForBusyQueues {
            return survey([namespace.number], for: call) {
                $0.ownBusyQueues
            } completion: {
                call.respond(GetBlockedRunsResponse(busyQueues: $0))
            }
        }
        if request.asksForKeyWaits {
            return survey([namespace.number], for: call) { [number = namespace.number] survey throws(StorageError) in
                try survey.keyWaits(for: request, in: number)
            } completion: {
                call.respond(GetBlockedRunsResponse(keyWaits: $0))
            }
        }
        let limits = namespace.record.queues.filter { $0.kind == .admission }.map { $0.encoded() }
        guard !limits.isEmpty else { return call.respond(GetBlockedRunsResponse()) }
        survey([namespace.number], for: call) { survey throws(StorageError) in
            GetBlockedRunsResponse(runs: try survey.blockedRuns(), limits: limits).encoded()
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

    func survey<Output: Sendable>(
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
    /// For a diagnosis by a node of another group, which waits once for its leader, and then reads its store.
    var surveyTimeout: Nanoseconds { .milliseconds(2 * node.limits.node.surveyMilliseconds) }

    var scheduleTroubles: [ScheduleTrouble] {
        engine[Schedules.self]?.troubles(at: max(engine.newestMilliseconds, group.milliseconds)) ?? []
    }
}
