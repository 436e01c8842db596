import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// The body of a sample's activity. It sends some heartbeats, and then completes, fails or falls silent, at random.
struct SampleAttempt {
    private let task: Temporal.PollActivityTaskQueueResponse
    private let caller: Caller
    private let draw: RandomOptions
    private let isByID: Bool

    init(_ task: Temporal.PollActivityTaskQueueResponse, _ caller: Caller, seed: UInt64) {
        self.task = task
        self.caller = caller
        draw = RandomOptions(seed: seed)
        // A late report by id would count for the next attempt.
        isByID = task.retryPolicy?.maximumAttempts == 1 && draw.chance(70)
    }

    private var identity: String { "\(task.activityID) \(task.attempt)" }
    private var run: Temporal.WorkflowExecution { task.workflowExecution ?? .init() }

    /// - Parameter finish: reports the result by `FinishStep`, or returns false.
    func execute(finish: ([UInt8]) async -> Bool) async {
        for _ in 0..<draw.one(of: [0, 0, 1, 2]) {
            await caller.sleep(milliseconds: UInt64(draw.number(20...400)))
            if await beat(), draw.chance(60) { return await cancel() }
        }
        if draw.chance(40) { await describe() }
        if draw.chance(20) { return }
        guard task.attempt < 4, draw.chance(75) else { return await complete(finish) }
        await fail()
        if draw.chance(60) { await describe() }
    }

    private func describe() async {
        await caller.send(
            Temporal.DescribeWorkflowExecutionRequest(namespace: defaultNamespace, execution: run), patience: 0)
    }

    /// Returns whether the workflow has asked to cancel the activity.
    private func beat() async -> Bool {
        guard isByID else {
            let request = Temporal.RecordActivityTaskHeartbeatRequest(
                taskToken: task.taskToken, details: draw.payloads(), identity: identity, namespace: defaultNamespace)
            return (try? await caller.send(request).get())?.cancelRequested == true
        }
        let request = Temporal.RecordActivityTaskHeartbeatByIdRequest(
            namespace: defaultNamespace, workflowID: run.workflowID, runID: run.runID, activityID: task.activityID,
            details: draw.payloads(), identity: identity)
        return (try? await caller.send(request).get())?.cancelRequested == true
    }

    private func complete(_ finish: ([UInt8]) async -> Bool) async {
        let result = draw.payloads()
        if isByID {
            await caller.send(
                Temporal.RespondActivityTaskCompletedByIdRequest(
                    namespace: defaultNamespace, workflowID: run.workflowID, runID: run.runID,
                    activityID: task.activityID, result: result, identity: identity))
        } else if await !finish(result) {
            await caller.send(
                Temporal.RespondActivityTaskCompletedRequest(
                    taskToken: task.taskToken, result: result, identity: identity, namespace: defaultNamespace))
        }
    }

    private func fail() async {
        if isByID {
            await caller.send(
                Temporal.RespondActivityTaskFailedByIdRequest(
                    namespace: defaultNamespace, workflowID: run.workflowID, runID: run.runID,
                    activityID: task.activityID, failure: draw.failure(), identity: identity,
                    lastHeartbeatDetails: draw.one(of: [[], draw.payloads()])))
        } else {
            await caller.send(
                Temporal.RespondActivityTaskFailedRequest(
                    taskToken: task.taskToken, failure: draw.failure(), identity: identity, namespace: defaultNamespace,
                    lastHeartbeatDetails: draw.one(of: [[], draw.payloads()])))
        }
    }

    private func cancel() async {
        if isByID {
            await caller.send(
                Temporal.RespondActivityTaskCanceledByIdRequest(
                    namespace: defaultNamespace, workflowID: run.workflowID, runID: run.runID,
                    activityID: task.activityID, details: draw.payloads(), identity: identity))
        } else {
            await caller.send(
                Temporal.RespondActivityTaskCanceledRequest(
                    taskToken: task.taskToken, details: draw.payloads(), identity: identity, namespace: defaultNamespace
                ))
        }
    }
}
