import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralRouter
import RaftoralStorage
import RaftoralTemporalMessages
import RaftoralTransport
import RaftoralWorkflows

/// Serves `raftoral export`.
package struct ExportCalls: FeatureCalls {
    let workflows: Workflows

    package static func start(in workflows: Workflows, _ router: Router) {
        let calls = ExportCalls(workflows: workflows)
        router.serve(calls.exportRuns)
        router.serve(calls.holdRun)
        router.serve(calls.surveyFamilies)
        router.serve { (call, request: CheckHoldRequest) in HoldCheck.answer(call, request, workflows) }
    }

    /// The name under which the move with this query holds its runs.
    static func holder(_ query: String) -> String { "export-\(StableHash.workflow(query, in: ""))" }

    private func exportRuns(_ call: any ServiceCall, _ request: ExportRunsRequest) {
        let lists = VisibilityCalls(workflows: workflows)
        guard let filter = lists.filter(request.query, call) else { return }
        guard let position = try? ExportPosition(decoding: request.pageToken), position.encoded() == request.pageToken
        else { return workflows.read(for: call) { _ in call.refusePageToken(of: "runs to export") } }
        let name = request.namespaceName
        func read(_ survey: [UTF8Key: FamilyStanding]?) {
            lists.search(filter, in: name, for: call) { search, condition throws(StorageError) in
                try ExportPage(request, from: position, search, condition, survey: survey).read().encoded()
            }
        }
        guard request.scope == .unheld || request.scope == .families && !request.query.isEmpty else { return read(nil) }
        survey(request, filter, from: position, for: call, then: read)
    }

    /// A parent is held before its children. Otherwise it could end, and its parent close policy would not reach them.
    private func holdRun(_ call: any ServiceCall, _ request: HoldRunRequest) {
        let (namespace, holder) = (request.namespaceName, Self.holder(request.query))
        guard !request.isState else {
            guard
                call.accept(
                    unless: ObjectID(request.workflowID) == nil ? "workflow_id is not the id of an object" : nil)
            else { return }
            let command = ExecutionCommand.holdRun(
                execution: .init(workflowID: request.workflowID, runID: request.runID), holder: holder,
                beforeRevision: request.beforeRevision)
            return hold(command, in: namespace, for: call)
        }
        workflows.read(.init(workflowID: request.workflowID, runID: request.runID), in: namespace, for: call) { run in
            let check = HoldCheck(of: run, for: holder)
            let command = ExecutionCommand.holdRun(
                execution: run.execution, holder: holder, isForced: request.isForced, blockedMessages: check.messageIDs,
                beforeRevision: request.beforeRevision)
            let proceed = { check.ask(workflows, for: call) { hold(command, in: namespace, for: call) } }
            guard run.localParent > 0 else { return proceed() }
            workflows.runs.lookUp(.index(run.localParent), in: namespace, for: call) { parent in
                guard let parent, parent.isRunning, !parent.isHeld else { return proceed() }
                reached("a hold meets a child whose parent is not held")
                call.fail(.failedPrecondition, "its parent '\(parent.request.workflowID)' is not held yet")
            }
        }
    }

    /// Only an obstacle that passes by itself is a failed precondition.
    private func hold(_ command: ExecutionCommand, in namespace: String, for call: any ServiceCall) {
        workflows.dispatcher.propose(command, in: namespace, by: call.principal) { result in
            if case .success(.refused(.precondition(let reason))) = result {
                return call.fail(.invalidArgument, reason)
            }
            if call.succeeded(result) != nil { call.respond([]) }
        }
    }

    /// Answers from a store that no node serves, such as a backup. Blocks.
    package static func page(_ request: ExportRunsRequest, of engine: ExecutionMachine, in database: StateDatabase)
        throws
        -> ExportRunsResponse
    {
        // In the pause of a split, both sides have the namespaces that move.
        let present = engine.namespaces.held.filter {
            $0.isOwned || engine.split?.namespaces.contains($0.number) == true
        }
        guard let namespace = present.first(where: { $0.name.isExactly(request.namespaceName) }) else {
            let names = present.prefix(20).map(\.name).joined(separator: ", ")
            throw GRPCStatus(
                .notFound, "it has no namespace '\(request.namespace)': give --from-namespace one of \(names)")
        }
        let search = RunSearch(database, SearchScope(.workflow, of: namespace, in: engine))
        do {
            let condition = try search.condition(FilterSyntax(request.query)).get()
            var page = try ExportPage(request, from: ExportPosition(decoding: request.pageToken), search, condition)
                .read()
            if request.pageToken.isEmpty { page.swiftCount += Int64(engine.formerRuns?.runCount ?? 0) }
            // The old side of a halving may already have continued with the lower half.
            let isNewHalf = engine.awaitsCommit && engine.split?.halved.contains(namespace.number) == true
            page.hashRange = (isNewHalf ? namespace.range.halves?.upper : nil) ?? namespace.range
            return page
        } catch let problem as FilterProblem {
            throw GRPCStatus(.invalidArgument, problem.message)
        }
    }
}
