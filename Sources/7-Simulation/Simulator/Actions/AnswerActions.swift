import RaftoralAuditor
import RaftoralBase
import RaftoralMessages
import RaftoralTemporalMessages

// An operator's answers to paused steps.
extension Action {
    static let ofAnswers: [Action] = [
        client("answerSteps", .outages, weight: 8, [.id, .word(["retrying", "retrying", "completing", "failing"])]) {
            clients, step in
            let id = clients.workflowID(step)
            guard let paused = await clients.read(GetPausedStepsRequest(workflowID: id), step),
                let first = paused.steps.first
            else { return }
            var request = AnswerStepRequest(retrying: first, of: id, runUUID: paused.runUUID)
            guard step[1] == "retrying" else {
                let completes = step[1] == "completing"
                request.answer = completes ? "complete" : "fail"
                if SwiftCode.hasStep(first.activityID) {
                    if !completes { clients.auditor.willFailStep(of: id) }
                    await clients.write(request, step)
                    return
                }
                request.result =
                    completes
                    ? StepResult(metadata: ["encoding": Array("binary/plain".utf8)], data: Array(step.tag.utf8)) : nil
                await clients.write(request, step, noting: completes ? [clients.call(.result, step)] : [])
                return
            }
            clients.auditor.willRetry(first.activityID, pause: first.pauseID)
            await clients.write(request, step)
            // By now the step may be in its next pause.
            await clients.caller.sleep(milliseconds: 800)
            await clients.caller.send(request)
        },
        // A job skips single attempts, so the auditor expects no further one.
        client("answerAll", .outages, weight: 2, [.id, .word(["retrying", "failing"])]) { clients, step in
            let request = StartBatchAnswerRequest(
                query: "WorkflowType = '\(step.cast.workflowType)' AND ExecutionStatus = 'Running'",
                answer: step[1] == "failing" ? "fail" : "retry", jobID: step.tag, reason: step.tag,
                identity: Auditor.answerer)
            await clients.write(request, step)
        },
    ]
}

extension AnswerStepRequest {
    init(retrying step: PausedStep, of workflowID: String, runUUID: String) {
        self.init(
            workflowID: workflowID, runUUID: runUUID, activityID: step.activityID, pauseID: step.pauseID,
            answer: "retry", identity: Auditor.answerer)
    }
}
