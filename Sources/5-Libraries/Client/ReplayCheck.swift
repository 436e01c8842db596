import RaftoralBase
import RaftoralCoreMessages
import RaftoralModel
import RaftoralReactor
import RaftoralRuntime
import RaftoralTransport

extension WorkflowClient {
    /// Checks this program's code before it is deployed: replays the running workflows of the namespace, and reads its states of
    /// objects and its schedules. No body of a step is executed, and nothing is written.
    ///
    /// - Parameters:
    ///   - type: only this workflow or class; nil: all.
    ///   - limit: the most runs to check, the newest first, and also the most states and schedules. Without it, all are checked.
    public func checkReplay(
        of type: String? = nil, limit: Int = .max, with workflows: any Workflow...
    ) async throws -> ReplayReport {
        try await withLoopThread(name: "replay") { loop in
            try await checkReplay(of: type, limit: limit, on: loop) { registry in
                for workflow in workflows { registry.register(workflow) }
            }
        }
    }

    /// As `checkReplay(of:limit:with:)`, for workflows that are functions.
    public func checkReplay(
        of type: String? = nil, limit: Int = .max, on loop: EventLoop,
        workflows register: (inout WorkflowRegistry) throws -> Void
    ) async throws -> ReplayReport {
        var registry = WorkflowRegistry()
        registry.codec = codec
        registry.store = store
        try register(&registry)
        var changedWaits: [ReplayReport.Notice] = []
        var report = try await ReplayReport(of: type, limit: limit) {
            try await listWorkflows($0)
        } describe: { request in
            do throws(WorkflowCallError) {
                return try await describeWorkflow(request)
            } catch {
                guard case .call(let status) = error else { throw error }
                if status.code == .notFound { return nil }
                throw WorkflowCallError.call(
                    GRPCStatus(status.code, "workflow '\(request.workflowID)': \(status.message)"))
            }
        } check: { described in
            var history = described
            let timers = try await self.timers(of: history)
            history.timers = timers ?? [:]
            let verdict = try await history.verdict(of: registry, on: loop)
            for reason in timers == nil ? [] : verdict.changedWaits {
                changedWaits.append(
                    .init(subject: .changedWait(workflowID: history.workflowID), type: history.type, reason: reason))
            }
            return verdict.divergence
        }
        report.notices = changedWaits
        let stored = StoredDataCheck(client: self, registry: registry, type: type, limit: limit)
        try await stored.checkStates(&report)
        try await stored.checkSchedules(&report)
        return report
    }
}

extension ReplayReport {
    /// Checks the running Swift workflows of a cluster, the newest first.
    /// - Parameters:
    ///   - describe: the whole run; nil: it was deleted meanwhile.
    ///   - check: where the history and the code differ; nil: nowhere.
    package init<Failure: Error>(
        of type: String?, in namespace: String = "", limit: Int,
        list: (ListWorkflowsRequest) async throws(Failure) -> ListWorkflowsResponse,
        describe: (DescribeWorkflowRequest) async throws(Failure) -> DescribeWorkflowResponse?,
        check: (WorkflowHistory) async throws(Failure) -> String?
    ) async throws(Failure) {
        var page = ""
        repeat {
            let answer = try await list(
                ListWorkflowsRequest(
                    type: type ?? "", status: .running, pageSize: 1000, pageToken: page, namespace: namespace))
            // Workflows of Temporal workers are in the list, too, and have no owner.
            for run in answer.workflows where run.ownerNodeID != .none && checkedCount < limit {
                let request = DescribeWorkflowRequest(
                    workflowID: run.workflowID, runID: run.runID, namespace: namespace)
                guard let history = try await describe(request).map({ WorkflowHistory($0) }) else { continue }
                checkedCount += 1
                // No deployment resumes such a run, and its replay could end this process, too.
                let isFatal = StallCause(reason: run.stalled)?.isFatal == true
                guard let reason = isFatal ? run.stalled : try await check(history) else { continue }
                divergences.append(
                    Divergence(
                        workflowID: run.workflowID, runID: run.runID, runUUID: run.runUUID, type: run.type,
                        version: run.version,
                        reason: reason))
            }
            page = checkedCount < limit ? answer.nextPageToken : ""
        } while !page.isEmpty
    }
}
