import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralFeatures

extension ScheduleDefinition {
    mutating func keepLatestTime() { action.header = [UInt8]().setting(header: SDKName.latestTimeHeader) }
}

final class MissedTimeTests: XCTestCase {
    /// Its buffer takes one action, so the ranges begin with the third time.
    private func overfullBench() throws -> ScheduleBench {
        let bench = try ScheduleBench()
        try bench.create("@every 10s", .bufferAll, window: 10)
        bench.schedules.byteCountLimit = 0
        return bench
    }

    func test_timesBeyondTheBufferWaitAsOneRangeFromLevel12On() throws {
        for (level, waiting, dropped): (UInt32, Int, Int64) in [(11, 1_000, 999), (12, 1_999, 0)] {
            let bench = try ScheduleBench(level: level)
            try bench.create("@every 1s", .bufferAll)
            bench.leap(to: 3_000)
            XCTAssertEqual(bench.progress.waitingCount, waiting)
            XCTAssertEqual(bench.progress.droppedCount, dropped)
            XCTAssertEqual(bench.progress.ranges.count, level == 12 ? 1 : 0)
        }
    }

    func test_rangesOutlastTheWindowAPauseAndOtherTimes() throws {
        let bench = try overfullBench()
        bench.pass(to: 1_045)
        bench.patch(.init(pause: "rest"))
        bench.pass(to: 1_065)
        bench.patch(.init(unpause: "on"))
        bench.pass(to: 1_085)
        bench.schedules.byteCountLimit = Schedules.byteCountMax
        let spec = Temporal.ScheduleSpec(cronString: ["@every 7s"], endTime: .init(seconds: 1_100))
        XCTAssertEqual(try bench.update { $0.definition = try bench.definition(spec) }, .done)
        bench.pass(to: 1_200)
        while bench.engine.runningCount > 0 { try bench.complete() }
        XCTAssertEqual(bench.times, [1_010, 1_020, 1_030, 1_040, 1_070, 1_080, 1_092, 1_099])
        XCTAssertEqual(bench.progress.accountedCount, 8)
    }

    func test_aNewPolicyReachesTheRanges() throws {
        let cases: [(Temporal.ScheduleOverlapPolicy, [Int64])] = [
            (.skip, []), (.bufferOne, [1_050]), (.allowAll, [1_020, 1_030, 1_040, 1_050]),
        ]
        for (policy, later) in cases {
            let bench = try overfullBench()
            bench.pass(to: 1_055)
            bench.schedules.byteCountLimit = Schedules.byteCountMax
            try bench.update {
                $0.policies.overlapPolicy = policy
                $0.definition.keepLatestTime()
            }
            try bench.complete()
            XCTAssertEqual(bench.times, [1_010] + later, "\(policy)")
            XCTAssertEqual(bench.progress.skippedCount, Int64(4 - later.count), "\(policy)")
        }
    }

    func test_ofALongOutageOnlyTheLatestTimeStartsFromLevel12On() throws {
        for policy in [Temporal.ScheduleOverlapPolicy.skip, .bufferOne] {
            for level: UInt32 in [11, 12] {
                let bench = try ScheduleBench(level: level)
                try bench.create("@every 10s", policy) { $0.definition.keepLatestTime() }
                bench.leap(to: 9_005)
                XCTAssertEqual(bench.times, [level == 12 ? 9_000 : 1_010], "\(policy)")
            }
        }
    }

    func test_theLatestTimeWaitsBehindARunAndATrigger() throws {
        let bench = try ScheduleBench()
        try bench.create("@every 10s", .bufferOne) { $0.definition.keepLatestTime() }
        bench.pass(to: 1_025)
        bench.patch(.init(triggerImmediately: .init(overlapPolicy: .bufferAll)))
        bench.pass(to: 1_045)
        while bench.engine.runningCount > 0 { try bench.complete() }
        XCTAssertEqual(bench.times, [1_010, 1_025, 1_040])
    }

    func test_aPauseOutlastsTheRemovalOfADeclarationFromLevel12On() throws {
        for level: UInt32 in [11, 12] {
            let bench = try ScheduleBench(level: level)
            let name = Declaration.name(ofSchedule: "s")
            func declaration(app: String) -> Declaration {
                Declaration(
                    name: name, app: app, revision: bench.engine.namespaces[number: 0]?.declaration(name)?.revision ?? 0
                )
            }
            let creation = ExecutionCommand.CreateSchedule(
                scheduleID: "s", definition: try bench.definition(.init()), policies: .init(overlapPolicy: .skip),
                state: .init())
            func add() {
                XCTAssertEqual(
                    bench.apply(.changeDeclaration(.init(declaration: declaration(app: "a"), create: creation))), .done)
            }
            func removeAndAdd() {
                let removal = ExecutionCommand.ChangeDeclaration(
                    declaration: declaration(app: ""), deletion: .init(scheduleID: "s"))
                XCTAssertEqual(bench.apply(.changeDeclaration(removal)), .done)
                XCTAssertEqual(bench.schedules.count, 0)
                add()
            }
            add()
            bench.patch(.init(pause: "audit"))
            removeAndAdd()
            XCTAssertEqual(bench.progress.state.paused, level == 12)
            XCTAssertEqual(bench.progress.state.notes, level == 12 ? "audit" : "")
            bench.patch(.init(unpause: "on"))
            removeAndAdd()
            XCTAssertFalse(bench.progress.state.paused)
        }
    }
}
