import RaftoralBase
import RaftoralEngineMessages

/// Holds and gates, as the commands of an entry meet them.
package struct Availability {
    let engine: ExecutionMachine

    /// Why no command may act on the target now. This is the one place that decides it.
    func obstacle(to target: Target, starting kind: WorkflowKind? = nil) -> String? {
        guard engine.rules.readsStore else { return nil }
        let run = target.name(in: engine.scope.number).flatMap(engine.lookUp).flatMap {
            $0.namespace === engine.scope ? $0 : nil
        }
        if let run, run.isHeld {
            reached("a command meets a held run")
            return run.hold.refusal
        }
        guard engine.scope.isClosed, run?.isRunning != true, case .workflow(let id, _) = target else { return nil }
        return engine.scope.isClosed(for: run?.request.workflowKind ?? kind) ? engine.scope.closedRefusal(of: id) : nil
    }

    /// For the workflow that the entry names.
    package func isUnavailable(_ workflowID: String, starting kind: WorkflowKind) -> Bool {
        obstacle(to: .workflow(id: workflowID, runID: ""), starting: kind) != nil
    }

    func require(for command: ExecutionCommand) throws(ExecutionRejection) {
        let (traits, target) = (command.traits, command.runTarget)
        if traits.contains(.passesHolds) { return }
        if traits.contains(.passesHoldsIfEnded),
            target.name(in: engine.scope.number).flatMap(engine.lookUp)?.isRunning == false
        {
            return
        }
        var kind: WorkflowKind?
        if case .start(let start) = command { kind = start.request.workflowKind }
        if case .receiveMessage(let received) = command {
            if !engine.scope.isClosedToMessages,
                target.name(in: engine.scope.number).flatMap(engine.lookUp)?.isHeld != true
            {
                return
            }
            if case .startChild(let child)? = received.remote.message.content { kind = child.request.workflowKind }
        }
        if let reason = obstacle(to: target, starting: kind) { throw .unavailable(reason) }
    }
}
