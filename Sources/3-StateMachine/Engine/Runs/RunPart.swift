import RaftoralEngineMessages
import RaftoralBase
import RaftoralMessages

/// One feature's share of a run. The stored state of a run is one message, so a part is a view of it. The line `State:` of a part's
/// comment lists the fields that it owns: only the folders of its feature may name them, which `make check` holds.
///
/// A part refuses what a caller gets wrong with an `ExecutionRejection`, and ignores what has lost a race. It keeps `invariant`
/// for its own bugs.
///
/// The first four members have no default, so that no part omits a stage of its run's life.
protocol RunPart {
    /// A reset, a repair or an import rebuilds the run from its events. An import from Temporal has only this.
    func replay(_ past: PastEvent)
    /// Gives the new run of a reset what the replayed events lack. It must not change this run, because a later part may refuse.
    func pass(toReset next: ResetRun, _ change: borrowing Change) throws(ExecutionRejection)
    /// This run has ended, and continue-as-new, a retry or a cron schedule begins the next one.
    func pass(toSuccessor next: Successor, _ change: borrowing Change)
    /// Why the run cannot move to another cluster now, such as state that no export has.
    func obstacle(to move: Move) -> Move.Obstacle?
    /// Gives an export what neither the history nor the description has.
    func pass(toExport export: inout Export)
    /// Takes that back in the other cluster, after the replay.
    func restore(_ unrecorded: UnrecordedState, at now: Int64)
    /// The reset is certain. Takes from this run what only the new one may have.
    func yield(toReset next: ResetRun)
    /// Another run becomes the newest one of the workflow id, by whichever means. Gives it what belongs to that id.
    func pass(toNextRun next: inout ExecutionState, _ change: borrowing Change)
    /// The earliest time at which `advance` has work in a running run.
    var deadline: Int64? { get }
    /// Does the work of `deadline`, and so moves or ends that deadline.
    func advance(_ change: inout Change)
    /// The earliest time of work that adds no event, and that may continue after the end of the run.
    var backgroundDeadline: Int64? { get }
    func advanceBackground(to now: Int64)
    /// The estimated size of the part's state.
    var byteCount: Int { get }
    /// The old events that the part reads. They stay in memory as long as the run does.
    var neededEventIDs: [Int64] { get }
    /// Derives what the part keeps beside the stored state.
    func didLoad()
    /// The run has come from the store, whose totals count it already.
    func didFetch()
    /// Updates the engine's totals and adds the part's effects, after each change of the run.
    func didChange(in engine: ExecutionMachine, _ change: inout Change)
    /// The history has its last event.
    func didClose(_ change: borrowing Change)
    /// Takes a stray that `isInSums` out of the engine's totals. Its state stays as it is.
    func didDrop(in engine: ExecutionMachine)
    /// What has to hold after each entry. Traces and the simulator check it, and no node does.
    var invariants: KeyValuePairs<String, Bool> { get }
}

extension RunPart {
    func pass(toNextRun _: inout ExecutionState, _: borrowing Change) {}
    func pass(toExport _: inout Export) {}
    func restore(_: UnrecordedState, at _: Int64) {}
    func yield(toReset _: ResetRun) {}
    var deadline: Int64? { nil }
    func advance(_: inout Change) { invariantBroken("only a part with a deadline advances") }
    var backgroundDeadline: Int64? { nil }
    func advanceBackground(to _: Int64) {}
    var byteCount: Int { 0 }
    var neededEventIDs: [Int64] { [] }
    func didLoad() {}
    func didFetch() {}
    func didChange(in _: ExecutionMachine, _: inout Change) {}
    func didClose(_: borrowing Change) {}
    func didDrop(in _: ExecutionMachine) {}
    var invariants: KeyValuePairs<String, Bool> { [:] }
}

/// Visits each part of a run. A closure cannot be generic, and would need existentials.
protocol PartVisitor {
    associatedtype Value
    func visit(_ part: some RunPart, _ value: inout Value)
}

extension Execution {
    /// Released logs rely on this order: it decides between deadlines of the same time, and orders messages and effects.
    @inline(__always)
    func visitParts<Visitor: PartVisitor>(_ visitor: Visitor, _ value: inout Visitor.Value) {
        visitor.visit(children, &value)
        visitor.visit(callbacks, &value)
        visitor.visit(swift, &value)
        visitor.visit(slot, &value)
        visitor.visit(version, &value)
        visitor.visit(workflowTask, &value)
        visitor.visit(timers, &value)
        visitor.visit(activities, &value)
        visitor.visit(operations, &value)
        visitor.visit(updates, &value)
        visitor.visit(signals, &value)
        visitor.visit(unread, &value)
        visitor.visit(outbox, &value)
        visitor.visit(pause, &value)
        visitor.visit(trouble, &value)
        visitor.visit(reset, &value)
        visitor.visit(hold, &value)
        visitor.visit(sdk, &value)
        visitor.visit(call, &value)
        visitor.visit(calling, &value)
        visitor.visit(ending, &value)
        visitor.visit(chosenIDs, &value)
        visitor.visit(restored, &value)
        visitor.visit(joins, &value)
    }

    @inline(__always)
    func reduceParts<Visitor: PartVisitor>(_ initial: Visitor.Value, _ visitor: Visitor) -> Visitor.Value {
        var value = initial
        visitParts(visitor, &value)
        return value
    }
}

enum Parts {
    struct Deadline: PartVisitor {
        func visit(_ part: some RunPart, _ next: inout Int64) { next = min(next, part.deadline ?? .max) }
    }

    /// Advances the first part that has this deadline.
    final class Advance: PartVisitor {
        private(set) var due: Int64?

        init(due: Int64) { self.due = due }

        func visit(_ part: some RunPart, _ change: inout Change) {
            guard due != nil, part.deadline == due else { return }
            due = nil
            part.advance(&change)
        }
    }

    struct BackgroundDeadline: PartVisitor {
        func visit(_ part: some RunPart, _ next: inout Int64) { next = min(next, part.backgroundDeadline ?? .max) }
    }

    struct AdvanceBackground: PartVisitor {
        func visit(_ part: some RunPart, _ change: inout Change) { part.advanceBackground(to: change.now) }
    }

    struct ByteCount: PartVisitor {
        func visit(_ part: some RunPart, _ count: inout Int) { count += part.byteCount }
    }

    struct NeededEvents: PartVisitor {
        func visit(_ part: some RunPart, _ eventIDs: inout [Int64]) {
            for id in part.neededEventIDs { eventIDs.append(id) }
        }
    }

    struct Load: PartVisitor {
        func visit(_ part: some RunPart, _: inout Void) { part.didLoad() }
    }

    struct Fetch: PartVisitor {
        func visit(_ part: some RunPart, _: inout Void) { part.didFetch() }
    }

    struct DidChange: PartVisitor {
        let engine: ExecutionMachine

        func visit(_ part: some RunPart, _ change: inout Change) { part.didChange(in: engine, &change) }
    }

    struct Drop: PartVisitor {
        let engine: ExecutionMachine

        func visit(_ part: some RunPart, _: inout Void) { part.didDrop(in: engine) }
    }

    struct Close: PartVisitor {
        let change: Change

        func visit(_ part: some RunPart, _: inout Void) { part.didClose(change) }
    }

    struct Replay: PartVisitor {
        func visit(_ part: some RunPart, _ past: inout PastEvent) { part.replay(past) }
    }

    struct PassToReset: PartVisitor {
        let next: ResetRun
        let change: Change

        func visit(_ part: some RunPart, _ refusal: inout ExecutionRejection?) {
            guard refusal == nil else { return }
            do { try part.pass(toReset: next, change) } catch { refusal = error }
        }
    }

    struct Yield: PartVisitor {
        let next: ResetRun

        func visit(_ part: some RunPart, _: inout Void) { part.yield(toReset: next) }
    }

    struct PassToSuccessor: PartVisitor {
        let next: Successor

        func visit(_ part: some RunPart, _ change: inout Change) { part.pass(toSuccessor: next, change) }
    }

    struct PassToNextRun: PartVisitor {
        let change: Change

        func visit(_ part: some RunPart, _ next: inout ExecutionState) { part.pass(toNextRun: &next, change) }
    }

    struct PassToExport: PartVisitor {
        func visit(_ part: some RunPart, _ export: inout Export) { part.pass(toExport: &export) }
    }

    struct Restore: PartVisitor {
        let unrecorded: UnrecordedState
        let now: Int64

        func visit(_ part: some RunPart, _: inout Void) { part.restore(unrecorded, at: now) }
    }

    struct BrokenInvariant: PartVisitor {
        func visit(_ part: some RunPart, _ broken: inout String?) {
            broken = broken ?? part.invariants.first { !$0.value }?.key
        }
    }
}
