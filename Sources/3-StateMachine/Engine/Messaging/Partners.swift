import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

// What a run does when the leader's `WaitReconciler` has found that a partner will not report its end. The findings may be late or
// repeated, so each step is harmless if the end has come meanwhile.

extension ExecutionCommand.SettleWaits: EngineCommand {
    static var requiredLevel: UInt32 { Version.guaranteesLevel }
    var runTarget: Target { .own(run) }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        if let parentRewind, change.rules.findsForgottenChildren, let child = engine.lookUp(.index(run)),
            child.state.parent?.hasLostStart(by: parentRewind) == true
        {
            engine.update(child, &change) { child, _ in child.state.parent?.isForgotten = true }
        }
        guard let run = engine.lookUp(.index(run)), Partners(of: run).areAwaited else { return .done }
        let isRewound = engine.rewoundIndex > 0
        engine.update(run, &change) { run, _ in
            if endsLoan(of: run, isRewound: isRewound) { run.slot.endLostLoan() }
            for partner in partners {
                run.children.settle(partner, mayGuess: !isRewound && !partner.isRewound && !run.hold.isImported)
                run.operations.settle(partner)
            }
        }
        return .done
    }

    /// Whether an entry is worth its while.
    package func changes(_ run: Execution, isRewound: Bool) -> Bool {
        endsLoan(of: run, isRewound: isRewound)
            || partners.contains { partner in
                let child = run.children.childIndex(ofEvent: partner.eventID).map { run.children.open[$0] }
                let isLost =
                    child?.isLost
                    ?? run.operations.open.contains { $0.scheduledEventID == partner.eventID && $0.isLost }
                return switch partner.fate {
                case .alive: isLost
                case .unconfirmed: child?.isJoined != true || isLost
                case .ended: !isLost || child?.isReminded == false
                case .gone: !isLost
                case .unspecified, .unrecognized: false
                }
            }
    }

    /// A child that has ended may still owe the slot. So its absence counts only where something was lost.
    private func endsLoan(of run: Execution, isRewound: Bool) -> Bool {
        lentIndex > 0 && run.slot.loans.lent == lentIndex
            && partners.allSatisfy { $0.fate != .unspecified && $0.borrowedIndex != lentIndex }
            && (isRewound || partners.contains { $0.isRewound || $0.fate == .gone })
    }
}

extension ChildPart {
    /// - Parameter mayGuess: a child that is gone has been deleted, which counts as a termination. Otherwise it may live on in
    ///   another cluster, or have done work that this one has forgotten.
    fileprivate func settle(_ partner: Partner, mayGuess: Bool) {
        guard let index = childIndex(ofEvent: partner.eventID), partner.fate != .unspecified else { return }
        run.state.children[index].isLost = false
        let child = open[index]
        switch partner.fate {
        // Only the parent that has started a child confirms it.
        case .unconfirmed: if !child.isJoined { run.outbox.send(.childConfirmed(child.execution)) }
        case .ended where !child.isReminded:
            run.state.children[index].isReminded = true
            run.outbox.send(.adoption(.init(child: child, runID: partner.lastRunID)))
        case .gone where mayGuess: reportLoss(of: child, in: run.namespaceName)
        case .ended, .gone: run.state.children[index].isLost = true
        case .alive, .unspecified, .unrecognized: return
        }
    }
}

/// The questions that a run asks about its partners, and those that it answers as one.
package struct Partners {
    private let run: Execution

    package init(of run: Execution) { self.run = run }

    /// No message of the run is on its way that could make a partner answer.
    package var areAwaited: Bool { run.isRunning && !run.isHeld && run.state.undeliveredMessages.isEmpty }

    func waitForLost(in queue: String) -> Wait? {
        if let child = run.children.open.first(where: \.isLost) {
            return Wait(kind: .lost, queue: queue, cause: "child", name: child.execution.workflowID)
        }
        return run.operations.open.first(where: \.isLost).map {
            Wait(
                kind: .lost, queue: queue, cause: "operation", name: "\($0.scheduled.service)/\($0.scheduled.operation)"
            )
        }
    }

    /// Asks about the children that have begun.
    package var questionsAboutChildren: ExecutionCommand.SettleWaits {
        let partners = run.children.open.filter { !$0.execution.runID.isEmpty }.map {
            Partner(eventID: $0.initiatedEventID, workflowID: $0.execution.workflowID, firstRunID: $0.execution.runID)
        }
        return .init(run: run.id.index, partners: partners, lentIndex: run.slot.loans.lent)
    }

    /// Nil: this run is not the partner. Ask the runs of its workflow id from the newest one on.
    /// - Parameter expiry: runs that ended before this time have expired.
    package func answer(as asked: Partner, expiry: Int64) -> Partner? {
        var partner = asked
        if asked.requestID.isEmpty {
            guard run.state.firstRunID == asked.firstRunID || run.state.runID == asked.firstRunID else { return nil }
            let isGone =
                run.state.isDeleted || run.state.closedMilliseconds < expiry && !run.state.isRetainedCall
                || run.state.status == .continuedAsNew
            let isAlive = run.isRunning || run.isHeld || !run.state.undeliveredMessages.isEmpty
            partner.fate = run.isRunning && run.awaitsParent ? .unconfirmed : isAlive ? .alive : isGone ? .gone : .ended
            (partner.lastRunID, partner.borrowedIndex) = (run.state.runID, run.slot.loans.borrowed)
        } else {
            guard let callback = run.callbacks.all.last(where: { $0.claimedCaller?.requestID == asked.requestID })
            else {
                return nil
            }
            partner.fate =
                [.succeeded, .failed].contains(callback.state) || callback.state == .standby && !run.isRunning
                ? .ended : .alive
        }
        return partner
    }
}
