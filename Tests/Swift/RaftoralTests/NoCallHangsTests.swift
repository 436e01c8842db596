import Raftoral
import RaftoralTelemetry
import XCTest

private func register(_ workflows: inout WorkflowRegistry) {
    workflows.register("add") { (context, number: Int) in try await context.step("add") { number + 1 } }
    workflows.register("wait") { (context, _: Int) in
        try await context.sleep(for: .seconds(3600))
        return 0
    }
}

private func startNode(on loop: EventLoop) async throws -> RunningNode {
    try await TestNodes(loop: loop).start(bootstrap: true, workflows: register)
}

private func status<Output: Sendable>(
    _ body: () async throws(WorkflowCallError) -> Output
) async -> GRPCCode? {
    do throws(WorkflowCallError) {
        _ = try await body()
        return nil
    } catch {
        guard case .call(let status) = error else { return nil }
        return status.code
    }
}

/// Calls of a program that come early, late, all at once, or from a task that was cancelled: each of them returns.
final class NoCallHangsTests: XCTestCase {
    /// Fails when `body` does not return in time; what it left behind goes with the process.
    private func returns<Output: Sendable>(
        _ what: String, line: UInt = #line, _ body: @escaping @Sendable () async -> Output
    ) async throws -> Output {
        let (results, end) = AsyncStream.makeStream(of: Output?.self)
        let task = Task {
            end.yield(await body())
            end.finish()
        }
        let timer = Task {
            try await Task.sleep(for: .seconds(120))
            end.yield(nil)
        }
        defer { timer.cancel() }
        for await result in results {
            if let result { return result }
        }
        task.cancel()
        XCTFail("\(what) hangs", line: line)
        throw Unsettled(description: what)
    }

    func testAThousandCallersAtOnce() async throws {
        let thread = try LoopThread()
        let node = try await startNode(on: thread.loop)
        let sum = try await returns("one of a thousand calls") {
            await withTaskGroup(of: Int.self) { group in
                for number in 0..<1_000 {
                    group.addTask { (try? await node.run("add", input: number)) ?? 0 }
                }
                return await group.reduce(0, +)
            }
        }
        XCTAssertEqual(sum, 500_500)
        await node.shutdown()
        await thread.end()
    }

    func testTheLoopEndsBeforeTheNode() async throws {
        let thread = try LoopThread()
        let node = try await startNode(on: thread.loop)
        let run = try await node.start("wait", input: 1, returning: Int.self)
        let waiting = Task { await status { () throws(WorkflowCallError) in try await run.result() } }
        _ = try await run.describe()
        await thread.end()
        let (inFlight, later) = try await returns("a call") {
            let inFlight = await waiting.value
            return (inFlight, await status { () throws(WorkflowCallError) in try await run.describe() })
        }
        XCTAssertEqual(inFlight, .unavailable)
        XCTAssertEqual(later, .unavailable)
        try await returns("shutdown") { await node.shutdown() }
    }

    /// As `thread.end()`, for loops that a program runs by itself.
    func testAStoppedLoopIsNotWaitedForForEver() async throws {
        var limits = ReactorLimits()
        limits.stoppedLoopMilliseconds = 10
        let loop = try EventLoop(limits: limits)
        let (stops, stop) = AsyncStream.makeStream(of: Void.self)
        Thread.detachNewThread {
            loop.run()
            stop.finish()
        }
        let node = try await startNode(on: loop)
        loop.stop()
        for await _ in stops {}
        try await returns("shutdown") { await node.shutdown() }
        let code = try await returns("a call") {
            await status { () throws(WorkflowCallError) in
                try await node.workflow("x", returning: Int.self).describe()
            }
        }
        XCTAssertEqual(code, .unavailable)
        loop.close()
    }

    func testACancelledTaskGivesUpOnALoopThatDoesNotRun() async throws {
        let loop = try EventLoop()
        let start = Task { try await startNode(on: loop) }
        let client = RaftoralClient(peers: [HostPort(host: "127.0.0.1", port: 1)], on: loop)
        let call = Task { await status { () throws(WorkflowCallError) in try await client.get("x") } }
        start.cancel()
        call.cancel()
        let code = try await returns("a cancelled call") {
            _ = await start.result
            return await call.value
        }
        XCTAssertEqual(code, .cancelled)
        loop.close()
    }

    func testACancelledTaskGivesUpOverTheNetwork() async throws {
        let thread = try LoopThread()
        let node = try await startNode(on: thread.loop)
        let client = RaftoralClient(peers: [node.address], on: thread.loop)
        let run = try await client.start("wait", input: 1, returning: Int.self)
        let call = Task { await status { () throws(WorkflowCallError) in try await run.result() } }
        try await until("the node has the call") { try await node.has("raftoral_waiting_results 1") }
        call.cancel()
        let code = try await returns("a cancelled call") { await call.value }
        XCTAssertEqual(code, .cancelled)
        try await until("the node knows it") { try await node.has("raftoral_waiting_results 0") }
        await client.close()
        await node.shutdown()
        await thread.end()
    }

    func testEverybodyWhoShutsDownWaitsForTheEnd() async throws {
        let thread = try LoopThread()
        let disk = MemoryDisk()
        let nodes = TestNodes(loop: thread.loop, disk: { disk })
        for _ in 0..<3 {
            let node = try await nodes.start(bootstrap: true, workflows: register)
            try await returns("a shutdown") {
                async let first: Void = node.shutdown()
                await node.shutdown()
                await first
            }
        }
        await thread.end()
    }

    func testALoopEndsFromWithin() async throws {
        let thread = try LoopThread()
        try await returns("the end") { await thread.loop.start { await thread.end() }.value }
    }
}

extension RunningNode {
    fileprivate func has(_ line: String) async throws -> Bool {
        try await call { node in
            var exposition = Exposition()
            node.collect(into: &exposition)
            return exposition.text.split(separator: "\n").contains { $0 == line }
        }
    }
}
