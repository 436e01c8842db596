import RaftoralTelemetry
import RaftoralBase
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralRouter
import RaftoralTemporalMessages
import RaftoralTransport
import XCTest

@testable import RaftoralEngine
@testable import RaftoralFeatures
@_spi(Simulation) @testable import RaftoralNode

final class ShardListTests: ClusterOfShards {
    private typealias Page = (ids: [String], token: [UInt8])

    @discardableResult
    private func startInTurn(_ ids: [String]) throws -> [String] {
        try ids.map { id in
            letTimePass(.milliseconds(5))
            return try start(id)
        }
    }

    private func terminate(_ ids: some Sequence<String>) throws {
        for id in ids {
            letTimePass(.milliseconds(5))
            try call(
                Temporal.TerminateWorkflowExecutionRequest(
                    namespace: namespace, workflowExecution: .init(workflowID: id)))
        }
    }

    private func page(_ size: Int32, _ token: [UInt8]) throws -> Page {
        let page = try call(
            Temporal.ListWorkflowExecutionsRequest(namespace: namespace, pageSize: size, nextPageToken: token))
        return (page.executions.compactMap { $0.execution?.workflowID }, page.nextPageToken)
    }

    private func ownPage(_ query: String, _ token: [UInt8]) throws -> Page {
        let page = try call(
            ListWorkflowsRequest(
                pageSize: 4, pageToken: String(decoding: token, as: UTF8.self), namespace: namespace, query: query))
        return (page.workflows.map(\.workflowID), Array(page.nextPageToken.utf8))
    }

    private func rest(after first: Page, _ read: ([UInt8]) throws -> Page) throws -> [String] {
        first.token.isEmpty ? first.ids : try first.ids + rest(after: read(first.token), read)
    }

    private func overview() throws -> GetOverviewResponse {
        try call(GetOverviewRequest(namespace: namespace, withSummary: true))
    }

    private func code(_ body: () throws -> Any) -> GRPCCode? {
        do { _ = try body() } catch { return (error as? GRPCStatus)?.code }
        return nil
    }

    func testPagesKeepTheirOrderWhileRunsEndAndShardsAreHalved() throws {
        try addSpares(0)
        try register(namespace)
        let ids = (0..<30).map { "w\($0)" }
        try startInTurn(ids)
        try terminate(ids[20...].reversed())
        let byEnd = Array(ids[..<20].reversed()) + ids[20...]
        let readers: [([UInt8]) throws -> Page] = [
            { try self.page(4, $0) }, { try self.ownPage("WorkflowType = 'order'", $0) }, { try self.ownPage("", $0) },
        ]
        let ofWhole = try readers.map { try $0([]) }
        let second = try halve()
        let ofHalves = try readers.map { try $0([]) }
        try terminate([ids[19], ids[3], ids[4], ids[9]])
        try halve(second)
        try startInTurn((0..<6).map { "late\($0)" })
        for firsts in [ofWhole, ofHalves] {
            XCTAssertEqual(try zip(firsts, readers).map { try rest(after: $0, $1) }, [byEnd, byEnd, ids.reversed()])
        }
        let counts = try call(
            Temporal.CountWorkflowExecutionsRequest(namespace: namespace, query: "GROUP BY ExecutionStatus"))
        XCTAssertEqual([counts.count] + counts.groups.map(\.count), [36, 22, 14])
        XCTAssertEqual(try call(ListWorkflowsRequest(namespace: namespace, onlyCount: true)).count?.total, 36)
        XCTAssertEqual(
            try call(Temporal.ListClosedWorkflowExecutionsRequest(namespace: namespace)).executions.count, 14)
        XCTAssertEqual(try call(SearchWorkflowsRequest(namespace: namespace, text: "ATE")).workflowIDs.count, 6)
        for token in [
            Array("shards-".utf8), Array("shards-0a021001".utf8), [1, 2, 3], Array(ofHalves[0].token.dropLast(2)),
        ] {
            XCTAssertEqual(code { try page(4, token) }, .invalidArgument)
        }
    }

    func testATokenHasRoomForAllShardsAndNoMore() {
        for (count, isValid) in [(HashRange.shardCountMax, true), (4 * HashRange.shardCountMax, false)] {
            let cursors = HashRange.parts(count).map {
                ShardCursor(firstHash: $0.first, position: .init(repeating: 1, count: 44))
            }
            XCTAssertEqual(ShardCursors(token: ShardCursors(cursors: cursors).token) != nil, isValid)
        }
    }

    func testAPageIsFullEvenIfOneShardHasAllItsRuns() throws {
        let groups = try spread(groupCount: 3)
        let ids = try [id("old", ownedBy: groups[0])] + (0..<42).map { try id("w\($0)", ownedBy: groups[2]) }
        try startInTurn(ids)
        let first = try page(40, [])
        XCTAssertEqual(first.ids.count, 40)
        XCTAssertEqual(try rest(after: first) { try page(40, $0) }, ids.reversed())
    }

    func testTheVerdictListsWhatShardsHaveInCommonOnce() throws {
        let groups = try spread(groupCount: 3)
        let failed = try (0..<6).map { number in
            let run = try start(id("failed\(number)", ownedBy: groups[number % 3]), queue: "served")
            let failure = Temporal.Failure(message: "no").encoded()
            try complete(pollTask(queue: "served"), [.failWorkflowExecutionCommandAttributes(.init(failure: failure))])
            return run
        }
        let ids = try groups.reversed().map { try id("stuck", ownedBy: $0) }
        let runs = try startInTurn(ids)
        letTimePass(.seconds(72))
        let found = try overview()
        XCTAssertEqual(found.verdict, "3 workflows are stuck. 6 runs have failed recently.")
        XCTAssertEqual(found.problems.map(\.workflowID), [ids[0], ""])
        XCTAssertEqual(found.types.map { [$0.runningCount, $0.failedCount] }, [[3, 6]])
        XCTAssertEqual(found.failures.map { "\($0.count) \($0.newest.runID)" }, ["6 \(failed[5])"])
        XCTAssertEqual(found.usage?.runningCount, 3)
        XCTAssertEqual(found.summary?.namespaces.map { "\($0.name) \($0.problemCount)" }, ["default 0", "shop 2"])
        XCTAssertEqual(
            try call(Temporal.CountWorkflowExecutionsRequest(namespace: namespace, query: found.stuckQuery)).count, 3)
        XCTAssertEqual(try call(GetWaitsRequest(namespace: namespace, runIDs: runs)).waits.map(\.workflowID), ids)
        XCTAssertEqual(try call(GetFailuresRequest(namespace: namespace, runIDs: failed)).failures.map(\.runID), failed)
        let queues = try call(ListQueuesRequest(namespace: namespace)).queues
        XCTAssertEqual(queues.filter { $0.problem == .noWorker }.map(\.backlogCount), [3])
        let preview = try call(PlanBatchRepairRequest(namespace: namespace, query: "ExecutionStatus = 'Failed'"))
        XCTAssertEqual([preview.count, preview.repairableCount], [6, 6])
        XCTAssertNil(code { try call(ResendCallbacksRequest(namespace: namespace, run: failed[1])) })
        XCTAssertEqual(code { try call(ResendCallbacksRequest(namespace: namespace, run: "9-9")) }, .notFound)

        try leader(of: groups[1]).end()
        XCTAssertEqual(
            try overview().verdict,
            "2 workflows are stuck. 4 workflows have failed. Group 2 does not answer, and is not counted.")
        XCTAssertEqual(try call(GetWaitsRequest(namespace: namespace, runIDs: runs)).waits.count, 2)
        XCTAssertEqual(code { try page(4, []) }, .unavailable)
    }

    func testAStuckDescendantIsFoundWhereEachGenerationHasAnotherShard() throws {
        let groups = try spread()
        let ids = try (0..<5).map { try id("generation\($0)", ownedBy: groups[$0 % 2]) }
        let root = try start(ids[0], queue: ids[0])
        for (parent, child) in zip(ids, ids.dropFirst()) {
            try complete(
                pollTask(queue: parent),
                [
                    .startChildWorkflowExecutionCommandAttributes(
                        .init(workflowID: child, workflowType: .init(name: "part"), taskQueue: .init(name: child)))
                ])
            try complete(pollTask(queue: parent))
        }
        let task = try pollTask(queue: ids[4])
        let request = GetWaitsRequest(namespace: namespace, runIDs: [root])
        XCTAssertEqual(try call(request).waits.map(\.stuckChildren.count), [0])
        let message = String(repeating: "long ", count: 100) + "\nremedy"
        func fail(_ task: Temporal.PollWorkflowTaskQueueResponse) throws {
            var failure = Temporal.RespondWorkflowTaskFailedRequest(
                taskToken: task.taskToken, failure: Temporal.Failure(message: message).encoded())
            failure.namespace = namespace
            try call(failure)
        }
        try fail(task)
        try fail(pollTask(queue: ids[4]))
        letTimePass(.seconds(1))
        let brief = try XCTUnwrap(call(request).waits.first)
        XCTAssertEqual(brief.stuckChildren.map(\.title), ["child \(ids[4])"])
        XCTAssertEqual(brief.stuckChildren.map { $0.summary.contains("remedy") }, [false])
        XCTAssertEqual(brief.runUUID, "")
        let whole = try call(GetWaitsRequest(namespace: namespace, runIDs: [root], wantsWholeMessages: true)).waits
        XCTAssertEqual(whole.flatMap(\.stuckChildren).map { $0.summary.hasSuffix("remedy\"") }, [true])
    }

    func testADeadlockAndAStuckChildAreFoundAcrossShards() throws {
        let groups = try spread()
        let types = ["A", "B"]
        let parents = try zip(types, groups).map { type, group in
            try call(SetLimitRequest(limit: RunningLimit(type: type, count: 1), namespace: namespace))
            return try start(id(type, ownedBy: group), type: type, queue: type)
        }
        let children = try groups.reversed().map { try id("child", ownedBy: $0) }
        for (place, task) in try types.map({ try pollTask(queue: $0) }).enumerated() {
            try complete(
                task,
                [
                    .startChildWorkflowExecutionCommandAttributes(
                        .init(workflowID: children[place], workflowType: .init(name: types[1 - place])))
                ])
            try complete(pollTask(queue: types[place]))
        }
        letTimePass(.seconds(72))
        let found = try overview()
        XCTAssertEqual(found.verdict, "2 workflows are stuck, for 2 reasons. 2 workflows are in a deadlock.")
        XCTAssertEqual(found.problems.filter { $0.reason == .deadlock }.map(\.runID), parents)
        let waits = try call(GetWaitsRequest(namespace: namespace, runIDs: parents)).waits
        XCTAssertEqual(waits.flatMap(\.stuckChildren).map(\.workflowID), children)
        letTimePass(.seconds(12))
        var exposition = Exposition()
        try leader().node?.cluster.collect(into: &exposition)
        XCTAssertTrue(exposition.text.contains(#"raftoral_problems{namespace="shop",type="A",reason="Deadlock"} 1"#))
    }

    func testAnExportSendsACutRunAgainFromTheHalfThatHasIt() throws {
        try addSpares(0)
        try register(namespace)
        let ranges = HashRange.parts(2)
        let ids = [id("first", in: ranges[1]), id("long", in: ranges[1]), id("last", in: ranges[0])]
        try startInTurn(ids)
        var (signal, input) = (
            Temporal.SignalWorkflowExecutionRequest(
                namespace: namespace, workflowExecution: .init(workflowID: ids[1]), signalName: "s"), [UInt8]()
        )
        input.appendField(PayloadField.data, [UInt8](repeating: 1, count: 300_000))
        signal.input.appendField(PayloadsField.payloads, input)
        for _ in 0..<3 { try call(signal) }
        func read(_ token: [UInt8]) throws -> Page {
            let page = try call(ExportRunsRequest(namespace: namespace, pageToken: token))
            return (page.runs.map(\.workflowID) + (page.isCut ? ["cut"] : []), page.nextPageToken)
        }
        let first = try read([])
        try halve()
        XCTAssertEqual(try rest(after: first, read), [ids[0], ids[1], "cut", ids[2], ids[1], "cut", ""])
    }

    func testAShardAnswersWithoutItsStrays() throws {
        try addSpares(1)
        try register(namespace)
        let ranges = HashRange.parts(2)
        let own = id("w", in: ranges[0])
        let runs = try [start(id("w", in: ranges[1])), start(id("x", in: ranges[1]), queue: "other"), start(own)]
        letTimePass(.seconds(11))
        // A real halving would drop so few strays at once.
        let (home, machine) = (try shard(of: .firstWorkflows), try leader())
        (home.record.hashRange, home.record.hasStrays) = (ranges[0], true)
        func ask<Request: MethodRequest>(_ request: Request) throws -> Request.Answer {
            var answer: Result<Request.Answer, GRPCStatus>?
            machine.node?.workflows.router?.call(request, at: .namespace(namespace), timeout: nil) { answer = $0 }
            machine.pass { answer != nil }
            return try XCTUnwrap(answer).get()
        }
        for query in ["", "WorkflowType = 'order'", "WorkflowId STARTS_WITH 'w'", "WaitReason = 'NoWorker'"] {
            XCTAssertEqual(
                try ask(Temporal.CountWorkflowExecutionsRequest(namespace: namespace, query: query)).count, 1, query)
            XCTAssertEqual(
                try ask(ListWorkflowsRequest(namespace: namespace, query: query)).workflows.map(\.workflowID), [own])
        }
        XCTAssertEqual(try ask(SearchWorkflowsRequest(namespace: namespace, text: "w")).workflowIDs, [own])
        XCTAssertEqual(try ask(ExportRunsRequest(namespace: namespace)).runs.map(\.workflowID), [own])
        XCTAssertEqual(try ask(GetWaitsRequest(namespace: namespace, runIDs: runs)).waits.map(\.workflowID), [own])
        XCTAssertEqual(try ask(ListQueuesRequest(namespace: namespace)).queues.map(\.backlogCount), [1])
        XCTAssertEqual(try ask(GetGroupOverviewRequest(namespace: namespace)).problems.map(\.workflowID), [own])
        XCTAssertTrue(home.hasStrays)
    }
}
