import RaftoralBase
import RaftoralTemporalMessages

// A parent lends its slot to one child at a time that waits for the same limit and key. The child asks, the parent lends, and the
// child gives the slot back at its end. Each step is a message, and moves the slot within one entry, so no other run can take it
// in between. A child whose parent has ended keeps the slot as its own.
extension Execution {
    func askParentForSlot() {
        if let parent = state.parent { send(.ask, to: parent.execution) }
    }

    /// The first child that has asked gets the slot, unless another one has it.
    func offerSlot() {
        guard state.lentIndex == 0, let child = state.children.first(where: \.asksForSlot) else { return }
        let isOffered = state.outbox.contains {
            if case .loan(let loan) = $0.content { loan.step == .lend } else { false }
        }
        if !isOffered { send(.lend, to: child.execution) }
    }

    /// The run ends with a borrowed slot. A successor that takes the slot takes the loan, too.
    func repayLoan() {
        // Its own child has to give the slot back first.
        guard state.lentIndex == 0 else { return }
        if let successor, successor.initiator != .cronSchedule, passesSlot(to: successor.state.request) {
            (successor.state.borrowedIndex, state.borrowedIndex) = (state.borrowedIndex, 0)
        } else {
            send(.repay, to: state.parent?.execution ?? execution)
        }
    }

    /// Whether the run of a reset has the parent and the children with which this run may share its slot.
    func passesLoans(to restored: ExecutionState) -> Bool {
        if state.borrowedIndex > 0, state.firstRunID != restored.firstRunID { return false }
        guard state.lentIndex > 0 else { return true }
        let kept = Set(restored.children.map(\.execution.runID))
        return state.children.allSatisfy {
            $0.parentClosePolicy == .abandon || $0.asksForSlot || kept.contains($0.execution.runID)
        }
    }

    private func send(_ step: LoanStep, to other: Temporal.WorkflowExecution) {
        send(OutgoingMessage(content: .loan(SlotLoan(step: step, workflowID: other.workflowID))))
    }
}

extension ExecutionMachine {
    func deliver(_ loan: SlotLoan, from sender: Execution, _ change: inout Change) {
        let receiver = lookUp(workflowID: loan.workflowID)
        switch loan.step {
        case .ask: if let receiver { ask(receiver, for: sender, &change) }
        case .lend: lend(from: sender, to: receiver, named: loan.workflowID, &change)
        case .repay: repay(from: sender, to: receiver, &change)
        case .unrecognized: return
        }
    }

    /// The place of the child among those of the parent. Nil: it cannot borrow the parent's slot.
    private func place(ofBorrower child: Execution, in parent: Execution) -> Int? {
        guard isParent(parent, of: child), child.waitsForLimit, let wanted = child.state.slot,
            let held = parent.state.slot, held.queue.isExactly(wanted.queue),
            held.isSame(as: wanted) || scope.settings(.admission, held.queue)?.keyLimit == nil,
            let place = parent.place(ofChild: child.state.parent?.initiatedEventID ?? 0)
        else { return nil }
        return parent.state.children[place].parentClosePolicy == .abandon ? nil : place
    }

    private func ask(_ parent: Execution, for child: Execution, _ change: inout Change) {
        guard let place = place(ofBorrower: child, in: parent) else { return }
        update(parent, &change) { parent, _ in
            parent.state.children[place].asksForSlot = true
            parent.offerSlot()
            return .done
        }
    }

    private func lend(from parent: Execution, to child: Execution?, named workflowID: String, _ change: inout Change) {
        // The child may have got a slot of its own meanwhile, or have ended.
        let borrower = child.flatMap {
            parent.state.lentIndex == 0 && place(ofBorrower: $0, in: parent) != nil ? $0 : nil
        }
        update(parent, &change) { parent, change in
            for place in parent.state.children.indices
            where parent.state.children[place].execution.workflowID.isExactly(workflowID) {
                parent.state.children[place].asksForSlot = false
            }
            if borrower == nil { parent.offerSlot() } else { parent.state.lentIndex = change.index }
            return .done
        }
        guard let borrower else { return }
        update(borrower, &change) { child, change in
            child.endWait()
            (child.state.slot, child.state.borrowedIndex) = (parent.state.slot, change.index)
            child.scheduleWorkflowTask(&change)
            return .done
        }
    }

    private func repay(from child: Execution, to newest: Execution?, _ change: inout Change) {
        let loan = child.state.borrowedIndex
        update(child, &change) { child, _ in
            child.state.borrowedIndex = 0
            return .done
        }
        // The newest run of the parent's id comes first, because a reset passes the loan on.
        let lenders = [newest, lookUp(.index(child.state.parent?.run ?? 0))].compactMap { $0 }
        guard let parent = lenders.first(where: { $0.state.lentIndex == loan }) else { return }
        update(parent, &change) { parent, _ in
            parent.state.lentIndex = 0
            parent.offerSlot()
            if !parent.isRunning, parent.state.borrowedIndex > 0 { parent.repayLoan() }
            return .done
        }
    }
}
