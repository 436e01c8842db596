import RaftoralBase
import RaftoralCoreMessages
import RaftoralModel

/// What an execution has begun, and must not leave behind.
struct OpenWork {
    /// The positions of the open calls that act: all but waits and awaited children.
    fileprivate var acts: Set<UInt32> = []
    /// The positions of the awaited children that a cancellation of their calls has to reach.
    fileprivate(set) var children: Set<UInt32> = []
    /// The children whose calls are cancelled, until the cluster knows that. True: it is being told.
    fileprivate var unwanted: [UInt32: Bool] = [:]
    fileprivate var next: NextRun?
    fileprivate var continuationWaits: [WaitID] = []
    var sagaCount = 0

    var cancelsChildren: Bool { !unwanted.isEmpty }

    mutating func remove(_ position: UInt32) {
        acts.remove(position)
        if children.remove(position) != nil { unwanted[position] = nil }
    }
}

extension RunExecution {
    func didBegin(_ kind: HistoryEventKind, at position: UInt32) {
        guard run.format.endsSafely, kind != .timer, !kind.isMessage else { return }
        if kind != .child {
            openWork.acts.insert(position)
        } else if run.hasRecord(at: position) || !isBeforeCancellation || CancellationShield.isActive {
            openWork.children.insert(position)
        }
    }

    /// Acts only when the code is at rest, so that a replay that is about to stall has no effect.
    func settleOpenWork() {
        guard openWork.cancelsChildren || isContinuing, isRunning, !run.isPaused, calls.gate?.isWaiting != true,
            executor.scheduler.isIdle(executor)
        else { return }
        cancelUnwantedChildren()
        guard isContinuing, let next = openWork.next else { return }
        if openWork.acts.allSatisfy({ run.completingIndex(at: $0) != nil }) { end(before: next) }
    }

    // MARK: - Children

    /// A cancellation is passed on to the child, and the call still waits for its end. Throws unless the child then has a result.
    func endOfChild(at position: UInt32) async throws -> HistoryEvent {
        var isUnwanted = false
        while true {
            if let record = try? await delivery(at: position, outlastsTask: isUnwanted) {
                if isUnwanted, !record.failure.isEmpty { throw CancellationError() }
                return record
            }
            guard isRunning else { throw CancellationError() }
            if !isUnwanted, !isCheck { openWork.unwanted[position] = false }
            isUnwanted = true
        }
    }

    private func cancelUnwantedChildren() {
        for position in openWork.unwanted.keys.ordered() where openWork.unwanted[position] == false {
            guard let record = run.record(at: position) else { continue }
            openWork.unwanted[position] = true
            proposeWithdrawal(of: record) { execution in
                execution.openWork.unwanted[position] = nil
                execution.executor.scheduler.wake(execution.executor)
            }
        }
    }

    // MARK: - Continue-as-new

    /// The next run has its input, so the code receives nothing more: what it did with a message would be lost.
    var isContinuing: Bool { if case .some = openWork.next { run.cancelIndex == 0 } else { false } }

    /// Ends the run when its open steps have their records. Returns when it has, or when a cancellation has come first.
    func continueAsNew(_ next: NextRun) async {
        guard run.format.endsSafely else { return end(before: next) }
        guard !isCancelled else { return }
        if openWork.sagaCount > 0, run.cancelIndex == 0 {
            let rest = ": continueAsNew within a saga would drop its compensations. Call it after the saga has returned"
            stall(Stall(cause: .refusedCall, rest: rest))
            return
        }
        let wait = makeDelayID()
        openWork.next = openWork.next ?? next
        openWork.continuationWaits.append(wait)
        try? await waitForChange(as: wait, outlastsTask: true)
    }

    func giveUpContinuation() {
        for wait in openWork.continuationWaits { wake(wait) }
        openWork.continuationWaits = []
        openWork.next = nil
    }
}
