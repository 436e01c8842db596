import RaftoralMessages
import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralOperatorMessages
import RaftoralTemporalMessages

// Controls of activities, their completion by id, and activities without a workflow.
extension Action {
    static let ofActivities: [Action] = [
        client("pauseActivities", .controls, [.id], pauseActivities),
        client("decideLost", .controls, weight: 1, [.word(["retrying", "dismissing"])]) { clients, step in
            let page = try? await clients.caller.send(ListLostAttemptsRequest(namespace: defaultNamespace)).get()
            for lost in page?.attempts ?? [] {
                clients.auditor.willRestartActivities(of: lost.workflowID)
                let request = DecideLostAttemptRequest(
                    namespace: defaultNamespace, workflowID: lost.workflowID, runUUID: lost.runUUID,
                    activityID: lost.activityID, startedIndex: lost.startedIndex, retries: step[0] == "retrying")
                await clients.write(request, step)
            }
        },
        client("controlActivities", .controls, weight: 3, [.id, .word(["unpausing", "resetting", "changing"])]) {
            clients, step in
            let run = Temporal.WorkflowExecution(workflowID: clients.workflowID(step))
            switch step[1] {
            case "resetting":
                clients.auditor.willRestartActivities(of: run.workflowID)
                await clients.write(
                    Temporal.ResetActivityRequest(namespace: defaultNamespace, execution: run, activity: .type("slow")),
                    step)
            case "changing":
                let request = Temporal.UpdateActivityOptionsRequest(
                    namespace: defaultNamespace, execution: run,
                    activityOptions: .init(startToCloseTimeout: .init(seconds: 5)),
                    updateMask: .init(paths: ["start_to_close_timeout"]), activity: .type("slow"))
                await clients.write(request, step)
            default: await clients.write(Temporal.UnpauseActivityRequest(unpausingAllOf: run), step)
            }
        },
        client(
            "answerByID", .activities, weight: 2, [.id, .word(["completing", "failing", "beating", "cancelled"])],
            answerByID),
        client("startActivity", .standalone, [.startedID, .word(["plain", "single", "slow"])]) { clients, step in
            let request = Temporal.StartActivityExecutionRequest(
                namespace: defaultNamespace, requestID: step.tag, activityID: step[0],
                activityType: .init(name: step[1]),
                taskQueue: .init(name: WorkflowCode.queue), startToCloseTimeout: .init(seconds: 4),
                retryPolicy: WorkflowCode.retryPolicy(attempts: step[1] == "single" ? 1 : 3))
            await clients.write(request, step)
        },
        client(
            "controlActivity", .standalone,
            [
                .startedID,
                .word(["unpausing", "pausing", "resetting", "changing", "ending", "stopping", "removing"]),
            ],
            controlStandalone),
    ]

    /// All activities of the type that are open before and after the call must be paused, unless another call may have ended that.
    @Sendable private static func pauseActivities(_ clients: Clients, _ step: Plan.Step) async {
        let describe = Temporal.DescribeWorkflowExecutionRequest(
            namespace: defaultNamespace, execution: .init(workflowID: clients.workflowID(step)))
        let rivals = [
            Temporal.UnpauseActivityRequest.methodPath, Temporal.ResetActivityRequest.methodPath,
            Temporal.StartBatchOperationRequest.methodPath,
        ].map { $0 + step.cast.suffix }
        let rivalCount = { rivals.reduce(clients.outside.era) { $0 + (clients.tallies[$1]?.sent ?? 0) } }
        let isAlone = rivals.allSatisfy { clients.tallies[$0]?.open ?? 0 == 0 } && clients.tallies[rivals[2]] == nil
        let countBefore = rivalCount()
        guard let before = await clients.read(describe, step), let run = before.workflowExecutionInfo?.execution,
            await clients.write(
                Temporal.PauseActivityRequest(namespace: defaultNamespace, execution: run, activity: .type("slow")),
                step)
                != nil,
            let after = await clients.read(describe, step), after.workflowExecutionInfo?.execution == run, isAlone,
            rivalCount() == countBefore, !clients.transferring.contains(step.cast)
        else { return }
        let meant = before.pendingActivities.filter { $0.activityType?.name == "slow" }.map(\.activityID)
        for activity in after.pendingActivities where meant.contains(activity.activityID) && !activity.paused {
            clients.auditor.report(
                .controlsActOnAll, "\(step.tag) has not paused \(activity.activityID) of \(run.workflowID)")
        }
    }

    @Sendable private static func answerByID(_ clients: Clients, _ step: Plan.Step) async {
        let (id, space) = (clients.workflowID(step), defaultNamespace)
        guard let (activity, run) = clients.outside.attempts[id] else { return }
        switch step[1] {
        case "completing":
            let request = Temporal.RespondActivityTaskCompletedByIdRequest(
                namespace: space, workflowID: id, runID: run, activityID: activity,
                result: Temporal.payloads(text: step.tag))
            // A repair lets the first run's id stand for the new run, where the activity may be open again.
            let call = clients.call(.result, step)
            await clients.write(request, step, noting: [call])
        case "failing":
            let failure = Temporal.Failure(message: step.tag, failureInfo: .applicationFailureInfo(.init()))
            let request = Temporal.RespondActivityTaskFailedByIdRequest(
                namespace: space, workflowID: id, runID: run, activityID: activity, failure: failure.encoded())
            await clients.write(request, step)
        case "beating":
            await clients.write(
                Temporal.RecordActivityTaskHeartbeatByIdRequest(
                    namespace: space, workflowID: id, runID: run, activityID: activity,
                    details: Temporal.payloads(text: step.tag)),
                step)
        default:
            await clients.write(
                Temporal.RespondActivityTaskCanceledByIdRequest(
                    namespace: space, workflowID: id, runID: run, activityID: activity),
                step)
        }
    }

    @Sendable private static func controlStandalone(_ clients: Clients, _ step: Plan.Step) async {
        let (id, space) = (step[0], defaultNamespace)
        switch step[1] {
        case "pausing":
            await clients.write(Temporal.PauseActivityExecutionRequest(namespace: space, activityID: id), step)
        case "resetting":
            await clients.write(Temporal.ResetActivityExecutionRequest(namespace: space, activityID: id), step)
        case "changing":
            let request = Temporal.UpdateActivityExecutionOptionsRequest(
                namespace: space, activityID: id, activityOptions: .init(startToCloseTimeout: .init(seconds: 5)),
                updateMask: .init(paths: ["start_to_close_timeout"]))
            await clients.write(request, step)
        case "ending":
            await clients.write(
                Temporal.RequestCancelActivityExecutionRequest(namespace: space, activityID: id, requestID: step.tag),
                step)
        case "stopping":
            await clients.write(Temporal.TerminateActivityExecutionRequest(namespace: space, activityID: id), step)
        case "removing":
            await clients.write(Temporal.DeleteActivityExecutionRequest(namespace: space, activityID: id), step)
        default: await clients.write(Temporal.UnpauseActivityExecutionRequest(namespace: space, activityID: id), step)
        }
    }
}

extension Temporal.UnpauseActivityRequest {
    init(unpausingAllOf run: Temporal.WorkflowExecution) {
        self.init(namespace: defaultNamespace, execution: run, activity: .unpauseAll(true))
    }
}
