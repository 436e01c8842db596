import RaftoralStorage
import RaftoralWorkflows

/// Parts of indexes that together have every run for which a condition holds, and maybe others.
struct RunSource {
    struct Range {
        /// FROM and WHERE, for rows with `closed_ms` and `run`.
        let rows: SQL
        /// The index has these rows in the order of lists.
        let isOrdered: Bool
        /// A run may have several of these rows.
        var hasRepeats = false
    }

    var ranges: [Range]
    /// Its rows; an estimate if they are more than a probe reads.
    var count: Int64
    /// It is ordered, and has only runs for which its term holds.
    var isExact = false

    var isOrdered: Bool { ranges.allSatisfy(\.isOrdered) }
}

/// Chooses the indexes for a condition. SQLite has no statistics here, and could not use the order of several indexes at once.
struct RunPlanner {
    /// More values of IN are read as one range, without order.
    static let orderedValueCount = 32

    private let search: RunSearch
    private let total: Int64

    init(_ search: RunSearch) throws(StorageError) {
        self.search = search
        total = try search.database.number(
            sql: "SELECT sum(count) FROM run_counts WHERE namespace = \(search.namespace)")
    }

    var everything: RunSource {
        let rows: SQL = "FROM run_states INDEXED BY states_by_end WHERE namespace = \(search.namespace)"
        return RunSource(ranges: [.init(rows: rows, isOrdered: true)], count: total)
    }

    /// The smallest source, and the smallest one that is ordered.
    func sources(for condition: Condition) throws(StorageError) -> (best: RunSource, ordered: RunSource) {
        var sources = [try search.waitSource(for: condition.conjuncts)].compactMap { $0 }
        if condition.folds { sources.append(try unfolded(with: condition.possibleStatuses)) }
        for part in condition.conjuncts where part.waitSQL == nil {
            if let source = try source(for: part) { sources.append(source) }
        }
        // Of equals, the first wins.
        sources.append(everything)
        return (
            sources.min { $0.count < $1.count } ?? everything,
            sources.filter(\.isOrdered).min { $0.count < $1.count } ?? everything
        )
    }

    private func unfolded(with statuses: [Int64]) throws(StorageError) -> RunSource {
        let test = Test.oneOf(statuses.map(StateValue.integer))
        let parts = ranges(search.unfoldedRows, "status", test)
        return RunSource(ranges: parts, count: min(try probe(parts), try counted(.column(.status, test))))
    }

    private func source(for condition: Condition) throws(StorageError) -> RunSource? {
        switch condition {
        case .all: return try sources(for: condition).best
        case .any(let parts):
            var union = RunSource(ranges: [], count: 0)
            for part in parts {
                guard let source = try source(for: part) else { return nil }
                union = RunSource(ranges: union.ranges + source.ranges, count: union.count + source.count)
                guard union.count <= total else { return nil }
            }
            return union
        case .term(let term):
            guard let ranges = ranges(for: term) else { return try search.waitSource(for: [condition]) }
            var source = RunSource(ranges: ranges, count: try condition.isCounted ? counted(condition) : probe(ranges))
            if case .attribute = term.subject { source.isExact = source.isOrdered }
            return source
        }
    }

    private func counted(_ condition: Condition) throws(StorageError) -> Int64 {
        try search.database.number(
            sql: "SELECT sum(count) FROM run_counts AS r WHERE namespace = \(search.namespace) AND \(condition.sql)")
    }

    private func probe(_ ranges: [RunSource.Range]) throws(StorageError) -> Int64 {
        var count: Int64 = 0
        for range in ranges where count < search.probeCount {
            count += try search.database.number(
                sql: "SELECT count(*) FROM (SELECT 1 \(range.rows) LIMIT \(search.probeCount - count))")
        }
        return count < search.probeCount ? count : max(count, total / 4)
    }

    private func ranges(for term: Term) -> [RunSource.Range]? {
        func runs(_ index: SQL, _ column: SQL, _ test: Test) -> [RunSource.Range] {
            ranges("FROM run_states INDEXED BY \(index) WHERE namespace = \(search.namespace)", column, test)
        }
        func attributes(_ name: String) -> SQL {
            "FROM run_attributes INDEXED BY attributes_by_value WHERE namespace = \(search.namespace) AND name = \(.text(name))"
        }
        if case .column(.status, _) = term.subject {
            return runs("states_by_status", "status", .oneOf(term.statuses.map(StateValue.integer)))
        }
        guard !term.isNegated else { return nil }
        switch term.subject {
        case .column(.workflowID, let test): return runs("states_by_workflow", "workflow_id", test)
        case .column(.type, let test): return runs("states_by_type", "type", test)
        case .column(.parentID, let test), .foldedUnder(let test):
            return runs("states_by_parent", "parent_id IS NOT NULL AND parent_id", test)
        case .column(.rootID, let test):
            return runs("states_by_root", "root_id IS NOT NULL AND root_id", test)
                + runs("states_by_workflow", "workflow_id", test)
        case .column(.runID, .isSet): return nil
        case .column(.runID, let test):
            let rows: SQL =
                "FROM run_states INDEXED BY states_by_run_id WHERE namespace = \(search.namespace) AND \(test.sql("run_id"))"
            return [.init(rows: rows, isOrdered: false)]
        case .column, .wait, .waits, .isOwned, .hasSuccessor, .shown: return nil
        case .hasAttribute(let name): return [.init(rows: attributes(name), isOrdered: false, hasRepeats: true)]
        case .attribute(let name, let tests, _):
            return tests.flatMap {
                ranges("\(attributes(name)) AND form = \($0.form.rawValue)", "value", $0.test, hasLists: true)
            }
        }
    }

    private func ranges(_ rows: SQL, _ column: SQL, _ test: Test, hasLists: Bool = false) -> [RunSource.Range] {
        guard case .oneOf(let values) = test, values.count <= Self.orderedValueCount else {
            return [.init(rows: "\(rows) AND \(test.sql(column))", isOrdered: false, hasRepeats: hasLists)]
        }
        return values.map { .init(rows: "\(rows) AND \(column) = \($0)", isOrdered: true) }
    }
}

extension Logic<Term> {
    /// `run_counts` can tell for how many runs it holds.
    var isCounted: Bool {
        terms.allSatisfy {
            if case .column(let column, _) = $0.subject { column == .type || column == .status } else { false }
        }
    }

    /// No run for which it holds has `closed_ms` outside these.
    var ends: (lowest: Int64, highest: Int64) {
        let open = RunTables.openMilliseconds
        var (lowest, highest) = (Int64.min, open)
        for case .term(let term) in conjuncts {
            switch (term.subject, term.isNegated) {
            case (.column(.status, _), _):
                if term.statuses == [1] {
                    lowest = open
                } else if !term.statuses.contains(1) {
                    highest = min(highest, open - 1)
                }
            case (.column(.close, .isSet), true), (.wait, _), (.waits, false): lowest = open
            case (.column(.close, .isSet), false): highest = min(highest, open - 1)
            case (.column(.close, .range(let lower, let upper)), false):
                lowest = max(lowest, lower?.value.rounded ?? .min)
                highest = min(highest, upper?.value.rounded ?? .max)
            // No run ends before it starts.
            case (.column(.start, .range(let lower?, _)), false):
                lowest = max(lowest, min(open, lower.value.rounded ?? .min))
            default: continue
            }
        }
        return (lowest, highest)
    }
}

extension Term {
    /// The statuses for which a term about the status holds.
    var statuses: [Int64] {
        guard case .column(_, let test) = subject else { return [] }
        return (1...8).filter { test.passes(.integer($0)) != isNegated }
    }
}

extension Test {
    /// For integers and strings.
    func passes(_ value: StateValue) -> Bool {
        func precedes(_ one: StateValue, _ other: StateValue) -> Bool {
            switch (one, other) {
            case (.integer(let one), .integer(let other)): one < other
            case (.text(let one), .text(let other)): one.utf8.lexicographicallyPrecedes(other.utf8)
            default: false
            }
        }
        switch self {
        case .isSet: return true
        case .oneOf(let values): return values.contains(value)
        case .prefix(let start):
            return if case .text(let text) = value { text.utf8.starts(with: start.utf8) } else { false }
        case .range(let lower, let upper):
            return lower.map { precedes($0.value, value) || $0.isIncluded && $0.value == value } ?? true
                && upper.map { precedes(value, $0.value) || $0.isIncluded && $0.value == value } ?? true
        }
    }
}

extension StateValue {
    /// Either neighbor of a fraction is a bound that loses no whole millisecond.
    fileprivate var rounded: Int64? {
        switch self {
        case .integer(let number): number
        case .real(let number): Int64(exactly: number.rounded(.down))
        default: nil
        }
    }
}
