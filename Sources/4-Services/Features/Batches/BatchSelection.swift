import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralStorage
import RaftoralTemporalMessages
import RaftoralWorkflows

// The store has only the present: what a run waited for, or which attributes it had, is gone when the job reaches it. So the job
// keeps the runs that matched at its start.
extension BatchSelection {
    /// Runs that a batch job selects at its start. It finds further ones by applying its filter again when it reaches them.
    static let runCountMax = 100_000

    init(runs: [Int64]) {
        var (writer, last): (ByteWriter, Int64) = (ByteWriter(), 0)
        for run in runs {
            let difference = run &- last
            writer.append(varint: UInt64(bitPattern: (difference << 1) ^ (difference >> 63)))
            last = run
        }
        self.init(count: Int64(runs.count), differences: writer.bytes)
    }

    var runs: [LogIndex] {
        var (reader, last, runs): (ByteReader, UInt64, [LogIndex]) = (ByteReader(differences), 0, [])
        while let value = try? reader.varint() {
            last &+= (value >> 1) ^ (0 &- (value & 1))
            runs.append(LogIndex(last))
        }
        return runs
    }
}

extension ExecutionCommand.StartBatch {
    /// Counts the runs that the job is for, and selects the first ones. Returns why the job must not start.
    @discardableResult
    mutating func select(_ filter: Condition, _ search: RunSearch, countMax: Int) throws(StorageError) -> FilterProblem?
    {
        let condition = BatchReach(request.operation, variant).narrowing(filter)
        let runs: ConfirmedRuns
        if confirmed.isEmpty {
            runs = try ConfirmedRuns(matching: condition, search, countMax: countMax)
        } else if let own = confirmed.first(where: { $0.hashRange.contains(search.scope.range.first) }) {
            // Both halves of a shard have its runs under the same indexes.
            runs = try own.stillMatching(condition, search)
        } else {
            runs = ConfirmedRuns(position: try search.beginning(), selection: BatchSelection(runs: []))
        }
        (totalCount, position, selection) = (runs.totalCount, runs.position, runs.selection)
        if part?.hashRange.isHome != true { confirmed = [] }
        return runs.problem(with: filter, in: search.scope)
    }
}

extension BatchReach {
    init(_ operation: BatchOperation?, _ variant: BatchVariant?) {
        let isForNewest = operation?.type == .resetWorkflow || variant?.dismisses == true
        self = isForNewest ? .newest : operation?.takesEndedRuns == true ? .all : .running
    }

    func narrowing(_ filter: Condition) -> Condition {
        switch self {
        case .running, .unrecognized: .all(filter.conjuncts + [.status(in: [.running])])
        // A reset of an earlier run would throw its workflow back, and repeat the work of all later ones.
        case .newest: filter.withoutSuccessors
        case .all: filter
        }
    }
}

extension ConfirmedRuns {
    init(matching condition: Condition, _ search: RunSearch, countMax: Int) throws(StorageError) {
        var runs: [Int64] = []
        var walk = try RunSearch.Walk(search, condition, columns: "run", from: nil)
        if countMax > 0 {
            _ = try walk.advance(over: try RunPlanner(search).sources(for: condition).best, firstCount: .max) { row in
                runs.append(row.integer(0))
                return runs.count < countMax
            }
        }
        let position = runs.isEmpty ? try search.beginning() : walk.position
        let count = runs.count < countMax ? Int64(runs.count) : try search.count(condition).values.reduce(0, +)
        self.init(
            hashRange: search.scope.range, totalCount: count, position: position,
            selection: countMax > 0 ? BatchSelection(runs: runs) : nil)
    }

    /// Leaves out the runs that no longer match. One that has been continued since stays if its successor matches.
    /// The indexes come from a client, so this also keeps the runs of other namespaces out.
    fileprivate func stillMatching(_ condition: Condition, _ search: RunSearch) throws(StorageError) -> Self {
        let check = try search.database.prepare(
            sql: """
                SELECT 1 FROM run_states AS r NOT INDEXED WHERE run = \(StateValue.null) AND namespace = \(search.namespace)
                AND closed_ms >= \(search.scope.expiryMilliseconds) AND \(condition.sql)
                """)
        defer { check.reset() }
        func matches(_ run: LogIndex) throws(StorageError) -> Bool {
            try check.bind([.index(run)])
            return try check.step()
        }
        var (kept, seen): ([Int64], Set<LogIndex>) = ([], [])
        for run in selection?.runs ?? [] where seen.insert(run).inserted {
            if try !matches(run) {
                guard let newest = try successor(of: run, search), try matches(newest) else { continue }
            }
            kept.append(Int64(clamping: run.rawValue))
        }
        return Self(
            hashRange: search.scope.range, totalCount: Int64(kept.count) + unselectedCount, position: position,
            selection: BatchSelection(runs: kept))
    }

    /// The newest run of the same chain, if the run was open at the preview.
    private func successor(of index: LogIndex, _ search: RunSearch) throws(StorageError) -> LogIndex? {
        let reader = RunReader(search.database, group: search.scope.group)
        guard let position, case .success(let run)? = try reader.runWithoutEvents(index),
            run.state.section == search.scope.namespace, run.kind == .workflow,
            run.state.closedIndex > position.firstPageIndex,
            let newest = try reader.index(of: .newest(search.scope.namespace, UTF8Key(run.request.workflowID))),
            case .success(let later)? = try reader.runWithoutEvents(newest)
        else { return nil }
        return later.state.firstRunID == run.state.firstRunID ? newest : nil
    }

    private var unselectedCount: Int64 { totalCount - (selection?.count ?? totalCount) }

    /// The job finds the runs behind its selection by its filter, which must then give the same answer as now.
    func problem(with filter: Condition, in scope: SearchScope) -> FilterProblem? {
        guard unselectedCount > 0 else { return nil }
        let leavesOpenRuns = position?.closedMilliseconds == RunTables.openMilliseconds
        guard
            filter.terms.contains(where: {
                $0.mayComeTrueAfterEnd || leavesOpenRuns && $0.mayChangeWhileOpen(scope.namespace.kind)
            })
        else { return nil }
        return FilterProblem(
            reason:
                "\(totalCount) runs match, and others may come to match while the job runs. With such a filter a job takes at most "
                + "\(BatchSelection.runCountMax) runs of a group: start several jobs, for example for ranges of StartTime"
        )
    }
}

extension Term {
    fileprivate var mayComeTrueAfterEnd: Bool {
        switch subject {
        case .hasSuccessor(let test): test.passes(.integer(1)) != isNegated && test.passes(.integer(0)) == isNegated
        case .hasAttribute(let name): name == FailureIndex.attribute && isNegated
        case .column, .wait, .waits, .isOwned, .foldedUnder, .shown, .attribute: false
        }
    }

    /// The end of a run does not count: `takingRunsAsOpen` undoes it.
    fileprivate func mayChangeWhileOpen(_ kind: RunKind) -> Bool {
        switch subject {
        case .column(.status, _): statuses.contains(8) && !statuses.contains(1)
        case .column(.queue, _), .column(.execution, _): kind == .activity
        case .column(let column, _): column == .eventCount || column == .historyByteCount
        case .wait, .shown, .hasAttribute, .attribute: true
        case .waits, .isOwned, .hasSuccessor, .foldedUnder: false
        }
    }
}

extension Logic<Term> {
    var withoutSuccessors: Self { .all(conjuncts + [.term(Term(subject: .hasSuccessor(.oneOf([.integer(0)]))))]) }

    /// For runs that were open at the start of a job, and may have ended since.
    var takingRunsAsOpen: Self {
        switch self {
        case .all(let parts): return .all(parts.map(\.takingRunsAsOpen))
        case .any(let parts): return .any(parts.map(\.takingRunsAsOpen))
        case .term(let term):
            let holds: Bool
            switch term.subject {
            case .column(.status, let test): holds = test.passes(.integer(1))
            case .hasSuccessor(let test): holds = test.passes(.integer(0))
            case .waits: holds = true
            case .column(.close, .isSet), .column(.duration, .isSet): holds = false
            case .column(.close, .range(_, let upper)): holds = upper == nil
            case .column(.duration, _): return .any([])
            default: return self
            }
            return holds != term.isNegated ? .all([]) : .any([])
        }
    }
}
