import RaftoralBase
import RaftoralEngineMessages

// The handler of an operation sends its result once, also to a caller that has ended. A repair of that caller still needs it.
extension OperationPart {
    var lateByteCount: Int { run.state.lateOperations.reduce(0) { $0 + $1.byteCount } }

    /// Whether the ended run has kept the result of this operation, or will.
    package func keepsResult(ofRequest requestID: String) -> Bool {
        run.state.lateOperations.contains { $0.requestID == requestID }
    }

    func awaitLateResults(_ change: borrowing Change) {
        guard change.rules.keepsLateResults, run.kind == .workflow, run.state.resetRun == 0,
            [.failed, .terminated, .timedOut].contains(run.state.status)
        else { return }
        run.state.lateOperations = open.map { LateOperation(requestID: $0.scheduled.requestID) }
    }

    func lateIndex(ofRequest requestID: String) -> Int? {
        run.state.lateOperations.firstIndex { $0.requestID == requestID && $0.outcome == nil }
    }

    func keep(_ outcome: NexusOutcome, at index: Int, _ change: borrowing Change) {
        let late = LateOperation(requestID: run.state.lateOperations[index].requestID, outcome: outcome)
        if run.hasRoom(for: late.byteCount, change) {
            run.state.lateOperations[index] = late
        } else {
            run.state.lateOperations.remove(at: index)
        }
    }

    func takeLateResults(of base: Execution, _ change: inout Change) {
        for late in base.state.lateOperations {
            guard let outcome = late.outcome,
                let index = open.firstIndex(where: { $0.scheduled.requestID == late.requestID })
            else { continue }
            step(at: index, &change) { $0.complete(outcome, at: $1) }
        }
    }
}

extension LateOperation {
    fileprivate var byteCount: Int {
        100 + (outcome.map { $0.links.reduce($0.content.count + $0.token.utf8.count) { $0 + $1.count } } ?? 0)
    }
}
