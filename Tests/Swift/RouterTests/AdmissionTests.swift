import RaftoralBase
import RaftoralMessages
import RaftoralRouter
import RaftoralTelemetry
import RaftoralTransport
import XCTest

final class AdmissionTests: XCTestCase {
    /// The namespace `loud` has filled its window, and has a call of each kind in flight.
    private func fullNode(limits: Limits = Limits()) -> ModelNode {
        let node = ModelNode(limits: limits)
        node.admission.noteActivity(of: "elsewhere")
        for kind in [LoadKind.report, .poll, .request, .start] { node.call(kind, of: "loud", byteCount: 8_192) }
        return node
    }

    func test_aQuietNamespaceStaysFastAndALoudOneBusyOnAnyMachine() {
        let machines: [(write: Nanoseconds, command: Nanoseconds)] = [
            (200_000, 50_000), (200_000, 900_000), (3_000_000, 100_000),
        ]
        for (write, command) in machines {
            let node = ModelNode()
            (node.writeTime, node.commandTime) = (write, command)
            node.flood(1, .start, of: "quiet")
            let alone = node.turn(count: 100)
            node.flood(1_000, .start, of: "loud", byteCount: 20_000)
            node.turn(count: 200)
            let beside = node.turn(count: 100)
            XCTAssertEqual(node.doneCounts["quiet"], 100)
            XCTAssertLessThan(beside, 12 * alone)
            XCTAssertGreaterThan(UInt64(node.doneCounts["loud"] ?? 0) * 3 * command, beside / 4 * 3)
        }
    }

    func test_sharesFollowBytesAndNotTheNumberOfCallers() throws {
        let node = ModelNode()
        node.writeTime = 1_000_000
        for name in ["few", "many"] { node.admission.noteActivity(of: name) }
        node.flood(300, .request, of: "few")
        node.flood(3_000, .request, of: "many")
        node.flood(300, .request, of: "large", byteCount: 3 * 8_192)
        node.turn(count: 50)
        let few = try XCTUnwrap(node.doneCounts["few"])
        XCTAssertEqual(node.doneCounts["many"], few)
        XCTAssertEqual(node.doneCounts["large"] ?? 0, few / 4, accuracy: 50)
    }

    func test_onlyAFloodOfStartsWaitsOnceANamespaceIsAlone() {
        let node = fullNode()
        XCTAssertFalse(node.call(.request, of: "loud").hasRun)
        node.turn(count: 2)
        node.stall(milliseconds: 5_000)
        for kind in [LoadKind.report, .poll, .request, .start] {
            XCTAssertEqual((0..<1_000).count { _ in node.call(kind, of: "loud").hasRun }, kind == .start ? 512 : 1_000)
        }
    }

    func test_aNodeThatIsNeverIdleFollowsItsDisk() {
        let node = ModelNode()
        node.commandTime = 500_000
        node.flood(600, .start, of: "loud")
        node.flood(1, .start, of: "quiet")
        for write: Nanoseconds in [4_000_000, 40_000_000, 4_000_000] {
            node.writeTime = write
            let settled = node.clock.now + .seconds(8)
            while node.clock.now < settled { node.turn() }
            let time = node.turn(count: 50)
            XCTAssertLessThan(time, 50 * 8 * write)
            XCTAssertGreaterThan(UInt64(node.doneCounts["loud"] ?? 0) * node.commandTime, time / 2)
        }
    }

    func test_aFloodOfStartsYieldsToWorkersThatAreBehind() {
        let node = ModelNode()
        node.commandTime = 10_000
        node.flood(2_000, .start, of: "loud")
        node.flood(200, .report, of: "loud")
        for isBehind in [false, true] {
            for _ in 0..<160 {
                if isBehind { node.admission.noteBacklog() }
                node.turn()
            }
            XCTAssertEqual(node.doneCounts["loud"], 200 + (isBehind ? 8 : 512))
        }
    }

    func test_roundsWithoutTasksDoNotHideAStandingBacklog() {
        for (entryCount, isLimited) in [(20, true), (200, false)] {
            let node = ModelNode()
            node.commandTime = 10_000
            node.flood(2_000, .start, of: "loud")
            node.flood(200, .report, of: "loud")
            node.turn(count: 160)
            for round in 0..<240 {
                for _ in 0..<(round % 4 == 0 ? 64 : 0) { node.admission.noteBacklog() }
                for _ in 0..<entryCount { node.admission.noteActivity(of: "loud") }
                node.turn()
            }
            XCTAssertEqual(node.doneCounts["loud"], 200 + (isLimited ? 8 : 512))
        }
    }

    func test_onceWorkersAreBehindOneWriteTakesHalfOfTheRoomForStarts() throws {
        let node = ModelNode()
        node.commandTime = 10_000
        node.flood(2_000, .start, of: "loud")
        node.flood(200, .report, of: "loud")
        node.turn(count: 160)
        for _ in 0..<20 {
            node.admission.noteBacklog()
            node.turn()
        }
        // Eight small steps have shrunk the room from 512 to about 480.
        XCTAssertEqual(try XCTUnwrap(node.doneCounts["loud"]), 200 + 240, accuracy: 8)
    }

    func test_aBacklogLimitsStartsWithoutALineOnlyOnASlowNodeWhoseRunsPileUp() {
        let cases: [(Nanoseconds, Int, Int)] = [(0, 10, 100), (50_000, 10, 4), (50_000, 1, 100)]
        for (commandTime, runCountPerTurn, passedCount) in cases {
            let node = ModelNode()
            (node.writeTime, node.commandTime) = (500_000, commandTime)
            node.flood(200, .report, of: "loud")
            node.admission.noteOpenRuns(count: 5_000)
            node.turn(count: 5)
            for turn in 0..<80 {
                node.admission.noteOpenRuns(count: 5_000 + turn * runCountPerTurn)
                node.admission.noteBacklog()
                node.turn()
            }
            XCTAssertEqual((0..<100).count { _ in node.call(.start, of: "loud").hasRun }, passedCount)
        }
    }

    func test_tasksThatWaitForAMomentDoNotSlowStarts() {
        let node = ModelNode()
        node.commandTime = 1_000
        node.flood(2_000, .start, of: "loud")
        node.flood(1_000, .report, of: "loud")
        node.turn(count: 160)
        for round in 0..<240 {
            if round % 13 != 0 { node.admission.noteBacklog() }
            node.turn()
        }
        XCTAssertEqual(node.doneCounts["loud"], 1_000 + 512)
    }

    func test_promptCommandsWidenTheWindowToItsLimitAndSlowOnesNarrowIt() {
        let node = ModelNode()
        (node.writeTime, node.commandTime) = (1_000_000, 0)
        node.admission.noteActivity(of: "elsewhere")
        node.flood(100, .request, of: "loud", byteCount: (1 << 20) - 8_192)
        node.turn(count: 40)
        node.turn()
        XCTAssertEqual(node.doneCounts["loud"], 64)
        node.writeTime = 10_000_000
        node.turn(count: 40)
        var exposition = Exposition()
        node.admission.collect(into: &exposition)
        XCTAssertTrue(exposition.text.contains("raftoral_admission_window_bytes 65536\n"))
    }

    func test_afterAStartHasWaitedInVainTheLineStaysShortUntilTheFloodPauses() {
        for (waited, waitingCount): (UInt64, Int) in [(999, 4_200), (1_000, 4_096)] {
            let (node, first) = (fullNode(), ModelNode.Call())
            func keptCount(_ count: Int, _ kind: LoadKind = .start, of name: String = "loud") -> Int {
                (0..<count).count { _ in node.call(kind, of: name).failure == nil }
            }
            first.deadline = node.clock.now + .milliseconds(2 * waited)
            node.call(.start, of: "loud", first)
            node.stall(milliseconds: waited)
            XCTAssertEqual(first.failure, .resourceExhausted)
            XCTAssertEqual(keptCount(4_200), waitingCount)
            XCTAssertEqual([keptCount(4_200, of: "quiet"), keptCount(1, .request)], [4_200, 1])
            for pause: UInt64 in [999, 999, 1_000] where waitingCount == 4_096 {
                node.stall(milliseconds: pause)
                XCTAssertEqual(keptCount(1), pause == 1_000 ? 1 : 0)
            }
        }
    }

    func test_reportsGoFirstAndNoKindStarves() {
        let node = fullNode()
        let calls = [LoadKind.start, .request, .poll, .report].map { kind in
            (0..<20).map { _ in node.call(kind, of: "loud") }
        }
        // The first three turns are a probe.
        node.turn(count: 4)
        XCTAssertEqual(calls.map { $0.count(where: \.hasRun) }, [4, 4, 4, 3 + 9])
    }

    func test_afterTheirWaitWorkersProceedAndClientsAreRefused() {
        let node = fullNode()
        let hasty = ModelNode.Call()
        hasty.deadline = node.clock.now + .milliseconds(500)
        node.call(.start, of: "loud", hasty)
        let calls = [LoadKind.report, .poll, .request, .start].map { node.call($0, of: "loud") }
        node.stall(milliseconds: 250)
        XCTAssertEqual(hasty.failure, .resourceExhausted)
        XCTAssertEqual(calls.map(\.hasRun), [true, false, false, false])
        node.admission.noteActivity(of: "elsewhere")
        node.stall(milliseconds: 4_750)
        XCTAssertEqual(calls.map(\.hasRun), [true, true, false, false])
        XCTAssertEqual(calls.map(\.failure), [nil, nil, .resourceExhausted, .resourceExhausted])
    }

    func test_withoutMemoryTheNewestStartsOfTheLoudestNamespaceAreRefused() {
        var limits = Limits()
        limits.fit(memoryByteCount: Limits.memoryByteCountMin)
        let (node, byteCount) = (fullNode(limits: limits), (1 << 20) - 8_192)
        let starts = (0..<40).map { _ in node.call(.start, of: "loud", byteCount: byteCount) }
        XCTAssertEqual(starts.firstIndex { $0.failure == .resourceExhausted }, 32)
        let others = (0..<3).flatMap { _ in
            [
                node.call(.start, of: "quiet", byteCount: byteCount),
                node.call(.request, of: "loud", byteCount: byteCount),
            ]
        }
        XCTAssertEqual(others.compactMap(\.failure), [])
        XCTAssertEqual(starts.firstIndex { $0.failure != nil }, 27)
        let reports = (0..<40).map { _ in node.call(.report, of: "loud", byteCount: byteCount) }
        XCTAssertEqual(reports.compactMap(\.failure), [])
        XCTAssertEqual(reports.count(where: \.hasRun), 10)
    }

    func test_onlyStartsWaitForTheStore() {
        let node = fullNode()
        let calls = [node.call(.start, of: "loud"), node.call(.request, of: "loud")]
        node.turn(count: 3, .storeIsBehind)
        XCTAssertEqual(calls.map(\.hasRun), [false, true])
        XCTAssertTrue(node.call(.start, of: "quiet").hasRun)
    }

    func test_noCallWaitsInABrokenOrClosedGroupAndCancelledOnesNeverRun() {
        let node = fullNode()
        let calls = (0..<300).map { _ in node.call(.start, of: "loud") }
        calls[0].isCancelled = true
        XCTAssertTrue(node.admission.advance(now: node.clock.now, logMilliseconds: 0, .broken))
        XCTAssertEqual(calls.count(where: \.hasRun), 255)
        node.admission.close()
        XCTAssertEqual(calls.count { $0.failure == .unavailable }, 44)
    }

    func test_aQuotaSavesUpForOneSecond() {
        let node = ModelNode()
        node.admission.tenants.callsPerSecond = { $0 == "limited" ? 30 : 0 }
        func admitted(_ name: String, after milliseconds: UInt64) -> Int {
            node.stall(milliseconds: milliseconds)
            return (0..<100).count { _ in node.admission.tenants.charge(ModelNode.Call(), to: name) }
        }
        XCTAssertEqual([0, 0, 500, 60_000].map { admitted("limited", after: $0) }, [30, 0, 15, 30])
        XCTAssertEqual(admitted("free", after: 0), 100)
    }

    func test_metricsHaveNoUnknownNamespacesAndBoundedLabels() {
        var limits = Limits()
        limits.telemetry.labelSetCountPerFamilyMax = 2
        let node = ModelNode(limits: limits)
        node.admission.tenants.callsPerSecond = { $0 == "unknown" ? nil : 0 }
        for name in ["unknown", "a", "b", "c"] {
            XCTAssertTrue(node.admission.tenants.charge(ModelNode.Call(), to: name))
        }
        var exposition = Exposition()
        node.admission.collect(into: &exposition)
        let lines = exposition.text.split(separator: "\n").filter { $0.hasPrefix("raftoral_namespace_calls_total") }
        XCTAssertEqual(lines.map { $0.drop { $0 != "\"" } }, [#""a"} 1"#, #""default"} 0"#, #"""} 2"#])
    }

    func test_workersAndAdminsHaveNoQuota() {
        for method in RaftoralBase.Method.all {
            if method.role == .worker || method.role == .admin { XCTAssertFalse(method.countsForQuota, method.path) }
            if method.role == .admin { XCTAssertNil(method.loadKind, method.path) }
            if method.path.hasSuffix("/SearchWorkflows") { XCTAssertTrue(method.countsForQuota) }
        }
        XCTAssertEqual(RaftoralBase.Method.all.count { $0.loadKind == .start && $0.countsForQuota }, 6)
    }
}
