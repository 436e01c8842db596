import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// A client starts a Nexus operation without a workflow. Its handler starts an activity, whose callback brings the result.
final class OperationScenario: Scenario {
    private typealias Path = ScenarioClient.Path
    private static let rule = "a standalone operation ends with the result of its one activity"

    let client: ScenarioClient
    private var activityRunID: String?

    init(_ client: ScenarioClient) { self.client = client }

    func begin() {
        let target = Temporal.EndpointTarget(variant: .worker(.init(namespace: "default", taskQueue: client.name)))
        client.createEndpoint(target) { [unowned self] in
            start { [unowned self] runID in
                client.expect(Self.rule, "its result", calmSeconds: 10)
                pollOperations(client.connect())
                pollActivities(client.connect())
                awaitResult(of: runID)
            }
        }
    }

    // MARK: - The caller

    private func start(completion: @escaping (_ runID: String) -> Void) {
        let request = Temporal.StartNexusOperationExecutionRequest(
            namespace: "default", requestID: "start", operationID: client.name, endpoint: client.name,
            service: "scenario", operation: "work")
        client.call(Path.startNexusOperationExecution, request, Temporal.StartNexusOperationExecutionResponse.self) {
            completion((try? $0.get())?.runID ?? "")
        }
    }

    private func awaitResult(of runID: String) {
        let request = Temporal.PollNexusOperationExecutionRequest(
            namespace: "default", operationID: client.name, runID: runID)
        client.call(
            Path.pollNexusOperationExecution, request, Temporal.PollNexusOperationExecutionResponse.self, waitSeconds: 4
        ) { [unowned self] result in
            guard let outcome = (try? result.get())?.outcome else { return awaitResult(of: runID) }
            let expected = NexusOutcome.firstPayload(of: Temporal.payloads(text: activityRunID ?? ""))
            guard case .result(expected) = outcome else { return client.fail(Self.rule, "it has another outcome") }
            client.expect("liveness", "its repeated start")
            start { [unowned self] again in
                if again != runID { client.fail("a repeated start begins no second operation", again) }
                client.finish()
            }
        }
    }

    // MARK: - The workers

    private func note(activity runID: String) {
        if activityRunID ?? runID != runID { client.fail(Self.rule, "a second activity has started") }
        activityRunID = runID
    }

    private func pollOperations(_ connection: NodeConnection) {
        let request = Temporal.PollNexusTaskQueueRequest(namespace: "default", taskQueue: .init(name: client.name))
        client.call(
            Path.pollNexusTaskQueue, request, Temporal.PollNexusTaskQueueResponse.self, over: connection, waitSeconds: 5
        ) { [unowned self] result in
            pollOperations(connection)
            guard let task = try? result.get(), case .startOperation(let start)? = task.request?.variant else { return }
            handle(start, token: task.taskToken)
        }
    }

    private func handle(_ operation: Temporal.StartOperationRequest, token: [UInt8]) {
        let request = Temporal.StartActivityExecutionRequest(
            namespace: "default", requestID: operation.requestID, activityID: client.name,
            activityType: .init(name: "work"), taskQueue: .init(name: client.name),
            startToCloseTimeout: .init(milliseconds: ScenarioClient.taskTimeoutMilliseconds),
            retryPolicy: .init(maximumInterval: .init(milliseconds: 1_000)),
            completionCallbacks: [.init(nexus: .init(url: operation.callback, header: operation.callbackHeader))])
        client.call(Path.startActivityExecution, request, Temporal.StartActivityExecutionResponse.self) {
            [unowned self] result in
            note(activity: (try? result.get())?.runID ?? "")
            let response = Temporal.NexusResponse(
                variant: .startOperation(.init(variant: .asyncSuccess(.init(operationToken: "work")))))
            client.call(
                Path.respondNexusTaskCompleted,
                Temporal.RespondNexusTaskCompletedRequest(namespace: "default", taskToken: token, response: response),
                Temporal.RespondNexusTaskCompletedResponse.self, expects: { $0.code == .notFound }, completion: { _ in }
            )
        }
    }

    private func pollActivities(_ connection: NodeConnection) {
        let request = Temporal.PollActivityTaskQueueRequest(namespace: "default", taskQueue: .init(name: client.name))
        client.call(
            Path.pollActivityTaskQueue, request, Temporal.PollActivityTaskQueueResponse.self, over: connection,
            waitSeconds: 5
        ) { [unowned self] result in
            pollActivities(connection)
            guard let task = try? result.get(), !task.taskToken.isEmpty else { return }
            note(activity: task.activityRunID)
            let completion = Temporal.RespondActivityTaskCompletedRequest(
                taskToken: task.taskToken, result: Temporal.payloads(text: task.activityRunID), namespace: "default")
            client.call(
                Path.respondActivityTaskCompleted, completion, Temporal.RespondActivityTaskCompletedResponse.self,
                expects: { $0.code == .notFound }, completion: { _ in })
        }
    }
}
