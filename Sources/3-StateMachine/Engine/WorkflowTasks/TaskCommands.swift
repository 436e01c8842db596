import RaftoralEngineMessages

extension ExecutionCommand.StartWorkflowTask: AnyLevelCommand {
    var runTarget: Target { .own(run) }
    var traits: CommandTraits { .servesBacklog }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.handOuts.handOut(engine.task(run), requestID, &change) { run, change throws(ExecutionRejection) in
            try run.workflowTask.handOut(self, &change)
        }
    }
}

extension ExecutionCommand.ReturnWorkflowTask: AnyLevelCommand {
    var runTarget: Target { .own(token.run) }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.update(engine.task(token.run), &change) { run, change throws(ExecutionRejection) in
            try run.workflowTask.takeBack(token, &change)
        }
    }
}

extension ExecutionCommand.ReclaimTask: AnyLevelCommand {
    var runTarget: Target { .own(token.run) }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.handOuts.handOut(engine.task(token.run), requestID, &change) {
            run, change throws(ExecutionRejection) in
            try run.workflowTask.reclaim(token, &change)
        }
    }
}

extension ExecutionCommand.CompleteWorkflowTask: AnyLevelCommand {
    var runTarget: Target { .task(token.run, hash: token.workflowHash) }
    var traits: CommandTraits { .isFrequent }
    var expectedTasks: ExpectedTasks { .activities(of: token.run, commands: request.commands) }

    func receivers(from run: Execution) -> [RunName] {
        var (messages, isEnd): ([OutgoingMessage.Content], Bool) = ([], false)
        for command in request.commands {
            switch command.attributes {
            case .startChildWorkflowExecutionCommandAttributes(let child): messages.append(.startChild(child))
            case .signalExternalWorkflowExecutionCommandAttributes(let signal): messages.append(.signal(signal))
            case .requestCancelExternalWorkflowExecutionCommandAttributes(let cancel):
                messages.append(.cancel(cancel))
            default: if command.isClosing { isEnd = true }
            }
        }
        let ofEnd = isEnd ? run.outbox.receiversOfEnd : []
        return messages.isEmpty ? ofEnd : run.outbox.receivers(of: messages) + ofEnd
    }

    func collectNeeds(in _: Namespace, of engine: ExecutionMachine, at _: Int64, _ needs: inout Needs) {
        request.collectNeeds(of: token.run, in: engine, &needs)
    }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        let run = try engine.task(token.run)
        if !engine.rules.readsStore, request.commands.contains(where: \.startsChild) {
            try engine.requireCapacity(change)
        }
        return try engine.update(run, &change) { run, change throws(ExecutionRejection) in
            try run.workflowTask.complete(self, &change)
        }
    }
}

extension ExecutionCommand.FailWorkflowTask: AnyLevelCommand {
    var runTarget: Target { .task(token.run, hash: token.workflowHash) }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.update(engine.task(token.run), &change) { run, change throws(ExecutionRejection) in
            try run.workflowTask.fail(self, &change)
        }
    }
}

extension ExecutionCommand.AnnounceQuery: AnyLevelCommand {
    var runTarget: Target { .own(run) }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        engine.update(try engine.task(run), &change) { $0.workflowTask.announce(self, &$1) }
    }
}

extension ExecutionCommand.ResetStickyQueue: AnyLevelCommand {
    var runTarget: Target { Target(execution) }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        engine.update(try engine.running(execution), &change) { $0.workflowTask.leaveStickyQueue(&$1) }
    }
}
