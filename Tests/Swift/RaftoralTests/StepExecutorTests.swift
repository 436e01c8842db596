import Raftoral
import RaftoralTransport
import XCTest

/// Steps on other threads than the loop's, and steps that block it.
final class StepExecutorTests: XCTestCase {
    private struct Place: Codable, Equatable {
        var isOnLoop: Bool
        var afterPause: Bool
        var afterSleep: Bool
        var ofChild: Bool
        var trace: String?
    }

    /// The workflows are registered before the node exists, and need its loop.
    private func start(
        _ thread: LoopThread, logger: RaftoralLogger = .silent,
        limits: Limits = Limits(), peers: [HostPort] = [], _ register: (inout WorkflowRegistry) -> Void
    ) async throws -> RunningNode {
        let configuration = NodeConfiguration(
            address: .anyPort, dataDirectory: "/data", bootstrap: peers.isEmpty, peers: peers, limits: limits)
        return try await RunningNode.start(
            configuration, on: thread.loop, disk: MemoryDisk(), log: logger, workflows: register)
    }

    func testTheBodyRunsOnOtherThreadsAndTheRestOnTheLoop() async throws {
        let thread = try LoopThread()
        let loop = thread.loop
        let node = try await start(thread) { workflows in
            workflows.register("where") { (context, executor: String) in
                let place = try await context.step("body", on: executor == "loop" ? .eventLoop : .threadPool) {
                    let isOnLoop = loop.isOnLoop
                    try await context.pause(for: .milliseconds(1))
                    let afterPause = loop.isOnLoop
                    await Task.yield()
                    async let ofChild = loop.isOnLoop
                    return Place(
                        isOnLoop: isOnLoop, afterPause: afterPause, afterSleep: loop.isOnLoop, ofChild: await ofChild,
                        trace: TraceContext.current?.traceID)
                }
                guard loop.isOnLoop else { throw WorkflowFailure("the function left the loop") }
                return place
            }
        }
        let trace = try XCTUnwrap(
            TraceContext(traceparent: "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"))
        for (executor, isOnLoop) in [("threads", false), ("loop", true)] {
            let place: Place = try await TraceContext.$current.withValue(trace) {
                try await node.run("where", input: executor)
            }
            let expected = Place(
                isOnLoop: isOnLoop, afterPause: isOnLoop, afterSleep: isOnLoop, ofChild: isOnLoop, trace: trace.traceID)
            XCTAssertEqual(place, expected, executor)
        }
        await node.shutdown()
        await thread.end()
    }

    func testErrorsOnOtherThreadsAreThoseOfTheLoop() async throws {
        struct Passing: Error {}
        let thread = try LoopThread()
        let node = try await start(thread) { workflows in
            workflows.register("fail") { (context, _: Int) -> [String] in
                var found: [String] = []
                let retry = RetryPolicy(initialBackoff: .milliseconds(1))
                for executor in [StepExecutor.eventLoop, .threadPool] {
                    let attempts = try await context.step("again", id: "\(executor)", retry: retry, on: executor) {
                        token in
                        if token.attempt < 3 { throw Passing() }
                        return token.attempt
                    }
                    do {
                        try await context.step("never", id: "\(executor)", on: executor) { throw WorkflowFailure("no") }
                    } catch let failure as StepFailed {
                        found.append("\(attempts) \(failure.message)")
                    }
                    do {
                        try await context.step("nested", id: "\(executor)", on: executor) {
                            try await context.step("inner") {}
                        }
                    } catch let failure as StepFailed {
                        found.append(failure.message)
                    }
                }
                return found
            }
        }
        let inside = "\(WorkflowMisuse.insideStep)"
        let found: [String] = try await node.run("fail", input: 0)
        XCTAssertEqual(found, ["3 no", inside, "3 no", inside])
        await node.shutdown()
        await thread.end()
    }

    /// The loop goes on while more bodies block than Swift's own pool has threads.
    func testBodiesThatBlockLeaveTheLoopFree() async throws {
        let thread = try LoopThread()
        let gate = Gate()
        let node = try await start(thread) { workflows in
            workflows.register("block") { (context, _: Int) in
                try await context.step("block", on: .threadPool) { gate.pass() }
                return 1
            }
            workflows.register("greet") { (context, name: String) in try await context.step("greet") { name } }
        }
        var runs: [WorkflowHandle<Int>] = []
        for _ in 0..<20 { runs.append(try await node.start("block", input: 0)) }
        try await gate.waitForVisitors(20)
        let greeting: String = try await node.run("greet", input: "Ada")
        XCTAssertEqual(greeting, "Ada")
        gate.open()
        for run in runs {
            let result = try await run.result()
            XCTAssertEqual(result, 1)
        }
        await node.shutdown()
        await thread.end()
    }

    func testTheEndOfTheNodeCancelsBodiesOnOtherThreads() async throws {
        let thread = try LoopThread()
        let (begun, cancelled) = (Gate(), Gate())
        let node = try await start(thread) { workflows in
            workflows.register("pause") { (context, _: Int) in
                try await context.step("pause", on: .threadPool) {
                    begun.visit()
                    do {
                        try await context.pause(for: .seconds(3600))
                    } catch is CancellationError {
                        cancelled.visit()
                        throw CancellationError()
                    }
                }
            }
        }
        _ = try await node.start("pause", input: 0, returning: Int?.self)
        try await begun.waitForVisitors(1)
        await node.shutdown()
        try await cancelled.waitForVisitors(1)
        await thread.end()
    }

    func testAStepThatBlocksTheLoopIsNamedWhileItDoes() async throws {
        let thread = try LoopThread()
        let lines = LockedLines()
        let gate = Gate()
        var limits = Limits()
        limits.reactor.blockedLoopMilliseconds = 20
        let node = try await start(thread, logger: lines.logger, limits: limits) { workflows in
            workflows.register("report") { (context, _: Int) in
                try await context.step("compute") { gate.pass() }
            }
        }
        // Its answer may have to wait for the loop, too.
        async let result: Int? = node.run("report", input: 0)
        let line = try await lines.first { $0.contains("has blocked the event loop") }
        XCTAssertTrue(line.hasPrefix(#"step "compute" of workflow "report" has blocked"#), line)
        XCTAssertTrue(line.contains("on: .threadPool"), line)
        gate.open()
        _ = try await result
        await node.shutdown()
        await thread.end()
    }

    /// Or else they would take its runs over, and be blocked by the same step.
    func testTheOthersHearOfANodeWhoseLoopIsBlocked() async throws {
        let threads = [try LoopThread(), try LoopThread()]
        let gate = Gate()
        func register(_ workflows: inout WorkflowRegistry) {
            workflows.register("block") { (context, _: Int) in try await context.step("compute") { gate.pass() } }
        }
        let blocked = try await start(threads[0], register)
        let other = try await start(threads[1], peers: [blocked.address], register)
        try await until("each knows the other") {
            try await blocked.status.groups.allSatisfy { $0.replicas.filter(\.isVoter).count == 2 }
        }
        async let result: Int? = blocked.run("block", input: 0)
        try await gate.waitForVisitors(1)
        let begin = ContinuousClock.now
        try await until("a sign of life") {
            let replicas = try await other.status.groups.flatMap(\.replicas)
            let silence = replicas.first { $0.nodeID == blocked.id }?.lastContactMilliseconds ?? -1
            return silence >= 0 && .milliseconds(silence + 100) < ContinuousClock.now - begin
        }
        gate.open()
        _ = try await result
        for node in [other, blocked] { await node.shutdown() }
        for thread in threads { await thread.end() }
    }

    func testACallFromATaskOfItsOwnIsReported() async throws {
        let thread = try LoopThread()
        let lines = LockedLines()
        let node = try await start(thread, logger: lines.logger) { workflows in
            workflows.register("lose") { (context, _: Int) in
                Task { try await context.step("mail") {} }
                return 1
            }
        }
        let result: Int = try await node.run("lose", input: 0)
        XCTAssertEqual(result, 1)
        let line = try await lines.first { $0.contains("did nothing") }
        XCTAssertTrue(line.contains(#"the step "mail" was not run"#), line)
        XCTAssertTrue(line.contains("not Task {}"), line)
        await node.shutdown()
        await thread.end()
    }

    func testParentsThatWaitForTheirChildrenLeaveThemRoom() async throws {
        let thread = try LoopThread()
        let lines = LockedLines()
        let (family, gate) = (Family(), Gate())
        var limits = Limits()
        limits.workflow.executingRunCountMax = 2
        let node = try await start(thread, logger: lines.logger, limits: limits) { workflows in
            workflows.register("parent") { (context, number: Int) in
                try await context.step("child") {
                    let client = try await family.client(number)
                    return try await client.run("child", input: number, returning: Int.self, requestID: "\(number)")
                }
            }
            workflows.register("hold") { (context, _: Int) in
                try await context.step("hold", on: .threadPool) { gate.pass() }
            }
            workflows.register("child") { (context, number: Int) in try await context.step("grow") { number + 1 } }
        }
        let client = RaftoralClient(peers: [node.address], on: thread.loop)
        family.clients = [node, client]
        let sum = try await withThrowingTaskGroup(of: Int.self) { group in
            for number in 0..<10 {
                group.addTask {
                    try await node.start("parent", input: number, returning: Int.self).result(timeout: .seconds(120))
                }
            }
            return try await group.reduce(0, +)
        }
        XCTAssertEqual(sum, 55)
        // These do not wait for others, and keep their places.
        for _ in 0..<3 { _ = try await node.start("hold", input: 0, returning: Int?.self) }
        _ = try await lines.first { $0.contains("runs wait for an execution slot") }
        gate.open()
        await client.close()
        await node.shutdown()
        await thread.end()
    }
}

/// The workflows are registered before there is anybody to start others by.
private final class Family: @unchecked Sendable {
    // Unchecked, because it is filled before the first run starts.
    var clients: [any WorkflowClient] = []

    func client(_ number: Int) async throws -> any WorkflowClient { clients[number % clients.count] }
}

/// Blocks the threads that come by until it is open.
private final class Gate: @unchecked Sendable {
    // Unchecked, because the condition guards all state.
    private let condition = NSCondition()
    private var isOpen = false
    private var visitorCount = 0

    func open() {
        condition.withLock {
            isOpen = true
            condition.broadcast()
        }
    }

    /// Two minutes at most: a test that fails must end.
    func pass() {
        let deadline = Date(timeIntervalSinceNow: 120)
        condition.withLock {
            visitorCount += 1
            while !isOpen, condition.wait(until: deadline) {}
        }
    }

    func visit() { condition.withLock { visitorCount += 1 } }

    func waitForVisitors(_ count: Int) async throws {
        try await until("\(count) visitors") { condition.withLock { visitorCount >= count } }
    }
}

/// What is logged, on whichever thread.
private final class LockedLines: @unchecked Sendable {
    // Unchecked, because the lock guards all state.
    private let lock = NSLock()
    private var lines: [String] = []

    var logger: RaftoralLogger {
        RaftoralLogger { self.add($0.message + $0.metadata.map { " \($0.key)=\($0.value)" }.joined()) }
    }

    func add(_ line: String) { lock.withLock { lines.append(line) } }

    func first(where isWanted: (String) -> Bool) async throws -> String {
        var found: String?
        try await until("the line") {
            found = lock.withLock { lines.first(where: isWanted) }
            return found != nil
        }
        return found ?? ""
    }
}
