import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages

/// What the parts of a run fill for its export.
struct Export {
    var state: UnrecordedState
    /// Of the earlier runs that have accepted updates, and still exist.
    let runIDs: [LogIndex: String]
}

// An import derives a run from its history and its description, because Temporal's server gives no more. An export adds the rest.
// Tests/Python/migration/test_moved_fields.py has each field of the state, and how it moves.
extension UnrecordedState {
    /// No server makes a longer run id.
    private static let runIDByteCountMax = 64

    /// Nil if the history says everything.
    /// - Parameter runID: finds the id of an earlier run, or nil.
    package init?<Failure>(of run: Execution, runID: (LogIndex) throws(Failure) -> String?) throws(Failure) {
        var runIDs: [LogIndex: String] = [:]
        for index in run.updates.earlierTakers where runIDs[index] == nil { runIDs[index] = try runID(index) }
        self = run.reduceParts(Export(state: Self(), runIDs: runIDs), Parts.PassToExport()).state
        guard self != Self() else { return nil }
        heldMilliseconds = run.state.hold?.heldMilliseconds ?? 0
    }

    /// Whether an export could have written it.
    var isValid: Bool {
        let runIDs = origins.map(\.runUUID) + earlierUpdates.map(\.runUUID)
        return runIDs.allSatisfy { $0.utf8.count <= Self.runIDByteCountMax }
            && zip([0] + origins.map(\.end), origins).allSatisfy { $0 < $1.end && !$1.runUUID.isEmpty }
            && earlierUpdates.count <= UpdatePart.earlierUpdateCountMax
            && ChosenIDPart.isValid(exported: chosenIDs) && UnreadSignalPart.isValid(exported: self)
            && SignalPart.moving(signalIDs[...]).count == signalIDs.count
            && [resetRequestID, dismissal].allSatisfy { $0.utf8.count <= Validation.nameByteCountMax }
    }

    /// Precondition: this is valid, and `state` is derived from a history.
    func added(to state: ExecutionState, at now: Int64) -> ExecutionState {
        let run = Execution(id: RunID(group: 0, index: 0), state: state)
        run.reduceParts((), Parts.Restore(unrecorded: self, now: now))
        return run.wholeState
    }
}
