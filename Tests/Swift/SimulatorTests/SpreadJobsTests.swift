import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralRuntime
import RaftoralTemporalMessages
import RaftoralTransport
import XCTest

@testable import RaftoralFeatures
@_spi(Simulation) import RaftoralNode
@testable import RaftoralRouter
@testable import RaftoralSimulator

/// Schedules, batch jobs and repairs whose workflows are in several groups.
final class SpreadJobsTests: ClusterOfShards {
    private let failure = Temporal.Failure(message: "declined").encoded()

    override var registry: WorkflowRegistry {
        var registry = WorkflowRegistry()
        registry.register("order") { (_, number: Int) -> Int in number }
        return registry
    }

    // MARK: - Schedules

    private func createSchedule(
        of id: String, _ policies: Temporal.SchedulePolicies, cron: [String] = [], queue: String = "q"
    ) throws {
        let action = Temporal.NewWorkflowExecutionInfo(
            workflowID: id, workflowType: .init(name: "order"), taskQueue: .init(name: queue),
            input: Temporal.Payloads(payloads: [
                .init(metadata: ["encoding": Array("json/plain".utf8)], data: Array("7".utf8))
            ]).encoded())
        let schedule = Temporal.Schedule(
            spec: .init(cronString: cron), action: .init(startWorkflow: action), policies: policies,
            state: .init(limitedActions: true, remainingActions: 12))
        try call(Temporal.CreateScheduleRequest(namespace: namespace, scheduleID: "s", schedule: schedule))
    }

    private func trigger() throws {
        try call(
            Temporal.PatchScheduleRequest(
                namespace: namespace, scheduleID: "s", patch: .init(triggerImmediately: .init())))
    }

    private func schedule() throws -> Temporal.DescribeScheduleResponse {
        try call(Temporal.DescribeScheduleRequest(namespace: namespace, scheduleID: "s"))
    }

    func test_aScheduleHearsOfARunThatAHalvingHasTakenAway() throws {
        try addSpares(0)
        try register(namespace)
        try createSchedule(
            of: id("w", in: HashRange.parts(2)[1]),
            .init(overlapPolicy: .bufferAll, pauseOnFailure: true, keepOriginalWorkflowID: true))
        for _ in 0..<2 { try trigger() }
        let added = try halve()
        XCTAssertEqual(try (engine(of: added).scheduler as? Schedules)?.count, 0)
        XCTAssertEqual(try schedule().info?.actionCount, 1)
        try complete(pollTask(), [.completeWorkflowExecutionCommandAttributes(.init(result: [10, 0]))])
        let second = try pollTask()
        guard
            case .workflowExecutionStartedEventAttributes(let start)? = Temporal.events(of: second.history).first?
                .attributes
        else { return XCTFail("the second run has not started") }
        XCTAssertEqual(start.lastCompletionResult, [10, 0])
        try complete(second, [.failWorkflowExecutionCommandAttributes(.init(failure: failure))])
        letTimePass(.seconds(1))
        XCTAssertEqual(try schedule().schedule?.state?.paused, true)
    }

    func test_aTriggerIsSkippedOnlyUntilTheRunInAnotherGroupHasEnded() throws {
        let groups = try spread()
        try createSchedule(of: id("w", ownedBy: groups[1]), .init(overlapPolicy: .skip, keepOriginalWorkflowID: true))
        for _ in 0..<2 { try trigger() }
        let (other, home) = try (leader(of: groups[1]), leader(of: groups[0]))
        var end = try pollTask().completion([.completeWorkflowExecutionCommandAttributes(.init())])
        end.namespace = namespace
        network.slowDown(other.loop.host, home.loop.host, by: 100)
        try call(end, at: other)
        try trigger()
        let info = try schedule().info
        XCTAssertEqual([info?.actionCount, info?.overlapSkipped], [2, 1])
    }

    func test_aTriggerReturnsWhenItHasReplacedTheRunInAnotherGroup() throws {
        let id = try id("w", ownedBy: spread()[1])
        try createSchedule(of: id, .init(overlapPolicy: .terminateOther, keepOriginalWorkflowID: true))
        for count in 1...3 {
            try trigger()
            let statuses = try schedule().info?.recentActions.map(\.startWorkflowStatus)
            XCTAssertEqual(statuses, Array(repeating: .terminated, count: count - 1) + [.running])
        }
    }

    func test_eachTimeHasOneRunAlthoughAShardIsDownAndTheHomeMoves() throws {
        let away = try spread()[1]
        try createSchedule(of: "w", .init(overlapPolicy: .allowAll), cron: ["* * * * * * *"])
        var home = GroupID.firstWorkflows
        try whileDown(away) {
            letTimePass(.seconds(6))
            home = try split([namespace], nodeCount: 1)
        }
        letTimePass(.seconds(15))
        let counts = try [home, away].map { try shard(of: $0).runningCount }
        XCTAssertEqual(counts.reduce(0, +), 12)
        XCTAssertFalse(counts.contains(0))
        XCTAssertEqual(try schedule().info?.overlapSkipped, 0)
    }

    func test_aScheduledSwiftWorkflowGetsAnOwnerInItsOwnGroup() throws {
        let id = try id("w", ownedBy: spread()[1])
        try createSchedule(of: id, .init(keepOriginalWorkflowID: true), queue: Execution.functionQueue)
        try trigger()
        letTimePass(.milliseconds(500))
        XCTAssertEqual(try schedule().info?.recentActions.map(\.startWorkflowStatus), [.completed])
    }

    func test_theGroupOfACronChildLearnsItsTimeZone() throws {
        let groups = try spread()
        let child = Temporal.StartChildWorkflowExecutionCommandAttributes(
            workflowID: try id("child", ownedBy: groups[1]), workflowType: .init(name: "order"),
            cronSchedule: "CRON_TZ=Asia/Tokyo 0 9 * * *")
        try start(id("parent", ownedBy: groups[0]))
        try complete(pollTask(), [.startChildWorkflowExecutionCommandAttributes(child)])
        letTimePass(.seconds(1))
        XCTAssertEqual(
            try describe(child.workflowID).workflowExecutionInfo?.executionTime.map { $0.seconds % 86_400 }, 0)
    }

    // MARK: - Batch jobs

    private func whileDown(_ group: GroupID, _ body: () throws -> Void) throws {
        let machine = try XCTUnwrap(replicas(of: group).first)
        machine.end()
        try body()
        let restarted = TestMachine(disk: machine.disk, network: network, host: machine.loop.host)
        (restarted.registry, restarted.limits, restarted.isSpare) = (registry, limits, true)
        machines = machines.map { $0 === machine ? restarted : $0 }
        _ = try XCTUnwrap(restarted.start(peers: [machines[0].address], untilItLeads: false)).get()
    }

    private func startWorkflows(_ count: Int, in group: GroupID) throws -> [String] {
        let ids = try (0..<count).map { try id("w\($0)", ownedBy: group) }
        for id in ids { try start(id) }
        return ids
    }

    private func signal(_ ids: [String] = [], job: String = "j", rate: Float = 0) throws {
        try call(
            Temporal.StartBatchOperationRequest(
                namespace: namespace, visibilityQuery: ids.isEmpty ? "WorkflowType = 'order'" : "", jobID: job,
                reason: "test", executions: ids.map { .init(workflowID: $0) }, maxOperationsPerSecond: rate,
                operation: .signalOperation(.init(signal: "go"))))
    }

    private func job(_ id: String = "j") throws -> Temporal.DescribeBatchOperationResponse {
        try call(Temporal.DescribeBatchOperationRequest(namespace: namespace, jobID: id))
    }

    /// The state, and the total, completed and failed counts.
    private func progress(_ id: String = "j") throws -> String {
        let job = try job(id)
        return "\(job.state) \(job.totalOperationCount) \(job.completeOperationCount) \(job.failureOperationCount)"
    }

    private func signalCounts(_ ids: [String]) throws -> [Int] {
        try ids.map { try history(of: $0).count { $0.eventType == .workflowExecutionSignaled } }
    }

    func test_aJobActsOnceOnTheWorkflowsOfAllShards() throws {
        let ids = try spread(groupCount: 3).flatMap { try startWorkflows(2, in: $0) }
        for _ in 0..<2 {
            try signal()
            try signal(ids.dropFirst(3) + ["unknown"], job: "list")
            letTimePass(.seconds(2))
        }
        XCTAssertEqual(try [progress(), progress("list")], ["completed 6 6 0", "completed 4 3 1"])
        XCTAssertEqual(try signalCounts(ids), [1, 1, 1, 2, 2, 2])
    }

    func test_theShardsShareTheRate_andAStopEndsAllParts() throws {
        let ids = try spread().flatMap { try startWorkflows(4, in: $0) }
        try signal(rate: 1)
        letTimePass(.seconds(3))
        XCTAssertEqual(try progress(), "running 8 4 0")
        try call(Temporal.StopBatchOperationRequest(namespace: namespace, jobID: "j", reason: "enough"))
        XCTAssertEqual(try progress(), "failed 8 4 0")
        letTimePass(.seconds(5))
        XCTAssertEqual(try signalCounts(ids).reduce(0, +), 4)
    }

    func test_aShardThatIsHalvedAfterItsPartNeitherRepeatsItNorCountsItTwice() throws {
        let groups = try spread()
        let moved = id("moved", in: HashRange.parts(4)[3])
        try start(moved)
        _ = try startWorkflows(2, in: groups[0])
        try signal(rate: 0.1)
        try halve(groups[1])
        XCTAssertEqual(try progress(), "running 3 2 0")
        letTimePass(.seconds(22))
        XCTAssertEqual(try progress(), "completed 3 3 0")
        XCTAssertEqual(try signalCounts([moved]), [1])
    }

    func test_aHalvingWaitsForTheJobsThatBeginBeforeAndDuringItsCopy() throws {
        let groups = try spread()
        let ids = HashRange.parts(4).map { id("w", in: $0) }
        for id in ids { try start(id) }
        try signal(rate: 0.1)
        let plan = try planHalving(groups[1])
        try signal(job: "slow", rate: 0.025)
        letTimePass(.seconds(70))
        XCTAssertEqual(
            try call(ListGroupsRequest(groupID: plan)).groups.first?.split?.wait,
            "waiting until the batch jobs of '\(namespace)' end or are stopped")
        letTimePass(.seconds(15))
        waitUntilServing(plan)
        XCTAssertEqual(try [progress(), progress("slow")], ["completed 4 4 0", "completed 4 4 0"])
        XCTAssertEqual(try signalCounts(ids), [2, 2, 2, 2])
    }

    func test_aShardThatWasDownStartsItsPartOnlyIfTheJobIsRecent() throws {
        let groups = try spread()
        let ids = try groups.flatMap { try startWorkflows(1, in: $0) }
        // The group fails just after the home has checked it.
        func startUnchecked(_ id: String) throws {
            let request = Temporal.StartBatchOperationRequest(
                namespace: namespace, visibilityQuery: "WorkflowType = 'order'", jobID: id, reason: "test",
                operation: .signalOperation(.init(signal: "go")))
            let start = ExecutionCommand.StartBatch(
                request: request, part: .init(hashRange: try shard(of: groups[0]).range))
            let (home, name) = (try leader(of: groups[0]), namespace)
            let workflows = try XCTUnwrap(home.node).workflows
            home.loop.deliver {
                BatchCalls(workflows: workflows).select(
                    for: start, in: name, for: LocalCall<SyncBatchPartResponse> { _ in }
                ) {
                    workflows.group.propose(.startBatch($0), in: name) { _ in }
                }
            }
            letTimePass(.seconds(10))
        }
        try whileDown(groups[1]) {
            XCTAssertThrowsError(try signal(job: "old")) { XCTAssertEqual(($0 as? GRPCStatus)?.code, .unavailable) }
            XCTAssertThrowsError(try job("old")) { XCTAssertEqual(($0 as? GRPCStatus)?.code, .notFound) }
            try startUnchecked("old")
            XCTAssertTrue(try job("old").reason.contains("the counts lack that group"))
            letTimePass(.milliseconds(UInt64(BatchParts.partDelayMillisecondsMax)))
            try startUnchecked("j")
        }
        letTimePass(.seconds(10))
        XCTAssertEqual(try [progress("old"), progress()], ["failed 1 1 0", "completed 2 2 0"])
        XCTAssertEqual(try signalCounts(ids), [2, 1])
    }

    // MARK: - Repairs

    /// Returns a workflow, its child and its grandchild, which take turns in two groups, and have failed with the last one's activity.
    private func failFamily() throws -> [String] {
        let groups = try spread()
        let ids = try (0..<3).map { try id("level\($0)", ownedBy: groups[$0 % 2]) }
        try start(ids[0], queue: ids[0])
        for (parent, child) in zip(ids, ids.dropFirst()) {
            let start = Temporal.StartChildWorkflowExecutionCommandAttributes(
                workflowID: child, workflowType: .init(name: "order"), taskQueue: .init(name: child))
            try complete(pollTask(queue: parent), [.startChildWorkflowExecutionCommandAttributes(start)])
            try complete(pollTask(queue: parent))
        }
        let charge = Temporal.ScheduleActivityTaskCommandAttributes(
            activityID: "1", activityType: .init(name: "charge"), taskQueue: .init(name: "nobody"),
            scheduleToCloseTimeout: .init(seconds: 5))
        try complete(pollTask(queue: ids[2]), [.scheduleActivityTaskCommandAttributes(charge)])
        for id in ids.reversed() {
            try complete(pollTask(queue: id), [.failWorkflowExecutionCommandAttributes(.init(failure: failure))])
        }
        return ids
    }

    private func assertRepairedOnce(_ ids: [String]) throws {
        letTimePass(.seconds(2))
        XCTAssertEqual(try ids.map { try describe($0).workflowExecutionInfo?.status }, [.running, .running, .running])
        XCTAssertEqual(try engine(of: 1).runCount + engine(of: 2).runCount, 6)
        for id in ids.dropFirst().reversed() {
            try complete(pollTask(queue: id), [.completeWorkflowExecutionCommandAttributes(.init())])
            letTimePass(.seconds(1))
        }
        for id in ids.dropLast() {
            XCTAssertEqual(try history(of: id).count { $0.eventType == .childWorkflowExecutionCompleted }, 1, id)
        }
    }

    func test_aRepairFollowsFailedChildrenIntoOtherGroups() throws {
        let ids = try failFamily()
        let request = RepairRunRequest(namespace: namespace, workflowID: ids[0], requestID: "once")
        XCTAssertEqual(try call(request).runID, try call(request).runID)
        try assertRepairedOnce(ids)
    }

    func test_aBatchRepairResetsEachRunOfAFamilyOnce() throws {
        let (ids, query) = (try failFamily(), "ExecutionStatus = 'Failed'")
        let preview = try call(PlanBatchRepairRequest(namespace: namespace, query: query))
        XCTAssertEqual(preview.plans.map(\.obstacle), ["", "", ""])
        try call(StartBatchRepairRequest(namespace: namespace, query: query, jobID: "j", reason: "test"))
        try assertRepairedOnce(ids)
        XCTAssertEqual(try progress(), "completed 3 3 0")
    }

    func test_theRepairOfAnAdoptedChildConsidersItsNewParent() throws {
        let groups = try spread()
        for isAdopted in [false, true] {
            let (parent, child) = try (id("p\(isAdopted)", ownedBy: groups[0]), id("c\(isAdopted)", ownedBy: groups[1]))
            let base = Temporal.WorkflowExecution(workflowID: parent, runID: try self.start(parent, queue: parent))
            let start = Temporal.StartChildWorkflowExecutionCommandAttributes(
                workflowID: child, workflowType: .init(name: "order"), taskQueue: .init(name: child),
                parentClosePolicy: .abandon)
            try complete(pollTask(queue: parent), [.startChildWorkflowExecutionCommandAttributes(start)])
            try complete(pollTask(queue: parent), [.completeWorkflowExecutionCommandAttributes(.init())])
            if isAdopted {
                try call(
                    Temporal.ResetWorkflowExecutionRequest(
                        namespace: namespace, workflowExecution: base, workflowTaskFinishEventID: 9, requestID: "r"))
            }
            try complete(pollTask(queue: child), [.failWorkflowExecutionCommandAttributes(.init(failure: failure))])
            let preview = try call(PlanBatchRepairRequest(namespace: namespace, query: "WorkflowId = '\(child)'"))
            XCTAssertEqual(preview.plans.map(\.needsRepeats), [isAdopted])
            XCTAssertEqual(preview.plans.map(\.obstacle.isEmpty), [!isAdopted])
        }
    }

    func test_onlyALaterRunOfItsScheduleMakesARepairNeedConsent_inAnyShard() throws {
        let ids = try spread().map { try id("w", ownedBy: $0) }
        func begin(_ id: String) throws {
            var start = Temporal.StartWorkflowExecutionRequest(
                namespace: namespace, workflowID: id, workflowType: .init(name: "order"), taskQueue: .init(name: id))
            start.searchAttributes = .init(indexedFields: [
                "TemporalScheduledById": .init(text: "it's", type: "Keyword")
            ])
            try call(start)
        }
        try begin(ids[0])
        let list = Temporal.ScheduleActivityTaskCommandAttributes(
            activityID: "1", activityType: .init(name: "list"), taskQueue: .init(name: "q"),
            scheduleToCloseTimeout: .init(seconds: 50))
        try complete(pollTask(queue: ids[0]), [.scheduleActivityTaskCommandAttributes(list)])
        let task = try call(Temporal.PollActivityTaskQueueRequest(namespace: namespace, taskQueue: .init(name: "q")))
        try call(Temporal.RespondActivityTaskCompletedRequest(taskToken: task.taskToken, namespace: namespace))
        try complete(pollTask(queue: ids[0]), [.failWorkflowExecutionCommandAttributes(.init(failure: failure))])
        let preview = PlanBatchRepairRequest(namespace: namespace, query: "ExecutionStatus = 'Failed'")
        XCTAssertEqual(try call(preview).plans.map(\.obstacle), [""])
        try begin(ids[1])
        XCTAssertEqual(try call(preview).plans.map(\.brokenConditions), [["wanted"]])
    }

    func test_aRepairThatKeepsFindingNewRelativesGivesUp() throws {
        let (other, name) = (try id("c", ownedBy: spread()[1]), namespace)
        let workflows = try XCTUnwrap(machines[0].node).workflows
        for excess in [0, 1] {
            var code: GRPCCode?
            let call = LocalCall<ResetRelativeResponse> { if case .failure(let status) = $0 { code = status.code } }
            machines[0].loop.deliver {
                RepairSession(workflows: workflows, namespace: name, call: call).inquire { planner in
                    for round in 0..<RepairSession.inquiryRoundCountMax + excess {
                        let question = ExamineRelativeRequest(namespace: name, workflowID: other, run: "\(round)")
                        guard planner.family.ask(question) != nil else { break }
                    }
                } completion: {
                    code = .ok
                }
            }
            waitUntil("the plan has ended") { code != nil }
            XCTAssertEqual(code, excess == 0 ? .ok : .unavailable)
        }
    }
}
