import RaftoralEngine
import RaftoralRouter
import RaftoralTemporalMessages

/// A reset on its way into the log. The ended runs that have continued the one to reset may be any number, so what the reset needs of
/// them travels with it, or ahead of it in pieces. Below protocol level 7 so do all runs that the engine has forgotten.
final class ResetProposal {
    private var reset: ExecutionCommand.Reset
    private let call: any ServiceCall
    private let service: TemporalService
    private let completion: (ExecutionCommand.Reset) -> Void
    /// Of the histories that were collected.
    private var byteCount = 0 {
        didSet { service.runs.resetByteCount += byteCount - oldValue }
    }

    /// Leaves room in a command for the request.
    private var pieceByteCount: Int {
        let limits = service.node.limits.node
        return max(1, min(limits.resetPieceByteCount, limits.commandByteCountMax / 2))
    }

    fileprivate init(
        _ reset: ExecutionCommand.Reset, for call: any ServiceCall, _ service: TemporalService,
        completion: @escaping (ExecutionCommand.Reset) -> Void
    ) {
        (self.reset, self.call, self.service, self.completion) = (reset, call, service, completion)
    }

    deinit { service.runs.resetByteCount -= byteCount }

    /// Goes through the run and those that have continued it as new. Then proposes.
    func collect(_ execution: Temporal.WorkflowExecution?, isBase: Bool = true) {
        guard !call.isCancelled else { return }
        service.runs.find(execution, in: service.namespace, for: call) { [self] run in
            if service.engine.rules.readsStore, isBase {
                guard let next = run.continuedRunID else { return finish() }
                reset.request.workflowExecution = run.execution
                return collect(.init(workflowID: run.request.workflowID, runID: next), isBase: false)
            }
            guard service.engine.rules.readsStore ? run.continuedRunID != nil : run.isForgotten else {
                reset.nextRunID = run.state.runID
                return propose(upTo: run.execution)
            }
            service.runs.withHistory(of: run, for: call) { [self] in add(run, isBase: isBase) }
        }
    }

    private func add(_ run: Execution, isBase: Bool) {
        let forgotten = isBase ? ForgottenRun(base: run) : ForgottenRun(successor: run, for: reset.request)
        reset.forgotten.append(forgotten)
        // The rest of its encoding takes less than 32 bytes.
        byteCount += forgotten.state.count + forgotten.history.count + 32
        guard byteCount <= ResetPieces.byteCountMax else {
            return call.fail(
                .failedPrecondition,
                "workflow '\(run.request.workflowID)' cannot be reset: its history and the signals and updates of its "
                    + "later runs have more than \(ResetPieces.byteCountMax) bytes. Reset a later run")
        }
        guard service.runs.resetByteCount <= ResetPieces.byteCountMax else {
            return ExecutionRejection.tooManyResets.fail(call)
        }
        guard let next = run.continuedRunID else { return propose(upTo: nil) }
        // On a later turn: a long chain that is all in memory would exhaust the stack.
        let following = Temporal.WorkflowExecution(workflowID: run.request.workflowID, runID: next)
        _ = service.node.clock.schedule(after: 0) { [self] in collect(following, isBase: false) }
    }

    /// - Parameter remembered: the next run of the chain. It may end, or be forgotten, while the pieces are on their way.
    private func propose(upTo remembered: Temporal.WorkflowExecution?) {
        let bytes = ForgottenRuns(runs: reset.forgotten).encoded()
        guard bytes.count > pieceByteCount else { return finish() }
        reset.forgotten = []
        // Joined encodings are read as one message with all runs (protobuf's "Encoding", "Last One Wins").
        proposePieces(bytes[...]) { [self] in remembered == nil ? finish() : collect(remembered, isBase: false) }
    }

    /// One after the other: proposals that are repeated for a new leader may change their order.
    private func proposePieces(_ rest: ArraySlice<UInt8>, completion: @escaping () -> Void) {
        guard !call.isCancelled else { return }
        guard !rest.isEmpty else { return completion() }
        let piece = ExecutionCommand.ResetPiece(
            runID: reset.runID, offset: reset.pieceByteCount, content: Array(rest.prefix(pieceByteCount)))
        reset.pieceByteCount += UInt64(piece.content.count)
        service.dispatcher.propose(.resetPiece(piece)) { [self] result in
            guard call.succeeded(result) != nil else { return }
            proposePieces(rest.dropFirst(pieceByteCount), completion: completion)
        }
    }

    private func finish() { completion(reset) }
}

extension Workflows {
    /// - Parameter completion: proposes the command. It is not called if the call fails.
    package func prepareReset(
        _ request: Temporal.ResetWorkflowExecutionRequest, in namespace: String, for call: any ServiceCall,
        completion: @escaping (ExecutionCommand.Reset) -> Void
    ) {
        let service = TemporalService(workflows: self, namespace: namespace)
        ResetProposal(.init(runID: node.makeRunID(), request: request), for: call, service, completion: completion)
            .collect(request.workflowExecution)
    }
}
