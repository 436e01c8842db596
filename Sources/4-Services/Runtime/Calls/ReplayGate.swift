import RaftoralBase
import RaftoralCoreMessages
import RaftoralModel

/// Holds the new calls of an execution until its code has made all recorded ones, so that changed code stalls without an effect.
/// It decides when the code is at rest.
final class ReplayGate {
    /// How long a replay waits for a task that awaits an actor, before its run stalls.
    static let awayMillisecondsMax: UInt64 = 60_000
    /// The same where no task is known to do so, and the head start that such a task gets before its rival in a race.
    static let headStartMilliseconds: UInt64 = 100

    private struct Held {
        let call: Call
        var command: Command?
        var isCancelled = false
    }

    let calls: RecordedCalls
    private unowned let execution: RunExecution
    private var held: [UInt32: Held] = [:]
    /// New calls that are at work although records are left.
    private var admitted: Set<UInt32> = []
    /// Where a task has made another call than before.
    var divergentAnchors: Set<Anchor> = []
    private var passedOver: Set<UInt32> = []
    /// Of the steps that an earlier execution has begun, and that wait to be attempted again.
    private var verdictWaits: [WaitID] = []
    /// Runs while a task may be away.
    private var timer: (any ScheduledTimer)?
    private var hasWaited = false
    /// The position whose record the code has received last, as long as its task may need a head start.
    private var lastDelivery: UInt32?

    init(_ calls: RecordedCalls, of execution: RunExecution) {
        self.calls = calls
        self.execution = execution
    }

    deinit { timer?.cancel() }

    var isWaiting: Bool { timer != nil || execution.turns?.isWaiting == true }
    /// The code may still stall, and no new call is at work.
    var holdsAllCalls: Bool { !calls.isEmpty && admitted.isEmpty }

    // MARK: - New calls

    func hold(_ call: Call, at position: UInt32) { held[position] = Held(call: call) }

    /// False: the command may be proposed.
    func keeps(_ command: Command, at position: UInt32) -> Bool {
        held[position]?.command = command
        return held[position] != nil
    }

    /// Returns when the call may act. Throws if it never will.
    /// - Parameter outlastsTask: it may have begun before, so the cancellation of its task does not end the wait.
    func pass(_ position: UInt32, outlastsTask: Bool) async throws {
        while let call = held[position] {
            do { try await execution.waitForChange(as: WaitID(position), outlastsTask: call.isCancelled) } catch {
                guard outlastsTask, execution.isRunning else { throw error }
                held[position]?.isCancelled = true
            }
        }
        if passedOver.remove(position) != nil { throw CancellationError() }
    }

    /// Returns when the code has reached all that the history has, including a cancellation. Throws if the run stalls instead.
    func waitForVerdict() async throws {
        // In these cases the code may reach the rest only behind the step.
        guard calls.keepsOrder, !execution.run.isRepaired else { return }
        let wait = execution.makeDelayID()
        verdictWaits.append(wait)
        try await execution.waitForChange(as: wait, outlastsTask: true)
    }

    /// A wait that is cancelled while it is held is never proposed.
    func didEndCall(at position: UInt32) {
        admitted.remove(position)
        if held.removeValue(forKey: position) != nil { execution.irrevocablePositions.insert(position) }
    }

    private func release(_ positions: [UInt32]) {
        execution.releaseMarkers()
        for position in positions.ordered() {
            if let command = held.removeValue(forKey: position)?.command {
                execution.propose(command, at: position)
            } else {
                execution.wake(WaitID(position))
            }
        }
    }

    // MARK: - Tasks that are away

    /// A task has made a call, or has come back from an actor.
    func didAdvance() {
        timer.take()?.cancel()
        hasWaited = false
    }

    /// False once the time is over.
    private func waits(milliseconds: UInt64) -> Bool {
        guard timer == nil, !hasWaited else { return !hasWaited }
        timer = execution.runtime.clock.schedule(after: .milliseconds(milliseconds)) { [weak self, weak execution] in
            self?.timer = nil
            self?.hasWaited = true
            if let executor = execution?.executor { executor.scheduler.wake(executor) }
        }
        return true
    }

    /// Whether the code has to do more before it gets the record of this entry.
    func delays(_ index: LogIndex) -> Bool {
        if let position = lastDelivery {
            // Neither another call nor its parent has followed the last record.
            let last = execution.branches.current
            let isAway = last == nil || last?.isInCall == false && last?.anchor == Anchor(after: position)
            if isAway, waits(milliseconds: Self.headStartMilliseconds) { return true }
            lastDelivery = nil
            didAdvance()
        }
        return !execution.run.isRepaired && calls.isBehind(index)
    }

    func didDeliver(_ position: UInt32) {
        didAdvance()
        if !execution.calls.isOrderReliable { lastDelivery = position }
    }

    // MARK: - The verdict

    /// Returns whether the code has something to do again.
    /// - Parameter isDelayed: a record waits for its delivery.
    func rest(isDelayed: Bool) -> Bool {
        guard execution.isRunning, !isDelayed || lastDelivery == nil else { return false }
        lastDelivery = nil
        guard let missed = calls.firstMissed else {
            execution.calls.gate = nil
            for wait in verdictWaits { execution.wake(wait) }
            release(Array(held.keys))
            return true
        }
        let free = held.filter { admits($0.value, at: $0.key, before: missed.position) }.map(\.key)
        // A step that had begun would have left a gap. So its task was cancelled before it came back from an actor.
        let late = held.filter { $0.value.isCancelled && $0.key > missed.position && !calls.isReordered }.map(\.key)
        let unbegun = execution.calls.isOrderReliable ? [] : late
        if !free.isEmpty || !unbegun.isEmpty {
            admitted.formUnion(free)
            passedOver.formUnion(unbegun)
            release(free + unbegun)
            return true
        }
        let holdsCalls = !held.isEmpty || execution.markers.holdStepsForGate
        let followsNewOrder = calls.isReordered && !calls.keepsOrder
        let mayComeLater = !holdsCalls && !isDelayed && (followsNewOrder || execution.run.isRepaired)
        // A loop that sleeps between its items has yet to reach the others.
        let isLoopAsleep =
            followsNewOrder
            && execution.openWaits.contains { position in
                execution.run.record(at: position).map { $0.kind == .timer && $0.isPending && calls.admits(Call($0)) }
                    == true
            }
        let isBlocked = execution.hasWaits || execution.turns?.holdsTasks == true
        guard isBlocked, admitted.isEmpty, !mayComeLater, !isLoopAsleep else { return false }
        // The task that has made the missed call is not away if it has made another one.
        let isReplaced = !missed.call.isCompensation && divergentAnchors.contains(missed.anchor)
        let patience =
            execution.calls.isOrderReliable || isReplaced ? Self.headStartMilliseconds : Self.awayMillisecondsMax
        if execution.branches.hasForked, waits(milliseconds: patience) { return false }
        execution.stall(mismatch(of: missed, deed(insteadOf: missed)))
        return true
    }

    private func deed(insteadOf missed: RecordedCalls.Record) -> String {
        if held.values.contains(where: { $0.call.label == missed.call.label }) {
            let advice = calls.keepsOrder && !calls.isReordered ? ". " + RecordedCalls.newOrderAdvice : ""
            return "asks for it at another place. Keep the order of tasks, and of the choices of a select" + advice
        }
        return call(insteadOf: missed).map { "asks for the \($0.title)" } ?? "waits for something else before it"
    }

    private func call(insteadOf missed: RecordedCalls.Record) -> Call? {
        (held.keys.filter { $0 > missed.position }.min() ?? held.keys.min()).flatMap { held[$0]?.call }
    }

    private func admits(_ new: Held, at position: UInt32, before missed: UInt32) -> Bool {
        // A repair removes a failure, and may keep what has followed it.
        if execution.run.isRepaired, position < missed { return true }
        let isWanted = !new.isCancelled && (execution.run.cancelIndex == 0 || new.call.isCompensation)
        return isWanted && !calls.keepsOrder && calls.admits(new.call)
    }

    func mismatch(of record: RecordedCalls.Record, _ deed: String) -> Stall {
        calls.mismatch(
            of: record, deed, asked: call(insteadOf: record), hasPaused: execution.run.pauses[record.position] != nil)
    }
}
