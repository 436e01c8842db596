import RaftoralBase
import RaftoralMessages
import RaftoralModel
import XCTest

@testable import RaftoralEngine
@testable import RaftoralWorkflows

/// Groups whose limits are a part of their state.
final class MachineSettingsTests: XCTestCase {
    private let key = SipKey(low: 5, high: 6)

    func test_theLimitsOfACommandAreThoseOfTheGroupAndNotOfTheNode() throws {
        var small = WorkflowLimits()
        small.variableValueByteCountMax = 3
        let nodes = [Bench(), Bench(limits: small)]
        XCTAssertNotEqual(nodes[0].put("a", "1234"), nodes[1].put("a", "1234"), "that is what the settings are for")
        var limits = WorkflowLimits()
        limits.variableValueByteCountMax = 4
        for bench in nodes {
            XCTAssertFalse(bench.engine.uses(limits))
            bench.settle(limits)
            XCTAssertTrue(bench.engine.uses(limits))
            XCTAssertFalse(bench.engine.uses(WorkflowLimits()))
            XCTAssertNotEqual(
                bench.put("b", "1234"), .refused(.limitExceeded(.variableValueByteCount, value: 4, max: 3)))
            XCTAssertEqual(
                bench.put("b", "12345"), .refused(.limitExceeded(.variableValueByteCount, value: 5, max: 4)))
            try bench.restart()
            XCTAssertEqual(bench.engine.limits.variableValueByteCountMax, 4)
        }
    }

    func test_settingsThatAreNotKnownAreRefused() {
        let bench = Bench()
        let bytes = MachineSettings(WorkflowLimits(), requestKey: key).encoded()
        for count in 0..<bytes.count {
            guard case .refused(.invalid) = bench.apply(.settings(Command.Settings(encoded: Array(bytes[..<count]))))
            else { return XCTFail("\(count) bytes were taken") }
        }
        XCTAssertNil(bench.engine.settings)
        var unlimited = WorkflowLimits()
        unlimited.endedCountMax = .max
        unlimited.runningCountMax = -1
        bench.settle(unlimited)
        XCTAssertTrue(bench.engine.uses(unlimited), "limits out of range are brought into it")
    }

    func test_whatWasRememberedBeforeStaysRemembered() throws {
        let bench = Bench()
        XCTAssertEqual(bench.put("a", "1", requestID: "r"), .variable(revision: 1))
        XCTAssertEqual(bench.swap("a", 9, "1", requestID: "s"), .swapped(false, revision: 1))
        XCTAssertEqual(bench.delete("b", requestID: "r"), .deleted(existed: false))
        bench.settle()
        for _ in 0..<2 {
            XCTAssertEqual(bench.put("a", "2", requestID: "r"), .variable(revision: 1))
            XCTAssertEqual(bench.swap("a", 1, "2", requestID: "s"), .swapped(false, revision: 1))
            XCTAssertEqual(bench.delete("a", requestID: "r"), .deleted(existed: false))
            XCTAssertEqual(bench.engine.variables["a"]?.value, Array("1".utf8))
            try bench.restart()
            // Another leader's command brings another key: the fingerprints would not fit it.
            bench.settle(key: SipKey(low: 7, high: 8))
        }
    }

    func test_requestIDsAreKeptForTheirTimeHoweverManyThereAre() {
        var limits = WorkflowLimits()
        limits.rememberedRequestCountMax = 10
        let bench = Bench()
        bench.settle(limits)
        XCTAssertEqual(bench.put("a", "A", requestID: "first"), .variable(revision: 1))
        XCTAssertEqual(bench.put("a", "B"), .variable(revision: 2))
        for number in 0..<5_000 {
            bench.time += 12
            _ = bench.put("other", "1", requestID: "\(number)")
        }
        XCTAssertEqual(bench.put("a", "A", requestID: "first"), .variable(revision: 1), "60 s later")
        XCTAssertEqual(bench.engine.variables["a"]?.value, Array("B".utf8))
        for number in 5_000..<10_000 {
            bench.time += 12
            _ = bench.put("other", "1", requestID: "\(number)")
        }
        XCTAssertLessThan(bench.engine.variables.requests.count, 5_001 + 2 * RequestLedger.chunkEntryCount)
    }

    func test_withoutRoomForItsIDARequestIsRefusedUntilOthersAreOldEnough() {
        let chunk = RequestLedger.chunkEntryCount
        // The others contradict each other: as many ids as there is room for, or more, were never to be forgotten.
        for (countMax, countOfRoom) in [(0, 2 * chunk), (2 * chunk, 2 * chunk), (.max, 2 * chunk + 5), (10, 2)] {
            var limits = WorkflowLimits()
            limits.rememberedRequestCountMax = countMax
            limits.rememberedRequestByteCountMax = countOfRoom * RequestLedger.byteCountPerRequest
            let bench = Bench()
            bench.settle(limits)
            let count = max(countOfRoom, chunk)
            for number in 1...count {
                XCTAssertEqual(bench.put("a", "1", requestID: "\(number)"), .variable(revision: UInt64(number)))
            }
            bench.time += 60_000
            XCTAssertEqual(
                bench.put("a", "2", requestID: "new"),
                .refused(
                    .limitExceeded(
                        .requestByteCount, value: (count + 1) * RequestLedger.byteCountPerRequest,
                        max: count * RequestLedger.byteCountPerRequest)))
            XCTAssertEqual(bench.put("a", "1", requestID: "1"), .variable(revision: 1), "answered, and not carried out")
            XCTAssertEqual(bench.put("a", "3"), .variable(revision: UInt64(count) + 1), "nothing to be remembered")
            bench.time += 1
            XCTAssertEqual(bench.put("a", "4", requestID: "new"), .variable(revision: UInt64(count) + 2))
        }
    }

    func test_endedRunsAloneKeepNoOtherFromStarting() throws {
        var limits = WorkflowLimits()
        limits.endedByteCountMax = 7_999
        limits.stateByteCountMax = 8_000
        let bench = Bench()
        bench.settle(limits)
        for number in 0..<50 { XCTAssertEqual(bench.end(try bench.run("w\(number)")), .ended) }
    }

    func test_aRunWhoseStartMayBeRepeatedIsNotForgotten() throws {
        var limits = WorkflowLimits()
        limits.endedCountMax = 1
        let bench = Bench()
        bench.settle(limits)
        guard case .started(let first, _) = bench.start("a", requestID: "r") else { return XCTFail("not started") }
        XCTAssertEqual(bench.end(first), .ended)
        for number in 0..<5 { XCTAssertEqual(bench.end(try bench.run("b\(number)")), .ended) }
        XCTAssertEqual(bench.start("a", requestID: "r"), .started(first, workflowID: "a"))
        bench.time += 60_001
        XCTAssertEqual(bench.end(try bench.run("c")), .ended)
        XCTAssertNil(bench.machine.find(first))
    }

    func test_aFullStateFreesItselfWithTimeThoughNoRunEnds() throws {
        var limits = WorkflowLimits()
        limits.endedByteCountMax = 2_000
        limits.stateByteCountMax = 8_000
        let bench = Bench()
        bench.settle(limits)
        let running = try bench.run("running")
        var count = 0
        while case .started(let run, _) = bench.start("w\(count)", requestID: "\(count)") {
            XCTAssertEqual(bench.end(run), .ended)
            count += 1
        }
        var position: UInt32 = 0
        while case .recorded = bench.checkpoint(running, position) { position += 1 }
        bench.time += 60_000
        guard case .refused(.limitExceeded(.stateByteCount, _, _)) = bench.start("new") else {
            return XCTFail("runs were forgotten whose starts may be repeated")
        }
        bench.time += 1
        XCTAssertEqual(bench.checkpoint(running, position), .recorded)
        guard case .started = bench.start("new") else { return XCTFail("the state stays full") }
        try bench.restart()
    }

    func test_aRunThatEndedByAClockFarAheadKeepsNoOther() throws {
        var limits = WorkflowLimits()
        limits.endedCountMax = 1
        let bench = Bench()
        guard case .started(let ahead, _) = bench.start("a", requestID: "r") else { return XCTFail("not started") }
        bench.time += 36_000_000
        XCTAssertEqual(bench.end(ahead), .ended)
        bench.time -= 36_000_000
        bench.settle(limits)
        for number in 0..<5 { XCTAssertEqual(bench.end(try bench.run("b\(number)")), .ended) }
        XCTAssertNil(bench.machine.find(ahead))
        XCTAssertEqual(bench.machine.allRuns.count, 1)
    }

    func test_timeDoesNotGoBack() throws {
        let bench = Bench()
        bench.settle()
        bench.time = 100_000
        let run = try bench.run()
        bench.time = 50_000
        XCTAssertEqual(bench.timer(run, 0, 1_000), .timerStarted(fireAtMilliseconds: 101_000))
        XCTAssertEqual(bench.fire(run, 0), .refused(.timerNotDue(fireAtMilliseconds: 101_000)))
        try bench.restart()
        XCTAssertEqual(bench.engine.newestMilliseconds, 100_000)
    }
}
