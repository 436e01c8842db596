import RaftoralBase
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// Starts runs in a namespace with a short retention, and ends half of them. These go, and their ids are free again; the others stay
/// until the namespace is deleted.
final class RetentionScenario: Scenario {
    private typealias Path = ScenarioClient.Path

    let client: ScenarioClient
    private var firstRunID = ""

    static let retentionMilliseconds = 2_000
    private static let runCount = 6

    init(_ client: ScenarioClient) { self.client = client }

    func begin() {
        let request = Temporal.RegisterNamespaceRequest(
            namespace: client.name,
            workflowExecutionRetentionPeriod: .init(milliseconds: Int64(Self.retentionMilliseconds)),
            data: client.placement)
        // The call may be a repetition.
        client.call(
            Path.registerNamespace, request, Temporal.RegisterNamespaceResponse.self,
            expects: { $0.code == .alreadyExists }
        ) {
            [unowned self] _ in start(0)
        }
    }

    private func start(_ number: Int) {
        guard number < Self.runCount else { return end(0) }
        client.expect("liveness", "the start of run \(number)")
        start(number, requestID: "start-\(number)") { [unowned self] runID in
            if number == 0 { firstRunID = runID }
            start(number + 1)
        }
    }

    private func start(_ number: Int, requestID: String, completion: @escaping (_ runID: String) -> Void) {
        var request = client.startRequest("run-\(number)")
        (request.namespace, request.requestID, request.workflowIDReusePolicy) = (
            client.name, requestID, .rejectDuplicate
        )
        client.call(Path.startWorkflowExecution, request, Temporal.StartWorkflowExecutionResponse.self) { result in
            if case .success(let response) = result { completion(response.runID) }
        }
    }

    private func end(_ number: Int) {
        guard number < Self.runCount / 2 else {
            client.expect("ended runs go after their retention", "a count without terminated runs", calmSeconds: 10)
            return awaitExpiry()
        }
        client.expect("liveness", "the end of run \(number)")
        let request = Temporal.TerminateWorkflowExecutionRequest(
            namespace: client.name, workflowExecution: .init(workflowID: "run-\(number)"))
        client.call(
            Path.terminateWorkflowExecution, request, Temporal.TerminateWorkflowExecutionResponse.self,
            expects: { $0.code == .notFound }
        ) { [unowned self] _ in end(number + 1) }
    }

    private func count(_ query: String, completion: @escaping (Int64) -> Void) {
        let request = Temporal.CountWorkflowExecutionsRequest(namespace: client.name, query: query)
        client.call(Path.countWorkflowExecutions, request, Temporal.CountWorkflowExecutionsResponse.self) { result in
            if case .success(let response) = result { completion(response.count) }
        }
    }

    private func awaitExpiry() {
        count("ExecutionStatus = 'Terminated'") { [unowned self] left in
            guard left == 0 else { return client.after(300) { [unowned self] in awaitExpiry() } }
            client.expect("liveness", "a count of the runs that stay")
            count("WorkflowId >= 'run-\(Self.runCount / 2)'") { [unowned self] kept in
                if kept != Self.runCount / 2 {
                    client.fail("nothing acknowledged is lost", "\(kept) running runs are left")
                }
                reuseID()
            }
        }
    }

    private func reuseID() {
        client.expect("the id of an expired run is free", "a further start of run 0")
        // With the same request id, because a late repetition of the first start may have taken the id by now.
        start(0, requestID: "start-0") { [unowned self] runID in
            if runID == firstRunID { client.fail("the id of an expired run is free", "run \(runID) is still there") }
            client.expect("liveness", "the deletion of the namespace")
            client.call(
                TemporalOperatorServicePath.deleteNamespace, Temporal.DeleteNamespaceRequest(namespace: client.name),
                Temporal.DeleteNamespaceResponse.self, expects: { $0.code == .notFound }
            ) { [unowned self] _ in client.finish() }
        }
    }
}
