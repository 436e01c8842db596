import RaftoralBase
import RaftoralEngine
import RaftoralStorage
import RaftoralWorkflows

/// A part of a statement. Its text comes from literals of the program only: an interpolated value becomes a parameter.
struct SQL: ExpressibleByStringInterpolation, StringInterpolationProtocol, Sendable {
    private(set) var text = ""
    private(set) var values: [StateValue] = []

    init(stringLiteral: StaticString) { text = stringLiteral.description }
    init(stringInterpolation: SQL) { self = stringInterpolation }
    init(literalCapacity: Int, interpolationCount: Int) {}

    /// Whether a row with a `workflow_id` is no stray.
    init(_ owned: OwnedRows) { (text, values) = owned.hasStrays ? (OwnedRows.ofState, owned.values) : ("1", []) }

    /// The columns from which `RunReader` makes a run.
    static var runColumns: SQL {
        var columns: SQL = ""
        columns.text = RunReader.columns
        return columns
    }

    static var isFolded: SQL {
        var condition: SQL = ""
        condition.text = RunTables.isFolded
        return condition
    }

    mutating func appendLiteral(_ literal: StaticString) { text += literal.description }
    mutating func appendInterpolation(_ number: Int64) { appendInterpolation(StateValue.integer(number)) }

    mutating func appendInterpolation(_ value: StateValue) {
        text += "?"
        values.append(value)
    }

    mutating func appendInterpolation(_ part: SQL) {
        text += part.text
        values += part.values
    }

    mutating func appendInterpolation(_ parts: [SQL], separator: StaticString) {
        for (place, part) in parts.enumerated() {
            if place > 0 { appendLiteral(separator) }
            appendInterpolation(part)
        }
    }
}

extension StateDatabase {
    /// Filters have endless shapes, so the connection does not keep the statement.
    func prepare(sql: SQL) throws(StorageError) -> StateStatement { try prepare(sql.text, sql.values) }

    func each(sql: SQL, _ body: (StateStatement) -> Void) throws(StorageError) {
        let rows = try prepare(sql: sql)
        while try rows.step() { body(rows) }
    }

    /// 0 when the query has no row, or NULL.
    func number(sql: SQL) throws(StorageError) -> Int64 {
        let rows = try prepare(sql: sql)
        return try rows.step() ? rows.integer(0) : 0
    }
}

extension Logic<Term> {
    /// About the row `r` of `run_states`; of `run_counts`, if it names only types and statuses.
    var sql: SQL {
        switch self {
        case .term(let term): term.isNegated ? "NOT \(term.subject.sql)" : term.subject.sql
        case .all(let parts): parts.isEmpty ? "1" : "(\(parts.map(\.sql), separator: " AND "))"
        case .any(let parts): parts.isEmpty ? "0" : "(\(parts.map(\.sql), separator: " OR "))"
        }
    }
}

extension Term.Subject {
    fileprivate var sql: SQL {
        switch self {
        case .column(.close, .isSet): return "r.status != 1"
        case .column(let column, let test): return test.sql(column.sql)
        case .hasSuccessor(let test):
            return test.sql(
                """
                (r.status != 1 AND (r.status = 6 OR r.superseded OR EXISTS (SELECT 1 FROM run_states INDEXED BY states_by_workflow
                WHERE namespace = r.namespace AND workflow_id = r.workflow_id AND closed_ms >= r.closed_ms AND run > r.run
                AND superseded < 2)))
                """)
        case .foldedUnder(let test): return test.sql("iif(\(SQL.isFolded), r.parent_id, NULL)")
        case .isOwned(let rows): return SQL(rows)
        case .waits: return "r.status = 1"
        case .wait(let condition):
            return
                "(SELECT \(condition) FROM run_waits CROSS JOIN wait_groups AS g USING (namespace, wait) WHERE run = r.run)"
        case .shown(let name, let test): return ShownAttributes.sql(name, test)
        case .hasAttribute(let name):
            return "EXISTS (SELECT 1 FROM run_attributes WHERE run = r.run AND name = \(.text(name)))"
        case .attribute(let name, let tests, let isList):
            let tests: [SQL] = tests.map { "form = \($0.form.rawValue) AND \($0.test.sql("value"))" }
            let rows: SQL = "FROM run_attributes WHERE run = r.run AND name = \(.text(name))"
            // The sum of no rows is 0, and their maximum is NULL.
            return "(SELECT \((isList ? "total" : "max") as SQL)(\(tests, separator: " OR ")) \(rows))"
        }
    }
}

extension Test {
    /// Binds closer than AND and NOT.
    func sql(_ value: SQL) -> SQL {
        switch self {
        case .isSet: return "\(value) IS NOT NULL"
        case .oneOf(let values) where values.count == 1: return "\(value) = \(values[0])"
        case .oneOf(let values): return "\(value) IN (\(values.map { "\($0)" }, separator: ", "))"
        // No UTF-8 has this byte.
        case .prefix(let text): return "\(value) BETWEEN \(.text(text)) AND \(.text(text)) || x'ff'"
        case .range(let lower, let upper):
            let above: SQL? = lower.map { $0.isIncluded ? "\(value) >= \($0.value)" : "\(value) > \($0.value)" }
            let below: SQL? = upper.map { $0.isIncluded ? "\(value) <= \($0.value)" : "\(value) < \($0.value)" }
            return "(\([above, below].compactMap { $0 }, separator: " AND "))"
        }
    }
}

extension Column {
    fileprivate var sql: SQL {
        switch self {
        case .workflowID: "r.workflow_id"
        case .runID: "r.run_id"
        case .type: "r.type"
        case .queue: "r.queue"
        case .status: "r.status"
        case .parentID: "r.parent_id"
        case .parentRunID: "r.parent_run_id"
        case .rootID: "coalesce(r.root_id, r.workflow_id)"
        case .rootRunID: "coalesce(r.root_run_id, r.run_id)"
        case .start: "r.started_ms"
        case .execution: "r.execution_ms"
        // As in Temporal, a running run compares as if it ended in the year 9999.
        case .close: "r.closed_ms"
        case .duration: "iif(r.status = 1, NULL, max(0, r.closed_ms - r.execution_ms))"
        case .eventCount: "r.event_count"
        case .historyByteCount: "r.history_bytes"
        }
    }
}
