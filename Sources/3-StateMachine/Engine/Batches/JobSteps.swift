import RaftoralBase
import RaftoralEngineMessages

/// The feature that has the progress of batch jobs.
package protocol JobKeeper: Component {
    func isNext(_ step: ExecutionCommand.BatchStep, in namespace: Namespace.Number) -> Bool
    /// - Parameter problem: why the step has failed.
    func didTake(_ step: ExecutionCommand.BatchStep, problem: String?)
    /// A limit refuses the step for now.
    func didPutOff(_ step: ExecutionCommand.BatchStep, reason: String)
    /// A split has ended, and the jobs of the namespaces that have left go with them.
    func dropJobs(outside namespaces: Namespaces)
}

extension ExecutionCommand.BatchStep {
    /// The first command of the step names its run.
    var subject: ExecutionCommand? { commands.first.flatMap(Self.command) }

    fileprivate static func command(_ bytes: [UInt8]) -> ExecutionCommand? {
        (try? ExecutionCommand(stored: bytes)).flatMap { $0.traits.contains(.isJobStep) ? $0 : nil }
    }
}

extension ExecutionMachine {
    /// The namespace of the entry that is being applied.
    package var scopeNumber: Namespace.Number { scope.number }

    fileprivate func requireNewestRun(
        of step: ExecutionCommand.BatchStep, for command: ExecutionCommand, _ change: inout Change
    )
        throws(ExecutionRejection)
    {
        guard !step.newestRunID.isEmpty, case .workflow(let id, "") = command.runTarget else { return }
        let newest = try find(.init(workflowID: id))
        guard newest.state.runID != step.newestRunID else { return }
        reached("a batch step finds a newer run of its workflow")
        // This ends the chain, which could otherwise stay ahead of the job indefinitely.
        if case .delete = command, newest.state.firstRunID == step.firstRunID { _ = try perform(command, &change) }
        throw .outdated
    }
}

extension ExecutionRejection {
    /// Nil: what the command was to end or to change is gone already.
    fileprivate func problem(of command: ExecutionCommand) -> String? {
        switch (self, command) {
        case (.notFound(let reason), .signal), (.notFound(let reason), .reset): reason
        case (.notFound, _), (.precondition, .cancelStandaloneActivity), (.precondition, .terminateStandaloneActivity):
            nil
        case (.invalid(let reason), _), (.exhausted(let reason), _), (.precondition(let reason), _): reason
        default: "the workflow was too busy"
        }
    }
}

extension ExecutionCommand.BatchStep: AnyLevelCommand {
    var runTarget: Target { subject?.runTarget ?? .none }
    /// A job asks about holds itself, and waits.
    var traits: CommandTraits { .passesHolds }
    func receivers(from run: Execution) -> [RunName] { subject?.receivers(from: run) ?? [] }

    func collectNeeds(
        in namespace: Namespace, of engine: ExecutionMachine, at milliseconds: Int64, _ needs: inout Needs
    ) {
        subject?.collectNeeds(in: namespace, of: engine, at: milliseconds, &needs)
    }

    /// One entry acts on the run and advances the job, so each happens once.
    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        guard let keeper = engine.components.lazy.compactMap({ $0 as? any JobKeeper }).first,
            keeper.isNext(self, in: engine.scope.number)
        else {
            reached("a batch step comes late or twice")
            throw .outdated
        }
        if let reason = engine.availability.obstacle(to: runTarget) {
            reached("a batch step meets a held run or an import")
            keeper.didPutOff(self, reason: reason)
            throw .exhausted(reason)
        }
        var problem = self.problem.isEmpty ? nil : self.problem
        var commands = self.commands.compactMap(ExecutionCommand.BatchStep.command)
        do throws(ExecutionRejection) { try commands.rehearseControls(in: engine, change) } catch {
            if case .invalid(let reason) = error { (problem, commands) = (reason, []) }
        }
        for command in commands {
            do throws(ExecutionRejection) {
                if case .signal(let signal) = command, !firstRunID.isEmpty {
                    _ = try engine.find(signal.request.workflowExecution, chain: firstRunID)
                }
                try engine.requireNewestRun(of: self, for: command, &change)
                _ = try engine.perform(command, &change)
            } catch {
                if mayWait, error == .closing || error == .outdated { throw error }
                // A step with several commands cannot wait, because the earlier ones would act again.
                if case .exhausted(let reason) = error, engine.rules.jobsFollowWorkflows, self.commands.count == 1 {
                    keeper.didPutOff(self, reason: reason)
                    throw error
                }
                problem = error.problem(of: command) ?? problem
            }
        }
        keeper.didTake(self, problem: problem)
        return .done
    }
}

extension ExecutionCommand.StartBatch: RulesLevelCommand, RunlessCommand {
    var traits: CommandTraits {
        switch request.operation {
        case .deletionOperation?, .terminationOperation?, .deleteActivitiesOperation?, .terminateActivitiesOperation?:
            .freesSpace
        default: []
        }
    }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.applyToComponent(.startBatch(self), change)
    }
}

extension ExecutionCommand.EndBatch: AnyLevelCommand, RunlessCommand {
    var traits: CommandTraits { .freesSpace }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.applyToComponent(.endBatch(self), change)
    }
}
