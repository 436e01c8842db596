import Foundation
import RaftoralBase
import RaftoralModel
import XCTest

@testable import RaftoralRuntime

/// Steps and runs that are cancelled, queued, parked or stopped.
final class InterruptionTests: XCTestCase {
    @TaskLocal static var tenant = 0

    func test_aWaitForAThreadCostsNoTimeout() throws {
        let threads = TestLoop()
        let workflow = Lenient { context in
            try await context.step("send", timeout: .seconds(5), retry: .none) {
                try await context.pause(for: .seconds(4))
                return 1
            }
        }
        let (cluster, id) = try TestCluster.running(workflow, threads: threads, until: .seconds(60))
        for minute: UInt64 in 2...6 {
            threads.run()
            cluster.run(until: .seconds(60 * minute))
        }
        XCTAssertEqual(try cluster.outcome(id), "completed 1")
    }

    func test_aStopLeavesNoQueuedSingleAttemptInDoubt() throws {
        let threads = TestLoop()
        let (cluster, id) = try TestCluster.running(
            Strict { try await $0.step("wire", retry: .none) { Int(StepAttempt.current?.epoch.rawValue ?? 0) } },
            threads: threads)
        XCTAssertEqual(cluster[1].runtime?.finishSteps(), false)
        threads.run()
        cluster.run(until: .seconds(1))
        XCTAssertEqual(cluster[1].runtime?.finishSteps(), true)
        try cluster.restartOwner(of: id)
        threads.run()
        cluster.run()
        XCTAssertEqual(try cluster.outcome(id), "completed 2")
    }

    func test_aStrictSagaLetsAnUnboundStepEndForAWhile() throws {
        for (seconds, effects) in [
            (RunExecution.shieldedSecondsMax, ["undo"]), (RunExecution.shieldedSecondsMax + 2, []),
        ] {
            let ledger = Ledger()
            let (cluster, id) = try TestCluster.running(
                Strict { context in
                    try await context.saga { undo in
                        async let _: Void = {
                            try await context.step("flight") { try await context.pause(for: .seconds(seconds)) }
                            undo("cancel") { _ in ledger.record("undo") }
                        }()
                        try await context.sleep(for: .seconds(1))
                        throw Declined()
                    }
                })
            XCTAssertEqual(try cluster.run(id).status, .failed)
            XCTAssertEqual(ledger.all, effects)
        }
    }

    func test_aStrictStepThatLosesARaceEndsIfItHasBegun() throws {
        for threads in [nil, TestLoop()] {
            let workflow = Strict { context in
                try await withThrowingTaskGroup(of: Int.self) { group in
                    group.addTask {
                        try await context.step("charge") {
                            try await context.pause(for: .seconds(3))
                            return 1
                        }
                    }
                    try await context.sleep(for: .seconds(1))
                    group.cancelAll()
                    return (try? await group.next()) ?? 0
                }
            }
            let (cluster, id) = try TestCluster.running(workflow, threads: threads, until: .seconds(2))
            threads?.run()
            cluster.run()
            XCTAssertEqual(try cluster.outcome(id), threads == nil ? "completed 1" : "completed 0")
        }
    }

    func test_aSagaThatSucceedsUndoesALoserWithoutAResult() throws {
        let ledger = Ledger()
        let (cluster, id) = try TestCluster.running(
            Strict { context in
                try await context.saga { saga in
                    async let _ = saga.step("book", retry: .brief) {
                        try ledger.attempt("book", $0)
                    } undo: { _, _ in
                        ledger.record("undo book")
                    }
                    try await context.sleep(for: .seconds(1))
                    return try await saga.step("fallback") { _ in
                        2
                    } undo: { _, _ in
                        ledger.record("undo fallback")
                    }
                }
            })
        XCTAssertEqual(try cluster.outcome(id), "completed 2")
        XCTAssertEqual(ledger.all.filter { $0.hasPrefix("undo") }, ["undo book"])
    }

    func test_anUpdateIsAnsweredAlthoughItsTaskIsCancelled() throws {
        let (former, level) = (Version.applicationsLevel, Version.protocolLevel)
        for (level, stepCount, isAccepted) in [(former, 1, true), (former, 2, false), (level, 1, false)] {
            let workflow = DeclaredStrict { context in
                async let _: Void = context.answer(UpdateDefinition<Int?, Int>("add")) { _ in
                    for id in 0..<stepCount {
                        try await context.step("add", id: id) { try await context.pause(for: .seconds(2)) }
                    }
                    return 1
                }
                try await context.sleep(for: .seconds(1))
                return 0
            }
            let (cluster, id) = try TestCluster.running(workflow, level: level, until: 0)
            cluster.update("add")
            cluster.run()
            XCTAssertEqual(
                try cluster.run(id).records.filter { $0.kind == .answer }.map(\.failure.isEmpty), [isAccepted])
        }
    }

    func test_theLoopRunsNoCancellationHandlerOfABody() throws {
        let (threads, loopThread, handled) = (TestLoop(), pthread_self(), expectation(description: "the handler"))
        let workflow = Lenient { context in
            try await context.step("fetch") {
                try await withTaskCancellationHandler {
                    try await Task.sleep(for: .seconds(600))
                    return 0
                } onCancel: {
                    XCTAssertNotEqual(pthread_self(), loopThread)
                    handled.fulfill()
                }
            }
        }
        let (cluster, _) = try TestCluster.running(workflow, threads: threads)
        threads.run()
        cluster.crash(1)
        wait(for: [handled], timeout: 300)
    }

    func test_aLoopThatIgnoresItsCancellationStalls() throws {
        let ledger = Ledger()
        let (cluster, id) = try TestCluster.running(
            Lenient { context in
                for _ in 0..<2 * RunExecution.refusedCallCountMax { try? await context.sleep(for: .seconds(600)) }
                ledger.record("spun")
                return 0
            }, until: 0)
        try cluster.deploy(cluster.registry, for: id)
        cluster.cancel()
        cluster.run()
        XCTAssertEqual(StallCause(reason: try cluster.run(id).stalled), .endlessLoop)
        XCTAssertEqual(ledger.all, [])
        XCTAssertEqual(cluster[1].runtime?.taskCount, 0)
    }

    func test_aRunSeesNoTaskLocalValueOfItsStarter() throws {
        let (cluster, id) = try Self.$tenant.withValue(7) { try TestCluster.running(Lenient { _ in Self.tenant }) }
        XCTAssertEqual(try cluster.outcome(id), "completed 0")
    }

    func test_aRunThatIsParkedWhileItAwaitsAnActorContinues() throws {
        let world = World(seed: 1)
        let cluster = TestCluster(
            registry: .of(isStrict: true) { context in
                async let _ = context.next(WorkflowSignal<Int>("never"))
                for _ in 0..<3 { await BusyActor(world).visit() }
                return 1
            })
        world.clock = cluster.clock
        let id = try cluster.startRun("code")
        cluster.run(until: 0)
        XCTAssertEqual(cluster[1].runtime?.release(id), true)
        cluster.run()
        XCTAssertEqual(try cluster.outcome(id), "completed 1")
    }

    func test_aReplayWaitsForATaskOnlySoLong() throws {
        let world = World(seed: 1)
        func code(hasStep: Bool) -> WorkflowRegistry {
            .of(isStrict: true) { context in
                async let signal = context.next(WorkflowSignal<Int>("never"))
                await BusyActor(world).visit()
                if hasStep { try await context.step("late") {} }
                return try await signal
            }
        }
        let cluster = TestCluster(registry: code(hasStep: true))
        world.clock = cluster.clock
        let id = try cluster.startRun("code")
        cluster.run()
        try cluster.deploy(code(hasStep: false), for: id)
        cluster.run(until: .milliseconds(ReplayGate.awayMillisecondsMax - 1))
        XCTAssertEqual(try cluster.run(id).stalled, "")
        cluster.run(until: .milliseconds(ReplayGate.awayMillisecondsMax + 1_000))
        XCTAssertTrue(try cluster.run(id).stalled.contains("waits for something else before it. One version"))
    }
}
