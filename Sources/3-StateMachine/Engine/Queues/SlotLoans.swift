import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

// A parent lends its slot to one child at a time that waits for the same limit and key. The child asks, the parent lends, and the
// child gives the slot back at its end. Each step is a message, and moves the slot within one entry, so no other run can take it
// in between. A child whose parent has ended keeps the slot as its own.
extension SlotPart {
    /// The names of the loans that the run has given and taken; 0: none.
    var loans: (lent: LogIndex, borrowed: LogIndex) { (run.state.lentIndex, run.state.borrowedIndex) }

    func askParent() {
        if let parent = run.state.parent { send(.ask, to: parent.execution) }
    }

    /// The first child that has asked gets the slot, unless another one has it.
    func offer() {
        guard run.state.lentIndex == 0, let child = run.children.open.first(where: \.asksForSlot) else { return }
        let isOffered = run.outbox.messages.contains {
            if case .loan(let loan) = $0.content { loan.step == .lend } else { false }
        }
        if !isOffered { send(.lend, to: child.execution) }
    }

    func noteAsk(ofChildAt index: Int) {
        run.children.setAsksForSlot(true, at: index)
        offer()
    }

    func forgetAsk(of workflowID: String) {
        for index in run.children.open.indices where run.children.open[index].execution.workflowID.isExactly(workflowID)
        {
            run.children.setAsksForSlot(false, at: index)
        }
    }

    func borrow(_ slot: Slot?, as loan: LogIndex, _ change: inout Change) {
        endWait()
        (run.state.slot, run.state.borrowedIndex) = (slot, loan)
        run.workflowTask.schedule(&change)
    }

    /// The child has given the slot back, or has not taken it.
    func regain() {
        run.state.lentIndex = 0
        offer()
        if !run.isRunning, isBorrowed { repayLoan() }
    }

    /// The run ends with a borrowed slot. A successor that takes the slot takes the loan, too.
    func repayLoan() {
        // The run's own child has to give the slot back first.
        guard run.state.lentIndex == 0 else { return }
        if let successor = run.successor, successor.initiator != .cronSchedule, passesSlot(to: successor.state.request)
        {
            reached("a successor takes over a borrowed slot")
            (successor.state.borrowedIndex, run.state.borrowedIndex) = (run.state.borrowedIndex, 0)
        } else {
            send(.repay, to: run.state.parent?.execution ?? run.execution)
        }
    }

    /// Whether the run of a reset has the parent and the children with which this run may share its slot.
    func passesLoans(to restored: ExecutionState) -> Bool {
        if run.state.borrowedIndex > 0, run.state.firstRunID != restored.firstRunID { return false }
        guard run.state.lentIndex > 0 else { return true }
        guard !run.state.isLending else { return false }
        let kept = Set(restored.openChildren.map(\.execution.runID))
        return run.children.open.allSatisfy {
            $0.parentClosePolicy == .abandon || $0.asksForSlot || kept.contains($0.execution.runID)
        }
    }

    private func send(_ step: LoanStep, to other: Temporal.WorkflowExecution) {
        run.outbox.send(.loan(SlotLoan(step: step, workflowID: other.workflowID)))
    }

    /// The child that has borrowed the slot of this run is lost.
    package func endLostLoan() {
        run.state.lentIndex = 0
        offer()
    }

    /// The new run of a reset owes the slot in place of this one.
    func passLoan(toReset next: ExecutionState) { if next.borrowedIndex > 0 { run.state.borrowedIndex = 0 } }
}

extension Deliveries {
    func deliver(_ loan: SlotLoan, from sender: Execution, _ change: inout Change) {
        let receiver = engine.lookUp(workflowID: loan.workflowID)
        switch loan.step {
        case .ask: if let receiver { ask(receiver, for: sender, &change) }
        case .lend: lend(from: sender, to: receiver, named: loan.workflowID, &change)
        case .repay: repay(from: sender, to: receiver, &change)
        case .unrecognized: return
        }
    }

    /// The index of the child among those of the parent, or nil if it cannot borrow the parent's slot.
    private func index(ofBorrower child: Execution, in parent: Execution) -> Int? {
        guard isParent(parent, of: child), child.waitsForLimit else { return nil }
        return index(ofChild: child.state.parent?.initiatedEventID ?? 0, wanting: child.state.slot, in: parent)
    }

    func fits(_ held: Slot?, _ wanted: Slot?) -> Bool {
        guard let held, let wanted, held.queue.isExactly(wanted.queue) else { return false }
        return held.isSame(as: wanted) || engine.scope.settings(.admission, held.queue)?.keyLimit == nil
    }

    func index(ofChild eventID: Int64, wanting slot: Slot?, in parent: Execution) -> Int? {
        guard fits(parent.state.slot, slot), let index = parent.children.childIndex(ofEvent: eventID) else {
            return nil
        }
        return parent.children.open[index].parentClosePolicy == .abandon ? nil : index
    }

    private func ask(_ parent: Execution, for child: Execution, _ change: inout Change) {
        guard let index = index(ofBorrower: child, in: parent) else { return }
        engine.update(parent, &change) { parent, _ in parent.slot.noteAsk(ofChildAt: index) }
    }

    private func lend(from parent: Execution, to child: Execution?, named workflowID: String, _ change: inout Change) {
        // The child may have got a slot of its own meanwhile, or have ended.
        let borrower = child.flatMap {
            parent.state.lentIndex == 0 && index(ofBorrower: $0, in: parent) != nil ? $0 : nil
        }
        engine.update(parent, &change) { parent, change in
            parent.slot.forgetAsk(of: workflowID)
            if borrower == nil { parent.slot.offer() } else { parent.state.lentIndex = change.index }
        }
        guard let borrower else { return }
        engine.update(borrower, &change) { $0.slot.borrow(parent.state.slot, as: $1.index, &$1) }
    }

    private func repay(from child: Execution, to newest: Execution?, _ change: inout Change) {
        let loan = child.state.borrowedIndex
        engine.update(child, &change) { child, _ in
            child.state.borrowedIndex = 0
        }
        // The newest run of the parent's id comes first, because a reset passes the loan on.
        let lenders = [newest, engine.lookUp(.index(child.state.parent?.run ?? 0))].compactMap { $0 }
        guard let parent = lenders.first(where: { $0.state.lentIndex == loan }) else { return }
        engine.update(parent, &change) { parent, _ in parent.slot.regain() }
    }
}

extension ExecutionState {
    package func hasBorrowedSlot(of parent: Execution) -> Bool { borrowedIndex == parent.state.lentIndex }
}
