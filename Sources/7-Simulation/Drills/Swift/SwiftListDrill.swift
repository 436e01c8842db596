import RaftoralBase
import RaftoralMessages
import RaftoralSimulator

/// Runs with every status, in the lists and descriptions of Raftoral's own API.
struct SwiftListDrill {
    let client: Exercise

    func play() async throws {
        let ends: [(String, WorkflowStatus)] = [
            ("x", .completed), ("y", .completed), ("fail", .failed), ("wait", .running), ("wait", .running),
            ("wait", .cancelled),
            ("wait", .terminated), ("wait", .timedOut),
        ]
        // The newest first.
        var all: [WorkflowSummary] = []
        for (input, status) in ends.shuffled(using: &client.random) {
            all.insert(try await make(SwiftHandle("run-\(all.count)", client), input, status), at: 0)
        }
        let (chain, foreign) = (SwiftHandle("chain", client), SwiftHandle("foreign", client))
        let first = try await chain.start("again", version: 2).runUUID
        _ = try await chain.result()
        try await client.send(client.startRequest(foreign.id))
        all = try await [foreign.describe(), chain.describe(), chain.describe(run: first)].map(\.summary) + all
        try client.expect("the versions", all.prefix(3).map(\.version), is: [0, 2, 2])
        try await client.expectRefusal(
            of: QueryWorkflowRequest(workflowID: foreign.id, name: "last", namespace: client.namespace),
            with: .failedPrecondition)

        try await compare(.init(), all)
        for status in WorkflowStatus.allCases {
            try await compare(.init(status: status), all.filter { $0.status == status })
        }
        try await compare(.init(type: client.name), [all[0]])
        try await compare(.init(type: client.name, status: .completed), [])
        try await compare(
            .init(type: SwiftHelper.workflowType, query: "WorkflowId != 'run-3'"),
            all.dropFirst().filter { $0.workflowID != "run-3" })
        let deleted = all.remove(at: client.random.draw(3...all.count - 1))
        var deletion = DeleteWorkflowRequest(workflowID: deleted.workflowID, namespace: client.namespace)
        if deleted.status == .running {
            try await client.expectRefusal(of: deletion, with: .failedPrecondition)
            deletion.evenIfRunning = true
        }
        try await client.send(deletion)
        try await compare(.init(), all)
        for size: UInt32 in [0, 1_000] {
            try client.expect(
                "one page",
                await client.send(ListWorkflowsRequest(pageSize: size, namespace: client.namespace)).workflows.count,
                is: all.count)
        }
        for var request in [ListWorkflowsRequest(pageSize: 1_001), .init(pageToken: "token"), .init(query: "=")] {
            request.namespace = client.namespace
            try await client.expectRefusal(of: request, with: .invalidArgument)
        }
    }

    private func make(_ run: SwiftHandle, _ input: String, _ status: WorkflowStatus) async throws -> WorkflowSummary {
        let started = try await run.start(input, status == .timedOut ? RunOptions(timeoutMilliseconds: 600) : nil)
        if input == "wait", status != .timedOut { try await run.awaitPending("number") }
        if status == .cancelled { try await run.cancel() }
        if status == .terminated { try await run.terminate() }
        if status.isEnded { _ = try await run.result() }
        let whole = try await run.describe()
        let found = whole.summary
        let predicted = WorkflowSummary(
            workflowID: run.id, runID: started.runID, type: SwiftHelper.workflowType, version: 1, status: status,
            ownerNodeID: max(1, found.ownerNodeID), epoch: 1, startedMilliseconds: max(1, found.startedMilliseconds),
            endedMilliseconds: status.isEnded ? max(found.startedMilliseconds, found.endedMilliseconds) : 0,
            checkpointCount: input == "wait" ? 1 : 0, runUUID: started.runUUID)
        try run.check("the summary", found, is: predicted)
        try run.check("the input", whole.input, is: SwiftCase.text(input))
        try run.check("the flags", [whole.namesCalls, whole.isExported, whole.isRepaired], is: [true, false, false])
        return predicted
    }

    private func compare(_ filter: ListWorkflowsRequest, _ predicted: [WorkflowSummary]) async throws {
        var request = filter
        (request.namespace, request.pageSize) = (client.namespace, client.pick(1, 2, 3))
        var found: [WorkflowSummary] = []
        repeat {
            let page = try await client.send(request)
            try client.require(
                page.workflows.count <= request.pageSize, "a page of \(request) has \(page.workflows.count) runs")
            found += page.workflows
            request.pageToken = page.nextPageToken
        } while !request.pageToken.isEmpty && found.count <= predicted.count
        let starts = found.map(\.startedMilliseconds)
        try client.require(!filter.query.isEmpty || starts == starts.sorted(by: >), "a list has the starts \(starts)")
        // A query has the order of Temporal's lists, and each shard has its own clock.
        let isOrdered = filter.query.isEmpty && client.cluster.groups == nil
        let lists = [found, predicted].map { list in isOrdered ? list : list.sorted { $0.runID < $1.runID } }
        try client.expect("the list of \(filter)", lists[0], is: lists[1])
        request.onlyCount = true
        try client.expect(
            "the count of \(filter)", await client.send(request),
            is: .init(count: .init(total: UInt64(predicted.count))))
    }
}
