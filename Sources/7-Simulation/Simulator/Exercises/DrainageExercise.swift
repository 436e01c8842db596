import RaftoralBase
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// A pinned run starts a child and ends in the same task, and so does the child. The only use of their version thus hops between
/// shards, and at times is just a message.
struct DrainageExercise {
    let client: Exercise

    private static let hopCount = 5

    func play() async throws {
        let name = client.name
        let deployment = Temporal.WorkerDeploymentOptions(
            deploymentName: name, buildID: "a", workerVersioningMode: .versioned)
        var isEnding = false
        client.serveWorkflows(deployment: deployment.encoded()) { _, task in
            let hop = Int(Temporal.text(of: task.events.start.input)) ?? 0
            var completion = task.completion(commands(at: hop, task.events))
            completion.versioningBehavior = .pinned
            client.spawn { [completion] in
                try await client.sleep(milliseconds: client.random.draw(1...400))
                if hop == Self.hopCount { isEnding = true }
                try await client.answer(completion)
            }
            // The task gets no answer now, so that a child spends some time with only its inherited version.
            throw Exercise.Over()
        }
        try await client.wait(for: "its version") { try await describeVersion()?.versionTaskQueues.isEmpty == false }
        try await makeCurrent("a")
        try await client.send(client.startRequest(name))
        try await client.wait(for: "its first task") {
            try await client.describe(name).map { $0.pendingWorkflowTask == nil } ?? false
        }
        try await makeCurrent("")
        try await client.signal(name, "go")
        try await client.wait(for: "the version to be drained") {
            try await describeVersion()?.workerDeploymentVersionInfo?.status == .drained
        }
        try client.require(isEnding, "the version is drained before its last run")
    }

    private func describeVersion() async throws -> Temporal.DescribeWorkerDeploymentVersionResponse? {
        let request = Temporal.DescribeWorkerDeploymentVersionRequest(
            namespace: client.namespace, deploymentVersion: .init(buildID: "a", deploymentName: client.name))
        return try await client.send(request, unless: .notFound)
    }

    /// The token keeps a call that was given up from undoing a later one.
    private func makeCurrent(_ build: String) async throws {
        let deployment = try await client.send(
            Temporal.DescribeWorkerDeploymentRequest(namespace: client.namespace, deploymentName: client.name))
        try await client.send(
            Temporal.SetWorkerDeploymentCurrentVersionRequest(
                namespace: client.namespace, deploymentName: client.name, buildID: build,
                conflictToken: deployment.conflictToken))
    }

    private func commands(at hop: Int, _ events: [Temporal.HistoryEvent]) -> [Temporal.Command.Attributes] {
        guard hop > 0 || events.has(.workflowExecutionSignaled) else { return [] }
        let child = Temporal.StartChildWorkflowExecutionCommandAttributes(
            workflowID: "\(client.name)-\(hop + 1)", workflowType: .init(name: "hop"),
            input: Temporal.payloads(text: "\(hop + 1)"), workflowTaskTimeout: Exercise.taskTimeout,
            parentClosePolicy: .abandon)
        return (hop < Self.hopCount ? [.startChildWorkflowExecutionCommandAttributes(child)] : [])
            + [.completeWorkflowExecutionCommandAttributes(.init())]
    }
}
