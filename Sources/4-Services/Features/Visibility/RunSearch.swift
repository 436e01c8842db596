import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralStorage
import RaftoralWorkflows

/// What the loop knows of a namespace, for a query on another thread.
struct SearchScope: Sendable {
    /// With the kind of runs that the query is for.
    var namespace: RunSection
    /// Runs that ended before this time count as absent.
    var expiryMilliseconds: Int64
    var registered: SearchAttributeTypes
    var group: GroupID
    /// Only for filters that ask why runs wait.
    var pollers: Pollers?
    /// Rows that are read to learn whether a source is small. Tests lower it.
    var probeCount: Int64 = 5_000
    /// The name of the namespace, and what this group has of it.
    var name = ""
    var range = HashRange.whole
    var owned = OwnedRows(nil)
    /// The group's time when the search began.
    var milliseconds: Int64 = 0
    /// The choice of the namespace.
    var pausesSteps = false
    var jumps = TimeJumps.empty
    /// Where the log has continued after the last restore, promotion or recovery; 0: there was none.
    var rewoundIndex: LogIndex = 0
    var injectedBugs: InjectedBugs = []
}

extension SearchScope {
    init(_ kind: RunKind, of namespace: Namespace, in engine: ExecutionMachine, pollers: Pollers? = nil) {
        self.init(
            namespace: kind.section(of: namespace.number),
            expiryMilliseconds: namespace.expiry(at: engine.newestMilliseconds),
            registered: namespace.record.searchAttributes, group: engine.group, pollers: pollers, name: namespace.name,
            range: namespace.range, owned: OwnedRows(namespace), pausesSteps: namespace.record.onMaxAttempts == .pause)
        jumps = namespace.jumps
        rewoundIndex = engine.rewoundIndex
        injectedBugs = engine.injectedBugs
    }
}

/// Finds the runs of one namespace in the store, within one read transaction.
///
/// Lists have the running runs first, the newest first; then the others, the last to end first. An index gives candidates in this
/// order, and a second statement checks the whole condition for each.
struct RunSearch {
    /// The place of a run in a list. Greater keys come first.
    struct Key: Comparable {
        let end: Int64
        let run: Int64

        static func < (one: Key, other: Key) -> Bool { (one.end, one.run) < (other.end, other.run) }
    }

    let database: StateDatabase
    let scope: SearchScope

    var namespace: Int64 { Int64(scope.namespace) }
    var probeCount: Int64 { scope.probeCount }

    private static let open = RunTables.openMilliseconds

    init(_ database: StateDatabase, _ scope: SearchScope) {
        (self.database, self.scope) = (database, scope)
        database.showsTest = ShownAttributes.holds
    }

    /// The condition holds for no stray.
    func condition(_ filter: FilterSyntax) throws(StorageError) -> Result<Condition, FilterProblem> {
        let names = try AttributeNames(of: filter, in: scope, database)
        var stuck = StuckGroups()
        if let pollers = scope.pollers {
            stuck = StuckGroups(try WaitSurvey(of: [scope.namespace.namespace], pollers, group: scope.group, database))
        }
        let result = Result { () throws(FilterProblem) in try Condition(filter, stuck: stuck, names.attribute) }
        guard case .success(let condition) = result else { return result }
        if let problem = problem(withShortIDsIn: condition) { return .failure(problem) }
        let resolved = try tellingPauses(in: resolvingShortIDs(in: condition))
        guard scope.owned.hasStrays else { return .success(resolved) }
        return .success(.all(resolved.conjuncts + [.term(Term(subject: .isOwned(scope.owned)))]))
    }

    // MARK: - Lists

    /// Before all runs that exist now.
    func beginning() throws(StorageError) -> ListPosition {
        let index = LogIndex(UInt64(clamping: try database.number("SELECT applied_index FROM head")))
        let end = try database.number(
            "SELECT max(closed_ms) FROM run_states WHERE namespace = ? AND closed_ms < ?", .integer(namespace),
            .integer(Self.open))
        return ListPosition(
            firstPageIndex: index, firstPageMilliseconds: end, closedMilliseconds: Self.open, run: index + 1)
    }

    /// Gives `take` each run and its checkpoint count until it returns false. Returns where the next page begins; nil at the end.
    /// - Parameter expectedCount: how many runs `take` may want.
    func list(
        _ condition: Condition, after position: ListPosition?, expectedCount: Int, _ take: (Execution, Int64) -> Bool
    ) throws(StorageError) -> ListPosition? {
        let reader = RunReader(database, group: scope.group)
        let (best, ordered) = try RunPlanner(self).sources(for: condition)
        // Checking an attribute takes another page of the store for each run.
        let unchecked: Condition = best.isExact && condition.terms.count == 1 ? .all([]) : condition
        var walk = try Walk(self, unchecked, columns: "\(SQL.runColumns), checkpoint_count", from: position)
        func visit(_ row: StateStatement) throws(StorageError) -> Bool {
            guard let run = try reader.decodableRun(from: row) else { return true }
            return take(run, row.integer(4))
        }
        // Each round over a large source without order reads all of it. If many runs match, the page is full before that.
        var outcome = Walk.Outcome.spent
        if !best.isOrdered, best.count >= probeCount {
            outcome = try walk.advance(over: ordered, firstCount: Int64(expectedCount), budget: probeCount, visit)
        }
        if outcome == .spent {
            outcome = try walk.advance(
                over: best, firstCount: best.isOrdered ? Int64(expectedCount) : probeCount, visit)
        }
        return outcome == .stopped ? walk.position : nil
    }

    /// Visits the runs that match in the order that they had at the first page: a run that has ended since keeps its place
    /// among the running ones, so no run is missed or repeated.
    struct Walk {
        enum Outcome { case stopped, ended, spent }

        private let search: RunSearch
        private let check: StateStatement
        private let ends: (lowest: Int64, highest: Int64)
        private let firstPageIndex: Int64
        /// The last end before the first page.
        private let firstPageEnd: Int64
        private let isFirstPage: Bool
        /// Candidates from here on have been visited.
        private var key: Key

        init(_ search: RunSearch, _ condition: Condition, columns: SQL, from position: ListPosition?)
            throws(StorageError)
        {
            (self.search, isFirstPage) = (search, position == nil)
            ends = (max(condition.ends.lowest, search.scope.expiryMilliseconds), condition.ends.highest)
            let from = if let position { position } else { try search.beginning() }
            (firstPageIndex, firstPageEnd) = (Int64(clamping: from.firstPageIndex.rawValue), from.firstPageMilliseconds)
            key = Key(end: from.closedMilliseconds, run: isFirstPage ? .max : Int64(clamping: from.run.rawValue))
            check = try search.database.prepare(
                sql: """
                    SELECT \(columns) FROM run_states AS r NOT INDEXED WHERE run = \(StateValue.null)
                    AND iif(closed_index > \(firstPageIndex), \(open), closed_ms) = \(StateValue.null) AND \(condition.sql)
                    """)
        }

        var position: ListPosition {
            ListPosition(
                firstPageIndex: LogIndex(UInt64(clamping: firstPageIndex)), firstPageMilliseconds: firstPageEnd,
                closedMilliseconds: key.end, run: LogIndex(UInt64(clamping: key.run)))
        }

        /// Reads candidates in rounds of growing size, until `visit` returns false or `budget` candidates have been checked.
        mutating func advance(
            over source: RunSource, firstCount: Int64, budget: Int64 = .max,
            _ visit: (StateStatement) throws(StorageError) -> Bool
        ) throws(StorageError) -> Outcome {
            defer { check.reset() }
            let largestCount = source.isOrdered ? search.probeCount : 50 * search.probeCount
            var (count, budget) = (max(1, min(firstCount, largestCount)), budget)
            while budget > 0 {
                let (keys, hasMore) = try candidates(of: source, count: min(count, budget))
                for candidate in keys where candidate < key {
                    key = candidate
                    try check.bind([.integer(key.run), .integer(firstPageIndex), .integer(open), .integer(key.end)])
                    if try check.step(), try !visit(check) { return .stopped }
                }
                guard hasMore else { return .ended }
                (count, budget) = (min(4 * count, largestCount), budget - count)
            }
            return .spent
        }

        /// The next `count` rows of the source, in order. A run may be there twice.
        private func candidates(of source: RunSource, count: Int64) throws(StorageError) -> ([Key], hasMore: Bool) {
            var keys: [Key] = []
            for range in source.ranges {
                for query in queries(range) {
                    try search.database.each(sql: "\(query) LIMIT \(count)") {
                        keys.append(Key(end: $0.integer(0), run: $0.integer(1)))
                    }
                }
                keys = Array(keys.ordered(by: >).prefix(Int(count)))
            }
            return (keys, keys.count == count)
        }

        private func queries(_ range: RunSource.Range) -> [SQL] {
            let all: SQL = "SELECT closed_ms, run \(range.rows)"
            let order: SQL = "ORDER BY closed_ms DESC, run DESC"
            let highestEnded = min(ends.highest, firstPageEnd, open - 1)
            var queries: [SQL] = []
            if range.isOrdered {
                // All running runs have the same end, and SQLite seeks to a run only behind an equality.
                if ends.lowest <= key.end, key.end <= ends.highest {
                    queries.append("\(all) AND closed_ms = \(key.end) AND run < \(key.run) ORDER BY run DESC")
                }
                if ends.lowest < key.end {
                    queries.append(
                        "\(all) AND closed_ms BETWEEN \(ends.lowest) AND \(min(highestEnded, key.end - 1)) \(order)")
                }
            } else {
                queries.append(
                    "\(all) AND closed_ms BETWEEN \(ends.lowest) AND \(ends.highest) AND (closed_ms, run) < (\(key.end), \(key.run)) \(order)"
                )
            }
            guard key.end == open, !isFirstPage else { return queries }
            let since: SQL = "closed_ms BETWEEN \(max(ends.lowest, firstPageEnd)) AND \(min(ends.highest, open - 1))"
            return queries + ["SELECT \(open), run \(range.rows) AND \(since) AND run < \(key.run) ORDER BY +run DESC"]
        }
    }
}

extension ListPosition {
    /// Nil: the bytes are no token of a list.
    init?(token: [UInt8]) {
        guard let position = try? Self(decoding: token), position.encoded() == token, position.run > 0,
            position.run.rawValue - 1 <= position.firstPageIndex.rawValue,
            position.closedMilliseconds <= RunTables.openMilliseconds
        else { return nil }
        self = position
    }
}
