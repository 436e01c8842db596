import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// A workflow calls an operation at a URL, and reports its result to another one. The first response to each is lost.
/// Then the receiver refuses the callback, until an operator has it sent again.
final class URLScenario: Scenario {
    private static let oneRequest = "all attempts of an operation at a URL have one request id"
    private static let arrives = "a callback reaches its URL with the result of its workflow"

    let client: ScenarioClient
    private let worker: ScenarioWorker
    private var requestID: String?
    private var callbackCount = 0
    private var isFixed = false
    private var isAccepted = false

    init(_ client: ScenarioClient) { (self.client, worker) = (client, ScenarioWorker(client)) }

    private var host: String { "\(client.name).test" }
    private var result: [UInt8] { Array("\"\(client.name)\"".utf8) }

    func begin() {
        client.simulation.servers[host] = { [unowned self] in serve($0) }
        let target = Temporal.EndpointTarget(variant: .external(.init(url: "http://\(host)")))
        client.createEndpoint(target) { [unowned self] in
            var request = client.startRequest(client.name)
            request.completionCallbacks = [.init(nexus: .init(url: "http://\(host)/ended"))]
            client.start([request]) { [unowned self] in
                client.expect(Self.arrives, "its callback", calmSeconds: 10)
                worker.begin { [unowned self] in work(on: $0) }
                awaitCallback()
            }
        }
    }

    private func work(on task: ScenarioWorker.WorkflowTask) {
        var commands: [Temporal.Command.Attributes] = [
            .scheduleNexusOperationCommandAttributes(.init(endpoint: client.name, service: "shop", operation: "order"))
        ]
        for event in task.events {
            switch event.attributes {
            case .nexusOperationScheduledEventAttributes: commands = []
            case .nexusOperationCompletedEventAttributes(let end):
                let payloads = Temporal.Payloads(
                    payloads: [try? Temporal.Payload(decoding: end.result)].compactMap { $0 })
                commands = [.completeWorkflowExecutionCommandAttributes(.init(result: payloads.encoded()))]
            default: continue
            }
        }
        worker.complete(task.completion(commands))
    }

    private func serve(_ request: OutsideRequest) -> OutsideResponse? {
        guard request.target.url.path != "/ended" else {
            if request.body != result { client.fail(Self.arrives, "it has another body") }
            callbackCount += 1
            isAccepted = isFixed
            return callbackCount == 1 ? nil : OutsideResponse(status: isFixed ? 200 : 400)
        }
        let id = request.fields.first { $0.name == "nexus-request-id" }?.value
        defer { requestID = id }
        guard let requestID else { return nil }
        if id != requestID { client.fail(Self.oneRequest, "\(id ?? "none") follows \(requestID)") }
        return OutsideResponse(status: 200, fields: [("content-type", "application/json")], body: result)
    }

    private func resend(from token: String = "") {
        isFixed = true
        client.call(
            DiagnosisServicePath.resendCallbacks, ResendCallbacksRequest(origin: "http://\(host)", pageToken: token),
            ResendCallbacksResponse.self
        ) { [unowned self] result in
            if let next = (try? result.get())?.nextPageToken, !next.isEmpty { return resend(from: next) }
            client.after(100) { [unowned self] in awaitCallback() }
        }
    }

    private func awaitCallback() {
        client.call(
            ScenarioClient.Path.describeWorkflowExecution,
            Temporal.DescribeWorkflowExecutionRequest(namespace: "default", execution: .init(workflowID: client.name)),
            Temporal.DescribeWorkflowExecutionResponse.self
        ) { [unowned self] answer in
            let state = (try? answer.get())?.callbacks.first?.state
            if state == .failed { return resend() }
            guard state == .succeeded else {
                return client.after(500) { [unowned self] in awaitCallback() }
            }
            guard isAccepted else {
                return client.fail(Self.arrives, "it has ended although its URL has not accepted it")
            }
            client.finish()
        }
    }
}
