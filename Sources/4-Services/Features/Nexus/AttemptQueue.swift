import RaftoralBase

/// The attempts that wait for a carrier, in order. Withdrawn ones stay until they are the majority, so a withdrawal takes constant
/// time on average. `isEmpty` and `popFirst` include them.
final class AttemptQueue {
    private var attempts: Deque<NexusAttempt> = []
    private var withdrawnCount = 0

    var isEmpty: Bool { attempts.isEmpty }
    /// The attempts that are not withdrawn.
    var needed: [NexusAttempt] { attempts.filter { !$0.isWithdrawn } }

    func append(_ attempt: NexusAttempt) { insert(attempt, at: attempts.count) }
    func prepend(_ attempt: NexusAttempt) { insert(attempt, at: 0) }

    func insert(_ attempt: NexusAttempt, before isLater: (NexusAttempt) -> Bool) {
        insert(attempt, at: attempts.firstIndex(where: isLater) ?? attempts.count)
    }

    func popFirst() -> NexusAttempt? { attempts.popFirst() }
    /// Precondition: the queue is not empty.
    func removeFirst() -> NexusAttempt { attempts.removeFirst() }
    func removeAll() { (attempts, withdrawnCount) = ([], 0) }

    private func insert(_ attempt: NexusAttempt, at index: Int) {
        attempts.insert(attempt, at: index)
        attempt.onWithdrawal = { [weak self] in self?.countWithdrawal() }
    }

    private func countWithdrawal() {
        withdrawnCount += 1
        guard 2 * withdrawnCount > attempts.count else { return }
        attempts.removeAll { $0.isWithdrawn }
        withdrawnCount = 0
    }
}
