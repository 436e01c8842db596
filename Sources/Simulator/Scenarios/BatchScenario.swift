import RaftoralBase
import RaftoralTemporalMessages

/// A slow batch job signals some runs, by a filter or by a list. Each of them gets the signal once.
final class BatchScenario: Scenario {
    private typealias Path = ScenarioClient.Path

    let client: ScenarioClient
    private let ids: [String]

    private static let rule = "a batch job acts once on each run"

    init(_ client: ScenarioClient) { (self.client, ids) = (client, (0..<5).map { "\(client.name)-\($0)" }) }

    func begin() {
        var request = Temporal.StartBatchOperationRequest(
            namespace: "default", jobID: client.name, reason: "scenario", maxOperationsPerSecond: 3,
            operation: .signalOperation(.init(signal: "batch")))
        if client.random.chance(perMille: 500) {
            request.visibilityQuery = "WorkflowId STARTS_WITH '\(client.name)-'"
        } else {
            request.executions = ids.map { .init(workflowID: $0) }
        }
        client.start(ids.map { client.startRequest($0) }[...]) { [unowned self] in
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
            check(ids[...])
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
