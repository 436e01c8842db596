import RaftoralWorkflows
import RaftoralBase
import RaftoralMessages
import RaftoralRouter
import RaftoralTemporalMessages
import RaftoralTransport
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@testable import RaftoralEngine
@testable import RaftoralFeatures
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralSimulator

final class SharedLimitTests: ClusterOfShards {
    private typealias Task = Temporal.PollWorkflowTaskQueueResponse

    private func limit(_ limit: RunningLimit) throws { try call(SetLimitRequest(limit: limit, namespace: namespace)) }

    private func quota(_ quota: NamespaceLimit, _ value: Int64) throws {
        try call(SetNamespaceLimitsRequest(namespace: namespace, limits: [quota.rawValue: value]))
    }

    private func expect(running: UInt64, waiting: UInt64, line: UInt = #line) throws {
        letTimePass(.seconds(2))
        let usage = try call(ListLimitsRequest(namespace: namespace)).limits.first
        XCTAssertEqual([usage?.runningCount, usage?.waitingCount], [running, waiting], line: line)
    }

    private func task(of id: String, line: UInt = #line) throws -> Task {
        let task = try pollTask()
        XCTAssertEqual(task.workflowExecution?.workflowID, id, line: line)
        return task
    }

    private func finish(_ task: Task) throws {
        try complete(task, [.completeWorkflowExecutionCommandAttributes(.init())])
    }

    private func terminate(_ id: String) throws {
        try call(
            Temporal.TerminateWorkflowExecutionRequest(namespace: namespace, workflowExecution: .init(workflowID: id)))
    }

    private func expectRefusal(_ text: String, line: UInt = #line, _ body: () throws -> Void) {
        XCTAssertThrowsError(try body(), line: line) {
            XCTAssertEqual(($0 as? GRPCStatus)?.code, .resourceExhausted, line: line)
            XCTAssertEqual(($0 as? GRPCStatus)?.message.contains(text), true, "\($0)", line: line)
        }
    }

    @discardableResult
    private func startRuns(_ count: Int, in groups: [GroupID]) throws -> [String] {
        let ids = try (0..<count).map { try id("run\($0)", ownedBy: groups[$0 % groups.count]) }
        for id in ids {
            try start(id)
            letTimePass(.milliseconds(200))
        }
        return ids
    }

    func testOneSlotVisitsAllShardsInTheOrderOfTheStartsAlsoWithANewHomeLeader() throws {
        let groups = try spread(groupCount: 3)
        try limit(.init(type: "order", count: 1))
        for (number, id) in try startRuns(6, in: groups).enumerated() {
            if number == 2 { try leader().end() }
            try expect(running: 1, waiting: UInt64(5 - number))
            try finish(task(of: id))
        }
        try expect(running: 0, waiting: 0)
    }

    func testWaitingRunsAddNoEntries() throws {
        let groups = try spread()
        try limit(.init(type: "order", count: 3))
        try quota(.running, 6)
        try startRuns(6, in: groups)
        try expect(running: 3, waiting: 3)
        let before = try groups.map { try leader(of: $0).node?.workflows.group.appliedIndex }
        letTimePass(.seconds(10))
        XCTAssertEqual(try groups.map { try leader(of: $0).node?.workflows.group.appliedIndex }, before)
    }

    func testANewOrLoweredLimitCountsTheRunsOfAllShards() throws {
        let groups = try spread()
        let ids = try startRuns(3, in: [groups[1]])
        try limit(.init(type: "order", count: 100))
        try expect(running: 3, waiting: 0)
        try limit(.init(type: "order", count: 2))
        try start(id("late", ownedBy: groups[0]))
        try terminate(ids[0])
        try expect(running: 2, waiting: 1)
        try terminate(ids[1])
        try expect(running: 2, waiting: 0)
    }

    func testALostIdleShardDoesNotHoldTheOnlySlot() throws {
        let groups = try spread(groupCount: 3)
        try limit(.init(type: "order", count: 1))
        try finish(task(of: startRuns(1, in: [groups[2]])[0]))
        try expect(running: 0, waiting: 0)
        try leader(of: groups[2]).end()
        for id in try startRuns(2, in: groups) { try finish(task(of: id)) }
    }

    func testAReporterContinuesAfterAShortFreeze() throws {
        let group = try spread()[1]
        let (shard, workflows) = (try shard(of: group), try XCTUnwrap(leader(of: group).node).workflows)
        let reporter = UsageReporter(shard, workflows.dispatcher, workflows.router, LeaderJob(workflows.group))
        defer { reporter.end() }
        workflows.engine.namespaces.freeze([shard.number])
        reporter.reportSoon()
        workflows.engine.namespaces.thaw()
        XCTAssertNil(shard.usageNotes?.changedKeys)
        reporter.report()
        XCTAssertEqual(shard.usageNotes?.changedKeys, [], "a report has taken the notes")
    }

    // MARK: - Activities

    private func schedule(keys: [String], in group: GroupID) throws {
        try schedule(keys: keys, of: id("jobs", ownedBy: group))
    }

    private func schedule(keys: [String], of workflowID: String) throws {
        try start(workflowID)
        let commands = keys.enumerated().map { number, key -> Temporal.Command.Attributes in
            var activity = Temporal.ScheduleActivityTaskCommandAttributes(
                activityID: "\(key)/\(number)", activityType: .init(name: "work"), taskQueue: .init(name: "a"),
                startToCloseTimeout: .init(seconds: 3_600))
            activity.priority = Temporal.Priority(fairnessKey: key).encoded()
            return .scheduleActivityTaskCommandAttributes(activity)
        }
        try complete(pollTask(), commands)
    }

    private func pollActivity() throws -> Temporal.PollActivityTaskQueueResponse {
        try call(Temporal.PollActivityTaskQueueRequest(namespace: namespace, taskQueue: .init(name: "a")))
    }

    func testKeysThatAnotherShardHoldsDoNotHideAFreeOneEvenBeyondTheLanesInMemory() throws {
        let groups = try spread()
        try limit(.init(taskQueue: "a", count: 1, perKey: true))
        let keys = (100..<400).map { "k\($0)" }
        try schedule(keys: keys, in: groups[0])
        let held = try keys.map { _ in try pollActivity() }
        try schedule(keys: keys + ["z"], in: groups[1])
        XCTAssertEqual(try pollActivity().activityID, "z/300")
        for task in [held[299], held[0], held[150]] {
            letTimePass(.seconds(2))
            try call(Temporal.RespondActivityTaskCompletedRequest(taskToken: task.taskToken, namespace: namespace))
            let began = world.now
            XCTAssertEqual(try pollActivity().activityID, task.activityID)
            XCTAssertLessThan(world.now - began, .seconds(3))
        }
        try expect(running: 301, waiting: 297)
    }

    func testAWorkerThatAnotherShardKeepsBusyIsNotMissed() throws {
        let groups = try spread()
        try schedule(keys: ["long"], in: groups[0])
        let task = try pollActivity()
        try schedule(keys: ["next"], in: groups[1])
        func problems() throws -> [WaitReason] {
            try call(ListQueuesRequest(namespace: namespace)).queues.map(\.problem).filter(\.isStuck)
        }
        letTimePass(.seconds(150))
        XCTAssertEqual(try problems(), [.backlog])
        try call(Temporal.RespondActivityTaskCompletedRequest(taskToken: task.taskToken, namespace: namespace))
        try complete(pollTask())
        letTimePass(.seconds(25))
        XCTAssertEqual(try problems(), [.noWorker])
    }

    func testTheActivitiesOfStraysDoNotCountAsWaiting() throws {
        try addSpares(1)
        try register(namespace)
        try limit(.init(taskQueue: "a", count: 1))
        let ranges = HashRange.parts(2)
        for (range, keys) in zip(ranges, [["a"], ["b", "c"]]) { try schedule(keys: keys, of: id("jobs", in: range)) }
        try expect(running: 0, waiting: 3)
        // A real halving would drop so few strays at once.
        let home = try shard(of: .firstWorkflows)
        (home.record.hashRange, home.record.hasStrays) = (ranges[0], true)
        var answer: Result<ListLimitsResponse, GRPCStatus>?
        try leader().node?.workflows.router?.call(
            ListLimitsRequest(namespace: namespace), at: .namespace(namespace), timeout: nil
        ) { answer = $0 }
        waitUntil("the shard has answered") { answer != nil }
        XCTAssertEqual(try answer?.get().limits.map(\.waitingCount), [1])
        XCTAssertTrue(home.hasStrays)
    }

    // MARK: - Loans

    private func child(_ id: String) -> Temporal.Command.Attributes {
        .startChildWorkflowExecutionCommandAttributes(
            .init(workflowID: id, workflowType: .init(name: "order"), taskQueue: .init(name: "children")))
    }

    private func lendAndRegain(halves: Bool) throws {
        if halves { try register(namespace) } else { try spread() }
        let ranges = HashRange.parts(2)
        try limit(.init(type: "order", count: 1))
        let (parent, children) = (id("parent", in: ranges[0]), [id("one", in: ranges[1]), id("two", in: ranges[1])])
        try start(parent)
        let first = try task(of: parent)
        for range in ranges { try start(id("rival", in: range), queue: "rivals") }
        try complete(first, children.map(child))
        try expect(running: 1, waiting: 3)
        if halves { try halve() }
        for waiting: UInt64 in [3, 2] {
            try expect(running: 1, waiting: waiting)
            try finish(pollTask(queue: "children"))
        }
        try expect(running: 1, waiting: 2)
        try finish(task(of: parent))
        try expect(running: 1, waiting: 1)
        XCTAssertEqual(try shard(of: .firstWorkflows).handovers, [])
    }

    func testAParentLendsItsSlotToChildrenInAnotherShard() throws { try lendAndRegain(halves: false) }

    func testALoanFromBeforeAHalvingReturns() throws { try lendAndRegain(halves: true) }

    func testASlotOnLoanIsNotUsedAgainWhileTheHomeIsDown() throws {
        let groups = try spread(groupCount: 3)
        try limit(.init(type: "order", count: 1))
        let ids = try startRuns(2, in: [groups[1]])
        let (first, borrower) = (try task(of: ids[0]), try id("child", ownedBy: groups[2]))
        try expect(running: 1, waiting: 1)
        for machine in replicas(of: groups[0]) { machine.end() }
        try complete(first, [child(borrower)])
        letTimePass(.seconds(5))
        XCTAssertEqual(
            try groups[1...].map { try shard(of: $0).slotCounts[.init(isOfRuns: true, queue: "order")] }, [0, 1])
    }

    func testAResetFetchesAFreeSlotAndIsRefusedWithoutOne() throws {
        let groups = try spread()
        try limit(.init(type: "order", count: 1))
        let ids = try startRuns(2, in: groups)
        for id in ids { try finish(task(of: id)) }
        func reset(_ id: String) throws {
            try call(
                Temporal.ResetWorkflowExecutionRequest(
                    namespace: namespace, workflowExecution: .init(workflowID: id), workflowTaskFinishEventID: 4,
                    requestID: "reset"))
        }
        try expect(running: 0, waiting: 0)
        try reset(ids[0])
        expectRefusal("cannot be reset now") { try reset(ids[1]) }
    }

    // MARK: - Quotas

    func testOneShardMayUseTheWholeQuotaAndAHalvingDoesNotDoubleIt() throws {
        var groups = try spread()
        try quota(.running, 5)
        let ids = try startRuns(4, in: [groups[1]])
        groups.append(try halve(groups[1]))
        letTimePass(.seconds(2))
        try start(id("last", ownedBy: groups[2]))
        for group in groups { expectRefusal("quota of 5") { try start(id("late", ownedBy: group)) } }
        try terminate(ids[0])
        letTimePass(.milliseconds(500))
        try start(id("late", ownedBy: groups[0]))
        XCTAssertEqual(try call(GetNamespaceUsageRequest(namespace: namespace)).runningCount, 5)
    }

    private func fill(_ id: String, byteCount: Int) throws {
        try call(
            Temporal.SignalWorkflowExecutionRequest(
                namespace: namespace, workflowExecution: .init(workflowID: id), signalName: "fill",
                input: Temporal.payloads(text: String(repeating: "x", count: byteCount))))
    }

    /// Starts workflows until each group has refused one, and returns the bytes of all. Each start comes a tick after the last.
    private func startUntilRefused(in groups: [GroupID], with text: String, line: UInt = #line) throws -> Int64 {
        for group in groups {
            expectRefusal(text, line: line) {
                for number in 0..<100 {
                    try start(id("run\(number)", ownedBy: group))
                    letTimePass(.milliseconds(limits.raft.tickMilliseconds + 10))
                }
            }
        }
        return try groups.reduce(0) { try $0 + shard(of: $1).storedByteCount }
    }

    func testOneShardMayUseAllBytesAndOnlyItsLastStartCrossesTheQuota() throws {
        let groups = try spread(groupCount: 3)
        try quota(.storedBytes, 5_000)
        let byteCount = try startUntilRefused(in: groups.reversed(), with: "stored histories")
        XCTAssertGreaterThanOrEqual(byteCount, 5_000)
        XCTAssertLessThan(byteCount - byteCount / Int64(max(1, try shard(of: groups[2]).runningCount)), 5_000)
        let changes = { try groups.map { try self.shard(of: $0).record.allotment?.changedIndex } }
        let before = try changes()
        try fill(id("run0", ownedBy: groups[2]), byteCount: 100)
        letTimePass(.seconds(3))
        XCTAssertEqual(try changes(), before)
        try quota(.storedBytes, 1 << 40)
        for group in groups { try start(id("raised", ownedBy: group)) }
        try quota(.storedBytes, 5_000)
        for group in groups { expectRefusal("stored histories") { try start(id("lowered", ownedBy: group)) } }
    }

    func testTheQuotaOfBytesHoldsWhileTheHomeIsDown() throws {
        let groups = try spread(groupCount: 3)
        try quota(.storedBytes, 6_000)
        letTimePass(.seconds(2))
        for machine in replicas(of: groups[0]) { machine.end() }
        let byteCount = try startUntilRefused(in: Array(groups[1...]), with: "waits for its share")
        XCTAssertTrue((3_900..<6_000).contains(byteCount), "\(byteCount)")
    }

    func testStraysNeitherFillANamespaceNorEmptyIt() throws {
        try addSpares(0)
        try register(namespace)
        for range in HashRange.parts(2) {
            try start(id("order", in: range))
            try fill(id("order", in: range), byteCount: 4_000)
        }
        try quota(.storedBytes, 10_000)
        let home = try shard(of: .firstWorkflows)
        let half = home.storedByteCount / 2
        for group in [.firstWorkflows, try halve()] { try start(id("late", ownedBy: group)) }
        let halved = Namespace(home.record)
        (halved.record.hasStrays, halved.record.reportedByteCount) = (true, half)
        for left in [2 * half, half + 100, half] {
            halved.storedByteCount = left
            XCTAssertEqual(halved.ownByteCount, half)
        }
    }

    func testTheBytesOfAllShardsFillTheNamespaceAndADeletionFreesIt() throws {
        let groups = try spread()
        try quota(.storedBytes, 10_000)
        let ids = try startRuns(2, in: groups)
        for id in ids { try fill(id, byteCount: 6_000) }
        letTimePass(.seconds(1))
        for group in groups { expectRefusal("stored histories") { try start(id("late", ownedBy: group)) } }
        try call(
            Temporal.DeleteWorkflowExecutionRequest(namespace: namespace, workflowExecution: .init(workflowID: ids[1])))
        letTimePass(.seconds(3))
        try start(id("late", ownedBy: groups[0]))
    }

    func testShardsDivideTheCallsASecond() throws {
        let groups = try spread()
        let id = try startRuns(1, in: [groups[1]])[0]
        for (rate, burst): (Int64, Int) in [(4, 2), (1, 1)] {
            try quota(.callsPerSecond, rate)
            letTimePass(.seconds(3))
            XCTAssertEqual((0..<6).count { _ in (try? describe(id)) != nil }, burst)
        }
    }
}

final class SharedLimitBacklogTests: ClusterOfShards {
    override var limits: Limits {
        var limits = super.limits
        limits.node.queuedTaskCountPerQueueMax = 1
        return limits
    }

    func testARunThatOnlyTheStoreHasGetsASlotAfterThoseBeforeItHaveEnded() throws {
        let groups = try spread()
        try call(SetLimitRequest(limit: .init(type: "order", count: 1), namespace: namespace))
        let ids = try [
            id("holder", ownedBy: groups[0]), id("first", ownedBy: groups[1]), id("stored", ownedBy: groups[1]),
        ]
        for id in ids {
            try start(id)
            letTimePass(.seconds(2))
        }
        for id in [ids[1], ids[0]] {
            try call(
                Temporal.TerminateWorkflowExecutionRequest(
                    namespace: namespace, workflowExecution: .init(workflowID: id)))
            letTimePass(.seconds(2))
        }
        XCTAssertEqual(try pollTask().workflowExecution?.workflowID, ids[2])
    }
}
