import RaftoralBase
import RaftoralCoreMessages
import RaftoralModel
import RaftoralReactor
import RaftoralRuntime
import RaftoralTransport

/// Which runs could not continue with other code.
public struct ReplayReport: Sendable {
    public struct Divergence: Sendable, CustomStringConvertible {
        public var workflowID: String
        public var runID: RunID
        public var runUUID: String
        public var type: String
        public var version: UInt32
        public var reason: String

        public var description: String { "\(workflowID) (\(type) v\(version)): \(reason)" }
    }

    public internal(set) var checkedCount = 0
    public internal(set) var divergences: [Divergence] = []
}

extension WorkflowClient {
    /// Replays the running workflows of a cluster with this program's code, before it is deployed. Nothing is executed, and the
    /// cluster hears of nothing.
    ///
    /// - Parameters:
    ///   - type: only this one; nil: all.
    ///   - limit: of the runs to check, the newest first. Without it, all are checked.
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
        let workflows = registry
        return try await ReplayReport(of: type, limit: limit) {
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
        } check: {
            try await $0.divergence(on: loop) { $0 = workflows }
        }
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
