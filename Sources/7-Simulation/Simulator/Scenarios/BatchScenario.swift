import RaftoralBase
import RaftoralEngine
@_spi(Simulation) import RaftoralNode
import RaftoralOperatorMessages
import RaftoralRouter
import RaftoralTemporalMessages

/// A slow batch job signals some runs, by a filter or by a list. Each of them gets the signal once, in the name of the job's caller.
/// Or it terminates or deletes workflows that time out and are retried meanwhile. None of them continues.
final class BatchScenario: Scenario {
    private typealias Path = ScenarioClient.Path

    let client: ScenarioClient
    private let ids: [String]
    private var isRetried = false
    /// False: the scenario may have begun below protocol level 8.
    private var recordsCallers = false

    private var query: String { "WorkflowId STARTS_WITH '\(client.name)-' AND ExecutionStatus = 'Running'" }

    private static let rule = "a batch job acts once on each workflow"

    init(_ client: ScenarioClient) { (self.client, ids) = (client, (0..<5).map { "\(client.name)-\($0)" }) }

    func begin() {
        recordsCallers = client.simulation.members.contains {
            $0.node?.workflows.engine.rules.level ?? 0 >= Version.correctionsLevel
        }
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
        client.connection.caller = "shop"
        client.start(starts[...]) { [unowned self] in
            client.connection.caller = "operator"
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
            checkCallers(of: id) { [unowned self] in check(rest.dropFirst()) }
        }
    }

    private func checkCallers(of id: String, completion: @escaping () -> Void) {
        let request = Temporal.GetWorkflowExecutionHistoryRequest(
            namespace: "default", execution: .init(workflowID: id))
        client.call(Path.getWorkflowExecutionHistory, request, Temporal.GetWorkflowExecutionHistoryResponse.self) {
            [unowned self] result in
            let history = RaftoralEngine.EventLog((try? result.get())?.history ?? [])
            for (eventID, name) in zip(Int64(1)..., ["shop", "shop", "operator"]) {
                let principal = history?.event(eventID)?.principal
                if principal == Principals.encode(type: "token", name: name) || principal == [] && !recordsCallers {
                    continue
                }
                client.fail("an event names its caller", "event \(eventID) of \(id) is not by \(name)")
            }
            completion()
        }
    }
}
