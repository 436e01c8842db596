import RaftoralTemporalMessages

/// A worker polls while runs are terminated right behind their starts. Then its poll reaches its deadline, or the worker shuts down.
final class PollScenario: Scenario {
    let client: ScenarioClient
    private let shutsDown: Bool
    /// Of the polls that still have to end. Nil: runs are still being started.
    private var awaitedCount: Int?

    private typealias Path = TemporalWorkflowServicePath
    private static let runCount = 3
    private static let rule = "every poll is answered"

    init(_ client: ScenarioClient) {
        self.client = client
        shutsDown = client.random.chance(perMille: 500)
    }

    func begin() {
        // The answer shows that this node reaches the leader.
        client.readBacklog { [unowned self] _ in
            poll()
            race(1)
        }
    }

    private func poll() {
        let request = Temporal.PollWorkflowTaskQueueRequest(
            namespace: "default", taskQueue: .init(name: client.name, kind: .normal), identity: client.name,
            workerInstanceKey: client.name)
        client.callOnce(
            Path.pollWorkflowTaskQueue, request, Temporal.PollWorkflowTaskQueueResponse.self,
            waitSeconds: shutsDown ? 12 : 4
        ) { [unowned self] result in
            if case .failure(let status) = result, client.isCalm { client.fail(Self.rule, "\(status)") }
            awaitedCount = awaitedCount.map { $0 - 1 }
            if awaitedCount == 0 { return client.finish() }
            client.after((try? result.get()) == nil ? 300 : 20) { [unowned self] in poll() }
        }
    }

    private func race(_ number: Int) {
        guard number <= Self.runCount else { return awaitPolls() }
        let id = "\(client.name)-\(number)"
        client.expect("liveness", "the start and the termination of \(id)")
        var left = 2
        let done = { [unowned self] () -> Void in
            left -= 1
            // The first termination may have overtaken the start.
            if left == 0 { client.terminate(id) { [unowned self] in race(number + 1) } }
        }
        client.after(client.random.draw(50...150)) { [unowned self] in
            client.start(id) { _ in done() }
            if client.random.chance(perMille: 500) { return client.terminate(id, completion: done) }
            client.after(client.random.drawLogarithmic(1...50)) { [unowned self] in
                client.terminate(id, completion: done)
            }
        }
    }

    private func awaitPolls() {
        guard shutsDown else {
            awaitedCount = 1
            return client.expect(Self.rule, "the end of a poll")
        }
        let request = Temporal.ShutdownWorkerRequest(
            namespace: "default", identity: client.name, workerInstanceKey: client.name, taskQueue: client.name)
        client.call(Path.shutdownWorker, request, Temporal.ShutdownWorkerResponse.self) { [unowned self] _ in
            // The second one stands for a poll that was on its way.
            awaitedCount = 2
            client.expect("a worker that shuts down has its polls ended", "the ends of 2 polls", calmSeconds: 3)
        }
    }
}
