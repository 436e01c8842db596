import RaftoralBase
import RaftoralCoreMessages
import RaftoralModel

/// The steps of one execution that wait for one step queue.
final class SlotLine {
    fileprivate var askingCount = 0
    /// Those that may not ask yet, oldest first.
    fileprivate var waits = ChunkedSortedSet<WaitID>()
}

// Each attempt of a step in a step queue waits until the cluster grants it a slot. The request says which attempt it is for, so a run
// that only waits can be parked, and its replay goes on waiting. The step's record or pause frees the slot of its last attempt.
extension RunExecution {
    /// Steps of one Swift run that wait in one step queue. Further ones wait in its node or worker, which then does not park the run.
    static let queuedStepCountMax = 256

    func awaitsSlot(at position: UInt32) -> Bool {
        run.openSteps[position]?.slot.map { !$0.queue.isEmpty && !$0.isGranted } ?? false
    }

    /// An undeclared queue would have no limits.
    func requireDeclared(_ queue: StepQueue, of step: String) throws {
        guard runtime.stepQueue(named: queue.name) != queue else { return }
        let rest =
            ": step \"\(step)\" has the step queue \"\(queue.name)\", which is not declared, or with other values. "
            + "Add it to `static let stepQueues` of the workflow, or pass it to `registry.declare`"
        throw stall(Stall(cause: .refusedCall, rest: rest))
    }

    /// Returns false if the step is cancelled, or has a record. Throws `AttemptPostponed` if it cannot ask now.
    func takeSlot(in queue: StepQueue, for series: inout AttemptSeries) async throws -> Bool {
        let position = series.claim.position
        var slot: StepSlot? { run.openSteps[position]?.slot }
        let earlier = series.slotNumber == 0 && slot?.queue.isExactly(queue.name) == true ? slot : nil
        if let earlier { series.resume(earlier, mayHaveUsedIt: executedIndex != nil, at: runtime.clock.now) }
        // The cluster may not have heard yet that this slot is given back, under the next number.
        let isGivenBack = earlier != nil && earlier?.number == runtime.givenBackSlots[id]?[position]
        if isGivenBack { series.slotNumber &+= 1 }
        let line = slotLines[UTF8Key(queue.name)] ?? SlotLine()
        slotLines[UTF8Key(queue.name)] = line
        let waitingSince = runtime.clock.now
        openBodyCount -= 1
        defer {
            openBodyCount += 1
            series.beginning += runtime.clock.now - waitingSince
        }
        while earlier == nil, !isOver(series), line.askingCount >= Self.queuedStepCountMax {
            let wait = makeDelayID()
            line.waits.insert(wait)
            try? await waitForChange(as: wait, outlastsTask: series.claim.mayHaveBegun)
            line.waits.remove(wait)
        }
        line.askingCount += 1
        openWaits.insert(position)
        defer {
            openWaits.remove(position)
            line.askingCount -= 1
            if line.askingCount < Self.queuedStepCountMax, let next = line.waits.first {
                line.waits.remove(next)
                wake(next)
            }
        }
        if earlier == nil || isGivenBack, !isOver(series) { try ask(for: queue, &series) }
        while !isOver(series) {
            if let slot, slot.number >= series.slotNumber {
                // An earlier execution in this epoch may have made the request of this number.
                if !slot.queue.isExactly(queue.name) {
                    try ask(for: queue, &series)
                } else if slot.isGranted {
                    return true
                }
            }
            // The next round sees why the wait has ended.
            try? await waitForChange(as: WaitID(position), outlastsTask: series.claim.mayHaveBegun)
        }
        guard isRunning, !Task.isCancelled else { throw CancellationError() }
        return false
    }

    /// An attempt that may have begun needs its outcome, whatever is cancelled.
    private func isOver(_ series: AttemptSeries) -> Bool {
        !isRunning || isRecorded(series.claim.position)
            || !series.claim.mayHaveBegun && (Task.isCancelled || isCallerCancelled)
    }

    private func ask(for queue: StepQueue, _ series: inout AttemptSeries) throws {
        guard admitsAttempt, runtime.queuesSteps() else { throw AttemptPostponed() }
        let remaining = series.remaining(at: runtime.clock.now).map { max(1, $0 / 1_000_000) }
        let slot = StepSlot(
            queue: queue.name, attempt: series.token.attempt, remainingMilliseconds: remaining ?? 0,
            mayHaveBegun: series.claim.mayHaveBegun)
        request(slot, &series)
    }

    /// Also for a slot that other code has asked for.
    func giveBackSlot(of series: inout AttemptSeries) {
        let isKnown = series.slotNumber == 0 && run.openSteps[series.claim.position]?.slot?.queue.isEmpty == false
        if isRunning, series.hasSlot || isKnown { request(StepSlot(), &series) }
    }

    private func request(_ asked: StepSlot, _ series: inout AttemptSeries) {
        let claim = series.claim
        var slot = asked
        slot.number = max(series.slotNumber, run.openSteps[claim.position]?.slot?.number ?? 0) &+ 1
        series.slotNumber = slot.number
        series.hasSlot = !slot.queue.isEmpty
        let command = Command.checkpoint(
            .init(
                run: id, epoch: epoch, position: claim.position, kind: .step, key: claim.key, call: claim.marks,
                slot: slot))
        propose(command) { execution, outcome in
            execution.wake(WaitID(claim.position))
            return execution.judge(outcome, of: command)
        }
    }
}

extension AttemptSeries {
    /// Continues with the request of an earlier execution.
    /// - Parameter mayHaveUsedIt: that execution was not parked.
    fileprivate mutating func resume(_ slot: StepSlot, mayHaveUsedIt: Bool, at now: Nanoseconds) {
        slotNumber = slot.number
        hasSlot = true
        if isStored { return }
        if !slot.mayHaveBegun, !(slot.isGranted && mayHaveUsedIt) { claim.mayHaveBegun = false }
        // A single attempt is recognized by its number.
        guard !isSingleAttempt, slot.attempt > token.attempt else { return }
        token.attempt = slot.attempt
        guard let whole = durationMax, slot.remainingMilliseconds > 0 else { return }
        durationMax = min(whole, Duration.milliseconds(slot.remainingMilliseconds).nanoseconds)
        beginning = now
    }
}

extension WorkflowRuntime {
    /// This owner will not execute the run now, and other runs can use the slots that it has got while it was parked.
    func giveBackSlots(of run: WorkflowRun) {
        for (position, step) in run.openSteps.ordered(by: { $0.key < $1.key }) {
            guard let slot = step.slot, slot.isGranted else { continue }
            givenBackSlots[run.id, default: [:]][position] = slot.number
            let checkpoint = Command.Checkpoint(
                run: run.id, epoch: run.epoch, position: position, kind: .step, key: step.name,
                slot: StepSlot(number: slot.number &+ 1))
            propose(.checkpoint(checkpoint)) { [weak self, id = run.id] outcome in
                if outcome.kind == .again { self?.reconcileLater(id) }
            }
        }
    }
}
