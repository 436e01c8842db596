import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel
import RaftoralTemporalMessages

/// An index of the open steps of one run that have a failed attempt. A run may have thousands, and each entry asks for its deadline.
struct StepFailures {
    fileprivate struct Delay: Comparable {
        let dueMilliseconds: Int64
        let position: UInt32

        static func < (left: Delay, right: Delay) -> Bool {
            (left.dueMilliseconds, left.position) < (right.dueMilliseconds, right.position)
        }
    }

    fileprivate var delays = ChunkedSortedSet<Delay>()
    /// The positions of the steps that have failed again. One failure may pass by itself.
    fileprivate var persisting = ChunkedSortedSet<UInt32>()

    init(_ steps: [OpenSwiftStep] = []) { for step in steps { add(step) } }

    fileprivate mutating func add(_ step: OpenSwiftStep) {
        guard let failure = step.failure else { return }
        if failure.dueMilliseconds > 0 {
            delays.insert(Delay(dueMilliseconds: failure.dueMilliseconds, position: step.position))
        }
        if failure.attempt >= 2 { persisting.insert(step.position) }
    }

    fileprivate mutating func remove(_ step: OpenSwiftStep) {
        guard let failure = step.failure else { return }
        delays.remove(Delay(dueMilliseconds: failure.dueMilliseconds, position: step.position))
        persisting.remove(step.position)
    }
}

// The cluster keeps the last failure of an open Swift step, and the time until its next attempt. So both outlast the owner, whose clock
// does not matter, and a run whose steps only wait can be parked.
extension SwiftPart {
    var retryMilliseconds: Int64? { run.isRunning ? run.swiftMemory.failures.delays.first?.dueMilliseconds : nil }

    /// An owner has to begin an attempt or to record its outcome, although no event says so.
    var hasDueAttempt: Bool {
        guard let function = run.function, function.storesAttempts else { return false }
        return function.openSteps.contains { position, step in
            !step.isDelayed && step.slot?.queue.isEmpty != false && function.pauses[position] == nil
        }
    }

    /// That of the step whose delay ends first.
    var waitForRetry: Wait? {
        guard let delay = run.swiftMemory.failures.delays.first, let index = index(ofOpenStep: delay.position) else {
            return nil
        }
        return Wait(
            kind: .timer, queue: Execution.functionQueue, untilMilliseconds: delay.dueMilliseconds,
            name: openSteps[index].name.shortened(to: Trouble.nameByteCountMax),
            attempt: Int32(clamping: Int(openSteps[index].attempt) + 1))
    }

    /// That of the first step which keeps failing.
    var troubleOfSteps: Trouble? {
        guard run.isRunning, let position = run.swiftMemory.failures.persisting.first,
            let index = index(ofOpenStep: position), let failure = openSteps[index].failure
        else { return nil }
        return Trouble(
            count: Int32(clamping: failure.attempt), sinceMilliseconds: failure.sinceMilliseconds,
            failureType: failure.errorType, message: failure.message, step: openSteps[index].name, position: position
        ).bounded
    }

    /// The attempt has ended, so its slot of a step queue is free.
    func keep(_ failure: AttemptFailure, at index: Int, _ change: borrowing Change) {
        let delay = Temporal.Duration(milliseconds: Int64(clamping: failure.delayMilliseconds)).milliseconds
        setSlot(nil, at: index)
        setFailure(
            FailedSwiftAttempt(
                attempt: failure.attempt, message: failure.message,
                errorType: failure.errorType.shortened(to: Trouble.nameByteCountMax),
                dueMilliseconds: delay > 0 ? change.now + delay : 0,
                remainingMilliseconds: failure.remainingMilliseconds,
                sinceMilliseconds: openSteps[index].failure?.sinceMilliseconds ?? change.now), at: index)
        run.trouble.clear(at: openSteps[index].position)
    }

    func clearFailure(at index: Int) { if case .some = openSteps[index].failure { setFailure(nil, at: index) } }

    /// Precondition: `retryMilliseconds` has come.
    func endFirstDelay() {
        guard let delay = run.swiftMemory.failures.delays.first, let index = index(ofOpenStep: delay.position) else {
            invariantBroken("an open step has the delay")
        }
        var failure = openSteps[index].failure
        failure?.dueMilliseconds = 0
        setFailure(failure, at: index)
        wake(at: delay.position)
    }

    /// For a worker of protocol level 11. It begins attempts without storing them, so no later owner may rely on the history.
    func stopStoringAttempts() {
        run.state.function?.storesAttempts = false
        run.function?.storesAttempts = false
        for index in openSteps.indices { clearFailure(at: index) }
    }

    private func setFailure(_ failure: FailedSwiftAttempt?, at index: Int) {
        let former = openSteps[index]
        run.state.openSwiftSteps[index].failure = failure
        let step = openSteps[index]
        run.swiftMemory.failures.remove(former)
        run.swiftMemory.failures.add(step)
        run.swiftMemory.openByteCount += step.byteCount - former.byteCount
        run.function?.openSteps[step.position]?.failure = failure?.view
    }
}

extension FailedSwiftAttempt {
    var view: AttemptFailure {
        AttemptFailure(
            attempt: attempt, message: message, errorType: errorType, remainingMilliseconds: remainingMilliseconds,
            dueMilliseconds: dueMilliseconds)
    }
}
