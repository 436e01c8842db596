import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

extension Execution { package var timers: TimerPart { TimerPart(run: self) } }

/// The timers of a run. A timer is open until it fires or is cancelled.
/// - State: `timers`, `timerMemory`.
package struct TimerPart: RunPart {
    package let run: Execution

    package var open: PendingList<PendingTimer> { run.timerMemory }
    package var isEmpty: Bool { run.timerMemory.isEmpty }
    var byteCount: Int { run.timerMemory.byteCount }
    var deadline: Int64? { run.timerMemory.firstDeadline?.milliseconds }

    func didLoad() { (run.timerMemory, run.state.timers) = (PendingList(run.state.timers), []) }
    func store(in state: inout ExecutionState) { if !isEmpty { state.timers = Array(open) } }
    func didClose(_: borrowing Change) { run.timerMemory = PendingList() }

    /// Fires all timers that have the first deadline.
    func advance(_ change: inout Change) {
        let due = deadline
        while let first = run.timerMemory.firstDeadline, first.milliseconds == due {
            let timer = run.timerMemory.remove(at: first.index)
            run.record(.timerFired(timerID: timer.timerID, startedEventID: timer.startedEventID), &change)
        }
    }

    /// Open timers of one run.
    static let openTimerCountMax = 10_000

    func start(
        _ timer: Temporal.StartTimerCommandAttributes, _ completedID: Int64, _ metadata: [UInt8],
        _ change: borrowing Change
    ) {
        let startedID = run.append(
            .timerStarted(
                timerID: timer.timerID, startToFireTimeout: timer.startToFireTimeout,
                workflowTaskCompletedEventID: completedID), change, userMetadata: metadata)
        let fireMilliseconds = change.now + timer.startToFireTimeout.milliseconds
        add(PendingTimer(timerID: timer.timerID, startedEventID: startedID, fireMilliseconds: fireMilliseconds))
    }

    func add(_ timer: PendingTimer) { run.timerMemory.append(timer) }

    func remove(_ timer: PendingTimer) {
        if let index = run.timerMemory.index(ofEvent: timer.startedEventID) { run.timerMemory.remove(at: index) }
    }

    func cancel(_ timerID: String, _ completedID: Int64, _ change: borrowing Change) {
        var startedID: Int64 = 0
        while let index = run.timerMemory.index(of: timerID, change.rules) {
            let timer = run.timerMemory.remove(at: index)
            if startedID == 0 { startedID = timer.startedEventID }
        }
        run.append(
            .timerCanceled(timerID: timerID, startedEventID: startedID, workflowTaskCompletedEventID: completedID),
            change)
    }

    /// A timer that fired while the worker cancelled it has not fired.
    func restore(cancelledBy commands: [Temporal.Command], _ change: borrowing Change) {
        guard run.state.bufferedEvents.contains(where: { $0.attributes?.firedTimerID != nil }) else { return }
        let cancelled = commands.compactMap(\.cancelledTimerID)
        var kept: [Temporal.HistoryEvent] = []
        for event in run.state.bufferedEvents {
            guard case .timerFiredEventAttributes(let fired) = event.attributes,
                cancelled.contains(where: { [rules = change.rules] in rules.isSame($0, fired.timerID) })
            else {
                kept.append(event)
                continue
            }
            add(
                PendingTimer(timerID: fired.timerID, startedEventID: fired.startedEventID, fireMilliseconds: change.now)
            )
        }
        run.state.bufferedEvents = kept
    }

    /// The timer has fired while a worker had the workflow task.
    func hasFired(_ timerID: String, _ rules: Rules) -> Bool {
        run.state.bufferedEvents.contains { $0.attributes?.firedTimerID.map { rules.isSame($0, timerID) } ?? false }
    }

    func replay(_ past: PastEvent) {
        let start = past.event.eventTime?.milliseconds ?? past.change.now
        switch past.attributes {
        case .timerStartedEventAttributes(let timer):
            run.state.timers.append(
                PendingTimer(
                    timerID: timer.timerID, startedEventID: past.id,
                    fireMilliseconds: start.saturatingSum(timer.startToFireTimeout.milliseconds)))
        case .timerFiredEventAttributes(let end): run.state.timers.removeAll { $0.startedEventID == end.startedEventID }
        case .timerCanceledEventAttributes(let end):
            run.state.timers.removeAll { $0.startedEventID == end.startedEventID }
        default: return
        }
    }

    func pass(toReset _: ResetRun, _: borrowing Change) {}
    func pass(toSuccessor _: Successor, _: borrowing Change) {}
    func obstacle(to _: Move) -> Move.Obstacle? { nil }

    var invariants: KeyValuePairs<String, Bool> {
        [
            "an ended run has no timer": run.isRunning || isEmpty,
            "each timer has its own event": run.hasEach(open.map(\.startedEventID)),
        ]
    }
}

extension PendingTimer: Pending {
    public var id: String { timerID }
    public var eventID: Int64 { startedEventID }
    public var dueMilliseconds: Int64? { fireMilliseconds }
    public var byteCount: Int { 60 }
}
