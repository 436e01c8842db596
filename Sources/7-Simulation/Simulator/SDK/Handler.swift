import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// The code of every Nexus operation of a plan. An operation's name is its tag, a workflow id, a style, and orders for that workflow.
struct Handler {
    static let endpoint = Temporal.EndpointSpec(
        name: "work", target: .init(variant: .worker(.init(namespace: defaultNamespace, taskQueue: WorkflowCode.queue)))
    )
    /// `Webhooks` answers the operations of this one.
    static let webEndpoint = Temporal.EndpointSpec(
        name: "web", target: .init(variant: .external(.init(url: Webhooks.origin))))
    static let service = "orders"
    /// `hurried` is `starting` with a timeout.
    static let styles = Parameter.word(["answering", "starting", "starting", "starting", "hurried", "refusing", "web"])

    /// A type of handler error. The server retries `UNAVAILABLE`.
    struct Refusal: Error {
        var type = "UNAVAILABLE"

        var failure: [UInt8] { NexusOutcome.handlerError(type: type, message: "no luck").content }
    }

    static func endpointName(_ words: [String]) -> String { words.contains("web") ? webEndpoint.name : endpoint.name }

    let caller: Caller
    let auditor: Auditor

    func answer(_ request: Temporal.NexusRequest.Variant) async -> Result<Temporal.NexusResponse.Variant, Refusal> {
        switch request {
        case .startOperation(let operation): return await start(operation).map { .startOperation(.init(variant: $0)) }
        case .cancelOperation(let operation):
            let cancel = Temporal.RequestCancelWorkflowExecutionRequest(
                namespace: defaultNamespace,
                workflowExecution: .init(workflowID: OperationName(operation.operation).workflowID),
                firstExecutionRunID: OperationName.firstRunID(inToken: operation.operationToken))
            if case .failure(let status) = await caller.send(cancel), status.isPassing { return .failure(Refusal()) }
            return .success(.cancelOperation(.init()))
        }
    }

    private func start(_ operation: Temporal.StartOperationRequest) async
        -> Result<Temporal.StartOperationResponse.Variant, Refusal>
    {
        let name = OperationName(operation.operation)
        auditor.note(requestID: operation.requestID, of: name)
        guard name.style != "refusing" else { return .failure(Refusal(type: "BAD_REQUEST")) }
        guard name.style != "answering" else {
            return .success(.syncSuccess(.init(payload: Temporal.Payload(data: Array(name.tag.utf8)).encoded())))
        }
        var request = Temporal.StartWorkflowExecutionRequest(
            ordered: name.workflowID, tag: name.tag, orders: name.orders)
        request.requestID = operation.requestID
        request.completionCallbacks = [.init(nexus: .init(url: operation.callback, header: operation.callbackHeader))]
        switch await caller.send(request, patience: 5) {
        case .success(let run):
            return .success(.asyncSuccess(.init(operationToken: name.token(firstRunID: run.firstExecutionRunID))))
        case .failure(let status): return .failure(status.isPassing ? Refusal() : Refusal(type: "CONFLICT"))
        }
    }
}
