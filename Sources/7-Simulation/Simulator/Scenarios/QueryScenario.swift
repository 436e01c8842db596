import RaftoralTemporalMessages

/// Signals a run and queries it, 3 times. The worker forces a new task with each completion, so the run is idle for moments at most.
final class QueryScenario: Scenario {
    let client: ScenarioClient
    private let worker: ScenarioWorker
    /// The names of the signals that the worker has seen, by the ids of their events.
    private var seen: [Int64: String] = [:]
    private var acknowledged: [String] = []
    /// How often the worker lets the run be idle until the next signal, which follows at once.
    private let idlePerMille: Int
    private var wakeCount = 0

    private static let roundCount = 3

    init(_ client: ScenarioClient) {
        self.client = client
        worker = ScenarioWorker(client)
        idlePerMille = client.random.pick([0, 500]) ?? 0
    }

    func begin() {
        client.start(client.name) { [unowned self] _ in
            worker.begin { [unowned self] in take($0) }
            signal(round: 1)
        }
    }

    private func signal(round: Int) {
        guard round <= Self.roundCount else { return client.terminateAndFinish(client.name) }
        let name = "round-\(round)"
        client.expect("liveness", "the signal \(name)")
        client.signal(name) { [unowned self] _ in
            acknowledged.append(name)
            client.expect("a query to a busy run is answered", "the query after \(name)", calmSeconds: 7)
            query(round: round, over: client.connect())
        }
    }

    private func query(round: Int, over connection: NodeConnection) {
        let request = Temporal.QueryWorkflowRequest(
            namespace: "default", execution: .init(workflowID: client.name), query: .init(queryType: "signals"))
        client.call(
            TemporalWorkflowServicePath.queryWorkflow, request, Temporal.QueryWorkflowResponse.self, over: connection,
            waitSeconds: 10, expects: { $0.code == .failedPrecondition }
        ) { [unowned self] result in
            // Faults have made the task time out several times, or have cut the worker off.
            guard case .success(let response) = result else {
                return client.after(500) { [unowned self] in query(round: round, over: connection) }
            }
            let names = Temporal.text(of: response.queryResult).split(separator: " ").map(String.init)
            if let missing = acknowledged.first(where: { !names.contains($0) }) {
                client.fail("a query sees every acknowledged signal", "\(missing) is not among \(names)")
            }
            signal(round: round + 1)
        }
    }

    private func take(_ task: ScenarioWorker.WorkflowTask) {
        let events = task.events
        for event in events { seen[event.eventID] = event.signalName }
        let last = events.last?.eventID ?? 0
        let names = seen.filter { $0.key <= last }.values.sorted()
        let result = Temporal.payloads(text: names.joined(separator: " "))
        guard task.query.isEmpty else { return worker.answer(task, result) }
        var request = task.completion()
        request.queryResults = task.queries.mapValues { _ in .init(resultType: .answered, answer: result) }
        request.returnNewWorkflowTask = client.random.chance(perMille: 700)
        // Only the first moments: a query must not get its answer by waiting for the next one.
        let idles =
            task.queries.isEmpty && wakeCount < acknowledged.count && client.random.chance(perMille: idlePerMille)
        request.forceCreateNewWorkflowTask = !idles
        if idles { wakeCount += 1 }
        let wake = "wake-\(wakeCount)"
        client.after(client.random.drawLogarithmic(4...400)) { [unowned self, request] in
            worker.complete(request)
            if idles { client.signal(wake) }
        }
    }
}
