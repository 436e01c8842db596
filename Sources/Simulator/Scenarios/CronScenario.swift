import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// The first run of a cron workflow completes. The second one fails, and so does its one retry. The fourth run learns of the result and
/// of the failure.
enum CronScenario {
    static let rule = "each run of a cron workflow has one successor, which learns how it has ended"

    static func write(_ script: Script) {
        let name = script.name
        var request = script.client.startRequest(name)
        request.cronSchedule = "@every 1s"
        request.retryPolicy = .init(initialInterval: .init(milliseconds: 100), maximumAttempts: 2)
        var last: Temporal.WorkflowExecutionStartedEventAttributes?
        script.call(request)
        script.serveWorkflows { task in
            let start = task.events.start
            if start.continuedExecutionRunID.isEmpty {
                return [.completeWorkflowExecutionCommandAttributes(.init(result: Temporal.payloads(text: name)))]
            }
            guard start.initiator == .cronSchedule, !start.continuedFailure.isEmpty else {
                let failure = Temporal.Failure(message: "attempt \(start.attempt)")
                return [.failWorkflowExecutionCommandAttributes(.init(failure: failure.encoded()))]
            }
            last = start
            return []
        }
        script.wait(for: "its fourth run") { last != nil }
        script.run {
            let failure = try? Temporal.Failure(decoding: last?.continuedFailure ?? [])
            script.require(failure?.message == "attempt 2", "the last failure is '\(failure?.message ?? "")'")
            script.require(Temporal.text(of: last?.lastCompletionResult ?? []) == name, "the last result is lost")
        }
        script.terminate(name)
        script.wait(
            for: "the end of its runs in a list",
            asking: Temporal.ListWorkflowExecutionsRequest(namespace: "default", query: "WorkflowId = '\(name)'")
        ) { list in
            let statuses = list.executions.map(\.status)
            guard statuses.contains(.terminated) else { return false }
            let ends = statuses.map { "\($0)" }.sorted()
            script.require(ends == ["completed", "failed", "failed", "terminated"], "its runs are \(ends)")
            return true
        }
    }
}
