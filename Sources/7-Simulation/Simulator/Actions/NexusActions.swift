import RaftoralAuditor
import RaftoralBase
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages

// Endpoints, webhooks, and operations without a workflow. Workflows call operations by the order `operation`.
extension Action {
    static let ofNexus: [Action] = [
        client("startOperation", .nexus, weight: 2, [.childID, Handler.styles, Order.firstOrders]) { clients, step in
            let request = Temporal.StartNexusOperationExecutionRequest(
                namespace: defaultNamespace, requestID: step.tag, operationID: step[0],
                endpoint: Handler.endpointName(step.words),
                service: Handler.service, operation: "\(step.tag) \(step.rest(from: 0))")
            await clients.write(request, step)
        },
        client("endOperation", .nexus, weight: 2, [.childID, .word(["ending", "stopping", "removing"])]) {
            clients, step in
            let (id, namespace) = (step[0], defaultNamespace)
            switch step[1] {
            case "ending":
                let request = Temporal.RequestCancelNexusOperationExecutionRequest(
                    namespace: namespace, operationID: id, requestID: step.tag)
                await clients.write(request, step)
            case "stopping":
                let request = Temporal.TerminateNexusOperationExecutionRequest(
                    namespace: namespace, operationID: id, requestID: step.tag)
                await clients.write(request, step)
            default:
                await clients.write(
                    Temporal.DeleteNexusOperationExecutionRequest(namespace: namespace, operationID: id), step)
            }
        },
        client("endpoint", .nexus, rarely: .init(counts: 0...1), [.word(["changing", "changing", "renewing"])]) {
            clients, step in
            guard
                let old = await clients.read(Temporal.ListNexusEndpointsRequest(name: Handler.endpoint.name), step)?
                    .endpoints.first
            else {
                return
            }
            guard step[0] == "renewing" else {
                await clients.write(
                    Temporal.UpdateNexusEndpointRequest(id: old.id, version: old.version, spec: Handler.endpoint), step)
                return
            }
            await clients.write(Temporal.DeleteNexusEndpointRequest(id: old.id, version: old.version), step)
            await clients.write(Temporal.CreateNexusEndpointRequest(spec: Handler.endpoint), step)
        },
        client("resend", .webhooks, weight: 1) { clients, step in
            await clients.write(ResendCallbacksRequest(origin: Webhooks.origin), step)
        },
    ]
}
