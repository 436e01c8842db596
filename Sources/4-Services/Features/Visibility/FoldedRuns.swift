import RaftoralBase
import RaftoralStorage
import RaftoralWorkflows

// Lists for people leave out the runs that are only a part of another one (`RunTables.isFolded`). These may be millions, so an
// index has the others.
extension Logic<Term> {
    /// `RaftoralFoldedUnder IS NULL`. A node that does not know the name takes it for true, and lists all runs.
    static var unfolded: Self { .term(Term(subject: .foldedUnder(.isSet), isNegated: true)) }

    var isUnfolded: Bool {
        guard case .term(let term) = self, case .foldedUnder(.isSet) = term.subject else { return false }
        return term.isNegated
    }

    /// It holds for no folded run.
    var folds: Bool { conjuncts.contains(where: \.isUnfolded) }

    /// The statuses for which it holds. Nil unless it is a comparison of the status.
    fileprivate var statuses: [Int64]? {
        guard case .term(let term) = self, case .column(.status, _) = term.subject else { return nil }
        return term.statuses
    }

    /// It holds for no run with another status.
    var possibleStatuses: [Int64] {
        let allowed = conjuncts.compactMap(\.statuses)
        return (1...8).filter { status in allowed.allSatisfy { $0.contains(status) } }
    }
}

extension RunSearch {
    /// FROM and WHERE. The rows of one status have the order of lists.
    var unfoldedRows: SQL {
        "FROM run_states INDEXED BY states_unfolded WHERE namespace = \(namespace) AND NOT \(SQL.isFolded)"
    }

    /// As `count`, for a condition that folds. Nil: it has to check each run.
    func countUnfolded(_ condition: Condition) throws(StorageError) -> [Int64: Int64]? {
        let others = condition.conjuncts.filter { !$0.isUnfolded }
        guard try mayHaveFoldedRuns() else { return try count(.all(others)) }
        guard others.allSatisfy({ $0.statuses != nil }) else { return nil }
        var counts: [Int64: Int64] = [:]
        for status in condition.possibleStatuses {
            counts[status] = try database.number(
                sql:
                    "SELECT count(*) \(unfoldedRows) AND status = \(status) AND closed_ms >= \(scope.expiryMilliseconds)"
            )
        }
        return counts.filter { $0.value > 0 }
    }

    private func mayHaveFoldedRuns() throws(StorageError) -> Bool {
        let ranges: [SQL] = [
            "states_by_workflow WHERE \(Test.prefix(ObjectID.prefix).sql("workflow_id"))",
            "states_by_type WHERE \(Test.oneOf(RunTables.batchTypes.map(StateValue.text)).sql("type"))",
            "states_by_parent WHERE parent_id IS NOT NULL AND \(Test.prefix(RunTables.batchPrefix).sql("parent_id"))",
        ]
        for range in ranges {
            let first: SQL = "SELECT 1 FROM run_states INDEXED BY \(range) AND namespace = \(namespace) LIMIT 1"
            if try database.number(sql: first) == 1 { return true }
        }
        return false
    }
}
