import Raftoral
import RaftoralBase
import XCTest

private enum AddressError: Error, Codable, Equatable { case shipped(to: String) }

private struct Delivery: Workflow {
    typealias Failure = AddressError
    static let address = Update<String, Int>("address")
    static let destination = Query<String>("destination")
    static let ship = Signal<Bool>("ship")

    enum Progress: Codable, Sendable, Equatable {
        case packing
        case on(way: String)
    }

    func run(_ address: String, _ context: Context<Self>) async throws -> String {
        var address = address
        var changeCount = 0
        try await context.report(.packing)
        while changeCount < 2 {
            try await context.answer(Self.address) { new in
                guard !new.isEmpty else { throw WorkflowFailure("the address is empty") }
                // A step in an answer is a step like any other.
                address = try await context.step("look up") { new.uppercased() }
                try await context.publish(Self.destination, address)
                changeCount += 1
                return changeCount
            }
        }
        _ = try await context.next(Self.ship)
        try await context.report(.on(way: address))
        let isAnswered = try await context.answer(Self.address, within: .seconds(3600)) { _ in
            throw AddressError.shipped(to: address)
        }
        return "\(address) \(isAnswered)"
    }
}

private struct Patience: Workflow {
    struct Input: Codable, Sendable { var attempts: UInt32 }
    static let onMaxAttempts = OnMaxAttempts.fail
    let bodies: Counter

    final class Counter: Sendable {
        private let lock = Lock()
        nonisolated(unsafe) private var value = 0
        func next() -> Int {
            lock.withLock {
                value += 1
                return value
            }
        }
    }

    func run(_ input: Input, _ context: Context<Self>) async throws -> String {
        try await context.step(
            "call", timeout: .milliseconds(50),
            retry: RetryPolicy(attemptCountMax: input.attempts, initialBackoff: .milliseconds(100))
        ) { _ in
            let number = bodies.next()
            // Nothing ends this wait: not even that its task is cancelled.
            if number < 3 { await withUnsafeContinuation { (_: UnsafeContinuation<Void, Never>) in } }
            return "attempt \(number)"
        }
    }
}

/// What runs are asked and report while they go on, and steps that take too long.
final class UpdateTests: LoopTestCase {
    private static func error<Value>(
        _ body: () async throws(WorkflowRunError<AddressError>) -> Value
    ) async -> WorkflowRunError<AddressError>? {
        do throws(WorkflowRunError<AddressError>) {
            _ = try await body()
            return nil
        } catch { return error }
    }

    func testARunAnswersUpdatesAndQueriesAndReportsProgressThroughARestart() throws {
        let disk = MemoryDisk()
        let nodes = TestNodes(loop: loop, disk: { disk })
        try onLoop {
            var node = try await nodes.start(bootstrap: true, workflows: { $0.register(Delivery()) })
            var run = try await node.start(Delivery.self, "here", id: "d")
            var destinations = [try await run.query(Delivery.destination)]
            let first = try await run.update(Delivery.address, "there")
            XCTAssertEqual(first, 1)
            let empty = await Self.error { () async throws(WorkflowRunError<AddressError>) in
                try await run.update(Delivery.address, "")
            }
            XCTAssertEqual(empty, .refused("the address is empty"))
            let long = await Self.error { () async throws(WorkflowRunError<AddressError>) in
                try await run.update(UpdateDefinition<Int, Int>(String(repeating: "n", count: 513)), 1)
            }
            XCTAssertEqual(long?.description.contains("at most 512 bytes"), true)
            await node.shutdown()

            node = try await nodes.start(workflows: { $0.register(Delivery()) })
            run = node.run(of: Delivery.self, id: "d")
            destinations.append(try await run.query(Delivery.destination))
            let second = try await run.update(Delivery.address, "far away")
            XCTAssertEqual(second, 2)
            let follower = run
            async let reports = follower.progress.reduce(into: []) { $0.append($1) }
            try await run.send(Delivery.ship, true)
            let late = await Self.error { () async throws(WorkflowRunError<AddressError>) in
                try await run.update(Delivery.address, "home")
            }
            XCTAssertEqual(late, .failed(.shipped(to: "FAR AWAY")))
            let result = try await run.result()
            XCTAssertEqual(result, "FAR AWAY true")
            let last = try await reports.last
            XCTAssertEqual(last, .on(way: "FAR AWAY"))
            // An ended run still says what it has reported.
            let all = try await run.progress.reduce(into: []) { $0.append($1) }
            XCTAssertEqual(all, [.on(way: "FAR AWAY")])
            destinations.append(try await run.query(Delivery.destination))
            XCTAssertEqual(destinations, [nil, "THERE", "FAR AWAY"])
            let steps = try await run.steps
            XCTAssertEqual(steps.filter { $0 == "look up" }.count, 2)
            await node.shutdown()
        }
    }

    func testAnAttemptThatTakesTooLongIsLeftAndTheStepTriedAgain() throws {
        let nodes = TestNodes(loop: loop)
        try onLoop {
            let node = try await nodes.start(bootstrap: true, workflows: { $0.register(Patience(bodies: .init())) })
            let result = try await node.start(Patience.self, .init(attempts: 3)).result()
            XCTAssertEqual(result, "attempt 3")
            await node.shutdown()
        }
    }

    func testAStepThatIsLateEveryTimeFails() throws {
        let nodes = TestNodes(loop: loop)
        try onLoop {
            let node = try await nodes.start(bootstrap: true, workflows: { $0.register(Patience(bodies: .init())) })
            do {
                _ = try await node.start(Patience.self, .init(attempts: 2)).result()
                XCTFail("it has a result")
            } catch {
                XCTAssertEqual(
                    "\(error)", "failed: step \"call\" failed after 2 attempts: not finished within 0.05 seconds")
            }
            await node.shutdown()
        }
    }
}
