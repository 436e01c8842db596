import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// Reads histories in pages, backwards and as they grow, and queries runs in each state.
struct RunReadDrill: RunDrilling {
    let client: Exercise

    func play() async throws {
        let run = try await started("read")
        try await run.upsert()
        try await query(run, .notOpen)
        try await query(run, .notCompletedCleanly, fails: true)
        try await follow(run)
        try await run.poll()
        try await readPages(of: run)
        try await queryBusy(run)
        let end = begin(
            changed(run.historyRequest) { ($0.waitNewEvent, $0.historyEventFilterType) = (true, .closeEvent) })
        try await run.signal()
        try await run.end(as: .completed)
        try client.expect(
            "the close event", Temporal.events(of: await end()?.history ?? []), is: Array(await run.history().suffix(1))
        )
        try await readPages(of: run)
        try await query(run, .notCompletedCleanly)
        try client.expect(
            "a rejected query", await client.send(request(run, .notOpen)).queryRejected?.status, is: .completed)
        for status in [RunState.failed, .canceled, .continuedAsNew] {
            let ended = try await started("\(status)")
            try await ended.end(as: status)
            try client.expect(
                "a rejected query", await client.send(request(ended, .notCompletedCleanly)).queryRejected?.status,
                is: status)
            if status == .failed { try await query(ended, client.pick(.unspecified, .none)) }
        }
        try await client.expectRefusals(
            of: request(run, .none), [{ $0.query = nil }, { $0.query?.queryType = "" }, { $0.execution = nil }])
    }

    private func readPages(of run: DrilledRun) async throws {
        let all = try await run.history()
        for size in [draw.number(2...4), all.count - 1] {
            var request = changed(run.historyRequest) { $0.maximumPageSize = Int32(size) }
            var found: [Temporal.HistoryEvent] = []
            repeat {
                let page = try await client.send(request)
                let events = Temporal.events(of: page.history)
                // The start of a pending task joins the last page.
                try client.require(
                    (1...size + 1).contains(events.count), "a page of \(size) has \(events.count) events")
                found += events
                request.nextPageToken = page.nextPageToken
            } while !request.nextPageToken.isEmpty && found.count <= all.count
            try client.expect("the history in pages of \(size)", found, is: all)
        }
        var request = Temporal.GetWorkflowExecutionHistoryReverseRequest(
            namespace: namespace, execution: run.target, maximumPageSize: 1)
        var found: [Temporal.HistoryEvent] = []
        repeat {
            let page = try await client.send(request)
            let events = Temporal.events(of: page.history)
            let taskCount = events.count { $0.eventType == .workflowTaskCompleted }
            try client.require(!events.isEmpty && taskCount <= 1, "a reversed page has \(events.map(\.eventType))")
            found += events
            request.nextPageToken = page.nextPageToken
        } while !request.nextPageToken.isEmpty && found.count <= all.count
        try client.expect("the reversed history", found, is: all.reversed())
    }

    private func follow(_ run: DrilledRun) async throws {
        var request = changed(run.historyRequest) { $0.waitNewEvent = true }
        var page = try await client.send(request)
        var history = page.history
        for _ in 1...2 {
            request.nextPageToken = page.nextPageToken
            let next = begin(request)
            try await run.signal()
            page = try await next() ?? .init()
            history += page.history
        }
        try client.expect("the followed history", Temporal.events(of: history), is: await run.check())
    }

    private func request(_ run: DrilledRun, _ condition: Temporal.QueryRejectCondition) -> Temporal.QueryWorkflowRequest
    {
        .init(
            namespace: namespace, execution: run.execution,
            query: .init(queryType: draw.word(), queryArgs: draw.payloads(), header: draw.header()),
            queryRejectCondition: condition)
    }

    private func query(_ run: DrilledRun, _ condition: Temporal.QueryRejectCondition, fails: Bool = false) async throws
    {
        let (request, result, events) = (request(run, condition), draw.payloads(), try await run.history())
        let answer = begin(request, refusal: fails ? .invalidArgument : nil)
        try await run.receive()
        try await run.readRestOfTask()
        try client.expect("the query", run.task.query, is: request.query?.encoded())
        try client.expect("the history for a query", Temporal.events(of: run.task.history), is: events)
        try client.expect(
            "the task before a query", run.task.previousStartedEventID,
            is: events.last { $0.eventType == .workflowTaskStarted }?.eventID)
        try await client.send(
            Temporal.RespondQueryTaskCompletedRequest(
                taskToken: run.task.taskToken, completedType: fails ? .failed : .answered, queryResult: result,
                namespace: namespace))
        try client.expect("the result of a query", await answer()?.queryResult, is: fails ? nil : result)
    }

    /// The run always has a task, so the queries have to travel with one. The worker answers with their arguments.
    private func queryBusy(_ run: DrilledRun) async throws {
        let (good, bad) = (request(run, .notOpen), request(run, .none))
        let (answer, refusal) = (begin(good), begin(bad, refusal: .invalidArgument))
        var answered: Set<String> = []
        try await client.wait(for: "tasks with the queries") {
            let results = try run.task.queries.mapValues { bytes -> Temporal.WorkflowQueryResult in
                let query = try Temporal.WorkflowQuery(decoding: bytes)
                return .init(resultType: query == good.query ? .answered : .failed, answer: query.queryArgs)
            }
            answered.formUnion(results.keys)
            let count = answered.count
            try await run.complete { ($0.queryResults, $0.forceCreateNewWorkflowTask) = (results, count < 2) }
            if count < 2 { try await run.poll() }
            return count >= 2
        }
        try client.expect("the result of a carried query", await answer()?.queryResult, is: good.query?.queryArgs)
        _ = try await refusal()
    }
}
