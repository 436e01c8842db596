import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine
@testable import RaftoralFeatures

/// A home with the schedule, and a shard with all its workflows. The test carries their messages, each of them twice.
private final class TwoShards {
    let home: ScheduleBench
    let away: ScheduleBench

    init(home: ScheduleBench? = nil) throws {
        (self.home, away) = (try home ?? ScheduleBench(), try ScheduleBench())
        self.home.engine.namespaces.standard.record.hashRange = HashRange(first: 0, last: 0)
        away.engine.namespaces.standard.record.hashRange = HashRange(first: 1 << 32, last: .max)
    }

    var order: RemoteMessage? { home.schedules.openMessages(in: home.engine.namespaces.standard).first }
    var reports: [RemoteMessage] { away.engine.cache.runs.flatMap(\.outbox.remote) }

    func carry(_ message: RemoteMessage, losesAnswer: Bool = false) {
        let (sender, receiver) = message.sender.run == 0 ? (home, away) : (away, home)
        away.now = home.now
        for _ in 0..<2 {
            guard case .answered(let answer) = receiver.apply(.receiveMessage(.init(remote: message))) else {
                return XCTFail("the message has no answer")
            }
            if !losesAnswer { sender.apply(.answerMessages(.init(run: message.sender.run, answers: [answer]))) }
        }
    }

    func pass(to time: Int64) {
        for second in home.now...time {
            home.leap(to: second)
            for _ in 0..<1_000 {
                guard let message = order ?? reports.first else { break }
                carry(message)
                home.leap(to: second)
            }
        }
        away.now = time
        XCTAssertNil(home.schedules.inconsistency(in: home.engine))
    }

    func reset() throws {
        let request = Temporal.ResetWorkflowExecutionRequest(
            workflowExecution: try XCTUnwrap(away.engine.cache.runs.last).execution, workflowTaskFinishEventID: 4)
        guard case .started = away.apply(.reset(.init(runID: "reset-\(away.entryCount)", request: request))) else {
            return XCTFail("the reset is refused")
        }
    }
}

final class RemoteSchedulesTests: XCTestCase {
    func test_eachOverlapPolicyActsAsInAWholeNamespace() throws {
        for policy in [
            Temporal.ScheduleOverlapPolicy.skip, .bufferOne, .bufferAll, .cancelOther, .terminateOther, .allowAll,
        ] {
            let (whole, shards) = (try ScheduleBench(), try TwoShards())
            let backfill = Temporal.BackfillRequest(startTime: .init(seconds: 500), endTime: .init(seconds: 530))
            for bench in [whole, shards.home] { try bench.create("@every 10s", policy) }
            for (step, time) in [Int64(1_035), 1_055, 1_115, 1_135, 1_155].enumerated() {
                whole.pass(to: time)
                shards.pass(to: time)
                XCTAssertEqual(shards.away.times, whole.times, "\(policy)")
                XCTAssertEqual(shards.away.fates, whole.fates, "\(policy)")
                XCTAssertEqual(shards.home.counts, whole.counts, "\(policy)")
                XCTAssertEqual(shards.away.newestStart?.lastCompletionResult, whole.newestStart?.lastCompletionResult)
                XCTAssertEqual(shards.away.newestStart?.continuedFailure, whole.newestStart?.continuedFailure)
                for bench in [whole, shards.away] { try step == 1 ? bench.fail() : bench.complete([10, 0]) }
                shards.pass(to: time)
                if step == 2 { for bench in [whole, shards.home] { bench.patch(.init(backfillRequest: [backfill])) } }
            }
            XCTAssertEqual(shards.home.times, [])
        }
    }

    func test_aStartInFlightCountsAsRunning() throws {
        let shards = try TwoShards()
        try shards.home.create("@every 10s", .skip)
        shards.home.pass(to: 1_035)
        XCTAssertEqual(shards.home.counts, [0, 2, 1])
        shards.pass(to: 1_036)
        XCTAssertEqual(shards.away.times, [1_010])
    }

    func test_noTimeCountsWhileTheLastActionIsInFlight() throws {
        let shards = try TwoShards()
        try shards.home.create("@every 10s", .allowAll) { $0.state = .init(limitedActions: true, remainingActions: 1) }
        shards.home.pass(to: 1_035)
        shards.pass(to: 1_036)
        XCTAssertEqual(shards.away.times, [1_010])
        XCTAssertEqual(shards.home.progress.accountedCount, 1)
    }

    func test_overlappingTimesWaitForASilentShardWithoutEntries() throws {
        let shards = try TwoShards()
        try shards.home.create("@every 10s", .allowAll)
        shards.home.pass(to: 1_025)
        shards.home.now = 1_055
        XCTAssertNil(shards.home.nextEntry())
        shards.pass(to: 1_055)
        XCTAssertEqual(shards.away.times, [1_010, 1_020, 1_030, 1_040, 1_050])
    }

    func test_aFailureThatOvertakesTheAnswerToItsStartPausesTheSchedule() throws {
        let shards = try TwoShards()
        try shards.home.create("@every 10s", .skip) { $0.policies.pauseOnFailure = true }
        shards.home.pass(to: 1_010)
        let order = try XCTUnwrap(shards.order)
        shards.carry(order, losesAnswer: true)
        try shards.away.fail()
        shards.carry(try XCTUnwrap(shards.reports.first))
        shards.carry(order)
        XCTAssertTrue(shards.home.progress.state.paused)
        XCTAssertNil(shards.home.progress.running)
        XCTAssertEqual(shards.home.counts, [1, 0, 0])
    }

    func test_aChainIsFollowedThroughContinuationsAndResets() throws {
        let shards = try TwoShards()
        try shards.home.create("@every 10s", .bufferAll)
        shards.pass(to: 1_025)
        try shards.away.answer(.continueAsNewWorkflowExecutionCommandAttributes(.init()))
        try shards.away.answer(
            .startTimerCommandAttributes(.init(timerID: "t", startToFireTimeout: .init(seconds: 99))))
        try shards.reset()
        shards.pass(to: 1_026)
        XCTAssertEqual(shards.away.times, [1_010, 1_010, 1_010])
        try shards.away.complete()
        shards.pass(to: 1_026)
        XCTAssertEqual(shards.away.times.last, 1_020)
    }

    func test_theReportOfAnEarlierRunChangesNothing() throws {
        let shards = try TwoShards()
        try shards.home.create("@every 10s", .skip)
        shards.pass(to: 1_010)
        try shards.away.fail()
        try shards.reset()
        XCTAssertEqual(shards.reports.count, 2)
        for report in shards.reports.reversed() { shards.carry(report) }
        shards.pass(to: 1_025)
        XCTAssertEqual(shards.home.counts, [1, 1, 0])
    }

    func test_aRunThatARecoveryHasLostIsGivenUpAfterTwoChecks() throws {
        let before = try TwoShards()
        try before.home.create("@every 100s", .bufferAll)
        before.pass(to: 1_100)
        let after = try TwoShards(home: before.home)
        after.pass(to: 1_229)
        XCTAssertEqual(after.away.times, [])
        after.pass(to: 1_230)
        XCTAssertEqual(after.away.times, [1_200])
    }

    func test_aRefusedStartIsTriedLessAndLessOften() throws {
        let shards = try TwoShards()
        try shards.home.create("@every 1000s", .skip)
        shards.home.pass(to: 2_000)
        var attempts: [Int64] = []
        for second in Int64(2_000)...2_050 {
            shards.home.leap(to: second)
            guard let order = shards.order else { continue }
            attempts.append(second - 2_000)
            shards.home.apply(.answerMessages(.init(answers: [.init(id: order.key.id, order: .init(mustWait: true))])))
        }
        XCTAssertEqual(attempts, [0, 1, 3, 7, 15, 31, 47])
        shards.pass(to: 2_063)
        XCTAssertEqual(shards.away.times, [2_000])
    }

    func test_triggersOfOneSecondEachStartARun() throws {
        let shards = try TwoShards()
        try shards.home.create("@every 1000s", .allowAll)
        for _ in 0..<3 { shards.home.patch(.init(triggerImmediately: .init())) }
        shards.pass(to: 1_000)
        XCTAssertEqual(shards.away.engine.runningCount, 3)
    }
}

extension ScheduleBench {
    fileprivate var fates: [String] { engine.cache.runs.map { "\($0.state.status) \($0.state.isCancelRequested)" } }
    /// Started, skipped and waiting.
    fileprivate var counts: [Int64] { [progress.actionCount, progress.skippedCount, Int64(progress.waitingCount)] }
}
