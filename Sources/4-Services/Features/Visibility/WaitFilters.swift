import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralStorage
import RaftoralWorkflows

/// The names by which filters ask what a running run waits for. `Raftoral` may be left out, unless runs have such an attribute.
enum WaitColumn: String, CaseIterable, Sendable {
    case reason = "RaftoralWaitReason"
    case queue = "RaftoralWaitQueue"
    case activity = "RaftoralWaitActivity"
    case cause = "RaftoralWaitCause"

    /// Comparisons of the wait reason in the filter of a list.
    static let reasonComparisonCountMax = 8

    init?(name: String) {
        guard let column = Self(rawValue: name) ?? Self(rawValue: "Raftoral" + name) else { return nil }
        self = column
    }

    /// About the row `g` of `wait_groups`.
    func condition(_ test: Test, _ stuck: StuckGroups) throws(FilterProblem) -> SQL {
        switch self {
        case .queue: return test.sql("g.queue")
        case .activity: return test.sql("g.activity")
        case .cause: return test.sql("g.cause")
        case .reason:
            guard case .oneOf(let values) = test else { return "1" }
            let names = WaitReason.all.map(\.name)
            for case .text(let text) in values where !names.contains(text) {
                throw .invalid("'\(text.prefix(100))' is no wait reason: use \(names.joined(separator: ", "))")
            }
            return stuck.condition(WaitReason.all.filter { values.contains(.text($0.name)) })
        }
    }
}

/// The groups of runs that wait in a queue for too long. The store does not tell them from those that wait normally.
struct StuckGroups: Sendable {
    private var groups: [(id: Int64, reason: WaitReason)] = []

    init() {}

    init(_ survey: WaitSurvey) {
        groups = survey.entries.filter { $0.reason != WaitReason($0.group.kind) }.map { ($0.group.id, $0.reason) }
    }

    /// About the row `g` of `wait_groups`.
    func condition(_ reasons: [WaitReason]) -> SQL {
        func list(_ numbers: [Int64]) -> SQL { "(\(numbers.map { "\($0)" as SQL }, separator: ", "))" }
        let kinds = list(Wait.Kind.allCases.filter { reasons.contains(WaitReason($0)) }.map(\.rawValue))
        let exceptions = groups.filter { reasons.contains($0.reason) != reasons.contains(.queued) }.map(\.id)
        return "((g.kind IN \(kinds)) != (g.wait IN \(list(exceptions))))"
    }
}

extension Logic<Term> {
    /// About the row `g` of `wait_groups`. Nil unless it asks only what runs wait for.
    var waitSQL: SQL? {
        switch self {
        case .term(let term):
            guard case .wait(let condition) = term.subject else { return nil }
            return term.isNegated ? "NOT \(condition)" : condition
        case .all(let parts), .any(let parts):
            let conditions = parts.compactMap(\.waitSQL)
            guard !parts.isEmpty, conditions.count == parts.count else { return nil }
            let separator: StaticString = if case .all = self { " AND " } else { " OR " }
            return "(\(conditions, separator: separator))"
        }
    }
}

extension RunSearch {
    private func waitGroups(_ conditions: [SQL]) -> SQL {
        "FROM wait_groups AS g WHERE namespace = \(namespace) AND \(conditions, separator: " AND ")"
    }

    /// The runs for which those of the conditions hold that ask what runs wait for. Nil: none does.
    func waitSource(for conjuncts: [Condition]) throws(StorageError) -> RunSource? {
        let conditions = conjuncts.compactMap(\.waitSQL)
        guard !conditions.isEmpty else { return nil }
        let groups = waitGroups(conditions)
        var ids: [Int64] = []
        try database.each(sql: "SELECT wait \(groups) LIMIT \(Int64(RunPlanner.orderedValueCount + 1))") {
            ids.append($0.integer(0))
        }
        func range(_ test: SQL, isOrdered: Bool) -> RunSource.Range {
            let rows: SQL = "FROM run_waits INDEXED BY waits_by_group WHERE namespace = \(namespace) AND wait \(test)"
            return .init(
                rows: "FROM (SELECT run, \(RunTables.openMilliseconds) AS closed_ms \(rows)) WHERE 1",
                isOrdered: isOrdered)
        }
        return RunSource(
            ranges: ids.count <= RunPlanner.orderedValueCount
                ? ids.map { range("= \($0)", isOrdered: true) }
                : [range("IN (SELECT wait \(groups))", isOrdered: false)],
            count: try database.number(sql: "SELECT sum(count) \(groups)"))
    }

    /// Nil unless the sums of `wait_groups` tell.
    func countWaiting(_ condition: Condition) throws(StorageError) -> Int64? {
        let others = condition.conjuncts.filter { $0.waitSQL == nil }
        guard others.count < condition.conjuncts.count, others.allSatisfy(\.isCounted) else { return nil }
        let groups = waitGroups(condition.conjuncts.compactMap(\.waitSQL))
        return try database.number(
            sql:
                "SELECT sum(count) FROM (SELECT type, 1 AS status, count \(groups)) AS r WHERE \(Condition.all(others).sql)"
        )
    }
}
