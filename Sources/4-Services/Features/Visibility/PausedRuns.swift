import RaftoralEngine
import RaftoralStorage

// The store has a paused run as a running one. Only what it waits for tells them apart.
extension RunSearch {
    private static let running: Int64 = 1
    private static let paused: Int64 = 8

    /// A condition on the wait group `g`. A paused run that has timed out counts as stuck.
    private var isPausedGroup: SQL {
        let kind = scope.namespace.kind == .activity ? Wait.Kind.paused : .workflowPaused
        return
            "(g.kind = \(kind.rawValue) OR g.kind = \(Wait.Kind.timedOut.rawValue) AND g.cause = \(StateValue.text(Wait.pause)))"
    }

    /// Makes the comparisons of the status tell paused runs from running ones.
    func tellingPauses(in condition: Condition) throws(StorageError) -> Condition {
        guard condition.terms.contains(where: Self.separatesPauses), try hasPausedRuns() else { return condition }
        return withPauses(in: condition)
    }

    /// As `count`, with the paused runs under their own status.
    func countWithPauses(_ condition: Condition) throws(StorageError) -> [Int64: Int64] {
        var counts = try count(condition)
        guard counts[Self.running] != nil, try hasPausedRuns() else { return counts }
        let pausedCount = try count(.all(condition.conjuncts + [openRuns(isPaused: true)]))[Self.running] ?? 0
        counts[Self.running, default: 0] -= pausedCount
        counts[Self.paused] = pausedCount
        return counts.filter { $0.value > 0 }
    }

    private func hasPausedRuns() throws(StorageError) -> Bool {
        let sql: SQL = "SELECT 1 FROM wait_groups AS g WHERE namespace = \(namespace) AND \(isPausedGroup) LIMIT 1"
        return try database.first(sql.text, sql.values) { $0.integer(0) } != nil
    }

    private static func separatesPauses(_ term: Term) -> Bool {
        guard case .column(.status, _) = term.subject else { return false }
        return term.statuses.contains(running) != term.statuses.contains(paused)
    }

    private func openRuns(isPaused: Bool) -> Condition {
        .term(Term(subject: .wait(isPaused ? isPausedGroup : "NOT \(isPausedGroup)")))
    }

    private func withPauses(in condition: Condition) -> Condition {
        switch condition {
        case .all(let parts): return .all(parts.map { withPauses(in: $0) })
        case .any(let parts): return .any(parts.map { withPauses(in: $0) })
        case .term(let term):
            guard Self.separatesPauses(term) else { return condition }
            let open = openRuns(isPaused: term.statuses.contains(Self.paused))
            let ended = term.statuses.filter { $0 != Self.running && $0 != Self.paused }
            return ended.isEmpty ? open : .any([open, .column(.status, .oneOf(ended.map(StateValue.integer)))])
        }
    }
}
