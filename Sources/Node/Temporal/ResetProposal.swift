import RaftoralBase
import RaftoralEngine
import RaftoralTemporalMessages
import RaftoralTransport

/// A reset on its way into the log. Applying reads no disk, so the histories that the machine has forgotten travel with the
/// reset, or ahead of it in pieces.
final class ResetProposal {
    private var reset: ExecutionCommand.Reset
    private let call: any ServiceCall
    private let service: TemporalService
    /// Of the histories that were collected.
    private var byteCount = 0 {
        didSet { service.group.resetByteCount += byteCount - oldValue }
    }

    /// Leaves room in a command for the request.
    private var pieceByteCount: Int {
        let limits = service.node.limits.node
        return max(1, min(limits.resetPieceByteCount, limits.commandByteCountMax / 2))
    }

    init(_ reset: ExecutionCommand.Reset, for call: any ServiceCall, _ service: TemporalService) {
        self.reset = reset
        self.call = call
        self.service = service
    }

    deinit { service.group.resetByteCount -= byteCount }

    /// Adds the run if the machine has forgotten it, and likewise the runs that have continued it as new. Then proposes.
    func collect(_ execution: Temporal.WorkflowExecution?, _ machine: ExecutionMachine) {
        guard !call.isCancelled else { return }
        service.find(execution, machine, call) { [self] run in
            guard machine.run(run.id.index) == nil else { return propose() }
            let forgotten = reset.forgotten.isEmpty ? ForgottenRun(base: run) : ForgottenRun(successor: run)
            reset.forgotten.append(forgotten)
            // The rest of its encoding takes less than 32 bytes.
            byteCount += forgotten.state.count + forgotten.history.count + 32
            guard byteCount <= ResetPieces.byteCountMax else {
                return call.fail(
                    .failedPrecondition,
                    "workflow '\(run.request.workflowID)' cannot be reset: its history and the signals and updates of its "
                        + "later runs have more than \(ResetPieces.byteCountMax) bytes. Reset a later run")
            }
            guard service.group.resetByteCount <= ResetPieces.byteCountMax else {
                return ExecutionRejection.tooManyResets.fail(call)
            }
            guard let next = run.continuedRunID else { return propose() }
            collect(.init(workflowID: run.request.workflowID, runID: next), machine)
        }
    }

    private func propose() {
        guard byteCount > pieceByteCount else { return finish() }
        guard service.require(level: Version.resetsLevel, call) else { return }
        let bytes = ForgottenRuns(runs: reset.forgotten).encoded()
        reset.forgotten = []
        reset.pieceByteCount = UInt64(bytes.count)
        proposePieces(bytes[...])
    }

    /// One after the other: proposals that are repeated for a new leader may change their order.
    private func proposePieces(_ rest: ArraySlice<UInt8>) {
        guard !call.isCancelled else { return }
        guard !rest.isEmpty else { return finish() }
        let piece = ExecutionCommand.ResetPiece(
            runID: reset.runID, offset: UInt64(rest.startIndex), content: Array(rest.prefix(pieceByteCount)))
        service.node.propose(.resetPiece(piece), to: service.group) { [self] result in
            if service.succeeded(result, call) != nil { proposePieces(rest.dropFirst(pieceByteCount)) }
        }
    }

    private func finish() {
        service.execute(.reset(reset), for: call) { result in
            guard case .started(_, let runID, _, _) = result else { return nil }
            return Temporal.ResetWorkflowExecutionResponse(runID: runID)
        }
    }
}
