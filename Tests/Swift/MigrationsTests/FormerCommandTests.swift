import RaftoralBase
import RaftoralMessages
import RaftoralModel
import XCTest

@testable import RaftoralEngine
@testable import RaftoralWorkflows

/// The tests of the superclass, and the rules that only logs of release 0.1.0 have.
final class FormerCommandTests: CommandTests {
    override class var format: Bench.Format { .former }

    func test_aTimerFiresOnceWhenItIsDue() throws {
        let run = try bench.run()
        XCTAssertEqual(bench.timer(run, 0, 500), .timerStarted(fireAtMilliseconds: 1500))
        bench.time = 1200
        XCTAssertEqual(bench.timer(run, 0, 500), .timerStarted(fireAtMilliseconds: 1500), "it stays as it is")
        XCTAssertEqual(bench.fire(run, 0), .refused(.timerNotDue(fireAtMilliseconds: 1500)))
        XCTAssertEqual(bench.fire(run, 1), .refused(.unknownTimer(position: 1)))
        XCTAssertTrue(try bench.get(run).records[0].isPending)
        try bench.restart()
        bench.time = 1500
        XCTAssertEqual(bench.fire(run, 0), .timerFired)
        XCTAssertEqual(bench.fire(run, 0), .timerFired)
        XCTAssertEqual(bench.timer(run, 0, 500), .timerFired)
        XCTAssertFalse(try bench.get(run).records[0].isPending)
        try bench.restart()
    }

    func test_theOldestRequestIsForgottenFirst() throws {
        var limits = WorkflowLimits()
        limits.rememberedRequestCountMax = 2
        let bench = Bench(limits: limits)
        XCTAssertEqual(bench.put("a", "1", requestID: "1"), .variable(revision: 1))
        XCTAssertEqual(bench.put("a", "1", requestID: "2"), .variable(revision: 2))
        XCTAssertEqual(bench.put("a", "1", requestID: "3"), .variable(revision: 3))
        XCTAssertEqual(bench.put("a", "1", requestID: "2"), .variable(revision: 2))
        XCTAssertEqual(bench.put("a", "1", requestID: "1"), .variable(revision: 4))
        try bench.restart()
    }

    func test_theWholeStateIsBounded() throws {
        var limits = WorkflowLimits()
        limits.stateByteCountMax = 8000
        limits.endedByteCountMax = 3000
        let bench = Bench(limits: limits)
        var count = 0
        while case .variable = bench.put("k\(count)", String(repeating: "x", count: 100)) { count += 1 }
        XCTAssertLessThanOrEqual(bench.machine.byteCount, 7000)
        XCTAssertGreaterThan(bench.machine.byteCount, 6800)
        guard case .refused(.limitExceeded(.stateByteCount, _, 7000)) = bench.start() else {
            return XCTFail("a run started beyond the limit")
        }
        XCTAssertEqual(bench.delete("k0"), .deleted(existed: true))
        XCTAssertEqual(bench.delete("k1"), .deleted(existed: true))
        XCTAssertEqual(bench.delete("k2"), .deleted(existed: true))
        let run = try bench.run()
        XCTAssertEqual(bench.checkpoint(run, 0), .recorded, "runs in flight have the last eighth")
        var position: UInt32 = 1
        while case .recorded = bench.checkpoint(run, position) { position += 1 }
        XCTAssertLessThanOrEqual(bench.machine.byteCount, 8000)
        XCTAssertEqual(bench.end(run), .ended, "an end is always possible")
        try bench.restart()
    }

    func test_endedRunsAreForgottenInTheOrderOfTheirEnds() throws {
        var limits = WorkflowLimits()
        limits.endedCountMax = 2
        let bench = Bench(limits: limits)
        let runs = try (0..<4).map { try bench.run("w\($0)") }
        XCTAssertEqual(bench.end(runs[2]), .ended)
        XCTAssertEqual(bench.end(runs[0]), .ended)
        try bench.restart()
        XCTAssertEqual(bench.end(runs[1]), .ended)
        XCTAssertNil(bench.machine.find(runs[2]))
        XCTAssertNil(bench.machine.newestRun("w2"))
        XCTAssertNotNil(bench.machine.newestRun("w0"))
        XCTAssertEqual(bench.machine.allRuns.count, 3)
        XCTAssertEqual(bench.end(runs[2]), .refused(.unknownRun(runs[2])))
        try bench.restart()
    }

    func test_aNewerRunOutlivesTheOldOneOfItsID() throws {
        var limits = WorkflowLimits()
        limits.endedCountMax = 1
        let bench = Bench(limits: limits)
        let first = try bench.run("a")
        XCTAssertEqual(bench.end(first), .ended)
        let second = try bench.run("a")
        let other = try bench.run("b")
        XCTAssertEqual(bench.end(other), .ended)
        XCTAssertNil(bench.machine.find(first))
        XCTAssertEqual(bench.machine.newestRun("a")?.id, second)
    }

    func test_endedRunsAreBoundedByTheirBytes() throws {
        var limits = WorkflowLimits()
        limits.endedByteCountMax = 2000
        let bench = Bench(limits: limits)
        for number in 0..<50 {
            let run = try bench.run("w\(number)")
            _ = bench.checkpoint(run, 0)
            XCTAssertEqual(bench.end(run), .ended)
            XCTAssertLessThanOrEqual(bench.machine.byteCount, 2000)
        }
        XCTAssertGreaterThan(bench.machine.allRuns.count, 3)
        try bench.restart()
    }
}
