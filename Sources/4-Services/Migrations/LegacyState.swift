import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel
import RaftoralRouter
import RaftoralStorage
import RaftoralWorkflows

/// What a group still has of release 0.1.0: runs without a history of events, and answers from before there were settings.
///
/// Attaches itself to the engine as `formerRuns`, and detaches itself once the log has converted both. Converted runs get their ids
/// from the converting entry, so no replica may convert them by itself.
package final class LegacyState: Feature, FormerRuns {
    let runs = LegacyRuns()
    var answers = RequestAnswers()
    package private(set) var takesStarts = true
    /// The store has the answers before this sequence.
    var firstUnstoredAnswer: UInt64 = 0
    /// The store may have rows of this state.
    var isInStore = true

    package init(_ stored: StoredState?, in engine: ExecutionMachine) throws {
        engine.formerRuns = self
        guard let stored else { return }
        takesStarts = try stored.database.number("SELECT count(*) FROM former_starts") > 0
        try load(from: stored.database, into: engine)
        detachIfConverted(from: engine)
    }

    package static func start(in workflows: Workflows, _ router: Router) {
        workflows.add(Conversion(workflows))
    }

    private func detachIfConverted(from engine: ExecutionMachine) {
        if !takesStarts, runs.all.isEmpty, engine.settings != nil { engine.formerRuns = nil }
    }

    package func hasSameState(as other: any Component) -> Bool {
        (other as? LegacyState).map { (runCount, byteCount) == ($0.runCount, $0.byteCount) } ?? false
    }

    // MARK: - The engine's hook

    package var byteCount: Int { runs.byteCount }
    package var runCount: Int { runs.all.count }

    package func runningRun(workflowID: String) -> RunID? { runs.runningRun(workflowID: workflowID) }

    package func evictEndedRuns(in engine: ExecutionMachine) { runs.evictEndedRuns(in: engine) }

    package func convert(
        _ command: ExecutionCommand.AdoptFunctions, in engine: ExecutionMachine, runID: (RunID) -> String
    ) -> [Execution] {
        takesStarts = false
        defer { detachIfConverted(from: engine) }
        return runs.handOver(limit: Int(command.count)).map { run in
            if run.status == .timedOut, !command.keepsTimeoutReasons { run.failure = "" }
            return run.converted(runID: runID(run.id))
        }
    }

    package func apply(
        _ command: Command, _ context: ApplyContext, in engine: ExecutionMachine
    ) throws(CommandRejection) -> CommandResult? {
        if case .start(let start) = command { return takesStarts ? try runs.start(start, context, engine) : nil }
        if let result = try runs.apply(command, context, engine) {
            if result == .ended { runs.evictEndedRuns(in: engine) }
            return result
        }
        guard engine.settings == nil else { return nil }
        let request = RequestAnswers.Request(command)
        if let known = request.flatMap({ answers[$0] }) { return known }
        guard let result = try engine.applyUnlessOfRun(command, context) else { return nil }
        if let request { answers.remember(request, result, countMax: engine.limits.rememberedRequestCountMax) }
        if engine.settings != nil { moveAnswers(to: engine) }
        return result
    }

    /// The engine remembers requests once it has the key for their fingerprints.
    private func moveAnswers(to engine: ExecutionMachine) {
        for request in answers.order {
            guard let answer = answers[request] else { continue }
            engine.variables.remember(request.kind, request.id.text, answer, in: engine)
        }
        answers = RequestAnswers(first: answers.end)
        detachIfConverted(from: engine)
    }
}

extension RequestAnswers.Request {
    /// Nil: the command is not about a variable, or has no request id.
    fileprivate init?(_ command: Command) {
        switch command {
        case .variablePut(let put): self.init(kind: .put, id: UTF8Key(put.requestID))
        case .variableCompareAndSwap(let swap): self.init(kind: .swap, id: UTF8Key(swap.requestID))
        case .variableDelete(let delete): self.init(kind: .delete, id: UTF8Key(delete.requestID))
        default: return nil
        }
        if id.text.isEmpty { return nil }
    }
}
