import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

extension ExecutionMachine { var marks: IDMarks { IDMarks(engine: self) } }

/// Keeps the id of a function or a Swift workflow taken after its run is gone. A plain start with the same input would get the keys
/// of that run, whose effects may have been undone since.
///
/// Replicas delete expired runs at different times. So the entry that deletes a run, or ends it without a result, leaves the mark,
/// and a mark counts only while its id has no run. An id has the mark of the latest such entry.
///
/// | at | marks |
/// |---|---|
/// | a start with reuse, a reset, an import, the start of a schedule | are ignored, and stay |
/// | a snapshot, a backup, a split | stay, because they are rows of the state store. Both halves of a shard keep all |
/// | an export | stay behind |
/// | the deletion of their namespace | go |
package struct IDMarks {
    let engine: ExecutionMachine

    /// How long the id of a function or a Swift workflow stays taken after its run is deleted, or has expired without completing.
    static let idMarkMillisecondsMin: Int64 = 90 * 86_400_000

    /// What the state store has in place of the id.
    package static func hash(of workflowID: String) -> [UInt8] {
        let bits = Fingerprint(workflowID, key: SipKey(low: 0, high: 0))
        return [bits.low.littleEndian, bits.high.littleEndian].withUnsafeBytes { Array($0) }
    }

    /// Follows the end of a run, or its deletion by a caller.
    func leave(for run: Execution, at milliseconds: Int64) {
        guard engine.rules.marksIDs, let mark = run.idMark(at: milliseconds) else { return }
        let name = RunName.newest(run.state.section, UTF8Key(run.request.workflowID))
        engine.cache.leave(mark, for: name)
    }

    /// Whether a mark forbids the start, as the removed run would have.
    /// - Precondition: the id has no run.
    func refuses(_ start: ExecutionCommand.Start, _ change: borrowing Change) -> Bool {
        let request = start.request
        let policy = request.workflowIDReusePolicy
        guard engine.rules.marksIDs, policy == .rejectDuplicate || policy == .unspecified && start.parent == nil,
            !request.terminatesExisting, request.scheduleID == nil, isMarked(request.workflowID, change)
        else { return false }
        reached("a start meets the mark of a removed run")
        return true
    }

    private func isMarked(_ workflowID: String, _ change: borrowing Change) -> Bool {
        let name = RunName.newest(engine.scope.number, UTF8Key(workflowID))
        let expiry = engine.scope.markExpiry(at: change.now)
        // The run still existed when the needs of this entry were collected, so some replicas have not read the mark.
        if let run = engine.cache.peek(name), run.changedIndex == change.index {
            return expiry.spares(run.idMark(at: change.now) ?? .absent)
        }
        guard let mark = engine.cache.mark(for: name) else {
            invariantBroken("the mark of an id without a run is among the needs of an entry")
        }
        return expiry.spares(mark)
    }
}

extension Execution {
    /// An earlier run of a chain leaves the decision to the last one, unless it is deleted.
    fileprivate func idMark(at milliseconds: Int64) -> IDMark? {
        guard kind == .workflow, !call.isOne, chosenIDs.areKept else { return nil }
        if state.isDeleted { return IDMark(milliseconds: milliseconds, isOfDeletion: true) }
        guard state.status != .completed, nextRunID == nil else { return nil }
        return IDMark(milliseconds: state.closedMilliseconds, isOfDeletion: false)
    }
}

/// The time at which a run was deleted, or has ended without completing.
package struct IDMark: Comparable, Sendable {
    /// Precedes all marks, and has always expired.
    package static let absent = IDMark(milliseconds: .min, isOfDeletion: false)

    package let milliseconds: Int64
    package let isOfDeletion: Bool

    package init(milliseconds: Int64, isOfDeletion: Bool) {
        self.milliseconds = milliseconds
        self.isOfDeletion = isOfDeletion
    }

    package static func < (one: Self, other: Self) -> Bool {
        one.milliseconds == other.milliseconds
            ? !one.isOfDeletion && other.isOfDeletion : one.milliseconds < other.milliseconds
    }
}

/// Marks from before these times count as absent, whether or not the store has deleted them yet.
package struct MarkExpiry: Sendable {
    package let namespace: Namespace.Number
    package let endMilliseconds: Int64
    package let deletionMilliseconds: Int64

    fileprivate func spares(_ mark: IDMark) -> Bool {
        mark.milliseconds >= (mark.isOfDeletion ? deletionMilliseconds : endMilliseconds)
    }
}

extension Namespace {
    package func markExpiry(at milliseconds: Int64) -> MarkExpiry {
        let span = IDMarks.idMarkMillisecondsMin
        return MarkExpiry(
            namespace: number, endMilliseconds: expiry(at: milliseconds) &- span,
            deletionMilliseconds: jumps.time(span, before: milliseconds))
    }
}

/// A mark on its way to the state store.
package struct StoredIDMark: Sendable {
    package let namespace: Namespace.Number
    package let workflowID: String
    package let mark: IDMark
}
