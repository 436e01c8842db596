import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralOperatorMessages
import RaftoralTemporalMessages
import RaftoralTransport

/// After the plan, lists and counts with random filters must select from the whole list what the manual says.
final class ListSurvey {
    private typealias Row = Temporal.WorkflowExecutionInfo

    private let clients: Clients
    private let draw: RandomOptions
    private var rows: [Row] = []
    private var problems: [String] = []

    private static let filterCount = 12

    init(_ clients: Clients) {
        var random = clients.outside.world.random("lists")
        self.clients = clients
        draw = RandomOptions(seed: random.next())
    }

    func check() async {
        guard let all = try? await list(""), all.contains(where: Self.isSample) else { return }
        rows = all
        do {
            for _ in 0..<Self.filterCount { try await check(condition(depth: draw.one(of: [0, 0, 1, 2]))) }
            try await checkOlderCalls()
            // A run may have expired or begun meanwhile.
            guard try await list("") == all else { return }
        } catch {
            guard let status = error as? GRPCStatus, status.isRefusal else { return }
            problems = ["a list is refused: \(status)"]
        }
        if let problem = problems.first { clients.auditor.report(.listsFollowFilter, problem) }
    }

    private static func isSample(_ row: Row) -> Bool { row.type?.name.hasPrefix(Predictions.samplePrefix) == true }

    private func list(_ query: String, pageSize: Int = 1_000) async throws -> [Row] {
        var request = Temporal.ListWorkflowExecutionsRequest(
            namespace: defaultNamespace, pageSize: Int32(pageSize), query: query)
        var found: [Row] = []
        for _ in 0..<50 {
            let page = try await clients.caller.send(request).get()
            if page.executions.count > pageSize {
                problems.append("a page of \(pageSize) has \(page.executions.count) runs")
            }
            found += page.executions
            request.nextPageToken = page.nextPageToken
            if page.nextPageToken.isEmpty { break }
        }
        return found
    }

    /// The values are those of real runs, so that comparisons meet their bounds.
    private func condition(depth: Int) -> ListCondition {
        guard depth == 0 else {
            let (one, other) = (condition(depth: depth - 1), condition(depth: 0))
            return draw.one(of: [.and(one, other), .or(one, other), .not(one)])
        }
        let samples = rows.filter(Self.isSample)
        let name = draw.one(
            of: ListCondition.names.filter { name in samples.contains { ListCondition.value(name, of: $0) != nil } })
        let values = samples.compactMap { ListCondition.value(name, of: $0) }
        let (one, other) = (draw.one(of: values), draw.one(of: values))
        return .comparison(
            name: name, relation: draw.one(of: ListCondition.relations(of: name, one)), min(one, other), max(one, other)
        )
    }

    private func check(_ condition: ListCondition) async throws {
        let (query, wanted) = (condition.text, rows.filter { condition.matches($0) == true })
        // Long lists are dear, and their counts use the same filter.
        if wanted.count < 100 || draw.chance(20) {
            compare(
                try await list(query, pageSize: draw.number(wanted.count / 4 + 1...wanted.count + 1)), wanted, query)
        }
        let isGrouped = draw.chance(30)
        let request = Temporal.CountWorkflowExecutionsRequest(
            namespace: defaultNamespace, query: query + (isGrouped ? " GROUP BY ExecutionStatus" : ""))
        let response = try await clients.caller.send(request).get()
        let groups = response.groups.map {
            "\(String(decoding: $0.groupValues.first?.data ?? [], as: UTF8.self)) \($0.count)"
        }.sorted()
        let predicted = Dictionary(grouping: isGrouped ? wanted : []) { ListCondition.title(of: $0.status) }.map {
            "\"\($0)\" \($1.count)"
        }.sorted()
        guard response.count != wanted.count || groups != predicted else { return }
        problems.append("the count of \(query) is \(response.count) \(groups), and not \(wanted.count) \(predicted)")
    }

    private func checkOlderCalls() async throws {
        let row = draw.one(of: rows.filter(Self.isSample))
        let type = Temporal.WorkflowTypeFilter(name: row.type?.name ?? "")
        let open = Temporal.ListOpenWorkflowExecutionsRequest(namespace: defaultNamespace, filters: .typeFilter(type))
        let closed = Temporal.ListClosedWorkflowExecutionsRequest(
            namespace: defaultNamespace, filters: .typeFilter(type))
        let ofType = rows.filter { $0.type == row.type }
        compare(
            try await clients.caller.send(open).get().executions, ofType.filter { $0.closeTime == nil },
            "open \(type.name)")
        compare(
            try await clients.caller.send(closed).get().executions, ofType.filter { $0.closeTime != nil },
            "closed \(type.name)")
    }

    private func compare(_ found: [Row], _ wanted: [Row], _ query: String) {
        let ids = [found, wanted].map { $0.compactMap(\.execution?.runID).sorted() }
        if ids[0] != ids[1] {
            let odd = Set(ids[0]).symmetricDifference(ids[1]).sorted().prefix(2)
            problems.append("the list of \(query) has \(found.count) runs, and not \(wanted.count): see \(odd)")
        }
        // Timestamps give the order only of runs that were not imported, on clocks that have never jumped.
        let keys = found.filter(Self.isSample).map {
            ($0.closeTime == nil ? 1 : 0, ($0.closeTime ?? $0.startTime)?.milliseconds ?? 0)
        }
        if clients.auditor.calm != nil, zip(keys, keys.dropFirst()).contains(where: { $0 < $1 }) {
            problems.append("the list of \(query) is out of order")
        }
    }
}
