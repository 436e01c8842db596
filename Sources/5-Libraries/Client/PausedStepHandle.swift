import RaftoralBase
import RaftoralClusterClient
import RaftoralCoreMessages
import RaftoralRuntime

/// One pause of a step that has used up its attempts. It takes one of three answers.
///
/// ```swift
/// for step in try await run.pausedSteps where !step.isSingleAttempt { try await step.retry() }
/// ```
///
/// Any attempt may have acted, also one that has thrown. Look for its effect by `key` before you complete or fail the step.
/// Repeating an answer does nothing. An answer fails with `NOT_FOUND` if the pause has ended in another way.
public struct PausedStepHandle: Sendable {
    public let name: String
    /// The id that the code has given to the step. Empty: it has none.
    public let id: String
    /// The idempotency key that its attempts have got. Nil: it is an activity, or the cluster does not know the key.
    public let key: String?
    /// Since the step began, across all its pauses.
    public let attemptCount: Int
    /// The beginning of the last attempt's error.
    public let failure: String
    /// The code wants it to run at most once, so a retry may repeat its effect.
    public let isSingleAttempt: Bool
    /// Its last attempt has timed out or was aborted, so an effect may still come after you have looked for it.
    public let mayStillAct: Bool

    private let client: any WorkflowClient
    private let request: AnswerStepRequest

    fileprivate init(_ step: PausedStep, of run: DescribeWorkflowResponse, _ client: any WorkflowClient) {
        name = step.activityType
        // The cluster calls it `PLACE/NAME/ID`.
        let named = step.activityID.utf8.drop { $0 != UInt8(ascii: "/") }.dropFirst()
        id = String(decoding: named.dropFirst(step.activityType.utf8.count + 1), as: UTF8.self)
        // Only the place of a step is a number.
        let position = UInt32(step.activityID.prefix { $0 != "/" })
        key = run.openSteps.first { $0.position == position }?.idempotencyKey
        attemptCount = Int(step.attemptCount)
        failure = client.plain(step.failureMessage)
        isSingleAttempt = step.isSingleAttempt
        mayStillAct = step.isOutcomeUnknown
        self.client = client
        request = AnswerStepRequest(
            namespace: client.namespaceName, workflowID: run.summary.workflowID, runUUID: run.summary.runUUID,
            activityID: step.activityID, pauseID: step.pauseID, identity: "raftoral")
    }

    /// Gives the step its attempts anew, with the same idempotency key.
    public func retry() async throws(WorkflowCallError) { try await answer("retry") }

    /// Records the result that the step would have returned. The run stalls if it is of another type.
    public func complete(with result: some Encodable & Sendable) async throws(WorkflowCallError) {
        let payload = try await client.stored(result, "the step's result", mayBeForeign: true)
        let metadata = ["encoding": Array(payload.encoding.utf8)]
        try await answer("complete", StepResult(metadata: metadata, data: payload.data))
    }

    /// The same for a step that returns nothing.
    public func complete() async throws(WorkflowCallError) { try await answer("complete") }

    /// Has the step throw `StepFailed` with its last error.
    public func fail() async throws(WorkflowCallError) { try await answer("fail") }

    private func answer(_ word: String, _ result: StepResult? = nil) async throws(WorkflowCallError) {
        var request = request
        request.answer = word
        request.result = result
        _ = try await client.send(request, kind: .write)
    }
}

extension WorkflowHandle {
    /// The steps and activities of a Swift workflow that have used up their attempts, and wait for an answer.
    public var pausedSteps: [PausedStepHandle] {
        get async throws(WorkflowCallError) {
            let run = try await currentRun()
            let request = GetPausedStepsRequest(
                namespace: client.namespaceName, workflowID: workflowID, runUUID: run.runUUID)
            let steps = try await client.send(request, kind: .read).steps
            guard !steps.isEmpty else { return [] }
            // Read afterwards, so that it has a step that has only just paused.
            let described = try await firstPage(of: run.runID)
            return steps.map { PausedStepHandle($0, of: described, client) }
        }
    }
}
