import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralModel
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralFeatures

/// An engine with the schedule `s`, and a leader that the test plays. Times are seconds since 1970.
final class ScheduleBench {
    let engine = ExecutionMachine(group: 1)
    let schedules: Schedules
    var now: Int64 = 1_000
    private(set) var entryCount: UInt64 = 0

    init(level: UInt32 = Version.protocolLevel) throws {
        engine.begin(level: level, requestKey: SipKey(low: 1, high: 2), at: 0)
        schedules = try Schedules(nil, in: engine)
        engine.components = [schedules]
    }

    var progress: ScheduleProgress { schedules["s", in: 0]?.progress ?? .init(policies: .init(), state: .init()) }
    /// Of the runs, in the order of their starts.
    var times: [Int64] { engine.cache.runs.map { seconds(String($0.request.workflowID.dropFirst(2))) } }

    @discardableResult
    func apply(_ command: ExecutionCommand, in namespace: String = "") -> ExecutionResult {
        entryCount += 1
        var context = ApplyContext(group: 1, index: LogIndex(entryCount), timeMilliseconds: now * 1_000)
        context.namespace = namespace
        return engine.apply(command, context).result
    }

    func definition(_ spec: Temporal.ScheduleSpec) throws -> ScheduleDefinition {
        .init(
            spec: try spec.canonical(),
            action: .init(workflowID: "w", workflowType: .init(name: "T"), taskQueue: .init(name: "q")))
    }

    @discardableResult
    func create(
        _ cron: String = "@every 10s", _ overlap: Temporal.ScheduleOverlapPolicy, window: Int64 = 1_000_000,
        id: String = "s", requestID: String = "", in namespace: String = "",
        _ change: (inout ExecutionCommand.CreateSchedule) throws -> Void = { _ in }
    ) throws -> ExecutionResult {
        var creation = ExecutionCommand.CreateSchedule(
            scheduleID: id, requestID: requestID, definition: try definition(.init(cronString: [cron])),
            policies: .init(overlapPolicy: overlap, catchupWindow: .init(seconds: window)), state: .init())
        try change(&creation)
        return apply(.createSchedule(creation), in: namespace)
    }

    @discardableResult
    func patch(_ patch: Temporal.SchedulePatch, requestID: String = "") -> ExecutionResult {
        apply(.patchSchedule(.init(scheduleID: "s", requestID: requestID, patch: patch)))
    }

    /// Nil: nothing is due.
    func nextEntry() -> ExecutionCommand? {
        guard let due = schedules.deadlines.due(at: now * 1_000, in: engine, countMax: 1).first,
            let schedule = schedules[due]
        else { return nil }
        let target = schedule.nextTarget(
            at: now * 1_000, schedule.definition, engine.zones, engine.rules, capacity: schedules.bufferCapacity)
        return .advanceSchedule(.init(scheduleID: schedule.id, workflowID: target, runID: "run-\(entryCount)"))
    }

    /// After an outage until then. Each entry is applied twice, as after a change of the leader.
    func leap(to time: Int64) {
        now = time
        while let entry = nextEntry() { for _ in 0..<2 { apply(entry) } }
    }

    func pass(to time: Int64) { for second in now...time { leap(to: second) } }

    /// Plays a worker for the running workflow.
    func answer(_ attributes: Temporal.Command.Attributes) throws {
        let run = try XCTUnwrap(engine.cache.runs.last { $0.isRunning })
        let task = try XCTUnwrap(run.state.workflowTask)
        let start = ExecutionCommand.StartWorkflowTask(
            run: run.id.index, scheduledEventID: task.scheduledEventID, attempt: task.attempt,
            requestID: "\(entryCount)")
        guard case .task(let token) = apply(.startWorkflowTask(start)) else { return XCTFail("no task") }
        apply(.completeWorkflowTask(.init(token: token, request: .init(commands: [.init(attributes: attributes)]))))
        leap(to: now)
    }

    func complete(_ result: [UInt8] = []) throws {
        try answer(.completeWorkflowExecutionCommandAttributes(.init(result: result)))
    }

    func fail() throws {
        try answer(.failWorkflowExecutionCommandAttributes(.init(failure: Temporal.Failure(message: "no").encoded())))
    }

    var newestStart: Temporal.WorkflowExecutionStartedEventAttributes? {
        if case .workflowExecutionStartedEventAttributes(let start)? = engine.cache.runs.last?.history.event(1)?
            .attributes
        {
            return start
        }
        return nil
    }
}

final class SchedulesTests: XCTestCase {
    func test_aFullNamespaceKeepsTheRunThatItCannotReplace() throws {
        for policy in [Temporal.ScheduleOverlapPolicy.cancelOther, .terminateOther] {
            let bench = try ScheduleBench()
            try bench.create("@every 10s", policy)
            bench.pass(to: 1_015)
            let first = bench.engine.cache.runs[0]
            let quota = ExecutionCommand.limitNamespace(limits: ["stored_bytes": 1 << 20], storedByteCount: 2 << 20)
            XCTAssertEqual(bench.apply(quota), .done)
            bench.pass(to: 1_025)
            XCTAssertTrue(first.isRunning && !first.state.isCancelRequested, "\(policy)")
            bench.apply(.limitNamespace(storedByteCount: 0))
            bench.pass(to: 1_029)
            XCTAssertFalse(first.isRunning && !first.state.isCancelRequested, "\(policy)")
        }
    }

    func test_overlapPolicies() throws {
        let cases: [(Temporal.ScheduleOverlapPolicy, during: [Int64], after: [Int64], skipped: Int64)] = [
            (.skip, [1_010], [], 2), (.bufferOne, [1_010], [1_020], 1), (.bufferAll, [1_010], [1_020], 0),
            (.cancelOther, [1_010], [1_030], 1), (.terminateOther, [1_010, 1_020, 1_030], [], 0),
            (.allowAll, [1_010, 1_020, 1_030], [], 0),
        ]
        for (policy, during, after, skipped) in cases {
            let bench = try ScheduleBench()
            try bench.create("@every 10s", policy)
            bench.pass(to: 1_035)
            XCTAssertEqual(bench.times, during, "\(policy)")
            let first = bench.engine.cache.runs[0].state
            XCTAssertEqual(first.isCancelRequested, policy == .cancelOther)
            XCTAssertEqual(first.status, policy == .terminateOther ? .terminated : .running)
            try bench.complete()
            XCTAssertEqual(bench.times, during + after, "\(policy)")
            XCTAssertEqual(bench.progress.skippedCount, skipped, "\(policy)")
            XCTAssertEqual(bench.progress.buffer.count, policy == .bufferAll ? 1 : 0)
        }
    }

    func test_anOutageIsMadeUpWithinTheWindow() throws {
        let bench = try ScheduleBench()
        try bench.create("@every 1s", .allowAll, window: 1_200)
        bench.leap(to: 3_000)
        XCTAssertEqual(bench.times, Array(1_800...3_000))
        XCTAssertEqual([bench.progress.missedCount, bench.progress.droppedCount], [799, 0])
    }

    func test_theBufferIsBounded() throws {
        let bench = try ScheduleBench(level: 11)
        try bench.create("@every 1s", .bufferAll)
        bench.leap(to: 2_011)
        XCTAssertEqual(bench.progress.buffer.count, ScheduleProgress.bufferedCountMax)
        XCTAssertEqual(bench.progress.droppedCount, 10)
        guard case .refused(.exhausted) = bench.patch(.init(triggerImmediately: .init())) else { return XCTFail() }
        let backfills = Array(repeating: Temporal.BackfillRequest(), count: ScheduleProgress.backfillCountMax)
        XCTAssertEqual(bench.patch(.init(backfillRequest: backfills)), .done)
        guard case .refused(.exhausted) = bench.patch(.init(backfillRequest: [.init()])) else { return XCTFail() }
    }

    func test_timesWithinAPauseAreNotMadeUpButTriggersAndBackfillsActOnce() throws {
        let bench = try ScheduleBench()
        try bench.create("@every 10s", .allowAll)
        bench.patch(.init(pause: "rest"))
        bench.pass(to: 1_033)
        let backfill = Temporal.BackfillRequest(startTime: .init(seconds: 100), endTime: .init(seconds: 400))
        for _ in 0..<2 {
            bench.patch(.init(triggerImmediately: .init(), backfillRequest: [backfill]), requestID: "once")
            bench.pass(to: bench.now + 1)
        }
        bench.patch(.init(unpause: "on"))
        bench.pass(to: 1_045)
        XCTAssertEqual(bench.times, [1_033] + stride(from: 100, through: 400, by: 10) + [1_040])
        XCTAssertEqual(bench.progress.skippedCount, 0)
    }

    func test_aRunIsFollowedThroughContinueAsNewAndRetries() throws {
        let bench = try ScheduleBench()
        try bench.create("@every 10s", .bufferAll) {
            $0.definition.action.retryPolicy = .init(maximumAttempts: 2)
            $0.policies.pauseOnFailure = true
        }
        bench.pass(to: 1_020)
        let retries = Temporal.RetryPolicy(maximumAttempts: 2)
        try bench.answer(.continueAsNewWorkflowExecutionCommandAttributes(.init(retryPolicy: retries)))
        try bench.fail()
        XCTAssertEqual(bench.times, [1_010, 1_010, 1_010])
        XCTAssertFalse(bench.progress.state.paused)
        bench.pass(to: 1_025)
        bench.apply(.advance(.init(run: try XCTUnwrap(bench.engine.cache.runs.last).id.index)))
        let result = Temporal.Payloads(payloads: [.init(data: [7])]).encoded()
        try bench.complete(result)
        XCTAssertEqual(bench.times.last, 1_020)
        XCTAssertEqual(bench.newestStart?.lastCompletionResult, result)
        XCTAssertEqual(bench.progress.recent.map(\.startWorkflowStatus), [.completed, .running])
    }

    func test_aFailurePausesAndIsPassedOn() throws {
        let bench = try ScheduleBench()
        try bench.create("@every 10s", .bufferAll) { $0.policies.pauseOnFailure = true }
        bench.pass(to: 1_020)
        try bench.fail()
        bench.pass(to: 1_045)
        XCTAssertEqual(bench.progress.state.notes, "paused due to workflow failure: w-1970-01-01T00:16:50Z")
        bench.patch(.init(unpause: "repaired"))
        bench.pass(to: 1_050)
        XCTAssertEqual(bench.times, [1_010, 1_020])
        XCTAssertEqual(bench.newestStart?.continuedFailure, Temporal.Failure(message: "no").encoded())
    }

    func test_aResetRunStillCountsAsRunning() throws {
        let bench = try ScheduleBench()
        try bench.create("@every 10s", .skip)
        bench.pass(to: 1_010)
        try bench.answer(.startTimerCommandAttributes(.init(timerID: "t", startToFireTimeout: .init(seconds: 500))))
        let request = Temporal.ResetWorkflowExecutionRequest(
            workflowExecution: bench.engine.cache.runs[0].execution, workflowTaskFinishEventID: 4)
        bench.apply(.reset(.init(runID: "again", request: request)))
        bench.pass(to: 1_025)
        try bench.complete()
        bench.pass(to: 1_030)
        XCTAssertEqual(bench.times, [1_010, 1_010, 1_030])
    }

    func test_aResetSuccessorStillCountsAsRunning() throws {
        let bench = try ScheduleBench()
        try bench.create("@every 10s", .skip)
        bench.pass(to: 1_012)
        try bench.answer(.continueAsNewWorkflowExecutionCommandAttributes(.init()))
        bench.pass(to: 1_014)
        try bench.answer(.startTimerCommandAttributes(.init(timerID: "t", startToFireTimeout: .init(seconds: 500))))
        let request = Temporal.ResetWorkflowExecutionRequest(
            workflowExecution: bench.engine.cache.runs[1].execution, workflowTaskFinishEventID: 4)
        bench.apply(.reset(.init(runID: "again", request: request)))
        bench.pass(to: 1_025)
        XCTAssertEqual([bench.engine.runCount, bench.engine.runningCount], [3, 1])
    }

    func test_anUpdateLosesNoTimeThatWasDue() throws {
        let bench = try ScheduleBench()
        try bench.create("@every 10s", .allowAll)
        bench.now = 1_031
        var update = ExecutionCommand.UpdateSchedule(
            scheduleID: "s", definition: try bench.definition(.init(cronString: ["@every 100s"])),
            policies: bench.progress.policies, state: .init(), conflictToken: bench.progress.conflictToken)
        XCTAssertEqual(bench.apply(.updateSchedule(update)), .done)
        bench.pass(to: 1_100)
        XCTAssertEqual(bench.times, [1_010, 1_020, 1_030, 1_100])
        update.state.paused = true
        guard case .refused(.precondition) = bench.apply(.updateSchedule(update)) else { return XCTFail("stale token") }
    }

    func test_anUpdateGivesBackNoActionThatWasTakenSinceItsRead() throws {
        for (level, runCount) in [(8, 3), (Version.protocolLevel, 2)] {
            let bench = try ScheduleBench(level: level)
            try bench.create("@every 10s", .allowAll) { $0.state = .init(limitedActions: true, remainingActions: 2) }
            let update = ExecutionCommand.UpdateSchedule(
                scheduleID: "s", definition: try bench.definition(.init(cronString: ["@every 10s"])),
                policies: bench.progress.policies, state: bench.progress.state,
                conflictToken: bench.progress.conflictToken)
            bench.pass(to: 1_015)
            bench.apply(.updateSchedule(update))
            bench.pass(to: 1_100)
            XCTAssertEqual(bench.times.count, runCount, "level \(level)")
        }
    }

    func test_aScheduleThatExcludesAllItsTimesRarelyWakes() throws {
        let bench = try ScheduleBench()
        let halves = ["0-29", "30-59"].map { Temporal.CalendarSpec(second: $0, minute: "*", hour: "*") }
        try bench.create("@every 1s", .allowAll) {
            $0.definition = try bench.definition(.init(cronString: ["@every 1s"], excludeCalendar: halves))
        }
        bench.pass(to: 11_000)
        XCTAssertLessThan(bench.entryCount, 10)
        bench.patch(.init(backfillRequest: [.init(startTime: .init(), endTime: .init(seconds: 4_000_000_000))]))
        bench.pass(to: 11_003)
        XCTAssertLessThan(bench.entryCount, 20)
        XCTAssertEqual(bench.times, [])
    }

    func test_onlyALaterReleaseChangesAZoneAndNoTimeComesTwice() throws {
        let (bench, day) = (try ScheduleBench(), CivilDate.secondsPerDay)
        func offer(_ release: String, hours: Int32) {
            bench.apply(.timeZone(.init(rules: .init(name: "Zone", release: release, offsetSeconds: [hours * 3_600]))))
        }
        XCTAssertEqual(try bench.create("TZ=Zone 0 9 * * *", .allowAll), .refused(.outdated))
        offer("2025b", hours: 2)
        try bench.create("TZ=Zone 0 9 * * *", .allowAll)
        bench.leap(to: day / 2)
        offer("2025a", hours: 5)
        bench.leap(to: day + day / 2)
        offer("2026a", hours: 1)
        bench.leap(to: 3 * day)
        XCTAssertEqual(bench.times, [Int64(7 * 3_600), day + 7 * 3_600, 2 * day + 8 * 3_600])
    }

    func test_schedulesHaveABoundedSizeAndGoWithTheirNamespace() throws {
        let bench = try ScheduleBench()
        bench.apply(.registerNamespace(.init(record: .init(name: "shop"))))
        XCTAssertEqual(try bench.create("@daily", .skip, requestID: "a", in: "shop"), .done)
        XCTAssertEqual(try bench.create("@daily", .skip, requestID: "a", in: "shop"), .done)
        XCTAssertEqual(try bench.create("@daily", .skip, requestID: "b", in: "shop"), .refused(.scheduleExists("s")))
        bench.schedules.byteCountLimit = bench.schedules.byteCount + 100
        guard case .refused(.precondition) = try bench.create("@daily", .skip) else {
            return XCTFail("beyond the limit")
        }
        bench.apply(.deleteNamespace(.init()), in: "shop")
        XCTAssertEqual([bench.schedules.count, bench.schedules.byteCount], [0, 0])
        XCTAssertTrue(bench.schedules.deadlines.hasExactly([]))
        XCTAssertEqual(try bench.create("@every 10s", .bufferAll), .done)
        bench.schedules.byteCountLimit = 0
        bench.pass(to: 1_040)
        XCTAssertEqual(
            [bench.progress.buffer.count, bench.progress.ranges.count, bench.progress.waitingCount], [1, 1, 3])
    }

    func test_theRunsOfACronWorkflowBeginInItsZone() throws {
        let bench = try ScheduleBench()
        let start = ExecutionCommand.start(
            .init(runID: "r", request: .init(workflowID: "w", cronSchedule: "CRON_TZ=Asia/Tokyo 0 12 * * *")))
        guard case .refused(.invalid) = bench.apply(start) else { return XCTFail("the zone is not known yet") }
        bench.apply(.timeZone(.init(rules: try systemZone("Asia/Tokyo"))))
        bench.apply(start)
        XCTAssertEqual(bench.engine.cache.runs.map(\.state.executionMilliseconds), [10_800_000])
        bench.now = 3 * 3_600
        bench.apply(.advance(.init(run: bench.engine.cache.runs[0].id.index)))
        try bench.complete()
        XCTAssertEqual(bench.engine.cache.runs.map(\.state.executionMilliseconds), [10_800_000, 97_200_000])
    }
}
