import RaftoralBase
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// Runs end in a namespace with cold storage, which refuses one of them at first. They leave the nodes, and are found all the time.
enum ColdStorageScenario {
    static let rule = "retention deletes no run that cold storage lacks"

    static func write(_ script: Script) {
        let (name, bucket) = (script.name, script.client.simulation.coldBucket)
        var runs: [Temporal.WorkflowExecution] = []
        var (refusedName, refusedCount) = ("", 0)
        bucket.mishaps = .init(failedPerMille: 100, unansweredPerMille: 100, delayedPerMille: 50)
        bucket.isRough = { [weak client = script.client] in
            client?.simulation.isRough == true && client?.isCalm == false
        }
        bucket.refuses = {
            if refusedName.isEmpty, $0.kind == .create, $0.name.hasPrefix("runs/") { refusedName = $0.name }
            guard $0.name == refusedName, refusedCount < 4 else { return false }
            refusedCount += 1
            return true
        }
        script.call(
            Temporal.RegisterNamespaceRequest(
                namespace: name, workflowExecutionRetentionPeriod: Script.forever, data: script.client.placement,
                historyArchivalState: .enabled),
            repeated: .alreadyExists)
        for number in 0..<3 {
            var start = script.client.startRequest("run-\(number)")
            (start.namespace, start.workflowIDReusePolicy) = (name, .rejectDuplicate)
            script.call(start) { runs.append(.init(workflowID: "run-\(number)", runID: $0.runID)) }
            script.call(
                Temporal.TerminateWorkflowExecutionRequest(namespace: name, workflowExecution: runs[number]),
                repeated: .notFound)
        }
        let retention = Temporal.Duration(milliseconds: Int64(RetentionScenario.retentionMilliseconds))
        script.call(
            Temporal.UpdateNamespaceRequest(namespace: name, config: .init(workflowExecutionRetentionTtl: retention)))
        for number in 0..<3 {
            script.wait(for: "run \(number) to come from cold storage") { report in
                let request = Temporal.GetWorkflowExecutionHistoryRequest(namespace: name, execution: runs[number])
                script.client.send(request, tolerating: .notFound) { page in
                    let last = Temporal.events(of: page?.history ?? []).last
                    script.require(last?.eventType == .workflowExecutionTerminated, "run \(number) is lost")
                    report(page?.archived == true)
                }
            }
        }
        script.call(Temporal.DescribeWorkflowExecutionRequest(namespace: name, execution: .init(workflowID: "run-0")))
        script.call(Temporal.DeleteNamespaceRequest(namespace: name), repeated: .notFound)
    }
}
