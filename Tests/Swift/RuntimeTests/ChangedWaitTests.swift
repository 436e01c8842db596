import Foundation
import RaftoralBase
import RaftoralModel
import XCTest

@testable import RaftoralEngine
@testable import RaftoralRuntime

private let go = WorkflowSignal<Int>("go")

/// Waits whose lengths and types a deploy changes, and waits for what is not the context's.
final class ChangedWaitTests: XCTestCase {
    private func trouble(in cluster: TestCluster) -> String? { cluster[1].troubles[RunTrouble.noPosition]?.message }

    /// Each returns the second at which its wait has ended.
    private static func waits(_ seconds: Int) -> [Code] {
        let start = Date(timeIntervalSince1970: Double(TestClock().wallMilliseconds) / 1000)
        let waits: [@Sendable (WorkflowContext) async throws -> Void] = [
            { try await $0.sleep(for: .seconds(seconds)) },
            { try await $0.sleep(until: start + Double(seconds)) },
            { _ = try await $0.next(go, within: .seconds(seconds)) },
            { try await $0.answer(UpdateDefinition<Int, Int>("add"), within: .seconds(seconds)) { $0 } },
            { try await $0.select(.signal(go) { _ in }, .timeout(.seconds(seconds)) {}) },
        ]
        return waits.map { wait -> Code in
            { context in
                try await wait(context)
                let end = try await context.now()
                try await context.sleep(for: .seconds(100))
                return Int(end.timeIntervalSince(start))
            }
        }
    }

    func test_aWaitIsNeverShortened_andEveryVersionHonoursALongerOne() throws {
        // The lengths of three versions, the second of the last deploy, and the end of the wait.
        for (lengths, second, end) in [
            ([10, 4, 4], 3, 10), ([10, 30, 30], 3, 30), ([10, 30, 10], 15, 30), ([10, 10, 30], 15, 10),
        ] {
            let versions = lengths.map(Self.waits)
            for kind in versions[0].indices {
                let (cluster, id) = try TestCluster.running(Strict(code: versions[0][kind]), until: 0)
                cluster.clock.advance(to: .seconds(2))
                try cluster.deploy(.of(isStrict: true, versions[1][kind]), for: id)
                cluster.run(until: .seconds(UInt64(second)))
                try cluster.deploy(.of(isStrict: true, versions[2][kind]), for: id)
                cluster.run()
                XCTAssertEqual(try cluster.outcome(id), "completed \(end)", "\(lengths), wait \(kind)")
            }
        }
    }

    func test_aWaitEndsByTheClustersClock_whateverItsOwnerHas() throws {
        let end = Date(timeIntervalSince1970: Double(TestClock().logMilliseconds) / 1000 + 11)
        let waits: [@Sendable (WorkflowContext) async throws -> Void] = [
            { try await $0.sleep(until: end) }, { _ = try await $0.next(go, within: .seconds(10)) },
        ]
        for error: Int64 in [-3_600_000, -500, 500, 3_600_000] {
            for (kind, wait) in waits.enumerated() {
                let code = Strict { context in
                    try await context.sleep(for: .seconds(1))
                    try await wait(context)
                    return 0
                }
                let (cluster, id) = try TestCluster.running(code, until: 0)
                cluster.clock.errorMilliseconds = error
                cluster.run(until: .seconds(5))
                cluster.signal("go", #""unfit""#)
                cluster.signal("raftoral/discard/go", "100")
                cluster.run(until: .seconds(20))
                let run = try cluster.run(id)
                XCTAssertEqual(run.endedMilliseconds - run.startedMilliseconds, 11_000, "\(error), wait \(kind)")
                XCTAssertLessThan(run.records.count, 10, "\(error), wait \(kind)")
            }
        }
    }

    func test_aDateCounts_alsoIfTheOwnersClockIsBehindAndTheLastRecordIsOld() throws {
        let end = Date(timeIntervalSince1970: Double(TestClock().logMilliseconds) / 1000 + 60)
        let code = Strict { context in
            try await context.sleep(for: .seconds(1))
            try await context.sleep(until: end)
            return 0
        }
        // During an upgrade, the nodes of the previous release read only the duration.
        for (level, seconds): (UInt32, Int64) in [(11, 60), (10, 3_660)] {
            let (cluster, id) = try TestCluster.running(code, level: level, until: 0)
            cluster.clock.errorMilliseconds = -3_600_000
            cluster.crash(1)
            cluster.run(until: .seconds(30))
            cluster.clock.advance(to: .seconds(30))
            try cluster.restart(1)
            try cluster.changeOwner(id, to: 1)
            cluster.run()
            let run = try cluster.run(id)
            XCTAssertEqual(run.endedMilliseconds - run.startedMilliseconds, seconds * 1000, "level \(level)")
        }
    }

    func test_anyDateEndsASleepOrNeverDoes() throws {
        for (seconds, status) in [
            (-1e30, WorkflowStatus.completed), (0, .completed), (.nan, .completed), (.infinity, .running),
        ] as [(Double, WorkflowStatus)] {
            let (cluster, id) = try TestCluster.running(
                Strict { context in
                    try await context.sleep(until: Date(timeIntervalSince1970: seconds))
                    return 0
                })
            XCTAssertEqual(try cluster.run(id).status, status)
        }
    }

    /// The run has waited past its deadline with a signal that does not fit.
    private func stuck(_ code: @escaping Code) throws -> (TestCluster, RunID) {
        let (cluster, id) = try TestCluster.running(Strict(code: code), until: 0)
        cluster.signal("go", #""yes""#)
        cluster.run(until: .seconds(60))
        XCTAssertEqual(try cluster.run(id).status, .running)
        XCTAssertEqual(trouble(in: cluster)?.hasSuffix("raftoral workflow discard 'w' 'go' --through 0`"), true)
        return (cluster, id)
    }

    func test_onlyASignalThatComesInTimeEndsAStuckWait() throws {
        let own: Code = { try await $0.next(go, within: .seconds(10)) ?? -1 }
        let selecting: Code = { context in
            var result = 0
            try await context.select(.signal(go) { result = $0 }, .timeout(.seconds(10)) { result = -1 })
            return result
        }
        for wait in [own, selecting] {
            let code: Code = { try await 10 * wait($0) + $0.next(go) }
            for (second, hasOwner): (UInt64, Bool) in [(5, true), (5, false), (20, true), (20, false)] {
                let (cluster, id) = try TestCluster.running(Strict(code: code), until: 0)
                if !hasOwner { cluster.crash(1) }
                cluster.signal("go", #""yes""#)
                cluster.run(until: .seconds(second))
                cluster.clock.advance(to: .seconds(second))
                cluster.signal("go", "7")
                cluster.run(until: .seconds(30))
                cluster.clock.advance(to: .seconds(30))
                if !hasOwner {
                    try cluster.restart(1)
                    try cluster.changeOwner(id, to: 1)
                }
                cluster.run(until: .seconds(40))
                try cluster.deploy(cluster.registry, for: id)
                cluster.run(until: .seconds(50))
                XCTAssertEqual(try cluster.run(id).status, .running)
                cluster.signal("raftoral/discard/go", "0")
                cluster.run(until: .seconds(60))
                if second < 10 { cluster.signal("go", "1") }
                cluster.run()
                let outcome = second < 10 ? "completed 71" : "completed -3"
                XCTAssertEqual(try cluster.outcome(id), outcome, "at \(second), with an owner: \(hasOwner)")
            }
        }
    }

    func test_anUnfitSignalWaitsForOtherCode_anOperator_orACancellation() throws {
        let number: Code = { try await $0.next(go, within: .seconds(10)) ?? -1 }
        let selecting: Code = { context in
            var result = 0
            try await context.select(.signal(go) { result = $0 }, .timeout(.seconds(10)) { result = -1 })
            return result
        }
        let reliefs: [(String, (TestCluster) -> Void)] = [
            ("completed -1", { $0.signal("raftoral/discard/go", "0") }), ("cancelled", { $0.cancel() }),
        ]
        for code in [number, selecting] {
            for (outcome, relieve) in reliefs {
                let (cluster, id) = try stuck(code)
                try cluster.deploy(cluster.registry, for: id)
                cluster.run(until: .seconds(60))
                relieve(cluster)
                cluster.run()
                XCTAssertTrue(try cluster.outcome(id).hasPrefix(outcome), outcome)
            }
        }
        let (cluster, id) = try stuck(number)
        cluster.clock.advance(to: .seconds(60))
        cluster.signal("go", "7")
        cluster.run(until: .seconds(70))
        let text: Code = { context in
            let word = try await context.next(WorkflowSignal<String>("go"), within: .seconds(10))
            return try await context.next(WorkflowSignal<Int>("end")) + (word?.count ?? -1)
        }
        for _ in 0..<2 {
            try cluster.deploy(.of(isStrict: true, text), for: id)
            cluster.run()
            XCTAssertNil(trouble(in: cluster))
        }
        cluster.signal("end", "10")
        cluster.run()
        XCTAssertEqual(try cluster.outcome(id), "completed 13")
    }

    func test_aRunThatAwaitsSomethingElseIsReportedUntilThatEnds() throws {
        let outside = Outside()
        let (cluster, id) = try TestCluster.running(
            Strict { context in
                await outside.wait()
                return try await context.next(go)
            }, until: .seconds(WaitWatch.outsideWaitSecondsMax - 1))
        XCTAssertNil(trouble(in: cluster))
        cluster.run()
        XCTAssertEqual(trouble(in: cluster), WaitWatch.outsideWaitText)
        outside.open()
        cluster.run()
        XCTAssertNil(trouble(in: cluster))
        XCTAssertEqual(try cluster.run(id).awaitedMessage, "go")
    }

    /// The first task awaits something outside after its step, for so many seconds. The second one sleeps for 5.
    private func race(away first: UInt64?, inReplay second: UInt64?) throws -> (offer: [String], run: WorkflowRun) {
        let (ledger, cluster) = (Ledger(), TestCluster(nodeCount: 1, registry: WorkflowRegistry()))
        func code(away seconds: UInt64?) -> WorkflowRegistry {
            let outside = Outside()
            if let seconds {
                _ = cluster.clock.schedule(after: .seconds(seconds)) { outside.open() }
            } else {
                outside.open()
            }
            return .of(isStrict: true) { context in
                let winner = try await withThrowingTaskGroup(of: Int.self) { group in
                    group.addTask {
                        try await context.step("near") { _ in }
                        await outside.wait()
                        return 1
                    }
                    group.addTask {
                        try await context.sleep(for: .seconds(5))
                        return 2
                    }
                    return try await group.reduce(into: [Int]()) { $0.append($1) }[0]
                }
                try await context.step("offer") { _ in ledger.record("\(winner)") }
                _ = try await context.next(go)
                return winner
            }
        }
        cluster.crash(1)
        let id = try cluster.startRun("code")
        for seconds in [first, second] {
            try cluster.deploy(code(away: seconds), for: id)
            cluster.run()
        }
        cluster.signal("go", "0")
        cluster.run()
        return (ledger.all, try cluster.run(id))
    }

    func test_aRaceHasTheSameWinnerInEachReplay() throws {
        for (first, second, winner) in [(9, nil, "2"), (9, 1, "2"), (9, 20, "2"), (1, 20, "1"), (1, nil, "1")]
            as [(UInt64?, UInt64?, String)]
        {
            let (offer, run) = try race(away: first, inReplay: second)
            XCTAssertEqual(offer, [winner])
            XCTAssertEqual(run.result, Payload(data: Array(winner.utf8)), run.stalled)
        }
    }

    func test_aRaceThatAReplayCannotRepeatStalls() throws {
        for (first, second) in [(nil, 20), (1, 2 * ReplayGate.awayMillisecondsMax / 1000)] as [(UInt64?, UInt64?)] {
            let (offer, run) = try race(away: first, inReplay: second)
            XCTAssertEqual(offer, ["1"])
            XCTAssertTrue(run.stalled.contains("another winner"), run.stalled)
        }
    }
}

/// As an actor that is busy until the test opens it. Used on the thread of the test.
private final class Outside: @unchecked Sendable {
    private var isOpen = false
    private var waiters: [CheckedContinuation<Void, Never>] = []

    func wait() async { if !isOpen { await withCheckedContinuation { waiters.append($0) } } }

    func open() {
        isOpen = true
        for waiter in waiters { waiter.resume() }
        waiters = []
    }
}
