import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralTemporalMessages
import RaftoralTransport
import RaftoralWorkflow

// What callers ask of a run of a Swift function while it runs: progress, queries and updates.
extension WorkflowService {
    /// Answers once the run has reported something that the caller does not know, or has ended.
    func progress(_ call: any ServiceCall, _ request: GetWorkflowProgressRequest) {
        node.read(group, stale: false, for: call) { machine throws(GRPCStatus) in
            let found = try find(machine, workflowID: request.workflowID, runID: request.runID)
            guard found.hasHistory else { throw found.isTooOld }
            let known = request.afterLogIndex
            if let answer = progress(of: found, after: known) { return answer }
            guard !call.isCancelled else { return nil }
            if let status = node.obstacle(toWaiting: call, beside: node.runWaiters.count) { throw status }
            let index = found.id.index
            let key = node.runWaiters.add(index) { _ in
                guard let run = group.workflows?.run(found.id) else {
                    call.fail(.notFound, "run '\(found.id)' ended and is not remembered any more")
                    return true
                }
                guard let answer = progress(of: run, after: known) else { return false }
                call.respond(answer)
                return true
            }
            call.onCancel = { [weak node] in node?.runWaiters.remove(key, index) }
            return nil
        }
    }

    /// Nil: there is nothing new.
    private func progress(of run: WorkflowRun, after known: LogIndex) -> [UInt8]? {
        let report = run.progress
        guard run.status.isEnded || report.map({ $0.index > known }) == true else { return nil }
        return GetWorkflowProgressResponse(
            runID: run.id, progress: report?.value, logIndex: report?.index ?? 0, status: run.status
        ).encoded()
    }

    func query(_ call: any ServiceCall, _ request: QueryWorkflowRequest) {
        guard !request.name.isEmpty else { return call.fail(.invalidArgument, "the query's name is empty") }
        node.read(group, stale: false, for: call) { machine throws(GRPCStatus) in
            let found = try find(machine, workflowID: request.workflowID, runID: request.runID)
            return QueryWorkflowResponse(value: found.published(request.name)).encoded()
        }
    }

    func update(_ call: any ServiceCall, _ request: UpdateWorkflowRequest) {
        guard !request.name.isEmpty else { return call.fail(.invalidArgument, "the update's name is empty") }
        let texts = [request.name, request.requestID]
        let byteCountMax = node.limits.workflow.identifierByteCountMax
        guard texts.allSatisfy({ $0.utf8.count <= byteCountMax }) else {
            return call.fail(
                .invalidArgument, "the update's name and request_id may have at most \(byteCountMax) bytes")
        }
        guard fits(texts, request.input, call) else { return }
        find(request.workflowID, request.runID, texts, call) { execution in
            let input = Temporal.Input(name: request.name, args: (request.input ?? .null).list)
            let update = Temporal.UpdateWorkflowExecutionRequest(
                workflowExecution: execution,
                request: Temporal.Request(
                    meta: Temporal.Meta(
                        updateID: request.requestID.isEmpty ? node.makeRequestID() : request.requestID,
                        identity: "raftoral"),
                    input: input.encoded()))
            TemporalService(node: node, group: group).awaitOutcome(call, of: update) { outcome in
                UpdateWorkflowResponse(result: outcome.value, failure: outcome.failure)
            }
        }
    }
}
