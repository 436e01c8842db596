import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralProtobuf
import RaftoralRouter
import RaftoralTemporalMessages

// `StepService.FinishStep`, which joins two calls of Temporal's API for the workers of our SDKs.
extension TemporalService {
    private static let decisionsCheck = PublicCall.checks[Temporal.RespondWorkflowTaskCompletedRequest.methodPath]
    /// A shorter result is cheaper to send back than to leave out. A reference to a store is shorter, so its worker sees it.
    private static let keptByteCountMin = 8 << 10

    func finishStep(_ call: any ServiceCall, _ request: FinishStepRequest) {
        guard let token = ownToken(request.taskToken) else { return translate(request, call, for: finishStep) }
        let decisions = decisions(of: request)
        var command = ExecutionCommand.FinishStep(
            token: token, identity: request.identity, result: request.result, stickyQueue: request.stickyQueue,
            decisions: decisions, functions: functions(startedBy: decisions?.commands ?? [], call),
            lastEventID: request.lastEventID)
        if dispatcher.injectedBugs.contains(.ignoresAssumedEvents), let run = engine.run(token.run) {
            command.lastEventID = run.history.count
        }
        if dispatcher.injectedBugs.contains(.forgetsFinishedSteps), let run = engine.run(token.run),
            run.activities.element(ofEvent: token.scheduledEventID) == nil
        {
            command.lastEventID = -1
        }
        let kept = request.keepsResult && request.result.count >= Self.keptByteCountMin ? request.result : nil
        let number = dispatcher.completions.add(call, request, now: dispatcher.now)
        dispatcher.propose(.finishStep(command), in: namespace, by: call.principal) {
            dispatcher.completions.remove(number)
            guard let result = succeeded($0, of: token, call) else { return }
            call.respond(response(toFinished: result, of: token, without: kept, call))
        }
    }

    /// Nil also for decisions that are malformed, or need more than this call offers. The worker then makes them again in a workflow task.
    private func decisions(of request: FinishStepRequest) -> Temporal.RespondWorkflowTaskCompletedRequest? {
        guard request.lastEventID > 0,
            request.decisions.withUnsafeBytes({ Self.decisionsCheck?.refusal(of: $0) }) == nil,
            var decisions = try? Temporal.RespondWorkflowTaskCompletedRequest(decoding: request.decisions),
            decisions.messages.isEmpty, !decisions.forceCreateNewWorkflowTask,
            decisions.commands.allSatisfy({ $0.zoneName == nil })
        else { return nil }
        decisions.prepareForLog()
        return decisions
    }

    /// The tasks are handed out already: a worker that has gone gives them back.
    /// - Parameter kept: the result of the attempt, if its worker keeps that.
    private func response(
        toFinished result: ExecutionResult, of attempt: TaskToken, without kept: [UInt8]?, _ call: any ServiceCall
    ) -> FinishStepResponse {
        switch result {
        case .decided(let step, let activities):
            if call.isCancelled { for token in activities { dispatcher.returns.requeue(activity: token) } }
            return FinishStepResponse(
                activityTasks: activities.compactMap { engine.run($0.run)?.activities.taskAnswer($0)?.encoded() },
                isDecided: true, eventMilliseconds: step.milliseconds, historySizeBytes: step.historyByteCount,
                suggestContinueAsNew: step.suggestsContinueAsNew)
        case .task(let token):
            if call.isCancelled { dispatcher.returns.requeue(workflowTask: token) }
            guard var task = dispatcher.workflowTaskAnswer(token, hasCache: true) else { return FinishStepResponse() }
            let keptEventID = kept.flatMap { task.leaveOut(result: $0, ofActivity: attempt.scheduledEventID) }
            return FinishStepResponse(workflowTask: task.encoded(), keptEventID: keptEventID ?? 0)
        default: return FinishStepResponse()
        }
    }
}

extension FinishStepRequest: TaskReport {}
