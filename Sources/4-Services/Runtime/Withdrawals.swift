import RaftoralBase
import RaftoralCoreMessages
import RaftoralModel

// Before a saga compensates, what its body has asked of others has to end. Otherwise that could act after its compensation.
//
// The wait is part of the first compensation that is not recorded. It claims no position and takes no delivery, so a replay goes
// the same way with and without it.
extension RunExecution {
    func endWork(of saga: WorkflowSaga) async throws {
        try await withdraw(saga.delegatedPositions)
        for attempt in saga.leftAttempts { await attempt.end() }
    }

    /// Cancels the activities and the awaited children at these positions, and waits until nothing there is pending.
    /// Precondition: each position is recorded, or is being proposed.
    private func withdraw(_ positions: [UInt32]) async throws {
        var open = positions
        var asked: Set<UInt32> = []
        while true {
            open.removeAll { run.completingIndex(at: $0) != nil || irrevocablePositions.contains($0) }
            if open.isEmpty { return }
            for position in open where !asked.contains(position) {
                guard let record = run.record(at: position) else { continue }
                asked.insert(position)
                if record.kind == .activity || record.kind == .child { proposeWithdrawal(of: record) }
            }
            let wait = makeDelayID()
            withdrawalWaits.append(wait)
            try await waitForChange(as: wait)
        }
    }

    func wakeWithdrawals() {
        let waits = withdrawalWaits
        withdrawalWaits = []
        for wait in waits { wake(wait) }
    }

    func proposeWithdrawal(of record: HistoryEvent, then settled: @escaping (RunExecution) -> Void = { _ in }) {
        let isChild = record.kind == .child
        let withdrawal = Command.Delegation(
            run: id, epoch: epoch, position: record.position, key: record.key, workflowID: isChild ? record.key : "",
            withdraws: true)
        propose(.delegation(withdrawal)) { execution, result in
            execution.wakeWithdrawals()
            let verdict = execution.judge(result)
            if verdict == .settled { settled(execution) }
            return verdict
        }
    }
}
