import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralFeatures

final class ScheduleQuotaTests: XCTestCase {
    private func fullBench() throws -> ScheduleBench {
        let bench = try ScheduleBench()
        bench.apply(.limitNamespace(limits: ["stored_bytes": 1 << 20], storedByteCount: 2 << 20))
        return bench
    }

    func test_aScheduleAtAQuotaTriesOnceAMinuteAndStartsWhenThereIsRoom() throws {
        for (spec, policy) in [("@every 1001s", Temporal.ScheduleOverlapPolicy.skip), ("@every 1s", .allowAll)] {
            let bench = try fullBench()
            try bench.create(spec, policy)
            bench.pass(to: 1_001)
            let before = bench.entryCount
            XCTAssertEqual(bench.schedules.deadlines.nextMilliseconds(in: bench.engine), 1_062_000)
            bench.pass(to: 1_130)
            // The bench applies each entry twice.
            XCTAssertEqual(bench.entryCount - before, 2 * 2)
            XCTAssertNil(bench.schedules.inconsistency(in: bench.engine))
            bench.apply(.limitNamespace(storedByteCount: 0))
            bench.leap(to: 1_130)
            XCTAssertEqual(bench.times, policy == .skip ? [1_001] : Array(1_001...1_130))
        }
    }

    func test_aScheduleAtAQuotaMissesNoTimeAndNamesTheCause() throws {
        let bench = try fullBench()
        try bench.create("@every 10s", .bufferAll, window: 10)
        bench.pass(to: 1_125)
        XCTAssertEqual(bench.progress.buffer.count, 12)
        XCTAssertEqual(bench.schedules.troubles(at: 1_125_000).map { $0.detail.contains("a quota") }, [true])
    }

    private func benchWithOneSlot(_ schedules: [(String, String, Temporal.ScheduleOverlapPolicy)]) throws
        -> ScheduleBench
    {
        let bench = try ScheduleBench()
        bench.apply(.limitNamespace(limits: ["running": 1], storedByteCount: 0))
        for (id, spec, policy) in schedules {
            try bench.create(spec, policy, id: id) { $0.definition.action.workflowID = id }
        }
        return bench
    }

    private func due(_ bench: ScheduleBench, at milliseconds: Int64, countMax: Int) -> [String?] {
        bench.schedules.deadlines.due(at: milliseconds, in: bench.engine, countMax: countMax).map {
            bench.schedules[$0]?.id
        }
    }

    func test_collectingATimeTakesNoSlotOutOfTurn() throws {
        for policy in [Temporal.ScheduleOverlapPolicy.bufferAll, .bufferOne, .skip] {
            let ids = ["a", "b", "c"]
            let bench = try benchWithOneSlot(ids.map { ($0, "@every 1s", policy) })
            for _ in 0..<6 {
                bench.pass(to: bench.now + 3)
                try bench.complete()
            }
            XCTAssertEqual(bench.engine.cache.runs.prefix(6).map(\.request.scheduleID), ids + ids, "\(policy)")
        }
    }

    func test_aRestingScheduleKeepsItsTurn() throws {
        let bench = try benchWithOneSlot(["a", "b"].map { ($0, "@every 1s", .bufferAll) })
        bench.pass(to: 1_003)
        try bench.complete()
        var resting = try XCTUnwrap(bench.schedules["b", in: 0])
        for (tried, expected) in [(Int64(1_003_500), ["b", "a"]), (1_004_000, ["a"])] {
            resting.progress.settle(at: tried, bench.engine.rules, rests: true)
            bench.schedules.save(resting)
            XCTAssertEqual(due(bench, at: 1_004_000, countMax: 10), expected)
        }
    }

    func test_aScheduleThatEndsItsOwnRunWaitsItsTurn() throws {
        let bench = try benchWithOneSlot([("a", "@every 10s", .terminateOther), ("b", "@every 11s", .bufferAll)])
        for time: Int64 in [1_015, 1_025] {
            bench.pass(to: time)
            try bench.complete()
        }
        XCTAssertEqual(bench.engine.cache.runs.map(\.request.scheduleID), ["b", "a", "b", "a"])
        XCTAssertEqual(bench.engine.cache.runs.dropFirst().first?.state.status, .terminated)
    }

    func test_namespacesShareABatchAndTakeTurns() throws {
        for isQueued in [false, true] {
            let bench = try ScheduleBench()
            for name in ["a", "b", "c"] {
                bench.apply(.registerNamespace(.init(record: .init(name: name, id: name))))
                for id in (0..<10).map({ "\(name)\($0)" }) {
                    try bench.create(isQueued ? "@daily" : "@every 1s", .allowAll, id: id, in: name)
                    guard isQueued else { continue }
                    bench.apply(
                        .patchSchedule(.init(scheduleID: id, patch: .init(triggerImmediately: .init()))), in: name)
                }
                bench.now += 1
            }
            XCTAssertEqual(due(bench, at: 1_005_000, countMax: 7), ["a0", "b0", "c0", "a1", "b1", "c1"])
            XCTAssertEqual(due(bench, at: 1_005_000, countMax: 2), ["a0", "b0"])
            XCTAssertNil(bench.schedules.inconsistency(in: bench.engine))
        }
    }

    func test_schedulesTakeTurnsAndAFreeSlotWakesOne() throws {
        let (bench, ids) = (try ScheduleBench(), ["a", "b", "c"])
        bench.apply(.limitNamespace(limits: ["running": 1], storedByteCount: 0))
        for id in ids { try bench.create("@every 1s", .allowAll, id: id) { $0.definition.action.workflowID = id } }
        for _ in 0..<5 {
            bench.pass(to: bench.now + 3)
            try bench.complete()
        }
        XCTAssertEqual(bench.engine.cache.runs.map(\.request.scheduleID), ids + ids)
        bench.pass(to: bench.now + 3)
        bench.apply(.limitNamespace(limits: ["running": 3], storedByteCount: 0))
        XCTAssertEqual(bench.schedules.deadlines.due(at: bench.now * 1_000, in: bench.engine, countMax: 10).count, 2)
    }
}
