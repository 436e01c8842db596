import RaftoralBase
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// A pinned run starts a child and ends in the same task, and so does the child. The only use of their version thus hops between
/// shards, and at times is just a message.
enum DrainageScenario {
    static let rule = "drainage is exact"

    private static let hopCount = 5

    static func write(_ script: Script) {
        let (name, client) = (script.name, script.client)
        let worker = ScenarioWorker(client)
        worker.deploymentOptions = Temporal.WorkerDeploymentOptions(
            deploymentName: name, buildID: "a", workerVersioningMode: .versioned
        ).encoded()
        let describe = Temporal.DescribeWorkerDeploymentVersionRequest(
            namespace: defaultNamespace, deploymentVersion: .init(buildID: "a", deploymentName: name))
        var isEnding = false
        script.run {
            worker.begin { [unowned worker] task in
                let hop = Int(Temporal.text(of: task.events.start.input)) ?? 0
                var completion = task.completion(commands(at: hop, task.events, name))
                completion.versioningBehavior = .pinned
                client.after(client.random.draw(1...400)) {
                    if hop == hopCount { isEnding = true }
                    worker.complete(completion)
                }
            }
        }
        script.wait(for: "its version", asking: describe) { !$0.versionTaskQueues.isEmpty }
        makeCurrent("a", script)
        script.call(client.startRequest(name))
        script.wait(for: "its first task", asking: script.describe(name)) { $0.pendingWorkflowTask == nil }
        makeCurrent("", script)
        script.add { next in client.signal("go") { _ in next() } }
        script.wait(for: "the version to be drained", asking: describe) {
            $0.workerDeploymentVersionInfo?.status == .drained
        }
        script.run {
            withExtendedLifetime(worker) { script.require(isEnding, "the version is drained before its last run") }
        }
    }

    /// The token keeps a call that was given up from undoing a later one.
    private static func makeCurrent(_ build: String, _ script: Script) {
        var token: [UInt8] = []
        script.call(Temporal.DescribeWorkerDeploymentRequest(namespace: defaultNamespace, deploymentName: script.name))
        {
            token = $0.conflictToken
        }
        script.call(
            Temporal.SetWorkerDeploymentCurrentVersionRequest(
                namespace: defaultNamespace, deploymentName: script.name, buildID: build, conflictToken: token))
    }

    private static func commands(at hop: Int, _ events: [Temporal.HistoryEvent], _ name: String) -> [Temporal.Command
        .Attributes]
    {
        guard hop > 0 || events.has(.workflowExecutionSignaled) else { return [] }
        let child = Temporal.StartChildWorkflowExecutionCommandAttributes(
            workflowID: "\(name)-\(hop + 1)", workflowType: .init(name: "hop"),
            input: Temporal.payloads(text: "\(hop + 1)"),
            workflowTaskTimeout: .init(milliseconds: ScenarioClient.taskTimeoutMilliseconds),
            parentClosePolicy: .abandon)
        return (hop < hopCount ? [.startChildWorkflowExecutionCommandAttributes(child)] : [])
            + [.completeWorkflowExecutionCommandAttributes(.init())]
    }
}
