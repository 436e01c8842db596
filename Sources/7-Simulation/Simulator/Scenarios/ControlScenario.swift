import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// An activity fails again and again. An operator pauses it, moves it to another task queue, resets it and ends the pause. The
/// activity belongs to a workflow, or is a standalone activity.
enum ControlScenario {
    static let rule = "an activity obeys its operator"

    static func write(_ script: Script) {
        let (name, client) = (script.name, script.client)
        let workflowID = client.random.chance(perMille: 500) ? name : ""
        let activity = Temporal.ScheduleActivityTaskCommandAttributes(retried: name, queue: name)
        var (highestAttempt, mayRun, isDone) = (Int32(0), false, false)
        func waitForActivity(_ goal: String, until isReached: @escaping (Temporal.PendingActivityState, Int32) -> Bool)
        {
            if workflowID.isEmpty {
                let request = Temporal.DescribeActivityExecutionRequest(namespace: "default", activityID: name)
                script.wait(for: goal, asking: request) { $0.info.map { isReached($0.runState, $0.attempt) } ?? false }
            } else {
                script.wait(for: goal, asking: script.describe(name)) {
                    $0.pendingActivities.contains { isReached($0.state, $0.attempt) }
                }
            }
        }

        if workflowID.isEmpty {
            script.call(activity.standalone)
        } else {
            script.call(client.startRequest(name))
            script.serveWorkflows {
                if $0.events.has(.activityTaskCompleted) {
                    return [.completeWorkflowExecutionCommandAttributes(.init())]
                }
                return $0.events.has(.activityTaskScheduled) ? [] : [.scheduleActivityTaskCommandAttributes(activity)]
            }
        }
        script.serveActivities(on: name) { task in
            highestAttempt = max(highestAttempt, task.attempt)
            client.send(
                Temporal.RespondActivityTaskFailedRequest(
                    taskToken: task.taskToken, failure: Temporal.Failure(message: "planned").encoded(),
                    namespace: "default"), tolerating: .notFound)
        }
        script.serveActivities(on: "\(name)-other") { task in
            script.require(mayRun, "a worker gets the paused activity")
            script.require(task.attempt == 1 || !client.isCalm, "attempt \(task.attempt) follows the reset")
            client.send(
                Temporal.RespondActivityTaskCompletedRequest(taskToken: task.taskToken, namespace: "default"),
                tolerating: .notFound
            ) { _ in isDone = true }
        }
        script.wait(for: "its second attempt") { highestAttempt >= 2 }
        let pause = Temporal.PauseActivityExecutionRequest(
            namespace: "default", workflowID: workflowID, activityID: name, requestID: "pause")
        script.call(pause)
        waitForActivity("the pause") { state, _ in state == .paused }
        script.call(
            Temporal.UpdateActivityExecutionOptionsRequest(
                namespace: "default", workflowID: workflowID, activityID: name,
                activityOptions: .init(taskQueue: .init(name: "\(name)-other")),
                updateMask: .init(paths: ["task_queue.name"]), requestID: "options"))
        script.call(
            Temporal.ResetActivityExecutionRequest(
                namespace: "default", workflowID: workflowID, activityID: name, keepPaused: true, requestID: "reset"))
        waitForActivity("its first attempt, still paused") { $0 == .paused && $1 == 1 }
        script.sleep(milliseconds: 300)
        script.run { mayRun = true }
        // A repetition may come after the end of the activity.
        script.call(
            Temporal.UnpauseActivityExecutionRequest(
                namespace: "default", workflowID: workflowID, activityID: name, requestID: "unpause"),
            repeated: .notFound)
        script.call(pause, repeated: .notFound)
        script.wait(for: "an attempt on the other queue") { isDone }
        if workflowID.isEmpty {
            script.wait(for: name, activityToBe: [.completed])
        } else {
            script.wait(for: name, toBe: .completed)
        }
    }
}
