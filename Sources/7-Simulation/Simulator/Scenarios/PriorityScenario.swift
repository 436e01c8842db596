import RaftoralBase
import RaftoralTemporalMessages

/// The first tasks of a large tenant, a small one and an urgent run wait. One worker takes them one after the other.
final class PriorityScenario: Scenario {
    let client: ScenarioClient
    private let ids: [String]
    private var order: [String] = []

    init(_ client: ScenarioClient) {
        self.client = client
        ids = ["large-0", "large-1", "large-2", "large-3", "small", "urgent"].map { "\(client.name)-\($0)" }
    }

    func begin() {
        let requests = ids.map { id in
            var request = client.startRequest(id)
            request.priority = Temporal.Priority(
                priorityKey: id == ids.last ? 1 : 0, fairnessKey: id.contains("large") ? "large" : "small"
            ).encoded()
            return request
        }
        client.start(requests[...]) { [unowned self] in awaitBacklog() }
    }

    /// A follower may apply and acknowledge a start before the leader has applied it.
    private func awaitBacklog() {
        client.readBacklog(of: .workflow) { [unowned self] count in
            if count == ids.count { poll() } else { client.after(100) { [unowned self] in awaitBacklog() } }
        }
    }

    private func poll() {
        guard order.count < ids.count else { return check() }
        client.expect("every task of every key leaves its queue", "task \(order.count + 1)")
        let request = Temporal.PollWorkflowTaskQueueRequest(
            namespace: "default", taskQueue: .init(name: client.name, kind: .normal))
        client.call(
            ScenarioClient.Path.pollWorkflowTaskQueue, request, Temporal.PollWorkflowTaskQueueResponse.self,
            waitSeconds: 4
        ) { [unowned self] result in
            guard let id = (try? result.get())?.workflowExecution?.workflowID, !order.contains(id) else {
                return poll()
            }
            order.append(id)
            client.terminate(id) { [unowned self] in poll() }
        }
    }

    /// A task whose answer is lost comes again later. The order is exact only within a shard.
    private func check() {
        func neighbors(of id: String) -> [String] { order.filter { client.shard(of: $0) == client.shard(of: id) } }
        if client.isCalm, neighbors(of: ids[5]).first != ids[5] || !neighbors(of: ids[4]).prefix(3).contains(ids[4]) {
            client.fail("urgent tasks leave first, and keys take turns", "the order was \(order)")
        }
        client.finish()
    }
}
