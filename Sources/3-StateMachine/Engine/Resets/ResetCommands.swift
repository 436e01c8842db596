import RaftoralBase
import RaftoralEngineMessages

extension ExecutionCommand.Reset: AnyLevelCommand {
    var runTarget: Target { .workflow(id: request.workflowExecution?.workflowID ?? "", runID: "") }
    /// A second attempt would lack the pieces.
    var traits: CommandTraits { pieceByteCount == 0 ? [.isJobStep, .mayAwaitRoom] : .isJobStep }

    func collectNeeds(
        in namespace: Namespace, of engine: ExecutionMachine, at milliseconds: Int64, _ needs: inout Needs
    ) {
        // The entry is refused, and an import may replace the history while it is fetched.
        if runTarget.name(in: namespace.number).flatMap(engine.cache.peek)?.isHeld == true { return }
        var histories: [LogIndex] = []
        engine.resets.readRuns(of: self, in: namespace) {
            engine.need($0, at: milliseconds, &needs)
        } hasHistory: { run in
            if !run.history.isWhole { histories.append(run.id.index) }
            return run.history.isWhole
        }
        needs.histories += histories
    }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.resets.apply(self, &change)
    }
}

extension ExecutionCommand.ResetPiece: AnyLevelCommand, GroupCommand {
    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.resetPieces.add(self, change)
        return .done
    }
}
