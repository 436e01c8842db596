import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// A batch job of any kind that `BatchScenario` leaves out acts on 2 workflows, on their paused activities, or on 2 standalone
/// activities. A third one of them is not on its list, and stays as it is.
enum JobScenario {
    static let rule = "a batch job changes the runs on its list, and no other"

    private typealias Operation = Temporal.StartBatchOperationRequest.Operation
    private typealias Description = Temporal.DescribeWorkflowExecutionResponse

    static func write(_ script: Script) {
        let ids = (0..<3).map { "\(script.name)-\($0)" }
        if script.client.random.chance(perMille: 330) {
            endActivities(ids, script)
        } else {
            changeWorkflows(ids, script)
        }
    }

    private static func changeWorkflows(_ ids: [String], _ script: Script) {
        let (priority, queue) = (Temporal.Priority(priorityKey: 2).encoded(), Temporal.TaskQueue(name: "moved"))
        let isUnpaused = { (run: Description) in run.pendingActivities.first?.paused == false }
        let jobs: [(Operation, hasActed: (Description) -> Bool)] = [
            (.cancellationOperation(.init()), { $0.workflowExtendedInfo?.cancelRequested == true }),
            (
                .resetOperation(.init(options: .init(target: .firstWorkflowTask([])))),
                { $0.workflowExecutionInfo?.execution?.runID != $0.workflowExecutionInfo?.firstRunID }
            ),
            (
                .updateWorkflowOptionsOperation(
                    .init(workflowExecutionOptions: .init(priority: priority), updateMask: .init(paths: ["priority"]))),
                { $0.workflowExecutionInfo?.priority == priority }
            ),
            (.unpauseActivitiesOperation(.init(activity: .matchAll(true))), isUnpaused),
            (.resetActivitiesOperation(.init(activity: .type("work"))), isUnpaused),
            (
                .updateActivityOptionsOperation(
                    .init(
                        activity: .matchAll(true), activityOptions: .init(taskQueue: queue),
                        updateMask: .init(paths: ["task_queue.name"]))),
                { $0.pendingActivities.first?.activityOptions?.taskQueue?.name == queue.name }
            ),
        ]
        guard let (operation, hasActed) = script.client.random.pick(jobs) else { return }
        script.serveWorkflows {
            $0.events.has(.activityTaskScheduled)
                ? [] : [.scheduleActivityTaskCommandAttributes(.init(retried: "work", queue: script.name))]
        }
        for id in ids { script.call(script.client.startRequest(id)) }
        for id in ids {
            script.wait(for: "the activity of \(id)", asking: script.describe(id), until: isUnpaused)
            script.call(
                Temporal.PauseActivityExecutionRequest(
                    namespace: "default", workflowID: id, activityID: "work", requestID: "pause"))
        }
        run(.init(executions: ids.dropLast().map { .init(workflowID: $0) }, operation: operation), script)
        for id in ids {
            script.call(script.describe(id)) { script.require(hasActed($0) == (id != ids.last), "\(id) is wrong") }
            script.terminate(id)
        }
    }

    private static func endActivities(_ ids: [String], _ script: Script) {
        let jobs: [(Operation, Temporal.ActivityExecutionStatus?)] = [
            (.cancelActivitiesOperation(.init()), .canceled), (.terminateActivitiesOperation(.init()), .terminated),
            (.deleteActivitiesOperation(.init()), nil),
        ]
        guard let (operation, status) = script.client.random.pick(jobs) else { return }
        var runIDs: [String: String] = [:]
        for id in ids {
            script.call(Temporal.ScheduleActivityTaskCommandAttributes(retried: id, queue: script.name).standalone) {
                runIDs[id] = $0.runID
            }
        }
        let listed = ids.dropLast().map { Temporal.Execution(type: .activity, businessID: $0) }
        run(.init(operation: operation, targetExecutions: listed), script)
        for id in ids {
            let describe = {
                Temporal.DescribeActivityExecutionRequest(namespace: "default", activityID: id, runID: runIDs[id] ?? "")
            }
            if let expected = id == ids.last ? .running : status {
                script.call(describe()) { script.require($0.info?.status == expected, "\(id) is not \(expected)") }
            } else {
                script.expectRefusal(of: describe(), with: .notFound)
            }
        }
        script.call(
            Temporal.TerminateActivityExecutionRequest(namespace: "default", activityID: ids[2], requestID: "end"))
    }

    private static func run(_ job: Temporal.StartBatchOperationRequest, _ script: Script) {
        var request = job
        (request.namespace, request.jobID, request.reason) = ("default", script.name, "scenario")
        script.call(request)
        script.wait(
            for: "the end of the job",
            asking: Temporal.DescribeBatchOperationRequest(namespace: "default", jobID: script.name)
        ) { job in
            guard job.state != .running else { return false }
            script.require(
                job.state == .completed && job.completeOperationCount == 2 && job.failureOperationCount == 0,
                "the job is \(job.state) after \(job.completeOperationCount) runs: \(job.reason)")
            return true
        }
    }
}
