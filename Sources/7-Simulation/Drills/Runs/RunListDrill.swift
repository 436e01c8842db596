import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// Lists and counts runs of each status with attributes of each type. The rows must equal the descriptions, in the manual's order.
final class RunListDrill: RunDrilling {
    private typealias Row = Temporal.WorkflowExecutionInfo

    let client: Exercise
    private var runs: [DrilledRun] = []
    private var rows: [Row] = []
    /// The positions of the runs, as the whole list has them.
    private var order = [7, 1, 0]

    init(client: Exercise) { self.client = client }

    func play() async throws {
        try await register()
        try await populate()
        for (query, digits) in RunListCases.filters { try await check(query) { digits.contains(Character("\($0)")) } }
        for query in RunListCases.invalidFilters {
            let request = Temporal.ListWorkflowExecutionsRequest(namespace: namespace, query: query)
            try client.expect(query, await client.send(request, unless: .invalidArgument), is: nil)
        }
        try await checkBounds()
        try await checkOlderCalls()
        // Later pages keep the order of the first one.
        var request = Temporal.ListWorkflowExecutionsRequest(namespace: namespace, pageSize: 1)
        request.nextPageToken = try await client.send(request).nextPageToken
        for index in [7, 0] { try await runs[index].terminate() }
        _ = try await started("later")
        try client.expect(
            "the later pages", await pages(request).map(\.execution), is: order.dropFirst().map { rows[$0].execution })
    }

    private func register() async throws {
        var types: [String: Temporal.IndexedValueType] = ["Removed": .int]
        for (name, type, _) in RunListCases.attributes where type != .unspecified { types[name] = type }
        try await client.send(Temporal.AddSearchAttributesRequest(searchAttributes: types, namespace: namespace))
        try await client.send(
            Temporal.RemoveSearchAttributesRequest(searchAttributes: ["Removed"], namespace: namespace))
        types["Removed"] = nil
        try client.expect(
            "the attributes",
            await client.send(Temporal.ListSearchAttributesRequest(namespace: namespace)).customAttributes, is: types)
        var start = DrilledRun("mistyped", client).request
        for (name, value) in [
            ("Color", "1"), ("Amount", "1.5"), ("Tags", "\"a\""), ("Due", "\"soon\""), ("Ratio", "true"),
        ] {
            start.searchAttributes = .init(indexedFields: [name: json(value)])
            try await client.expectRefusal(of: start, with: .invalidArgument)
        }
    }

    private func populate() async throws {
        for index in RunListCases.statuses.indices {
            var attributes = Temporal.SearchAttributes()
            for (name, _, values) in RunListCases.attributes where index < values.count {
                let marks: [Character: Character] = ["'": "\"", "`": "'"]
                attributes.indexedFields[name] = json(String(values[index].map { marks[$0] ?? $0 }))
            }
            let isUpserted = index % 4 == 0
            let stale = Temporal.SearchAttributes(indexedFields: ["Color": json("\"stale\"")])
            let run = try await started("run-\(index)") { $0.searchAttributes = isUpserted ? stale : attributes }
            runs.append(run)
            guard isUpserted else { continue }
            // The list puts the first value into the index.
            try client.expect(
                "the stale runs", await pages(.init(namespace: namespace, pageSize: 9, query: "Color = 'stale'")).count,
                is: 1)
            try await run.work([.upsertWorkflowSearchAttributesCommandAttributes(.init(searchAttributes: attributes))])
            try await run.signal()
        }
        try await client.send(Temporal.PauseWorkflowExecutionRequest(namespace: namespace, workflowID: runs[1].id))
        for index in (2...6).shuffled(using: &client.random) {
            if index == 6 {
                try await runs[6].work([
                    .continueAsNewWorkflowExecutionCommandAttributes(.init(backoffStartInterval: .init(seconds: 900)))
                ])
            } else {
                try await runs[index].end(as: RunListCases.statuses[index])
            }
            order.insert(index, at: 3)
            try await client.waitForLaterTimestamp()
        }
        runs.append(try await runs[6].successor())
        for run in runs {
            rows.append(changed(try await run.describe().workflowExecutionInfo ?? .init()) { $0.autoResetPoints = nil })
        }
        for row in [rows[0], rows[2]] {
            let shown = try Temporal.SearchAttributes(decoding: row.searchAttributes)
            try client.expect("the type beside a value", shown.indexedFields["Urgent"], is: json("true", type: "Bool"))
        }
    }

    private func pages(_ first: Temporal.ListWorkflowExecutionsRequest) async throws -> [Row] {
        try await client.pages(of: first.pageSize, from: first.nextPageToken) { token in
            let page = try await client.send(changed(first) { $0.nextPageToken = token })
            return (page.executions, page.nextPageToken)
        }
    }

    private func compare(_ subject: String, _ found: [Row], _ wanted: [Int]) throws {
        try client.expect(
            subject, found.map { row in rows.firstIndex { $0.execution == row.execution } ?? -1 }, is: wanted)
        try client.expect(subject, found, is: wanted.map { rows[$0] })
    }

    private func check(_ query: String, _ matches: (Int) -> Bool) async throws {
        let wanted = order.filter(matches)
        let size = Int32(draw.number(max(1, wanted.count / 2)...wanted.count + 1))
        try compare(query, await pages(.init(namespace: namespace, pageSize: size, query: query)), wanted)
        let isGrouped = draw.chance(50)
        let count = Temporal.CountWorkflowExecutionsRequest(
            namespace: namespace, query: query + (isGrouped ? " GROUP BY ExecutionStatus" : ""))
        var response = Temporal.CountWorkflowExecutionsResponse(count: Int64(wanted.count))
        for status in RunListCases.statuses.sorted(by: { $0.rawValue < $1.rawValue }) where isGrouped {
            let count = wanted.count { rows[$0].status == status }
            let title = json("\"\(ListCondition.title(of: status))\"", type: "Keyword")
            if count > 0 { response.groups.append(.init(groupValues: [title], count: Int64(count))) }
        }
        try client.expect("the count of \(count.query)", await client.send(count), is: response)
    }

    /// Compares each number and time with that of one run, so that each relation meets its bound.
    private func checkBounds() async throws {
        let columns: [(name: String, unit: Int64, value: (Row) -> Int64?)] = [
            ("StartTime", 1_000_000, { $0.startTime?.milliseconds }),
            ("ExecutionTime", 1_000_000, { $0.executionTime?.milliseconds }),
            ("CloseTime", 1_000_000, { $0.closeTime?.milliseconds ?? .max }),
            ("ExecutionDuration", 1_000_000, { $0.executionDuration?.milliseconds }),
            ("HistoryLength", 1, { $0.historyLength }), ("HistorySizeBytes", 1, { $0.historySizeBytes }),
        ]
        let relations: [(String, (Int64, Int64) -> Bool)] = [
            ("<", { $0 < $1 }), ("<=", { $0 <= $1 }), (">", { $0 > $1 }), (">=", { $0 >= $1 }),
        ]
        for (name, unit, value) in columns {
            for (relation, holds) in relations.shuffled(using: &client.random).prefix(name.hasSuffix("Time") ? 4 : 2) {
                let bound = value(rows[draw.number(2...6)]) ?? 0
                try await check("\(name) \(relation) \(bound * unit)") {
                    value(rows[$0]).map { holds($0, bound) } ?? false
                }
            }
        }
        let (duration, due) = (rows[3].executionDuration?.milliseconds ?? 0, rows[7].executionTime?.seconds ?? 0)
        for text in ["\(duration)ms", "00:00:\(Double(duration) / 1_000)"] {
            try await check("ExecutionDuration = '\(text)'") { rows[$0].executionDuration == rows[3].executionDuration }
        }
        let time = CivilDate.text(seconds: due)
        try await check("ExecutionTime >= '\(time)' AND StartTime < '\(time)'") { $0 == 7 }
        try await check("RunId IN ('\(runs[0].runID)', '\(runs[6].runID)')") { $0 == 0 || $0 == 6 }
    }

    private func checkOlderCalls() async throws {
        let ends = Temporal.StartTimeFilter(
            earliestTime: rows[order[6]].closeTime, latestTime: rows[order[4]].closeTime)
        let closed: [(Temporal.ListClosedWorkflowExecutionsRequest, [Int])] = [
            (.init(), Array(order[3...])), (.init(startTimeFilter: ends), Array(order[4...6])),
            (.init(filters: .statusFilter(.init(status: .failed))), [3]),
            (.init(filters: .executionFilter(.init(workflowID: "run-6"))), [6]),
            (.init(filters: .typeFilter(.init(name: "type-run-4"))), [4]),
        ]
        for (request, wanted) in closed {
            let found = try await client.pages(of: 2) { token in
                let page = try await client.send(
                    changed(request) { ($0.namespace, $0.maximumPageSize, $0.nextPageToken) = (namespace, 2, token) })
                return (page.executions, page.nextPageToken)
            }
            try compare("the closed runs", found, wanted)
        }
        let open: [(Temporal.ListOpenWorkflowExecutionsRequest, [Int])] = [
            (.init(startTimeFilter: .init(earliestTime: rows[7].startTime, latestTime: rows[7].startTime)), [7]),
            (.init(filters: .executionFilter(.init(workflowID: "run-6"))), [7]),
            (.init(filters: .executionFilter(.init(workflowID: "run-6", runID: runs[6].runID))), []),
            (.init(filters: .typeFilter(.init(name: "type-run-0"))), [0]),
        ]
        for (request, wanted) in open {
            try compare(
                "the open runs", await client.send(changed(request) { $0.namespace = namespace }).executions, wanted)
        }
        let scanned = try await client.pages(of: 2) { token in
            let page = try await client.send(
                Temporal.ScanWorkflowExecutionsRequest(
                    namespace: namespace, pageSize: 2, nextPageToken: token, query: "Amount < 11"))
            return (page.executions, page.nextPageToken)
        }
        try compare("a scan", scanned, order.filter { $0 < 5 })
    }
}
