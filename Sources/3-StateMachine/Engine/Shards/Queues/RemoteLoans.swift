import RaftoralBase
import RaftoralEngineMessages

// A loan between shards has the same steps as one within a shard, but no entry can move the slot at once. So it counts on both sides
// for a moment: for the sending run until the answer, and then as a handover until the home has heard of it from the receiver.
extension SlotPart {
    /// Adds what the other shard has to know. From here on a lender cannot pass its slot to another run. Nil: the message is void.
    func makeRemote(_ local: SlotLoan, _ change: borrowing Change) -> SlotLoan? {
        var loan = local
        loan.slot = run.state.slot
        guard loan.step == .lend else {
            guard let parent = run.state.parent else { return nil }
            (loan.run, loan.initiatedEventID) = (parent.run, parent.initiatedEventID)
            loan.lentIndex = run.state.borrowedIndex
            return loan
        }
        guard run.isRunning, phase == .held else { return nil }
        forgetAsk(of: loan.workflowID)
        (loan.lentIndex, run.state.lentIndex) = (change.index, change.index)
        return loan
    }
}

extension ExecutionState {
    /// The slot is on its way to a child in another shard.
    var isLending: Bool {
        lentIndex > 0
            && remoteMessages.contains {
                if case .loan(let loan) = $0.message.content { loan.step == .lend } else { false }
            }
    }
}

extension Deliveries {
    /// Slots that have left a group by loans, and that the home of their namespace has yet to note. Further loans to the group wait.
    private static let handoverCountMax = 1_024

    /// Nil: the message has to wait.
    func act(on loan: SlotLoan, from sender: ParentExecution, _ change: inout Change) -> MessageAnswer? {
        let newest = engine.lookUp(workflowID: loan.workflowID)
        let refusal = MessageAnswer(outcome: .notFound)
        switch loan.step {
        case .ask:
            guard let newest, newest.id.index == loan.run,
                let index = index(ofChild: loan.initiatedEventID, wanting: loan.slot, in: newest)
            else { return refusal }
            engine.update(newest, &change) { parent, _ in parent.slot.noteAsk(ofChildAt: index) }
        case .lend:
            guard let newest, isParent(sender, of: newest), newest.waitsForLimit, fits(loan.slot, newest.state.slot)
            else { return refusal }
            guard engine.scope.handovers.count < Self.handoverCountMax else { return nil }
            engine.update(newest, &change) { $0.slot.borrow(loan.slot, as: loan.lentIndex, &$1) }
        case .repay:
            let lender = [newest, engine.lookUp(.index(loan.run))].compactMap { $0 }.first {
                $0.state.lentIndex == loan.lentIndex && engine.isRun($0, of: loan.workflowID, in: engine.scope.number)
            }
            guard let lender, loan.lentIndex > 0 else { return refusal }
            guard !lender.state.isLending else { return nil }
            engine.update(lender, &change) { parent, _ in parent.slot.regain() }
        case .unrecognized: return refusal
        }
        return MessageAnswer(outcome: .done, knownIndex: change.index)
    }

    func conclude(_ loan: SlotLoan, of sender: Execution, _ answer: MessageAnswer, _ change: inout Change) {
        guard loan.step == .lend || loan.step == .repay else { return }
        if answer.outcome == .done, let slot = sender.state.slot, engine.scope.settings(.admission, slot.queue) != nil {
            var allotment = engine.scope.record.allotment ?? Allotment()
            allotment.handovers.append(
                SlotHandover(
                    type: SharedLimit.hash(of: slot.queue), key: SharedLimit.hash(of: slot.key),
                    receiverHash: engine.scope.hash(of: loan.workflowID), knownIndex: answer.knownIndex))
            engine.scope.record.allotment = allotment
            engine.namespaces.changed.insert(engine.scope.number)
        }
        engine.update(sender, &change) { run, _ in
            if loan.step == .repay { run.state.borrowedIndex = 0 } else if answer.outcome != .done { run.slot.regain() }
        }
    }
}
