import RaftoralBase
import RaftoralTemporalMessages

/// Starts large runs until the cluster refuses one, and terminates them. Further runs push them out of memory before their request ids
/// may be dropped. Then the first starts are repeated.
final class FullClusterScenario: Scenario {
    let client: ScenarioClient
    private var runs: [(id: String, sentAt: Nanoseconds)] = []

    static let stateByteCountMax = 128 << 10
    private static let input = String(repeating: "x", count: 8 << 10)
    /// They take more than the eighth of the memory that was left.
    private static let furtherCount = 8
    private static let repeatedCount = 3

    init(_ client: ScenarioClient) { self.client = client }

    private func workflowID(_ number: Int) -> String { "\(client.name)-\(number)" }

    func begin() {
        guard runs.count * Self.input.utf8.count <= Self.stateByteCountMax else {
            return client.fail("a full cluster refuses starts", "\(runs.count) runs have started")
        }
        let (request, sentAt) = (client.startRequest(workflowID(runs.count), input: Self.input), client.now)
        client.call(
            TemporalWorkflowServicePath.startWorkflowExecution, request, Temporal.StartWorkflowExecutionResponse.self,
            expects: { $0.code == .resourceExhausted && $0.message.hasPrefix("the workflows take") }
        ) { [unowned self] result in
            guard case .success(let response) = result else { return terminateAll() }
            runs.append((response.runID, sentAt))
            begin()
        }
    }

    private func terminateAll() {
        client.expect("a full cluster lets runs end", "the termination of \(runs.count) runs")
        var left = runs.count
        if left == 0 { return startFurther(0) }
        for number in runs.indices {
            client.terminate(workflowID(number)) { [unowned self] in
                left -= 1
                if left == 0 { startFurther(0) }
            }
        }
    }

    private func startFurther(_ count: Int) {
        guard count < Self.furtherCount else { return repeatStart(0) }
        let id = workflowID(runs.count + count)
        client.expect("a cluster that was full accepts starts", "the start of \(id)")
        client.start(id, input: Self.input) { [unowned self] _ in
            client.terminate(id) { [unowned self] in startFurther(count + 1) }
        }
    }

    private func repeatStart(_ number: Int) {
        guard number < min(runs.count, Self.repeatedCount) else { return client.finish() }
        let (id, first) = (workflowID(number), runs[number])
        client.expect("a cluster that was full accepts starts", "the repeated start of \(id)")
        client.start(id, input: Self.input) { [unowned self] run in
            // The cluster's time drifts, and jumps when a leader has to take it from the time of day.
            let isRemembered =
                client.now - first.sentAt < .seconds(50) && client.simulation.checker.guessedTimeAt < first.sentAt
            if run != first.id, isRemembered {
                client.fail("a request starts one run", "\(id) has the runs \(first.id) and \(run)")
            }
            client.terminate(id) { [unowned self] in repeatStart(number + 1) }
        }
    }
}
