import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// Makes runs whose options all differ, and reads them before and after they leave the nodes.
struct PortableRuns {
    let client: Exercise

    var worker: HandPlayedWorker { HandPlayedWorker(client: client) }

    static func hours(_ count: Int64) -> Temporal.Duration { .init(milliseconds: count * 3_600_000) }
    static func memo(_ key: String) -> Temporal.Memo {
        .init(fields: [key: Temporal.Payload(data: Array(key.utf8)).encoded()])
    }

    /// Its task queue has the name of the workflow.
    @discardableResult
    func start(_ id: String, change: (inout Temporal.StartWorkflowExecutionRequest) -> Void = { _ in }) async throws
        -> Temporal.WorkflowExecution
    {
        var request = Temporal.StartWorkflowExecutionRequest(
            namespace: client.name, workflowID: id, workflowType: .init(name: "type-\(id)"), taskQueue: .init(name: id),
            input: Temporal.payloads(text: id), workflowExecutionTimeout: Self.hours(30),
            workflowRunTimeout: Self.hours(20),
            workflowTaskTimeout: .init(milliseconds: 100_000), identity: "starter",
            requestID: "\(client.random.next())",
            memo: Self.memo("first"), header: Self.memo("header").encoded(),
            priority: Temporal.Priority(priorityKey: 2).encoded())
        change(&request)
        return .init(workflowID: id, runID: try await client.send(request).runID)
    }

    func export(_ query: String = "", _ scope: ExportScope = .unspecified) async throws -> [TransferredRun] {
        var request = ExportRunsRequest(namespace: client.name, query: query, scope: scope)
        var runs: [TransferredRun] = []
        repeat {
            let page = try await client.send(request)
            try client.expect("the omitted runs", page.omitted, is: [])
            runs += page.runs
            request.pageToken = page.nextPageToken
        } while !request.pageToken.isEmpty
        return runs
    }

    func held(_ stage: HoldStage = .unspecified, id: String = "") async throws -> [HeldRun] {
        try await client.send(ListHeldRunsRequest(namespace: client.name, stage: stage, workflowID: id)).runs
    }

    func resolve(_ runs: [HeldRun], deletes: Bool, _ outcome: ImportOutcome) async throws {
        let answer = try await client.send(ResolveHeldRunsRequest(namespace: client.name, runs: runs, deletes: deletes))
        try client.expect("the outcomes of \(answer)", answer.results.map(\.outcome), is: runs.map { _ in outcome })
    }

    /// Returns when an import can bring the runs again.
    func delete(_ runs: [TransferredRun]) async throws {
        for run in runs {
            let execution = Temporal.WorkflowExecution(workflowID: run.workflowID, runID: run.runID)
            try await client.send(
                Temporal.DeleteWorkflowExecutionRequest(namespace: client.name, workflowExecution: execution),
                unless: .notFound)
        }
        let outcomes: [ImportOutcome] = runs.map { $0.stage == .unspecified ? .ended : .held }
        try await client.wait(for: "the check of deleted runs", toBe: outcomes, calmSeconds: 70) {
            try await client.send(CheckRunsRequest(namespace: client.name, runs: runs)).results.map(\.outcome)
        }
    }
}
