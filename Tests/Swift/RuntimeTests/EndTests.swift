import RaftoralBase
import RaftoralMessages
import RaftoralModel
import XCTest

@testable import RaftoralEngine
@testable import RaftoralRuntime

/// Charges in a saga, and keeps the charge if it lives for so many seconds. A negative number declines it after a second.
private struct Booking: Workflow {
    typealias Failure = Declined
    static let isStrict = true
    let ledger: Ledger

    func run(_ seconds: Int, _ context: Context<Self>) async throws -> Int {
        try await context.charging(ledger) {
            try await context.sleep(for: .seconds(max(1, seconds)))
            if seconds < 0 { throw Declined() }
            return seconds
        }
    }
}

private struct Echo: Workflow {
    typealias Failure = Declined
    static let isStrict = true

    func run(_ number: Int, _ context: Context<Self>) async throws -> Int {
        if number < 0 { throw Declined() }
        return number
    }
}

extension WorkflowContext {
    @concurrent
    fileprivate func charging(_ ledger: Ledger, then rest: @Sendable () async throws -> Int) async throws -> Int {
        try await saga { saga in
            try await saga.step("charge") { [workflowID] _ in
                ledger.record("+\(workflowID)")
            } undo: { [workflowID] _, _ in
                ledger.record("-\(workflowID)")
            }
            return try await rest()
        }
    }
}

/// Only a termination skips compensations.
final class EndTests: XCTestCase {
    private let ledger = Ledger()

    private func start(
        limits: WorkflowLimits = WorkflowLimits(), options: RunOptions? = nil, level: UInt32 = Version.protocolLevel,
        until seconds: UInt64 = 60, _ code: @escaping Code
    ) throws -> (TestCluster, RunID) {
        var registry = WorkflowRegistry.of(isStrict: true, code)
        registry.register(Booking(ledger: ledger))
        registry.register(Echo())
        registry.register(ChildBatch())
        let cluster = TestCluster(nodeCount: 1, limits: limits, registry: registry, level: level)
        let start = Command.Start(
            workflowID: "w", type: "code", version: 1, input: .null, owner: 1, ownerIncarnation: 1, options: options)
        guard case .started(let run, _) = cluster.apply(.start(start)) else { throw TestFailure("no start") }
        cluster.run(until: .seconds(seconds))
        return (cluster, run)
    }

    private func status(of id: String, in cluster: TestCluster) -> WorkflowStatus? {
        cluster[1].machine.run(workflowID: id)?.function?.status
    }

    private func cause(_ run: RunID, in cluster: TestCluster) throws -> StallCause? {
        StallCause(reason: try cluster.run(run).stalled)
    }

    // MARK: - Limits

    func test_aRefusalStallsASagaAndACancellationUndoesIt() throws {
        var limits = WorkflowLimits()
        limits.payloadByteCountMax = 1_000
        limits.checkpointCountPerRunMax = 20
        limits.historyByteCountPerRunMax = 10_000
        let large = String(repeating: "x", count: 2_000)
        let cases: [(StallCause, @Sendable (WorkflowContext) async throws -> Void)] = [
            (.refusedCall, { _ = try await $0.child(Echo.self, 1, id: large) }),
            (.refusedCall, { try await $0.startChild("other", on: "queue", large, id: "child") }),
            (.refusedCall, { try await $0.send(WorkflowSignal<String>("word"), large, to: "other") }),
            (.refusedCall, { try await $0.continueAsNew(input: 1) }),
            (.fullHistory, { for _ in 0..<30 { try await $0.sleep(for: .milliseconds(1)) } }),
            (
                .fullHistory,
                { for page in 0..<15 { _ = try await $0.step("read", id: page) { _ in String(large.prefix(900)) } } }
            ),
        ]
        for (index, (expected, call)) in cases.enumerated() {
            let ledger = Ledger()
            let (cluster, run) = try start(limits: limits) { context in
                try await context.charging(ledger) {
                    try await call(context)
                    return 0
                }
            }
            XCTAssertEqual(try cause(run, in: cluster), expected, "case \(index)")
            XCTAssertEqual(ledger.all, ["+w"], "case \(index)")
            cluster.cancel()
            cluster.run()
            XCTAssertEqual(try cluster.run(run).status, .cancelled, "case \(index)")
            XCTAssertEqual(ledger.all, ["+w", "-w"], "case \(index)")
        }
    }

    func test_aRefusedEndStallsTheRun() throws {
        var limits = WorkflowLimits()
        limits.payloadByteCountMax = 1_000
        let (cluster, run) = try start(limits: limits) {
            try await $0.continueAsNew(input: String(repeating: "x", count: 2_000))
        }
        XCTAssertEqual(
            try cluster.run(run).stalled,
            "a call is refused: the result of the run, or the input of the next one: 2002 bytes of a payload; at most 1000 are allowed: set `store` for large values in all nodes, workers and clients"
        )
    }

    func test_theSignalsOfOthersStallARunAndThenWait() throws {
        var limits = WorkflowLimits()
        limits.payloadByteCountMax = 1_000
        limits.historyByteCountPerRunMax = 10_000
        let (cluster, run) = try start(limits: limits) { [ledger] context in
            guard context.workflowID == "w" else {
                try await context.send(WorkflowSignal<String>("word"), String(repeating: "x", count: 900), to: "w")
                return 0
            }
            return try await context.charging(ledger) { try await context.next(WorkflowSignal<Int>("never")) }
        }
        for sender in 0..<30 { _ = try cluster.startRun("code", id: "\(sender)") }
        // No time passes, because this cluster cannot repeat a message that has had to wait.
        cluster.run(until: cluster.clock.now)
        XCTAssertEqual(status(of: "29", in: cluster), .running)
        XCTAssertEqual(try cause(run, in: cluster), .fullHistory)
        XCTAssertLessThan(try XCTUnwrap(cluster[1].machine.run(run.index)).history.byteCount, 22_000)
        cluster.cancel()
        cluster.run(until: cluster.clock.now)
        XCTAssertEqual(ledger.all, ["+w", "-w"])
    }

    // MARK: - Timeouts

    func test_aTimeoutCancelsTheRun() throws {
        for (level, effects) in [(Version.protocolLevel, ["+w", "-w"]), (Version.applicationsLevel, ["+w"])] {
            let ledger = Ledger()
            let (cluster, run) = try start(options: RunOptions(timeoutMilliseconds: 5_000), level: level) { context in
                try await context.charging(ledger) { try await context.next(WorkflowSignal<Int>("never")) }
            }
            XCTAssertEqual(try cluster.run(run).status, .timedOut)
            XCTAssertEqual(ledger.all, effects)
        }
    }

    func test_aCancellationUndoesAStepBehindAnActorThatHasActedBeforeACrash() throws {
        let (world, ledger) = (World(seed: 1), ledger)
        let cluster = TestCluster(
            nodeCount: 1,
            registry: .of(isStrict: true) { context in
                await BusyActor(world).visit()
                return try await context.charging(ledger) { try await context.next(WorkflowSignal<Int>("never")) }
            })
        world.clock = cluster.clock
        let run = try cluster.startRun("code")
        while cluster.loop.run(), ledger.all.isEmpty {
            if !cluster.commitOne() { cluster.clock.advance(to: try XCTUnwrap(cluster.clock.nextDue)) }
        }
        try cluster.deploy(cluster.registry, for: run)
        cluster.cancel()
        cluster.run()
        XCTAssertEqual(try cluster.run(run).status, .cancelled)
        XCTAssertEqual(ledger.all, ["+w", "+w", "-w"])
    }

    // MARK: - Children

    func test_theCancellationOrTheTerminationOfAParentCancelsItsChild() throws {
        for isTerminated in [false, true] {
            let before = ledger.all
            let (cluster, run) = try start { try await $0.child(Booking.self, 600, id: "c") }
            if isTerminated {
                cluster.apply(.end(.init(run: run, epoch: 1, status: .terminated)))
            } else {
                cluster.cancel()
            }
            cluster.run()
            XCTAssertEqual(ledger.all, before + ["+c", "-c"])
            XCTAssertEqual(status(of: "c", in: cluster), .cancelled)
            XCTAssertEqual(status(of: "w", in: cluster), isTerminated ? .terminated : .cancelled)
        }
    }

    func test_aChildThatLosesARaceIsUndoneBeforeItsParentContinues() throws {
        for crashAt in 1...14 {
            let ledger = ledger
            let before = ledger.all.count
            let (cluster, run) = try start(until: 0) { context in
                try await withThrowingTaskGroup(of: Void.self) { group in
                    group.addTask { _ = try await context.child(Booking.self, 600, id: "c") }
                    group.addTask { try await context.sleep(for: .seconds(5)) }
                    try await group.next()
                    group.cancelAll()
                }
                try await context.step("after") { _ in ledger.record("after") }
                return 1
            }
            var count = 0
            cluster.run {
                count += 1
                return count < crashAt
            }
            if try cluster.run(run).status == .running { try cluster.changeOwner(run, to: 1) }
            cluster.run()
            XCTAssertEqual(try cluster.outcome(run), "completed 1")
            XCTAssertEqual(Array(ledger.all.dropFirst(before).prefix(3)), ["+c", "-c", "after"], "after \(crashAt)")
        }
    }

    func test_aFailedChildCancelsItsSiblingsAndNoOtherBegins() throws {
        let (cluster, run) = try start { context in
            try await context.children(Booking.self, [600, -1, 5], limit: 2) { "\($0)" }.count
        }
        XCTAssertEqual(try cluster.run(run).status, .failed)
        XCTAssertEqual(ledger.all, ["+600", "+-1", "--1", "-600"])
    }

    func test_childrenKeepTheLimitWithWhichTheyBegan() throws {
        @Sendable func code(limit: Int) -> Code {
            {
                try await $0.children(Booking.self, [10, 11, 12, 13, 14], limit: limit) { "\($0)" }.reduce(0) {
                    2 * $0 + $1
                }
            }
        }
        let (cluster, run) = try start(until: 5, code(limit: 2))
        XCTAssertEqual(ledger.all, ["+10", "+11"])
        var registry = cluster.registry
        registry.register(Strict(code: code(limit: 1)))
        try cluster.deploy(registry, for: run)
        for id in ["10", "11"] {
            try cluster.changeOwner(try XCTUnwrap(cluster[1].machine.run(workflowID: id)).id, to: 1)
        }
        cluster.run(until: .seconds(15))
        XCTAssertEqual(ledger.all, ["+10", "+11", "+12", "+13"])
        cluster.run()
        XCTAssertEqual(try cluster.outcome(run), "completed 336")
    }

    func test_batchesOutgrowAHistoryAndPassOnResultsAndErrors() throws {
        var limits = WorkflowLimits()
        limits.checkpointCountPerRunMax = 260
        let (cluster, run) = try start(limits: limits) { context in
            func echo(_ numbers: [Int]) async throws -> [Int] {
                try await context.inBatches(
                    Echo.self, numbers, numbers.map { "\($0)" }, limit: 20, StartOptions(memo: ["note": 1]))
            }
            guard try await echo(Array(0..<300)) == Array(0..<300) else { return 0 }
            do { return try await echo([1_000, -1]).count } catch is Declined { return 7 }
        }
        XCTAssertEqual(try cluster.outcome(run), "completed 7")
        XCTAssertEqual(try cluster.run(run).records.count, 3)
        XCTAssertEqual(cluster[1].machine.run(workflowID: "299")?.memo.count, 1)
    }

    func test_aRunCancelsAnother() throws {
        let (cluster, run) = try start { context in
            try await context.startChild(Booking.self, 600, id: "c")
            try await context.sleep(for: .seconds(5))
            try await context.cancelWorkflow(id: "c")
            try await context.sleep(for: .seconds(600))
            try await context.cancelWorkflow(id: "c")
            do { try await context.cancelWorkflow(id: "nobody") } catch is StepFailed { return 1 }
            return 0
        }
        XCTAssertEqual(ledger.all, ["+c", "-c"])
        try cluster.restartOwner(of: run)
        XCTAssertEqual(try cluster.outcome(run), "completed 1")
    }

    // MARK: - Continue-as-new

    /// A step fails until the ledger has "repaired", while another task continues as new.
    private func startContinuing() throws -> (TestCluster, RunID) {
        try start { [ledger] context in
            if ledger.count("repaired") > 0 { return try await context.next(WorkflowSignal<Int>("number")) }
            return try await withThrowingTaskGroup(of: Int.self) { group in
                group.addTask { try await context.next(WorkflowSignal<Int>("number")) }
                group.addTask {
                    try await context.step("mail", retry: .untilItSucceeds) { _ in
                        guard ledger.count("repaired") > 0 else { throw Outage() }
                        ledger.record("mailed")
                        return 0
                    }
                }
                try await context.sleep(for: .seconds(1))
                try await context.continueAsNew(input: 0)
            }
        }
    }

    func test_continueAsNewWaitsForOpenStepsAndTakesNoMoreSignals() throws {
        let (cluster, run) = try startContinuing()
        cluster.signal("number", "7")
        cluster.run(until: .seconds(70))
        XCTAssertEqual(try cluster.run(run).status, .running)
        ledger.record("repaired")
        cluster.run()
        XCTAssertEqual(ledger.count("mailed"), 1)
        XCTAssertEqual(try cluster.outcome(try XCTUnwrap(cluster[1].machine.run(workflowID: "w")).id), "completed 7")
    }

    func test_aCancellationEndsTheWaitOfContinueAsNew() throws {
        let (cluster, run) = try startContinuing()
        cluster.cancel()
        cluster.run()
        XCTAssertEqual(try cluster.run(run).status, .cancelled)
    }
}
