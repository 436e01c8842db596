import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralStorage
import RaftoralWorkflows

/// Counts the failed runs of each group, with bounded work, on a thread of the store.
struct FailureSurvey {
    /// Failure groups that the overview lists. It counts the others.
    static let listedGroupCountMax = 50
    /// Failure groups of one namespace that the overview finds, and recent failed runs whose groups it adds to these.
    static let foundGroupCountMax: Int64 = 200
    /// Failed runs that one overview counts.
    static let countedRunCountMax: Int64 = 200_000
    /// Failed runs for which one overview checks whether their workflow was started again.
    static let checkedRunCountMax: Int64 = 5_000
    /// Different messages that the overview lists for a failure group.
    static let listedMessageCountMax = 5
    /// The newest runs whose messages the overview counts, in a failure group that is too large for an exact count.
    private static let sampledRunCountMax: Int64 = 1_000

    private let database: StateDatabase
    private let nowMilliseconds: Int64
    private var groups: [(report: FailureGroup, rows: SQL)] = []
    private var countBudget = countedRunCountMax
    private var checkBudget = checkedRunCountMax
    /// The namespaces that have more groups than it has found.
    private var incompleteNames: Set<String> = []
    /// By the names of namespaces.
    private(set) var counts: [String: UInt64] = [:]

    init(_ database: StateDatabase, at nowMilliseconds: Int64) {
        self.database = database
        self.nowMilliseconds = nowMilliseconds
    }

    /// - Parameter expiry: runs that ended before this time count as absent.
    mutating func add(_ namespace: Namespace.Number, name: String, expiry: Int64, owned: OwnedRows = OwnedRows(nil))
        throws(StorageError)
    {
        let all: SQL = """
            FROM run_attributes AS a INDEXED BY attributes_by_value
            WHERE namespace = \(Int64(namespace)) AND name = \(.text(FailureIndex.attribute)) AND form = \(IndexedValues.Form.string.rawValue)
            """
        let found = try groupIDs(all, in: namespace)
        if found.isCut { incompleteNames.insert(name) }
        for id in found.ids {
            var rows: SQL = "\(all) AND value = \(.text(id)) AND closed_ms >= \(expiry)"
            rows = "\(rows) AND \(UnjudgedFailures.isPastGrace(at: nowMilliseconds))"
            if owned.hasStrays { rows = "\(rows) AND (SELECT \(SQL(owned)) FROM run_states AS r WHERE r.run = a.run)" }
            var count = try number("SELECT count(*) FROM (SELECT 1 \(rows) LIMIT \(max(100, countBudget)))")
            let isEstimate = count > checkBudget || count >= max(100, countBudget)
            countBudget -= count
            if !isEstimate {
                checkBudget -= count
                rows =
                    "\(rows) AND (SELECT \(Condition.all([]).withoutSuccessors.sql) FROM run_states AS r WHERE r.run = a.run)"
                count = try number("SELECT count(*) \(rows)")
            }
            guard count > 0 else { continue }
            let last = try number("SELECT closed_ms \(rows) ORDER BY closed_ms DESC LIMIT 1")
            let report = FailureGroup(
                namespace: name, count: UInt64(count), query: FailureIndex.query(id), lastMilliseconds: last,
                newest: RunFailure(),
                isEstimate: isEstimate)
            groups.append((report, rows))
            counts[name, default: 0] += report.count
        }
    }

    /// Seeks from group to group. If there are too many, those of the latest failures must not be missing.
    private func groupIDs(_ rows: SQL, in namespace: Namespace.Number) throws(StorageError) -> (
        ids: [String], isCut: Bool
    ) {
        var ids: [String] = []
        let countMax = groups.count < WaitSurvey.groupCountMax ? Self.foundGroupCountMax : 1
        while ids.count <= countMax {
            let next: SQL = "SELECT value \(rows) AND value > \(.text(ids.last ?? "")) ORDER BY value LIMIT 1"
            guard let id = try database.first(next.text, next.values, { $0.text(0) }) else { return (ids, false) }
            ids.append(id)
        }
        try database.each(
            sql: """
                SELECT value FROM (SELECT run FROM run_states INDEXED BY states_by_status WHERE namespace = \(Int64(namespace)) AND status = 3
                ORDER BY closed_ms DESC LIMIT \(countMax)) CROSS JOIN run_attributes USING (run) WHERE name = \(.text(FailureIndex.attribute))
                AND form = \(IndexedValues.Form.string.rawValue)
                """
        ) { ids.append($0.text(0)) }
        return (Set(ids).ordered(), true)
    }

    /// These statements have few shapes, so the connection keeps them.
    private func number(_ sql: SQL) throws(StorageError) -> Int64 {
        try database.first(sql.text, sql.values) { $0.integer(0) } ?? 0
    }

    /// Lists the largest groups of these namespaces.
    func list(of names: Set<String>, in overview: inout GetOverviewResponse, _ survey: WaitSurvey) throws(StorageError)
    {
        let own = groups.filter { names.contains($0.report.namespace) }.ordered {
            ($0.report.count, $0.report.lastMilliseconds) > ($1.report.count, $1.report.lastMilliseconds)
        }
        for (counted, rows) in own.prefix(Self.listedGroupCountMax) {
            let newest = try number("SELECT run \(rows) ORDER BY closed_ms DESC LIMIT 1")
            guard let run = try survey.run(LogIndex(UInt64(clamping: newest))),
                let failure = try FailureIndex.failure(of: run, database)
            else { continue }
            var report = counted
            (report.type, report.newest) = (run.request.workflowType.name, failure)
            report.firstMilliseconds = try number("SELECT closed_ms \(rows) ORDER BY closed_ms LIMIT 1")
            report.messages = try messages(of: report, rows)
            overview.failures.append(report)
        }
        overview.failures = overview.failures.ordered { $0.lastMilliseconds > $1.lastMilliseconds }
        overview.omittedFailureCount = UInt32(own.count - overview.failures.count)
        addCount(of: names, to: &overview)
    }

    private func messages(of group: FailureGroup, _ rows: SQL) throws(StorageError) -> [FailureMessage] {
        let runCount = group.isEstimate ? Self.sampledRunCountMax : Self.checkedRunCountMax
        let sql: SQL = """
            SELECT m.value, count(*) FROM (SELECT run \(rows) ORDER BY closed_ms DESC LIMIT \(runCount)) AS c
            CROSS JOIN run_attributes AS m ON m.run = c.run
            WHERE m.name = \(.text(FailureIndex.attribute)) AND m.form = \(IndexedValues.Form.failureMessage.rawValue)
            GROUP BY m.value ORDER BY 2 DESC, 1 LIMIT \(Int64(Self.listedMessageCountMax))
            """
        return try database.all(sql.text, sql.values) { row in
            let text = row.text(0)
            return FailureMessage(
                text: text, count: row.number(1), query: FailureIndex.query(group.query, message: text))
        }
    }

    func addCount(of names: Set<String>, to overview: inout GetOverviewResponse) {
        let own = groups.map(\.report).filter { names.contains($0.namespace) }
        overview.failedCount = own.reduce(0) { $0 + $1.count }
        overview.isFailedCountEstimate = own.contains(where: \.isEstimate)
        if !incompleteNames.isDisjoint(with: names) { overview.isIncomplete = true }
        overview.judge()
    }
}
