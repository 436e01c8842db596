import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel
import RaftoralRouter
import RaftoralStorage
import RaftoralTemporalMessages
import RaftoralTransport
import XCTest

@testable import RaftoralEngine
@testable import RaftoralRuntime
@testable import RaftoralWorkflows

/// Both sides of the halving of `default`, each with its store. Group 2 gets the upper half.
final class HalvingTests: XCTestCase {
    private let lower = HashRange.parts(2)[0]
    private let upper = HashRange.parts(2)[1]

    private func ids(_ count: Int, in range: HashRange, prefix: String = "w") -> [String] {
        let all = (0...).lazy.map { "\(prefix)-\($0)" }
        return Array(all.filter { range.contains(StableHash.workflow($0, in: defaultNamespace)) }.prefix(count))
    }

    private func id(_ prefix: String, in range: HashRange) -> String { ids(1, in: range, prefix: prefix)[0] }

    private func record(_ range: HashRange) -> NamespaceRecord { .init(name: defaultNamespace, hashRange: range) }

    private func makeGroup(cachedCount: Int) throws -> TestGroup {
        try makeGroup(seed: 1) { $0.workflow.cachedRunCountMax = cachedCount }
    }

    private func halve(_ group: TestGroup, as side: GroupID = 1) throws {
        XCTAssertEqual(group.apply(.split(plan: 2, namespaces: [record(upper)])), .done)
        if side == 2 { try group.restart(as: 2) }
        XCTAssertEqual(group.apply(.endSplit(plan: 2, isCommitted: true)), .done)
    }

    /// Returns the number of entries.
    @discardableResult
    private func dropStrays(_ group: TestGroup) -> Int {
        StrayDropper(group, group.machine).tick()
        defer { group.save() }
        return group.commit()
    }

    @discardableResult
    private func terminate(_ id: String, _ group: TestGroup) -> ExecutionResult? {
        group.apply(.terminate(.init(request: .init(workflowExecution: .init(workflowID: id)))))
    }

    private func serve(_ group: TestGroup) -> Workflows {
        let workflows = Workflows(group, group.machine, registry: WorkflowRegistry())
        group.runs = workflows.runs
        group.onTurn = { workflows.didApply() }
        workflows.didApply()
        return workflows
    }

    private func poll(_ workflows: Workflows, _ group: TestGroup) throws -> Temporal.PollWorkflowTaskQueueResponse {
        let (call, key) = (TestCall(), TaskQueueKey(0, name: "q", kind: .workflow))
        if group.engine.namespaces.standard.isSpread { call.visit = PollVisit(lobby: 1, stayMilliseconds: 1_000) }
        workflows.dispatcher.poll(Poller(call: call, key: key, identity: "worker", workerKey: "", isSticky: false))
        group.commit()
        return try .init(decoding: XCTUnwrap(call.answers.first).get())
    }

    private func isMoved(_ call: TestCall) -> Bool {
        if case .failure(let status)? = call.answers.first { status.isMoved } else { false }
    }

    /// Leaves a run with an attempt that holds a slot and one that waits, an ended run, and a Swift run.
    private func fill(_ range: HashRange, _ group: TestGroup) throws {
        group.start(id("busy", in: range))
        let run = group.appliedIndex
        guard case .task(let token)? = group.apply(.startWorkflowTask(.init(run: run, scheduledEventID: 2, attempt: 1)))
        else {
            return XCTFail("the run has no task")
        }
        var completion = Temporal.RespondWorkflowTaskCompletedRequest()
        completion.commands = ["a", "b"].map { name in
            var activity = Temporal.ScheduleActivityTaskCommandAttributes(
                activityID: name, activityType: .init(name: "t"), taskQueue: .init(name: "q"))
            activity.startToCloseTimeout = .init(seconds: 60)
            return Temporal.Command(attributes: .scheduleActivityTaskCommandAttributes(activity))
        }
        group.apply(.completeWorkflowTask(token: token, request: completion))
        group.apply(.startActivity(.init(run: run, scheduledEventID: 5, attempt: 1)))
        group.start(id("ended", in: range))
        terminate(id("ended", in: range), group)
        group.propose(.start(.init(workflowID: id("swift", in: range), type: "t", version: 1, input: .null, owner: 9)))
        { _ in }
        group.commit()
    }

    func test_eachSideEndsWithTheRowsAndSumsOfItsOwnRuns() throws {
        for (side, kept, cachedCount): (GroupID, HashRange, Int) in [(1, lower, 0), (1, lower, 100), (2, upper, 0)] {
            let (group, twin) = (try makeGroup(cachedCount: cachedCount), try makeGroup(cachedCount: cachedCount))
            for range in [lower, upper] { try fill(range, group) }
            try fill(kept, twin)
            twin.save()
            try halve(group, as: side)
            let shard = group.engine.namespaces.standard
            XCTAssertEqual(shard.slotCounts[.init(isOfRuns: false, queue: "q")], 2)
            dropStrays(group)
            XCTAssertEqual([shard.range], [kept])
            XCTAssertFalse(shard.hasStrays)
            XCTAssertNil(group.engine.runInconsistency())
            XCTAssertEqual(shard.slotCounts, twin.engine.namespaces.standard.slotCounts)
            XCTAssertEqual(
                [group.engine.runCount, shard.runningCount, group.engine.functions(ownedBy: 9).count], [3, 2, 1])
            XCTAssertEqual(shard.storedByteCount, try group.number("SELECT sum(history_bytes) FROM run_states"))
            let sums = ["run_states", "run_events", "run_tasks", "run_waits"].map { "count(DISTINCT run) FROM \($0)" }
            for sum in sums + ["run_counts", "slot_counts"].map({ "sum(count) FROM \($0)" }) {
                XCTAssertEqual(try group.number("SELECT \(sum)"), try twin.number("SELECT \(sum)"), sum)
            }
            XCTAssertEqual(try group.number("SELECT sum(ended) FROM recent_ends"), side == 1 ? 2 : 0)
            let applied = group.engine
            try group.restart()
            XCTAssertTrue(group.engine.hasSameState(as: applied))
            XCTAssertNotNil(group.newest(id("busy", in: kept)))
        }
    }

    func test_idsAndTokensOfTheOtherHalfHaveMovedBeforeAndAfterTheDrop() throws {
        let (group, stray) = (try makeGroup(cachedCount: 100), id("w", in: upper))
        group.start(stray)
        var token = try TaskToken(decoding: try poll(serve(group), group).taskToken)
        let run = try XCTUnwrap(group.engine.run(token.run))
        try halve(group)
        for _ in 0..<2 {
            XCTAssertEqual(group.start(id("new", in: upper)), .refused(.moved))
            XCTAssertEqual(terminate(stray, group), .refused(.moved))
            XCTAssertEqual(group.apply(.completeWorkflowTask(token: token, request: .init())), .refused(.moved))
            XCTAssertNil(group.find(.workflow(id: "", runID: run.state.runID)))
            let (read, wait) = (TestCall(), TestCall())
            group.runs.lookUp(.workflow(id: stray, runID: ""), in: "", for: read) { _ in }
            group.runs.wait(for: run, followsChanges: true, wait) { _, _ in false }
            XCTAssertTrue(isMoved(read) && isMoved(wait))
            dropStrays(group)
        }
        token.workflowHash = 0
        XCTAssertEqual(
            group.apply(.completeWorkflowTask(token: token, request: .init())),
            .refused(.notFound("the run of this task is not known")))
    }

    func test_theTasksAndDeadlinesOfStraysCostNoEntry() throws {
        for cachedCount in [0, 100] {
            let group = try makeGroup(cachedCount: cachedCount)
            for id in ids(20, in: upper) + ids(1, in: lower) {
                group.start(id) { $0.workflowRunTimeout = .init(seconds: 5) }
            }
            try halve(group)
            group.save()
            let (workflows, before) = (serve(group), group.appliedIndex)
            XCTAssertEqual(try poll(workflows, group).workflowExecution?.workflowID, id("w", in: lower))
            group.clock.pass(.seconds(6))
            RunDeadlines(group, group.machine, workflows.runs, workflows.dispatcher).advanceDueRuns()
            group.save()
            XCTAssertEqual(group.appliedIndex, before + 2)
            XCTAssertEqual(group.engine.count(of: .timedOut), 1)
            XCTAssertNil(group.engine.nextDeadlineMilliseconds)
        }
    }

    func test_aRepeatedDropSubtractsOnceAndNoneTouchesAnOwnedRun() throws {
        let group = try makeGroup(cachedCount: 0)
        for range in [lower, upper] { group.start(id("w", in: range)) }
        try halve(group)
        let drop = ExecutionCommand.dropStrays(.init(hashRange: lower, countedRuns: [1, 2], otherRuns: [1]))
        for saves in [false, false, true, true] {
            XCTAssertEqual(group.apply(drop), .done)
            XCTAssertEqual(group.engine.runningCount, 1)
            if saves { group.save() }
        }
        XCTAssertEqual(try group.number("SELECT sum(run) FROM run_states"), 1)
    }

    func test_aShardIsSplitAgainOnlyWithoutStraysAndIgnoresTheDropsOfItsFormerRange() throws {
        let (group, quarter) = (try makeGroup(cachedCount: 0), HashRange.parts(4)[1])
        try halve(group)
        for range in [lower, quarter] {
            XCTAssertEqual(group.engine.obstacle(toMoving: [record(range)])?.contains("still deleting"), true)
        }
        dropStrays(group)
        XCTAssertEqual(group.engine.obstacle(toMoving: [record(upper)])?.contains("has changed"), true)
        for plan: GroupID in [3, 4] {
            XCTAssertEqual(group.engine.namespaces.standard.range, lower)
            XCTAssertEqual(group.apply(.split(plan: plan, namespaces: [record(quarter)])), .done)
            group.apply(.endSplit(plan: plan, isCommitted: plan == 4))
        }
        XCTAssertEqual(group.apply(.dropStrays(.init(hashRange: lower, isLast: true))), .refused(.outdated))
        XCTAssertTrue(group.engine.namespaces.standard.hasStrays)
    }

    func test_anEntryDropsABoundedNumberOfRunsAndBytes() throws {
        let count = StraySearch.droppedRunCountMax
        for (strayCount, byteCount) in [(2 * count + 1, 0), (17, Int(StraySearch.droppedByteCountMax) / 8)] {
            let (group, ownCount) = (try makeGroup(cachedCount: 10), byteCount == 0 ? 4 * count : 0)
            for id in ids(strayCount, in: upper) + ids(ownCount, in: lower) {
                group.propose(TestGroup.start(id, runID: id) { $0.input = [UInt8](repeating: 0, count: byteCount) }) {
                    _ in
                }
            }
            try halve(group)
            XCTAssertEqual(dropStrays(group), 3)
            XCTAssertEqual(try group.number("SELECT count(*) FROM run_states"), Int64(ownCount))
            XCTAssertEqual(group.engine.runningCount, ownCount)
        }
    }

    func test_aRecoveredGroupFollowsTheHalvingsThatItHasMissed() throws {
        let (group, quarters) = (try makeGroup(cachedCount: 0), HashRange.parts(4))
        for range in quarters { group.start(id("w", in: range)) }
        group.apply(.endSplit(.init(plan: 2, isCommitted: true, namespaces: [record(upper)], kept: [record(lower)])))
        group.apply(
            .endSplit(.init(plan: 3, isCommitted: true, namespaces: [record(quarters[1])], kept: [record(quarters[0])]))
        )
        dropStrays(group)
        XCTAssertEqual(group.machine.ownedNamespaces.map(\.hashRange), [quarters[0]])
        XCTAssertEqual(try group.number("SELECT sum(run) FROM run_states"), 1)
    }

    func test_aSalvageDoesNotTakeAChildInTheOtherHalfForLost() throws {
        let (group, parent) = (try makeGroup(cachedCount: 100), id("parent", in: lower))
        group.start(parent)
        let token = try TaskToken(decoding: try poll(serve(group), group).taskToken)
        var completion = Temporal.RespondWorkflowTaskCompletedRequest()
        let child = Temporal.StartChildWorkflowExecutionCommandAttributes(
            workflowID: id("child", in: upper), workflowType: .init(name: "t"), taskQueue: .init(name: "q"))
        completion.commands = [.init(attributes: .startChildWorkflowExecutionCommandAttributes(child))]
        group.apply(.completeWorkflowTask(token: token, request: completion))
        XCTAssertEqual(group.engine.runningCount, 2)
        group.onTurn = {}
        try halve(group)
        dropStrays(group)
        try group.restart { try RunSalvage(target: $0, indexes: []).reconcile() }
        XCTAssertEqual(group.newest(parent)?.outbox.messages.count, 0)
    }
}
