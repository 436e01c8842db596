import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// In each of 2 workflows, one of 2 parallel activities fails. After the fix, 2 batch jobs and a call repair them at the same time.
enum RepairScenario {
    static let rule = "repairs begin one run for each failed workflow, and repeat only the failed step"

    static func write(_ script: Script) {
        let (name, client) = (script.name, script.client)
        let ids = ["\(name)-a", "\(name)-b"]
        let query = "WorkflowId STARTS_WITH '\(name)-'"
        var firstRunIDs: Set<String> = []
        for id in ids { script.call(client.startRequest(id)) { firstRunIDs.insert($0.runID) } }
        script.serveWorkflows { decide($0.events, queue: name) }
        var firstRuns: [String: LogIndex] = [:]
        script.serveActivities(on: name) { task in
            // Only the token tells the runs apart.
            let (runID, run) = (task.workflowExecution?.runID ?? "", try? TaskToken(decoding: task.taskToken).run)
            script.require(firstRunIDs.contains(runID), "a retried activity sees another run id")
            if firstRuns[runID] == nil { firstRuns[runID] = run }
            let isFirstRun = firstRuns[runID] == run
            script.require(isFirstRun || task.activityID == "fails", "a completed activity runs again")
            answer(task, fails: isFirstRun && task.activityID == "fails", client)
        }
        for id in ids { script.wait(for: id, toBe: .failed) }
        for id in ids { script.call(StartBatchRepairRequest(query: query, jobID: id, reason: "scenario")) }
        script.call(RepairRunRequest(workflowID: ids[0], requestID: "repair"), repeated: .failedPrecondition)
        for id in ids {
            script.wait(for: id, toBe: .completed)
            script.wait(
                for: "the end of job \(id)",
                asking: Temporal.DescribeBatchOperationRequest(namespace: "default", jobID: id)
            ) {
                $0.state != .running
            }
        }
        script.call(Temporal.CountWorkflowExecutionsRequest(namespace: "default", query: query)) {
            script.require($0.count == 4, "2 workflows have \($0.count) runs")
        }
    }

    private static func decide(_ events: [Temporal.HistoryEvent], queue: String) -> [Temporal.Command.Attributes] {
        guard events.has(.activityTaskScheduled) else {
            return ["fails", "completes"].map {
                .scheduleActivityTaskCommandAttributes(.init(retried: $0, queue: queue))
            }
        }
        guard events.count(of: .activityTaskCompleted) + events.count(of: .activityTaskFailed) == 2 else { return [] }
        return events.has(.activityTaskFailed)
            ? [.failWorkflowExecutionCommandAttributes(.init(failure: failure))]
            : [.completeWorkflowExecutionCommandAttributes(.init())]
    }

    private static var failure: [UInt8] {
        Temporal.Failure(message: "the bank is down", failureInfo: .applicationFailureInfo(.init(nonRetryable: true)))
            .encoded()
    }

    private static func answer(_ task: Temporal.PollActivityTaskQueueResponse, fails: Bool, _ client: ScenarioClient) {
        if fails {
            client.send(
                Temporal.RespondActivityTaskFailedRequest(
                    taskToken: task.taskToken, failure: failure, namespace: "default"), tolerating: .notFound)
        } else {
            client.send(
                Temporal.RespondActivityTaskCompletedRequest(taskToken: task.taskToken, namespace: "default"),
                tolerating: .notFound)
        }
    }
}
