import RaftoralBase
import RaftoralCoreMessages
import RaftoralRuntime

/// What a run reports while it continues: `for try await progress in run.progress`.
public struct WorkflowProgress<W: Workflow>: AsyncSequence, Sendable {
    public typealias Element = W.Progress
    public typealias Failure = WorkflowCallError

    let client: any WorkflowClient
    let run: WorkflowHandle<W.Output>

    public struct AsyncIterator: AsyncIteratorProtocol {
        fileprivate let client: any WorkflowClient
        fileprivate var request: GetWorkflowProgressRequest
        fileprivate var hasEnded = false

        public mutating func next() async throws(WorkflowCallError) -> W.Progress? {
            guard !hasEnded else { return nil }
            let answer = try await client.workflowProgress(request)
            hasEnded = answer.status.isEnded
            // The same run from now on, whatever begins under its id.
            request.runID = answer.runID
            guard answer.logIndex > request.afterLogIndex, let progress = answer.progress else { return nil }
            request.afterLogIndex = answer.logIndex
            return try client.decode(W.Progress.self, progress, "the progress")
        }
    }

    public func makeAsyncIterator() -> AsyncIterator {
        AsyncIterator(client: client, request: .init(workflowID: run.workflowID, runID: run.runID))
    }
}
