import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel

/// The simulator sees through a probe which commands a node applies, and injects bugs into them.
package struct CommandProbe {
    /// Returns the command that the engine applies instead. It must need no other runs than the original.
    let distort: (ExecutionCommand) -> ExecutionCommand
    let didApply: (Command, CommandResult) -> Void
    let didApplyExecution: (ExecutionCommand, ExecutionResult) -> Void

    package init(
        distort: @escaping (ExecutionCommand) -> ExecutionCommand,
        didApply: @escaping (Command, CommandResult) -> Void,
        didApplyExecution: @escaping (ExecutionCommand, ExecutionResult) -> Void
    ) {
        (self.distort, self.didApply, self.didApplyExecution) = (distort, didApply, didApplyExecution)
    }
}
