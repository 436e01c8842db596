import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel

// Each attempt of a Swift step in a step queue needs a slot. It counts as an activity of the task queue of that name does, and waits
// as a run does for its limit: as a task of the leader, until the entry `admitStep` grants it.
//
// The request is a part of the open step, so a replay finds it at the same position, and a run that only waits can be parked. The
// slot is free when the step has a record or pauses, when its owner gives it back, and when the run stalls or ends. A new owner has
// to wait for it again, in the step's former place, so that the attempt which it repeats counts for the rates.
//
// A parked run of workers has no owner, and a grant sends it to one. If none takes it soon, the slot lapses, and the step waits again once
// the run has a worker. Otherwise such runs would block the queue, and all that an outage has left would begin at once. A request
// lapses only once, so busy workers cannot starve it.
extension SwiftPart {
    /// For how long a step queue keeps a slot for a step whose run no Swift worker has taken yet.
    static let unclaimedSlotMillisecondsMax: Int64 = 2_000

    /// Those that the steps have, and those that they wait for.
    var stepSlots: [Slot] { openSteps.compactMap { $0.request?.slot } }

    /// The steps that may be granted a slot.
    package var queuedSteps: [OpenSwiftStep] {
        run.isPaused ? [] : openSteps.filter { $0.request?.slot?.isAwaited == true }
    }

    package func queuedStep(at position: UInt32) -> OpenSwiftStep? {
        guard !run.isPaused, let index = index(ofOpenStep: position) else { return nil }
        return openSteps[index].request?.slot?.isAwaited == true ? openSteps[index] : nil
    }

    /// An owner has to run the body of a step, although no event says so.
    var holdsStepSlot: Bool { stepSlots.contains { !$0.isAwaited } }

    /// A step waits to repeat an attempt that may have ended its worker, so the run has proven nothing yet.
    var waitsToRepeatStep: Bool { openSteps.contains { $0.request?.slot != nil && $0.request?.mayHaveBegun == true } }

    /// The step that has waited longest stands for all.
    var waitForStepSlot: Wait? {
        let first = queuedSteps.min { $0.request?.askedMilliseconds ?? 0 < $1.request?.askedMilliseconds ?? 0 }
        guard let first, let slot = first.request?.slot else { return nil }
        return Wait(kind: .queuedStep, queue: slot.queue, sinceMilliseconds: slot.waitingMilliseconds, name: first.name)
    }

    /// Precondition: the step is open.
    fileprivate func take(_ asked: StepSlot, at position: UInt32, _ change: borrowing Change) {
        guard let index = index(ofOpenStep: position) else { invariantBroken("a step that asks for a slot is open") }
        setSlot(nil, at: index)
        run.state.openSwiftSteps[index].request = StepSlotRequest(
            number: asked.number, attempt: asked.attempt, remainingMilliseconds: asked.remainingMilliseconds,
            mayHaveBegun: asked.mayHaveBegun, askedMilliseconds: max(1, change.now))
        run.function?.openSteps[position] = openSteps[index].view
        guard !asked.queue.isEmpty else { return }
        // Only the leader knows the turns of a rate.
        let settings = run.namespace?.settings(.activity, asked.queue)
        let isFirst =
            settings?.tasksPerSecond == nil && settings?.tasksPerSecondPerKey == nil
            && run.namespace?.slotCounts.waitingSteps[UTF8Key(asked.queue)] == nil
        let wanted = Slot(queue: asked.queue, key: run.slot.stepKey)
        if isFirst, !run.isPaused, let slot = try? run.slot.attemptSlot(wanted) {
            // The owner is waiting for this entry, so it also announces the attempt, and the queue costs no further commit.
            if let function = run.function, function.storesAttempts, asked.attempt > openSteps[index].attempt,
                function.openSteps[position]?.call.traits.contains(.runsOnce) == false
            {
                run.state.openSwiftSteps[index].attempt = asked.attempt
            }
            grant(slot, at: index, change)
        } else {
            enqueue(at: index, in: asked.queue)
        }
        wake(at: position)
    }

    fileprivate func admit(at position: UInt32, _ change: borrowing Change) throws(ExecutionRejection)
        -> ExecutionResult
    {
        guard let index = index(ofOpenStep: position), let awaited = queuedStep(at: position)?.request?.slot else {
            throw .notFound("the step waits for no slot")
        }
        let slot = try run.slot.attemptSlot(Slot(queue: awaited.queue, key: awaited.key))
        // The owner has to know that the step may begin, also in a namespace that counts no further keys.
        grant(slot ?? Slot(queue: awaited.queue), at: index, change)
        wake(at: position)
        return .done
    }

    private func grant(_ slot: Slot, at index: Int, _ change: borrowing Change) {
        run.state.openSwiftSteps[index].request?.grantedMilliseconds = change.now
        setSlot(slot, at: index)
    }

    private func enqueue(at index: Int, in queue: String) {
        let since = openSteps[index].request?.askedMilliseconds ?? 1
        setSlot(Slot(queue: queue, key: run.slot.stepKey, waitingMilliseconds: since), at: index)
    }

    /// Keeps the counts, the leader's queue and the runtime's view up to date.
    func setSlot(_ slot: Slot?, at index: Int) {
        let (position, former) = (openSteps[index].position, openSteps[index].request?.slot)
        if slot == nil { run.state.openSwiftSteps[index].request?.lapsedQueue = "" }
        run.slot.free(former)
        if let slot { run.namespace?.count(1, for: slot, isOfRuns: false) }
        if former?.isAwaited == true || slot?.isAwaited == true { run.swiftMemory.requeuedSteps.append(position) }
        run.state.openSwiftSteps[index].request?.slot = slot
        run.function?.openSteps[position] = openSteps[index].view
    }

    /// No owner will use them.
    func freeStepSlots() { for index in openSteps.indices { setSlot(nil, at: index) } }

    /// The run has another owner.
    func passStepSlots(from former: NodeID, to next: NodeID) {
        for index in openSteps.indices {
            guard let request = openSteps[index].request else { continue }
            if let slot = request.slot, !slot.isAwaited, !former.isQueue {
                run.state.openSwiftSteps[index].request?.mayHaveBegun = true
                enqueue(at: index, in: slot.queue)
            } else if request.slot == nil, !request.lapsedQueue.isEmpty, !next.isQueue {
                enqueue(at: index, in: request.lapsedQueue)
            }
        }
    }

    var lapseMilliseconds: Int64? {
        guard !openSteps.isEmpty, run.state.function?.owner.isQueue == true else { return nil }
        return openSteps.compactMap { $0.request?.lapseMilliseconds }.min()
    }

    func lapseStepSlots(at milliseconds: Int64) {
        for index in openSteps.indices {
            guard let request = openSteps[index].request, request.lapseMilliseconds == milliseconds else { continue }
            setSlot(nil, at: index)
            run.state.openSwiftSteps[index].request?.lapsedQueue = request.slot?.queue ?? ""
            run.function?.openSteps[openSteps[index].position] = openSteps[index].view
        }
    }

    /// The run was paused or unpaused, or has another priority.
    func requeueSteps() {
        for step in openSteps where step.request?.slot?.isAwaited == true {
            run.swiftMemory.requeuedSteps.append(step.position)
        }
    }
}

extension StepSlotRequest {
    fileprivate var lapseMilliseconds: Int64? {
        guard slot?.isAwaited == false, lapsedQueue.isEmpty else { return nil }
        return grantedMilliseconds.saturatingSum(SwiftPart.unclaimedSlotMillisecondsMax)
    }

    var view: StepSlot {
        StepSlot(
            queue: slot?.queue ?? lapsedQueue, number: number, attempt: attempt,
            remainingMilliseconds: remainingMilliseconds,
            mayHaveBegun: mayHaveBegun, isGranted: slot?.isAwaited == false)
    }
}

extension SwiftCommands {
    /// - Parameter record: names the step.
    func take(
        _ asked: StepSlot, for record: HistoryEvent, in run: Execution, _ function: WorkflowRun, _ change: inout Change
    ) throws(CommandRejection) -> CommandResult {
        guard record.kind == .step else { throw .invalid("only a step can have a step queue") }
        if try function.known(record) != nil { return .alreadyRecorded }
        guard function.stalled.isEmpty else { throw .runStalled(run.id) }
        guard asked.number > function.openSteps[record.position]?.slot?.number ?? 0 else { return .alreadyRecorded }
        if !asked.queue.isEmpty, let problem = Validation.queue(asked.queue) { throw .invalid(problem) }
        try change.limits.check(record, of: function, stateByteCount: stateByteCount(beside: record))
        engine.update(run, &change) { run, change in
            run.swift.open(record, announcement: 0)
            run.swift.take(asked, at: record.position, change)
        }
        return .recorded
    }
}

extension ExecutionCommand.AdmitStep: EngineCommand {
    static var requiredLevel: UInt32 { Version.contractLevel }
    var runTarget: Target { .own(run) }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.update(engine.task(run), &change) { run, change throws(ExecutionRejection) in
            try run.swift.admit(at: position, change)
        }
    }
}
