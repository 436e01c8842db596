import RaftoralBase
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// A slow batch job signals some runs, by a filter or by a list. Each of them gets the signal once.
/// Or it terminates or deletes workflows that time out and are retried meanwhile. None of them continues.
final class BatchScenario: Scenario {
    private typealias Path = ScenarioClient.Path

    let client: ScenarioClient
    private let ids: [String]
    private var isRetried = false

    private var query: String { "WorkflowId STARTS_WITH '\(client.name)-' AND ExecutionStatus = 'Running'" }

    private static let rule = "a batch job acts once on each workflow"

    init(_ client: ScenarioClient) { (self.client, ids) = (client, (0..<5).map { "\(client.name)-\($0)" }) }

    func begin() {
        var request = Temporal.StartBatchOperationRequest(
            namespace: "default", jobID: client.name, reason: "scenario", maxOperationsPerSecond: 3,
            operation: .signalOperation(.init(signal: "batch")))
        if client.random.chance(perMille: 500) {
            request.visibilityQuery = query
        } else {
            request.executions = ids.map { .init(workflowID: $0) }
        }
        var starts = ids.map { client.startRequest($0) }
        isRetried = client.random.chance(perMille: 500)
        if isRetried {
            request.operation =
                client.random.chance(perMille: 500) ? .deletionOperation(.init()) : .terminationOperation(.init())
            for place in starts.indices {
                starts[place].workflowRunTimeout = .init(seconds: 1)
                starts[place].retryPolicy = .init(initialInterval: .init(milliseconds: 100))
            }
        }
        client.start(starts[...]) { [unowned self] in
            client.expect("a batch job ends", "the end of the job", calmSeconds: 10)
            client.call(Path.startBatchOperation, request, Temporal.StartBatchOperationResponse.self) {
                [unowned self] _ in
                awaitEnd()
            }
        }
    }

    private func awaitEnd() {
        let request = Temporal.DescribeBatchOperationRequest(namespace: "default", jobID: client.name)
        client.call(Path.describeBatchOperation, request, Temporal.DescribeBatchOperationResponse.self) {
            [unowned self] result in
            guard let job = try? result.get(), job.state != .running else {
                return client.after(300) { [unowned self] in awaitEnd() }
            }
            if job.state != .completed || job.completeOperationCount != ids.count || job.failureOperationCount > 0 {
                client.fail(
                    Self.rule, "the job is \(job.state) after \(job.completeOperationCount) runs: \(job.reason)")
            }
            if isRetried { checkEnds() } else { check(ids[...]) }
        }
    }

    private func checkEnds() {
        client.expect("liveness", "the count of its runs")
        let request = Temporal.CountWorkflowExecutionsRequest(namespace: "default", query: query)
        client.call(Path.countWorkflowExecutions, request, Temporal.CountWorkflowExecutionsResponse.self) {
            [unowned self] result in
            if let count = try? result.get().count, count > 0 { client.fail(Self.rule, "\(count) workflows still run") }
            client.finish()
        }
    }

    private func check(_ rest: ArraySlice<String>) {
        guard let id = rest.first else { return client.terminateAndFinish(ids[...]) }
        client.expect("liveness", "the description of \(id)")
        let request = Temporal.DescribeWorkflowExecutionRequest(namespace: "default", execution: .init(workflowID: id))
        client.call(Path.describeWorkflowExecution, request, Temporal.DescribeWorkflowExecutionResponse.self) {
            [unowned self] result in
            // Its start, and its workflow task, which no worker takes.
            let count = ((try? result.get())?.workflowExecutionInfo?.historyLength ?? 0) - 2
            if count != 1 { client.fail(Self.rule, "\(id) has \(count) signals") }
            check(rest.dropFirst())
        }
    }
}
