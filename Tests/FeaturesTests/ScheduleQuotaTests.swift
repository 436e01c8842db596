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
