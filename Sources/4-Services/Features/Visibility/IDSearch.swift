import RaftoralBase
import RaftoralMessages
import RaftoralStorage
import RaftoralWorkflows

/// Finds workflows by a part of their id. No index has the parts of ids, so it reads a bounded number of them.
struct IDSearch {
    /// Workflow ids that a search by a part of an id returns.
    static let foundIDCountMax = 100
    /// The workflow ids that a search returns, which must fit into a filter.
    private static let foundByteCountMax = 4 << 10
    /// Runs whose ids a search reads, in the order of the ids.
    static let searchedRunCountMax: Int64 = 1_000_000
    /// Running runs, and ended runs, whose ids a search reads first: the newest ones.
    static let recentRunCountMax: Int64 = 10_000
    /// Filters that a search suggests for workflow types, and for search attributes.
    private static let suggestionCountMax = 5

    let search: RunSearch
    let text: String

    func answer() throws(StorageError) -> SearchWorkflowsResponse {
        var found = Found()
        for source in sources where !found.isPartial {
            let rows = try search.database.prepare(
                sql: "SELECT DISTINCT workflow_id \(source) AND closed_ms >= \(search.scope.expiryMilliseconds)")
            while !found.isPartial, try rows.step() {
                if search.scope.owned.contains(id: rows.text(0)) { found.add(rows.text(0)) }
            }
        }
        let total = try search.database.number(
            sql: "SELECT sum(count) FROM run_counts WHERE namespace = \(search.namespace)")
        if total > Self.searchedRunCountMax { found.isPartial = true }
        return found.response(suggesting: try suggestions())
    }

    /// Takes the best matches of each shard.
    static func merge(_ parts: [SearchWorkflowsResponse]) -> SearchWorkflowsResponse {
        var found = Found()
        for id in Array(interleaving: parts.map(\.workflowIDs)) where !found.isPartial { found.add(id) }
        if parts.contains(where: \.isPartial) { found.isPartial = true }
        let queries = Array(interleaving: parts.map(\.otherQueries)).merged(by: { UTF8Key($0) }) { _, _ in }
        return found.response(suggesting: Array(queries.prefix(2 * suggestionCountMax)))
    }

    private struct Found {
        var isPartial = false
        private var ids: [String] = []
        private var known: Set<UTF8Key> = []
        private var byteCount = 0

        mutating func add(_ id: String) {
            guard known.insert(UTF8Key(id)).inserted else { return }
            byteCount += id.utf8.count
            isPartial = known.count > foundIDCountMax || byteCount > foundByteCountMax
            if !isPartial { ids.append(id) }
        }

        func response(suggesting queries: [String]) -> SearchWorkflowsResponse {
            let query = ids.isEmpty ? "" : "WorkflowId IN (\(ids.map(Explanation.quoted).joined(separator: ", ")))"
            return SearchWorkflowsResponse(workflowIDs: ids, query: query, isPartial: isPartial, otherQueries: queries)
        }
    }

    private func contains(_ column: SQL) -> SQL { "instr(lower(\(column)), lower(\(.text(text))))" }

    /// The best matches come first: ids that start with the text, and then those of recent runs.
    private var sources: [SQL] {
        func runs(_ index: SQL, _ rest: SQL, _ count: Int64) -> SQL {
            "FROM (SELECT workflow_id, closed_ms FROM run_states INDEXED BY \(index) WHERE namespace = \(search.namespace) \(rest) LIMIT \(count))"
        }
        let (open, recent) = (RunTables.openMilliseconds, Self.recentRunCountMax)
        let parts: [SQL] = [
            runs("states_by_workflow", "AND \(Test.prefix(text).sql("workflow_id"))", recent),
            runs("states_by_end", "AND closed_ms = \(open) ORDER BY run DESC", recent),
            runs("states_by_end", "AND closed_ms < \(open) ORDER BY closed_ms DESC", recent),
            runs("states_by_workflow", "", Self.searchedRunCountMax),
        ]
        let byWorkflow: [SQL] = parts.map { "\($0) WHERE \(contains("workflow_id"))" }
        // Run ids begin with their time, so a shorter start fits nearly all of them.
        guard text.utf8.count >= 8 else { return byWorkflow }
        let byRun = runs("states_by_run_id", "AND \(Test.prefix(text.lowercased()).sql("run_id"))", recent)
        return byWorkflow + ["\(byRun) WHERE 1"]
    }

    private func suggestions() throws(StorageError) -> [String] {
        var (types, attributes): ([String], [String]) = ([], [])
        try search.database.each(
            sql:
                "SELECT DISTINCT type FROM run_counts WHERE namespace = \(search.namespace) AND \(contains("type")) LIMIT \(Int64(Self.suggestionCountMax))"
        ) { types.append("WorkflowType = \(Explanation.quoted($0.text(0)))") }
        var values: [(form: IndexedValues.Form, value: StateValue, literal: String)] = [
            (.string, .text(text), Explanation.quoted(text))
        ]
        if let number = Int64(text) { values.append((.number, .integer(number), "\(number)")) }
        let sql = "SELECT 1 FROM run_attributes WHERE namespace = ? AND name = ? AND form = ? AND value = ? LIMIT 1"
        for name in try AttributeIndex.names(in: search.scope.namespace, search.database)
        where !name.utf8.contains(0x60) {
            for (form, value, literal) in values where attributes.count < Self.suggestionCountMax {
                guard
                    try search.database.number(
                        sql, .integer(search.namespace), .text(name), .integer(form.rawValue), value) == 1
                else { continue }
                attributes.append("`\(name)` = \(literal)")
            }
        }
        return types + attributes
    }
}
