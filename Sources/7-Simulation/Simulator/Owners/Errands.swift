import Foundation
import RaftoralAuditor
import RaftoralBase
import RaftoralMessages
import RaftoralTemporalMessages

/// The client of the errands of a plan. They have a namespace of their own, which has the shards and the splits of `default`.
final class Errands {
    unowned let clients: Clients
    /// The era in which each start was acknowledged, by its workflow id.
    private(set) var startEras: [String: Int] = [:]
    /// The ids that somebody has tried to cancel or to terminate.
    private(set) var doomedIDs: Set<String> = []
    private(set) var pausedIDs: Set<String> = []
    private var latestID: String?

    init(_ clients: Clients) { self.clients = clients }

    private static func json(_ value: some Encodable) -> Payload {
        Payload(data: Array((try? JSONEncoder().encode(value)) ?? Data()))
    }

    func start(_ step: Plan.Step) async {
        let id = "errand-\(step.tag)"
        let chores = step.words.dropFirst(2).compactMap(Errand.Chore.init)
        let request = StartWorkflowRequest(
            workflowID: id, type: step[0] == "limited" ? Errand.Limited.workflowType : Errand.workflowType,
            version: UInt32(step[0]) ?? 1, input: Self.json(chores),
            requestID: step.tag, namespace: Errand.namespace)
        guard await clients.write(request, step) != nil else { return }
        startEras[id] = clients.outside.era
        latestID = id
        let caller = clients.caller(of: step)
        if chores.contains(.awaitedSignal) {
            await caller.sleep(milliseconds: 300)
            await caller.send(
                SignalWorkflowRequest(
                    workflowID: id, name: Errand.go.name, value: Self.json(1), requestID: step.tag,
                    namespace: Errand.namespace))
        }
        guard chores.contains(.awaitedUpdate) else { return }
        let update = UpdateWorkflowRequest(
            workflowID: id, name: Errand.double.name, input: Self.json(step.number), requestID: step.tag,
            namespace: Errand.namespace)
        guard let answer = try? await caller.send(update).get(), answer.failure.isEmpty,
            answer.result?.data != Self.json(2 * step.number).data
        else { return }
        clients.auditor.report(.resultsAreTrue, of: id, "the update of \(id) has the result \(answer)")
    }

    func hinder(_ step: Plan.Step) async {
        guard let id = latestID else { return }
        switch step[0] {
        case "byPause":
            pausedIDs.insert(id)
            await clients.write(
                Temporal.PauseWorkflowExecutionRequest(
                    namespace: Errand.namespace, workflowID: id, requestID: step.tag), step)
            await clients.caller.sleep(milliseconds: 1_000)
            await clients.write(
                Temporal.UnpauseWorkflowExecutionRequest(namespace: Errand.namespace, workflowID: id), step)
        case "byTermination":
            doomedIDs.insert(id)
            await clients.write(
                TerminateWorkflowRequest(workflowID: id, reason: step.tag, namespace: Errand.namespace), step)
        default:
            doomedIDs.insert(id)
            await clients.write(
                CancelWorkflowRequest(workflowID: id, reason: step.tag, namespace: Errand.namespace), step)
        }
    }
}
