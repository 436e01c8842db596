import RaftoralEngineMessages

extension ExecutionCommand.StartActivity: AnyLevelCommand {
    var runTarget: Target { .own(run) }
    var traits: CommandTraits { .servesBacklog }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.handOuts.handOut(engine.task(run), requestID, &change) { run, change throws(ExecutionRejection) in
            try run.activities.handOut(self, &change)
        }
    }
}

extension ExecutionCommand.ReturnActivity: AnyLevelCommand {
    var runTarget: Target { .own(token.run) }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        if engine.noteLingering(ActivityTarget(token: token), hasEnded: true, &change) { return .done }
        return try engine.update(engine.task(token.run), &change) { run, change throws(ExecutionRejection) in
            if change.rules.redeliversEagerAttempts, run.activities.isRedelivered(token) { return .done }
            return try run.activities.takeBack(token, &change)
        }
    }
}

extension ExecutionCommand.EndActivity: AnyLevelCommand {
    var runTarget: Target { Target(target) }
    var traits: CommandTraits { .isFrequent }
    var expectedTasks: ExpectedTasks { target.token.map { .nextWorkflowTask(of: $0.run) } ?? .none }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        let run = try engine.activityRun(target, hasEnded: true, &change)
        return try engine.update(run, &change) { run, change throws(ExecutionRejection) in
            if outcome == .failed, change.rules.pausesSteps { engine.rewinds.doubtAttempts(of: run) }
            return try run.activities.finish(self, &change)
        }
    }
}

extension ExecutionCommand.Heartbeat: AnyLevelCommand {
    var runTarget: Target { Target(target) }
    var traits: CommandTraits { .isFrequent }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        let run = try engine.activityRun(target, hasEnded: false, &change)
        if isStreamBatch(of: run, change.rules) { try engine.requireSpace(change) }
        return try engine.update(run, &change) { run, change throws(ExecutionRejection) in
            try run.activities.heartbeat(self, &change)
        }
    }
}

extension ExecutionCommand.PauseActivity: ControlCommand {
    var control: ActivityControl { .pause(request) }
}

extension ExecutionCommand.UnpauseActivity: ControlCommand {
    var control: ActivityControl { .unpause(self) }
}

extension ExecutionCommand.ResetActivity: ControlCommand {
    var control: ActivityControl { .reset(request) }
}

extension ExecutionCommand.ActivityOptions: ControlCommand {
    var control: ActivityControl { .options(request) }
}
