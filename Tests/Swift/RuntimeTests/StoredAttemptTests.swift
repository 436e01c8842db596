import Foundation
import RaftoralBase
import RaftoralModel
import XCTest

@testable import RaftoralEngine
@testable import RaftoralRuntime

/// What the cluster knows of a step before it has an outcome, and what that costs.
final class StoredAttemptTests: XCTestCase {
    private static let go = WorkflowSignal<Int>("go")
    private let ledger = Ledger()

    private func steps(_ count: Int, reportsProgress: Bool = false) -> Strict {
        Strict { [ledger] context in
            for number in 1...count {
                if reportsProgress { _ = try await context.variable("progress", initial: number) }
                try await context.step("pay", id: number) { (key: String) in ledger.record("\(number)/\(key.attempt)") }
            }
            return 0
        }
    }

    private func failing(_ retry: RetryPolicy, with error: any Error = Outage()) -> Strict {
        Strict { [ledger] context in
            try await context.step("call", retry: retry) { (key: String) -> Int in
                ledger.record("\(key.attempt)")
                throw error
            }
        }
    }

    // MARK: - Commits

    func test_tenStepsTakeOneCommitMoreThanWithoutStoredAttempts() throws {
        for (reportsProgress, addedCount) in [(false, 1), (true, 0)] {
            let counts = try [Version.contractLevel, Version.protocolLevel].map { level in
                let (cluster, id) = try TestCluster.running(steps(10, reportsProgress: reportsProgress), level: level)
                XCTAssertEqual(try cluster.outcome(id), "completed 0")
                return cluster.log.count
            }
            XCTAssertEqual(counts[1], counts[0] + addedCount)
        }
    }

    func test_noBodyBeginsBeforeItsAttemptAndTheOutcomeBeforeItAreStored() throws {
        let cluster = TestCluster(registry: .of(isStrict: true, steps(3).code))
        let id = try cluster.startRun("code")
        for count in 0...3 {
            cluster.loop.run()
            XCTAssertEqual(ledger.all.count, count)
            XCTAssertEqual(try cluster.run(id).records.count, max(0, count - 1))
            XCTAssertEqual(try cluster.run(id).openSteps.count, min(count, 1))
            XCTAssertTrue(cluster.commitOne())
        }
    }

    func test_aCancellationThatOvertakesAnOutcomeKeepsTheNextStepFromBeginning() throws {
        for isMirrored in [false, true] {
            try TestCluster.$isMirrored.withValue(isMirrored) {
                let cluster = TestCluster(registry: .of(isStrict: true, steps(2).code))
                let id = try cluster.startRun("code")
                cluster.loop.run()
                XCTAssertTrue(cluster.commitOne())
                cluster.loop.run()
                cluster.cancel()
                cluster.run()
                XCTAssertEqual(try cluster.run(id).status, .cancelled)
                XCTAssertEqual(try cluster.run(id).records.map(\.call.id), ["1"])
                XCTAssertEqual(try cluster.run(id).openSteps, [:])
            }
        }
        XCTAssertEqual(ledger.all, ["1/1", "1/1"])
    }

    func test_aRefusedOutcomeStallsTheRun_andNothingBehindItCounts() throws {
        var limits = WorkflowLimits()
        limits.historyByteCountPerRunMax = 2_000
        let code = Strict { context in
            try await context.step("large") { String(repeating: "x", count: 3_000) }.count
        }
        let (cluster, id) = try TestCluster.running(code, limits: limits)
        XCTAssertEqual(try cluster.run(id).status, .running)
        XCTAssertEqual(StallCause(reason: try cluster.run(id).stalled), .fullHistory)
    }

    // MARK: - New owners

    func test_theNumberTheFailureAndTheDelayOutlastTheOwner() throws {
        let code = failing(.default, with: RetryLater("429", delay: .seconds(3_600)))
        let (cluster, id) = try TestCluster.running(code, until: .seconds(1))
        for _ in 1...3 {
            try cluster.deploy(cluster.registry, for: id)
            cluster.run(until: .seconds(3_599))
        }
        XCTAssertEqual(ledger.all, ["1"])
        XCTAssertEqual(try cluster.run(id).openSteps[0]?.failure?.message.contains("429"), true)
        cluster.run(until: .seconds(3_601))
        XCTAssertEqual(ledger.all, ["1", "2"])
        try cluster.deploy(cluster.registry, for: id)
        XCTAssertEqual(cluster[1].machine.run(id.index)?.trouble.wait(in: "")?.attempt, 3)
    }

    func test_newOwnersGiveAStepNoFurtherAttempts() throws {
        let code = failing(RetryPolicy(attemptCountMax: 2, initialBackoff: .seconds(10)))
        let (cluster, id) = try TestCluster.running(code, until: .seconds(1))
        for _ in 1...3 { try cluster.restartOwner(of: id) }
        XCTAssertEqual(ledger.all, ["1", "2"])
        XCTAssertEqual(cluster.pausedIDs(id), ["0/call"])
    }

    func test_aStepFailsWhenTheRestOfItsDurationPassesWhileANewOwnerStoresItsAttempt() throws {
        let retry = RetryPolicy(initialBackoff: .milliseconds(999), durationMax: .seconds(1))
        let (cluster, id) = try TestCluster.running(failing(retry), until: .milliseconds(500))
        try cluster.deploy(cluster.registry, for: id)
        cluster.fault = { [clock = cluster.clock] _ in
            clock.advance(to: clock.now + .milliseconds(5))
            return nil
        }
        cluster.run(until: .seconds(30))
        XCTAssertEqual(try cluster.run(id).status, .failed)
        XCTAssertEqual(try cluster.run(id).records.first?.failure.contains("Outage"), true)
        XCTAssertEqual(ledger.all, ["1"])
    }

    func test_aLostAttemptCounts() throws {
        let code = Strict { [ledger] context in
            try await context.step("call", retry: .brief) { (key: String) in
                ledger.record("\(key.attempt)")
                try await context.pause(for: .seconds(3_600))
                return 1
            }
        }
        let (cluster, id) = try TestCluster.running(code, until: .seconds(1))
        for _ in 1...3 {
            try cluster.deploy(cluster.registry, for: id)
            cluster.run(until: .seconds(1))
        }
        XCTAssertEqual(ledger.all, ["1", "2", "3"])
        XCTAssertEqual(try cluster.run(id).pauses[0]?.errorType, StepPause.interruptedType)
        try cluster.answer(in: id, .retry)
        XCTAssertEqual(ledger.all.last, "4")
        XCTAssertEqual(try cluster.outcome(id), "completed 1")
    }

    func test_aRunWhoseStepWaitsIsParked_butNotOnceTheDelayIsOver() throws {
        let (cluster, id) = try TestCluster.running(failing(.default), until: .milliseconds(500))
        XCTAssertEqual(cluster[1].runtime?.release(id), true)
        func parks() throws -> Bool {
            let run = try XCTUnwrap(cluster[1].machine.run(id.index))
            cluster.execute(.park(run: id.index, eventCount: run.history.count))
            return run.swift.activeOwner == nil
        }
        XCTAssertTrue(try parks())
        cluster.run { ledger.all.count < 2 && (try? cluster.run(id).openSteps[0]?.attempt) != 2 }
        XCTAssertFalse(try parks())
        cluster.run(until: .seconds(2))
        XCTAssertEqual(ledger.all, ["1", "2"])
    }

    // MARK: - Changed code

    func test_codeThatLacksARunningStepStallsWithoutAnEffect() throws {
        let (cluster, id) = try TestCluster.running(failing(.default), until: .milliseconds(500))
        let edits: [Code] = [
            { [ledger] in try await $0.step("renamed") { try ledger.attempt("renamed", $0) } },
            { _ in 0 },
        ]
        for edit in edits {
            XCTAssertNotEqual(try cluster.verdict(on: id, with: .of(isStrict: true, edit)), .same)
            try cluster.deploy(.of(isStrict: true, edit), for: id)
            cluster.run()
            XCTAssertEqual(StallCause(reason: try cluster.run(id).stalled), .nonDeterminism)
        }
        XCTAssertEqual(ledger.all, ["1"])
    }

    func test_aChangedIDStalls_andAnUnsortedLoopNamesItsRemedy() throws {
        func paying(_ ids: [String], allowsNewOrder: Bool = false) -> WorkflowRegistry {
            .of(isStrict: true) { [ledger] context in
                if allowsNewOrder { context.allowNewOrder() }
                for id in ids {
                    try await context.step("pay", id: id) { ledger.record(id) }
                    try await context.sleep(for: .seconds(10))
                }
                return 0
            }
        }
        let cluster = TestCluster(registry: paying(["b", "c", "a"]))
        let id = try cluster.startRun("code")
        cluster.run(until: .seconds(15))
        for ids in [["B", "C", "A"], ["a", "b", "c"], ["c", "a", "b"]] {
            XCTAssertNotEqual(try cluster.verdict(on: id, with: paying(ids)), .same)
            try cluster.deploy(paying(ids), for: id)
            cluster.run()
            XCTAssertTrue(try cluster.run(id).stalled.contains("context.allowNewOrder()"), "\(ids)")
        }
        XCTAssertEqual(ledger.all, ["b", "c"])
        try cluster.deploy(paying(["a", "b", "c"], allowsNewOrder: true), for: id)
        cluster.run()
        XCTAssertEqual(try cluster.outcome(id), "completed 0")
        XCTAssertEqual(ledger.all, ["b", "c", "a"])
    }

    func test_aSelectTakesANewChoice_andNamesReorderedOnes() throws {
        func choosing(_ names: [String]) -> WorkflowRegistry {
            .of(isStrict: true) { context in
                var seen: [String] = []
                func choice(_ index: Int) -> WorkflowChoice {
                    .signal(WorkflowSignal<Int>(names[index])) { _ in seen.append(names[index]) }
                }
                while seen.last != "end" {
                    if names.count == 2 {
                        try await context.select(choice(0), choice(1))
                    } else {
                        try await context.select(choice(0), choice(1), choice(2))
                    }
                }
                return seen.count
            }
        }
        let cluster = TestCluster(registry: choosing(["a", "end"]))
        let id = try cluster.startRun("code")
        func send(_ names: String...) {
            for name in names {
                cluster.signal(name, "1")
                cluster.run()
            }
        }
        cluster.run()
        // The first time, the run waits in its first select.
        for _ in 1...2 {
            XCTAssertNotEqual(try cluster.verdict(on: id, with: choosing(["end", "a"])), .same)
            try cluster.deploy(choosing(["end", "a"]), for: id)
            cluster.run()
            let stall = try cluster.run(id).stalled
            XCTAssertTrue(stall.contains("the choices of a select"), stall)
            try cluster.deploy(choosing(["a", "end"]), for: id)
            send("a")
        }
        try cluster.deploy(choosing(["a", "end", "b"]), for: id)
        send("b", "a", "end")
        XCTAssertEqual(try cluster.outcome(id), "completed 5")
    }

    func test_theCheckAcceptsARunThatWasCancelledJustBeforeItsChild() throws {
        let code = WorkflowRegistry.of(isStrict: true) { context in
            do {
                _ = try await context.next(Self.go)
                return try await context.child("other", on: "queue", 1, id: "child")
            } catch {
                return try await context.withCancellationShield { try await context.next(Self.go) }
            }
        }
        let cluster = TestCluster(registry: code)
        let id = try cluster.startRun("code")
        cluster.run()
        cluster.crash(1)
        cluster.signal("go", "1")
        cluster.cancel()
        try cluster.restartOwner(of: id)
        XCTAssertEqual(try cluster.run(id).records.map(\.kind), [.signal, .signal])
        XCTAssertEqual(try cluster.verdict(on: id, with: code), .same)
    }

    // MARK: - Time

    func test_nowIsTheTimeOfTheCluster() throws {
        let cluster = TestCluster(
            registry: .of(isStrict: true) { Int((try await $0.now().timeIntervalSince1970 * 1_000).rounded()) })
        let id = try cluster.startRun("code")
        // The owner reads its clock, and the cluster's time is an hour later.
        cluster.loop.run()
        cluster.clock.advance(to: cluster.clock.now + .seconds(3_600))
        cluster.run()
        XCTAssertEqual(try cluster.outcome(id), "completed \(cluster.clock.logMilliseconds)")
    }
}
