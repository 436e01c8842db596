import RaftoralBase
import RaftoralEngine
import RaftoralStorage
import RaftoralWorkflows

/// The failures that their code has declared final, and that `FailureJudge` has not judged yet. Each has a row in `FailureIndex`.
///
/// The overview leaves the newest ones out, so that a steady flow of outcomes does not show as a few failures at any time. The others
/// count like any failure, so a judge that cannot decide hides nothing.
enum UnjudgedFailures {
    struct Position: Equatable, Sendable {
        var namespace: Namespace.Number = 0
        var closedMilliseconds: Int64 = -1
        var run: LogIndex = 0
    }

    /// For how long the overview leaves out a final failure whose caller is still running, or that has no verdict yet.
    static let graceMillisecondsMax: Int64 = 10_000
    private static let pageRunCount = 128
    /// Beyond so many in one namespace, the overview counts them as failures.
    private static let countedRunCount: Int64 = 50_000

    private static var isRow: SQL {
        "u.name = \(.text(FailureIndex.attribute)) AND u.form = \(IndexedValues.Form.unjudged.rawValue) AND u.value = ''"
    }

    private static func rows(in namespace: Namespace.Number, since: Int64) -> SQL {
        """
        FROM run_attributes AS u INDEXED BY attributes_by_value
        WHERE u.namespace = \(Int64(namespace)) AND \(isRow) AND u.closed_ms >= \(since)
        """
    }

    /// The next ones of a single namespace. None: the pass is over.
    static func page(after cursor: Position, in namespaces: [Namespace.Number], _ database: StateDatabase)
        throws(StorageError) -> [Position]
    {
        for namespace in namespaces where namespace >= cursor.namespace {
            let start = namespace == cursor.namespace ? cursor : Position()
            let sql: SQL = """
                SELECT u.closed_ms, u.run \(rows(in: namespace, since: start.closedMilliseconds))
                AND (u.closed_ms > \(start.closedMilliseconds) OR u.run > \(.index(start.run)))
                ORDER BY u.closed_ms, u.run LIMIT \(Int64(pageRunCount))
                """
            let page = try database.all(sql.text, sql.values) {
                Position(namespace: namespace, closedMilliseconds: $0.integer(0), run: LogIndex($0.number(1)))
            }
            if !page.isEmpty { return page }
        }
        return []
    }

    /// A condition on the row `a` of a failure group.
    static func isPastGrace(at now: Int64) -> SQL {
        """
        (a.closed_ms < \(now &- graceMillisecondsMax)
        OR NOT EXISTS (SELECT 1 FROM run_attributes AS u WHERE u.run = a.run AND \(isRow)))
        """
    }

    /// Counts those that the overview leaves out, by workflow types and periods of `RecentEnds`.
    static func withinGrace(in namespace: Namespace.Number, at now: Int64, _ database: StateDatabase)
        throws(StorageError) -> [(type: String, period: Int64, count: UInt64)]
    {
        let sql: SQL = """
            SELECT r.type, r.closed_ms / \(RecentEnds.periodMilliseconds), count(*)
            FROM (SELECT u.run \(rows(in: namespace, since: now &- graceMillisecondsMax)) LIMIT \(countedRunCount)) AS f
            CROSS JOIN run_states AS r ON r.run = f.run GROUP BY 1, 2
            """
        return try database.all(sql.text, sql.values) { (type: $0.text(0), period: $0.integer(1), count: $0.number(2)) }
    }
}
