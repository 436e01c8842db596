import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

/// A part of the histories that a reset needs, as the machine and its state store keep it until the reset comes.
public struct StoredResetPiece: Equatable, Sendable {
    /// Of the log entry that brought it.
    public let index: LogIndex
    public let timeMilliseconds: Int64
    /// Of the run that the reset will begin.
    public let runID: String
    public let content: [UInt8]

    public init(index: LogIndex, timeMilliseconds: Int64, runID: String, content: [UInt8]) {
        self.index = index
        self.timeMilliseconds = timeMilliseconds
        self.runID = runID
        self.content = content
    }
}

/// Histories that have come ahead of their resets or imports, because they are too large for one log entry.
public struct ResetPieces: Equatable {
    /// Histories that all resets in progress have read from disk. The largest history fits twice, so a reset can be
    /// repeated while its first pieces are still here.
    public static let byteCountMax = 128 << 20
    /// The pieces of a reset are dropped when no further one has come for this long: their proposer has given up, or is lost.
    static let idleTimeoutMilliseconds: Int64 = 30_000

    /// In the order of the log.
    public private(set) var all: [StoredResetPiece] = []

    mutating func add(_ piece: ExecutionCommand.ResetPiece, _ change: borrowing Change) throws(ExecutionRejection) {
        guard piece.offset == all.filter({ $0.runID == piece.runID }).byteCount else { throw .outdated }
        guard all.byteCount + piece.content.count <= Self.byteCountMax else {
            // Leaves the room to the others, so that one of them ends.
            all.removeAll { $0.runID == piece.runID }
            throw .tooManyResets
        }
        all.append(
            StoredResetPiece(
                index: change.index, timeMilliseconds: change.now, runID: piece.runID, content: piece.content))
    }

    /// The forgotten runs of the reset: those that came in pieces, then those that came with it.
    mutating func takeRuns(of reset: ExecutionCommand.Reset) throws(ExecutionRejection) -> [ForgottenRun] {
        guard reset.pieceByteCount > 0 else { return reset.forgotten }
        let bytes = try take(reset.runID, byteCount: reset.pieceByteCount)
        guard let whole = try? ForgottenRuns(stored: bytes) else { throw .outdated }
        return whole.runs + reset.forgotten
    }

    /// Removes the pieces of a reset or an import, and joins them.
    mutating func take(_ id: String, byteCount: UInt64) throws(ExecutionRejection) -> [UInt8] {
        let own = all.filter { $0.runID == id }
        all.removeAll { $0.runID == id }
        var bytes: [UInt8] = []
        bytes.reserveCapacity(own.byteCount)
        for piece in own { bytes += piece.content }
        guard bytes.count == byteCount else { throw .outdated }
        return bytes
    }

    /// From then on any command drops all pieces. Nil: there are none.
    public var expiresMilliseconds: Int64? { all.last.map { $0.timeMilliseconds &+ Self.idleTimeoutMilliseconds &+ 1 } }

    mutating func dropAbandoned(at milliseconds: Int64) {
        guard !all.isEmpty else { return }
        let live = Set(all.filter { milliseconds &- $0.timeMilliseconds <= Self.idleTimeoutMilliseconds }.map(\.runID))
        all.removeAll { !live.contains($0.runID) }
    }
}

extension [StoredResetPiece] {
    fileprivate var byteCount: Int { reduce(0) { $0 + $1.content.count } }
}

extension ExecutionRejection {
    public static var tooManyResets: Self {
        .exhausted(
            "resets in progress need more than \(ResetPieces.byteCountMax) bytes of history: try again in a minute")
    }
}

extension ForgottenRun {
    /// The run that a reset goes back in.
    public init(base run: Execution) {
        self.init(run: run.id.index, state: run.wholeState.encoded(), history: run.history.bytes)
    }

    /// Of a run that continued the base run, a reset needs only what it applies again, and which run came next.
    public init(successor run: Execution, for request: Temporal.ResetWorkflowExecutionRequest) {
        let history = run.history
        var events: [UInt8] = []
        for id in 1..<history.count {
            guard let event = history[id],
                request.reapplies(event.eventType) || event.joinedStart != nil
            else { continue }
            events += history.slice(from: id, through: id)
        }
        // The real last event has the input of the next run, which may be large. That of the last run is not read.
        let end = Temporal.WorkflowExecutionContinuedAsNewEventAttributes(newExecutionRunID: run.continuedRunID ?? "")
        EventLog.append(.init(attributes: .workflowExecutionContinuedAsNewEventAttributes(end)), to: &events)
        let state = ExecutionState(runID: run.state.runID, request: .init(), status: run.state.status)
        self.init(run: run.id.index, state: state.encoded(), history: events)
    }
}
