import Foundation
import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralFeatures

extension ScheduleBench {
    @discardableResult
    func update(_ change: (inout ExecutionCommand.UpdateSchedule) throws -> Void) throws -> ExecutionResult {
        var update = ExecutionCommand.UpdateSchedule(
            scheduleID: "s", definition: try XCTUnwrap(schedules["s", in: 0]).definition, policies: progress.policies,
            state: progress.state)
        try change(&update)
        return apply(.updateSchedule(update))
    }

    fileprivate var causes: [ScheduleTrouble.Cause] { schedules.troubles(at: now * 1_000).map(\.cause) }
}

final class ScheduleAccountsTests: XCTestCase {
    func test_eachTimeOutsideOfPausesIsCountedOnce() throws {
        for seed in UInt64(1)...60 {
            var random = SeededRandom(seed: seed)
            func draw(_ range: ClosedRange<Int64>) -> Int64 { Int64.random(in: range, using: &random) }
            func policy() -> Temporal.ScheduleOverlapPolicy { .init(rawValue: Int32(draw(1...6))) }
            let bench = try ScheduleBench()
            var (interval, expected): (Int64, Int64) = (5, 0)
            try bench.create("@every 5s", policy(), window: 60) {
                $0.policies.pauseOnFailure = true
                if seed % 2 == 0 { $0.definition.keepLatestTime() }
            }
            for _ in 0..<80 {
                let later = bench.now + (draw(0...30) == 0 ? 2_000 : draw(0...8))
                if !bench.progress.state.paused { expected += later / interval - bench.now / interval }
                bench.now = later
                switch draw(0...9) {
                case 0: bench.patch(.init(pause: "rest"))
                case 1, 2: bench.patch(.init(unpause: "on"))
                case 3: if bench.patch(.init(triggerImmediately: .init())) == .done { expected += 1 }
                case 4: try bench.update { ($0.policies.overlapPolicy, $0.state.paused) = (policy(), draw(0...1) == 0) }
                case 5:
                    interval = draw(2...6)
                    let spec = Temporal.ScheduleSpec(
                        cronString: ["@every \(interval)s"], jitter: .init(seconds: draw(0...6)))
                    try bench.update { $0.definition = try bench.definition(spec) }
                case 6 where bench.engine.runningCount > 0: try draw(0...1) == 0 ? bench.fail() : bench.complete()
                default: bench.leap(to: later)
                }
            }
            try bench.update { $0.definition = try bench.definition(.init()) }
            XCTAssertEqual(bench.progress.accountedCount, expected, "seed \(seed)")
            XCTAssertEqual(Int(bench.progress.actionCount), bench.engine.runCount, "seed \(seed)")
        }
    }

    func test_waitingActionsOutlastAPauseFromLevel8On() throws {
        for level: UInt32 in [7, 8] {
            let bench = try ScheduleBench(level: level)
            try bench.create("@every 10s", .bufferAll)
            bench.pass(to: 1_025)
            bench.patch(.init(pause: "rest"))
            try bench.complete()
            bench.patch(.init(triggerImmediately: .init(overlapPolicy: .skip)))
            bench.pass(to: 1_045)
            try bench.complete()
            XCTAssertEqual(bench.times, [1_010, 1_025])
            bench.patch(.init(unpause: "on"))
            bench.pass(to: 1_046)
            XCTAssertEqual(bench.times, level == 7 ? [1_010, 1_025] : [1_010, 1_025, 1_020])
        }
    }

    func test_aTimeThatWaitsForItsJitterOutlastsPausesAndUpdates() throws {
        let bench = try ScheduleBench()
        try bench.create("@daily", .skip) { $0.definition.spec.jitter = .init(seconds: 80_000) }
        bench.leap(to: 86_401)
        bench.patch(.init(pause: "rest"))
        bench.patch(.init(unpause: "on"))
        try bench.update { $0.state.paused = true }
        try bench.update { $0.definition.spec.endTime = .init(seconds: 1_000_000) }
        try bench.update { $0.state.paused = false }
        XCTAssertEqual(bench.times, [])
        bench.leap(to: 170_000)
        XCTAssertEqual(bench.times, [86_400])
    }

    func test_pausesAndUpdatesDuringACatchUpAreBounded() throws {
        try pauseAndUpdateDuringACatchUp(.skip, later: .bufferAll)
        // This one is refused only after 100,000 overdue times.
        if ProcessInfo.processInfo.environment["RAFTORAL_VARIANTS"] == "all" {
            try pauseAndUpdateDuringACatchUp(.allowAll, later: nil)
        }
    }

    private func pauseAndUpdateDuringACatchUp(
        _ policy: Temporal.ScheduleOverlapPolicy, later: Temporal.ScheduleOverlapPolicy?
    ) throws {
        // From level 12 on, `bufferAll` is refused as late as `allowAll`.
        let bench = try ScheduleBench(level: later == nil ? Version.protocolLevel : 11)
        try bench.create("@every 1s", policy, window: 1_000_000)
        bench.now += 110_000
        for _ in 0..<ScheduleProgress.pauseCountMax + 3 {
            bench.patch(.init(pause: "rest"))
            bench.now += 1
            bench.patch(.init(unpause: "on"))
            bench.now += 1
        }
        XCTAssertEqual(bench.progress.pauses.count, ScheduleProgress.pauseCountMax)
        XCTAssertEqual(bench.progress.droppedCount, 3)
        if let later { XCTAssertEqual(try bench.update { $0.policies.overlapPolicy = later }, .done) }
        let result = try bench.update { $0.definition.spec = .init() }
        guard case .refused(.precondition) = result else { return XCTFail("\(result)") }
    }

    func test_newTimesKeepAllOverdueActionsOrAreRefused() throws {
        for (level, overdue, kept, dropped): (UInt32, Int64, Int, Int64) in [
            (8, 600, 256, 344), (9, 600, 600, 0), (9, 5_000, 0, 0),
        ] {
            let bench = try ScheduleBench(level: level)
            try bench.create("@every 1s", .bufferAll, window: 1_000_000)
            bench.now += overdue
            XCTAssertEqual(try bench.update { $0.definition.spec = .init() } == .done, kept > 0)
            XCTAssertEqual(bench.progress.buffer.count, kept)
            XCTAssertEqual(bench.progress.droppedCount, dropped)
        }
    }

    func test_whatWaitsAfterTheLastActionIsDropped() throws {
        let bench = try ScheduleBench()
        try bench.create("@every 10s", .bufferAll) { $0.state = .init(limitedActions: true, remainingActions: 2) }
        bench.pass(to: 1_050)
        try bench.complete()
        XCTAssertEqual([bench.progress.actionCount, bench.progress.droppedCount], [2, 3])
    }

    func test_aNewPolicyReachesWaitingActionsWithoutOneOfTheirOwn() throws {
        let bench = try ScheduleBench()
        try bench.create("@every 10s", .bufferAll)
        bench.pass(to: 1_031)
        bench.patch(.init(triggerImmediately: .init()))
        bench.now += 1
        bench.patch(.init(triggerImmediately: .init(overlapPolicy: .bufferAll)))
        try bench.update { $0.policies.overlapPolicy = .skip }
        XCTAssertEqual(bench.progress.buffer.map(\.nominalSeconds), [1_032])
        XCTAssertEqual(bench.progress.skippedCount, 3)
    }

    func test_triggersOfOneSecondStartARunEach() throws {
        let bench = try ScheduleBench()
        try bench.create("@daily", .allowAll)
        for _ in 0..<3 { bench.patch(.init(triggerImmediately: .init())) }
        bench.leap(to: bench.now)
        XCTAssertEqual(
            bench.engine.cache.runs.map(\.request.workflowID), ["", "-2", "-3"].map { "w-1970-01-01T00:16:40Z" + $0 })
    }

    func test_aScheduleThatStartsNothingIsATroubleUntilAnOperatorPausesIt() throws {
        let bench = try ScheduleBench()
        try bench.create("@every 10s", .skip) { $0.policies.pauseOnFailure = true }
        bench.pass(to: 1_109)
        XCTAssertEqual(bench.causes, [])
        bench.pass(to: 1_110)
        XCTAssertEqual(bench.causes, [.blocked])
        XCTAssertEqual(bench.schedules.totals.skipped, 10)
        try bench.complete()
        XCTAssertEqual(bench.causes, [])
        bench.pass(to: 1_125)
        try bench.fail()
        XCTAssertEqual(bench.causes, [.runFailed])
        XCTAssertEqual(bench.schedules.troubles(at: 2_000_000).first?.sinceMilliseconds, 1_125_000)
        bench.patch(.init(pause: "known"))
        XCTAssertEqual(bench.causes, [])
    }

    func test_aRestoredScheduleHoldsItsBackfillsTooUntilItIsUnpaused() throws {
        for level: UInt32 in [7, 8] {
            let bench = try ScheduleBench(level: level)
            try bench.create("@every 10s", .allowAll)
            let backfill = Temporal.BackfillRequest(startTime: .init(seconds: 100), endTime: .init(seconds: 110))
            bench.patch(.init(triggerImmediately: .init(), backfillRequest: [backfill]))
            XCTAssertEqual(Schedules.pauseRestored(in: bench.engine), 1)
            bench.leap(to: 2_001)
            bench.patch(.init(triggerImmediately: .init()))
            bench.pass(to: 2_005)
            XCTAssertEqual(bench.times, [2_001])
            XCTAssertEqual(bench.causes, [.restored])
            bench.patch(.init(unpause: "on"))
            bench.pass(to: 2_010)
            XCTAssertEqual(bench.times, [2_001, 1_000, 100, 110, 2_010])
        }
    }
}
