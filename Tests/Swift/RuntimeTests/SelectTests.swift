import Foundation
import RaftoralBase
import RaftoralModel
import XCTest

@testable import RaftoralEngine
@testable import RaftoralRuntime

private let item = WorkflowSignal<Int>("item")
private let done = WorkflowSignal<Int>("done")
private let add = UpdateDefinition<Int, Int>("add")

extension TestCluster {
    /// Starts the strict code once for each entry of its log, and restarts it there. `send` comes before the code begins.
    static func restartingAtEachEntry(
        _ code: @escaping Code, send: (TestCluster) -> Void = { _ in }, check: (TestCluster, RunID) throws -> Void
    ) throws {
        for entry in 1...200 {
            let cluster = TestCluster(nodeCount: 1, registry: .of(isStrict: true, code))
            let id = try cluster.startRun("code")
            send(cluster)
            var count = 0
            cluster.run {
                count += 1
                return count < entry
            }
            if try !cluster.run(id).status.isEnded {
                XCTAssertEqual(try cluster.verdict(on: id, with: cluster.registry), .same, "entry \(entry)")
                try cluster.deploy(cluster.registry, for: id)
            }
            cluster.run()
            try check(cluster, id)
            if count < entry { return }
        }
        XCTFail("the run does not come to rest")
    }

    /// The result or the failure of each answer.
    func answers(of id: RunID) throws -> [String] {
        try run(id).records.filter { $0.kind == .answer }.map {
            $0.failure + String(decoding: $0.value?.data ?? [], as: UTF8.self)
        }
    }
}

/// `select`, timeouts and cleanups.
final class SelectTests: XCTestCase {
    /// Appends the digits of its messages to a number.
    private static let collecting: Code = { context in
        var digits = 0
        var isDone = false
        while !isDone {
            try await context.select(
                .signal(done) { _ in isDone = true },
                .update(add) { digit in
                    try await context.step("add", id: digit) { _ in try await context.pause(for: .seconds(20)) }
                    digits = 10 * digits + digit
                    return digits
                } validator: { digit in
                    guard digit < 9 else { throw WorkflowFailure("too large") }
                },
                .signal(item) { digits = 10 * digits + $0 },
                .timeout(.seconds(10)) { isDone = true })
        }
        return digits
    }

    func test_messagesAreTakenOneByOneInTheOrderOfTheirArrival() throws {
        try TestCluster.restartingAtEachEntry(Self.collecting) { cluster in
            cluster.signal("item", "1")
            cluster.update("add", "2")
            cluster.update("add", "9")
            cluster.signal("item", "3")
            cluster.signal("item", "4")
            cluster.signal("done", "0")
            cluster.signal("item", "5")
        } check: { cluster, id in
            XCTAssertEqual(try cluster.outcome(id), "completed 1234")
            XCTAssertEqual(try cluster.answers(of: id), ["12", "too large"])
        }
    }

    func test_aRejectedUpdateDoesNotMoveTheDeadline() throws {
        let (cluster, id) = try TestCluster.running(Strict(code: Self.collecting), until: 0)
        cluster.clock.advance(to: .seconds(6))
        cluster.update("add", "9")
        cluster.run(until: .seconds(10))
        XCTAssertEqual(try cluster.outcome(id), "completed 0")
    }

    func test_theNextRunGetsUnreadSignalsInTheOrderOfTheirArrival() throws {
        struct Chain: Workflow {
            func run(_ digits: Int, _ context: Context<Self>) async throws -> Int {
                var digits = digits
                var isDone = false
                try await context.select(
                    .signal(done) { _ in isDone = true }, .signal(item) { digits = 10 * digits + $0 })
                if isDone { return digits }
                try await context.continueAsNew(digits)
            }
        }
        var registry = WorkflowRegistry()
        registry.register(Chain())
        let cluster = TestCluster(nodeCount: 1, registry: registry)
        _ = try cluster.startRun("Chain", "0")
        for digit in 1...3 { cluster.signal("item", "\(digit)") }
        cluster.signal("done", "0")
        cluster.run()
        XCTAssertEqual(try cluster.outcome(try XCTUnwrap(cluster[1].machine.run(workflowID: "w")).id), "completed 123")
    }

    func test_inARaceOfTasksAnUpdateIsAnsweredOnlyIfItWins() throws {
        for (hasStep, outcome) in [(false, "completed 7"), (true, "completed 0")] {
            try TestCluster.restartingAtEachEntry { context in
                try await withThrowingTaskGroup(of: Int.self) { group in
                    group.addTask {
                        var sum = 0
                        try await context.answer(add) { amount in
                            if hasStep { try await context.step("add") { _ in } }
                            sum += amount
                            return sum
                        }
                        return sum
                    }
                    group.addTask { try await context.next(done) }
                    defer { group.cancelAll() }
                    return try await group.next() ?? -1
                }
            } send: { cluster in
                cluster.signal("done", "0")
                cluster.update("add", "7")
            } check: { cluster, id in
                XCTAssertEqual(try cluster.outcome(id), outcome)
                XCTAssertEqual(try cluster.answers(of: id).map { $0 == "7" }, [!hasStep])
            }
        }
    }

    func test_aTimeoutEndsAWaitAfterItsSagaHasCompensated() throws {
        let ledger = Ledger()
        try TestCluster.restartingAtEachEntry { context in
            do {
                return try await context.withTimeout(.seconds(5)) {
                    try await context.saga { saga in
                        try await saga.step("hold") { _ in
                        } undo: { _, _ in
                            ledger.record("released")
                        }
                        return try await context.next(done)
                    }
                }
            } catch let error as TimeoutExceeded {
                try await context.step("after") { _ in ledger.record("after") }
                return Int(error.timeout.components.seconds)
            }
        } check: { cluster, id in
            XCTAssertEqual(try cluster.outcome(id), "completed 5")
            XCTAssertEqual(
                try cluster.run(id).records.filter { $0.kind == .step }.map(\.key), ["hold", "undo hold", "after"])
        }
        XCTAssertEqual(Array(ledger.all.prefix(2)), ["released", "after"])
    }

    func test_aLateResultOfABlockCounts_andItsUpdateIsAnswered() throws {
        try TestCluster.restartingAtEachEntry { context in
            var sum = 0
            try await context.withTimeout(.seconds(5)) {
                try await context.answer(add) { amount in
                    try await context.step("add") { _ in try await context.pause(for: .seconds(8)) }
                    sum += amount
                    return sum
                }
            }
            return sum
        } send: { cluster in
            cluster.update("add", "7")
        } check: { cluster, id in
            XCTAssertEqual([try cluster.outcome(id)] + (try cluster.answers(of: id)), ["completed 7", "7"])
        }
    }

    func test_aShieldedBlockEndsWheneverItsRunIsCancelled() throws {
        let code: Code = { context in
            try? await context.withTimeout(.seconds(5)) { try await context.sleep(for: .seconds(4)) }
            try await context.withCancellationShield {
                try await context.sleep(for: .seconds(3))
                try await context.step("clean") { _ in }
            }
            return try await context.next(done)
        }
        for second: UInt64 in [1, 5, 9] {
            try TestCluster.restartingAtEachEntry(code) { cluster in
                _ = cluster.clock.schedule(after: .seconds(second)) { [unowned cluster] in cluster.cancel() }
            } check: { cluster, id in
                XCTAssertEqual(try cluster.run(id).status, .cancelled)
                XCTAssertEqual(try cluster.run(id).records.filter { $0.kind == .step }.map(\.failure), [""])
            }
        }
    }

    func test_theNewCallsAreRefusedInAStep() throws {
        let (cluster, id) = try TestCluster.running(
            Strict { context in
                try await context.step("outer") { _ in try await context.withCancellationShield { 1 } }
            })
        XCTAssertTrue(try cluster.outcome(id).hasSuffix("\(WorkflowMisuse.insideStep)"))
    }
}
