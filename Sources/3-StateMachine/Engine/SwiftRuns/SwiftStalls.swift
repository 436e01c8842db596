import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel
import RaftoralTemporalMessages

// A stalled run is not executed. Each new owner tries again, since it may have other code, unless the run has stopped its owner.
extension SwiftPart {
    /// Why the run needs an operator; empty when it does not.
    package var stallReason: String {
        let stalled = run.state.function?.stalled ?? ""
        guard stalled.isEmpty, run.isRunning else { return stalled }
        return unfinishedPauses.lazy.map(\.view).first { !$0.isRetried && $0.errorType == StepPause.unstorableType }
            .map { "step \"\($0.name)\" has acted, and is paused: \($0.failure)" } ?? ""
    }

    func stall(_ reason: String, _ change: borrowing Change) {
        run.trouble.didStall(change)
        freeStepSlots()
        run.function?.stalled = reason
        run.state.function?.stalled = reason
        run.swiftMemory.effects.append(.stalled(run.id))
    }

    /// A new owner begins a new epoch.
    func changeOwner(_ change: Command.OwnerChange, _ rules: Rules) {
        guard let function = run.function, let former = run.state.function else {
            invariantBroken("the run is one of a function")
        }
        run.swiftMemory.effects.append(
            .ownerChanged(run.id, oldOwner: function.owner, oldIncarnation: function.ownerIncarnation))
        // Incarnation 0: the owner has never claimed the run.
        if function.namesCalls, change.isUnexecuted || function.ownerIncarnation == 0,
            function.epoch.rawValue == function.unexecutedEpoch.rawValue &+ 1
        {
            function.unexecutedEpoch = function.epoch
        }
        function.owner = change.newOwner
        function.ownerIncarnation = change.newOwnerIncarnation
        function.epoch = Epoch(function.epoch.rawValue + 1)
        if !rules.resumesStalledRuns || StallCause(reason: function.stalled)?.isFatal != true {
            function.stalled = ""
            run.trouble.clear()
        }
        run.state.function = FunctionState(function)
        run.state.function?.resumedEpoch = former.resumedEpoch
        run.state.function?.resumeRequestID = former.resumeRequestID
        passStepSlots(from: former.owner, to: change.newOwner)
        run.state.function?.lossCount = former.lossCount
        run.swiftMemory.effects.append(.execute(run.id))
    }

    func wasResumed(by request: Temporal.UnpauseWorkflowExecutionRequest) -> Bool {
        request.requestID.repeats(run.state.function?.resumeRequestID ?? "")
    }

    /// Has the owner execute a stalled run again. The new epoch voids a stall that is still on its way.
    func resume(_ request: Temporal.UnpauseWorkflowExecutionRequest, _ change: borrowing Change)
        throws(ExecutionRejection) -> ExecutionResult
    {
        if wasResumed(by: request) { return .done }
        guard let function = run.function, !function.stalled.isEmpty else {
            throw .precondition(
                "workflow '\(run.request.workflowID)' is not paused and has not stalled, so there is nothing to "
                    + "resume. To answer a paused step, see 'raftoral step --help'")
        }
        reached("an operator resumes a stalled Swift run")
        function.stalled = ""
        changeOwner(
            .init(run: run.id, newOwner: function.owner, newOwnerIncarnation: function.ownerIncarnation), change.rules)
        run.state.function?.resumedEpoch = function.epoch
        run.state.function?.resumeRequestID = request.requestID
        run.append(
            .workflowExecutionUnpausedEventAttributes(
                .init(identity: request.identity, reason: request.reason, requestID: request.requestID)), change)
        return .done
    }
}
