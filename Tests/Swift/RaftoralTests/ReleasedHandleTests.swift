import Raftoral
import XCTest

/// A program may release its handles on any thread. What they own must end on the loop, whose timers and turns it uses.
final class ReleasedHandleTests: XCTestCase {
    private final class Witness: Sendable {
        private let loop: EventLoop
        private let released: XCTestExpectation

        init(_ loop: EventLoop, _ released: XCTestExpectation) {
            self.loop = loop
            self.released = released
        }

        deinit {
            XCTAssertTrue(loop.isOnLoop)
            released.fulfill()
        }
    }

    /// - Parameter use: returns a handle that is shut down, and whose content holds the witness.
    private func release(_ use: (EventLoop, Witness) async throws -> any Sendable) async throws {
        let thread = try LoopThread()
        let released = expectation(description: "the content of the handle is released")
        var handles = [try await use(thread.loop, Witness(thread.loop, released))]
        // Lets the loop drop its own references first.
        for _ in 0..<100 { await thread.loop.start {}.value }
        handles.removeAll()
        let outcome = await XCTWaiter.fulfillment(of: [released], timeout: 60)
        XCTAssertEqual(outcome, .completed)
        await thread.end()
    }

    func testAServerIsReleasedOnItsLoop() async throws {
        try await release { loop, witness in
            let server = try await RunningServer.start(on: loop, address: .anyPort) { server in
                server.authorize = { _ in withExtendedLifetime(witness) { nil } }
            }
            await server.shutdown()
            return server
        }
    }

    func testANodeIsReleasedOnItsLoop() async throws {
        try await release { loop, witness in
            let node = try await TestNodes(loop: loop).start(
                bootstrap: true,
                workflows: { $0.register("w") { (_, number: Int) in withExtendedLifetime(witness) { number } } })
            await node.shutdown()
            return node
        }
    }

    /// For the thread sanitizer: such a client closes its connections when it is released.
    func testClientsAreReleasedWithoutBeingClosed() async throws {
        let thread = try LoopThread()
        let node = try await TestNodes(loop: thread.loop).start(
            bootstrap: true, workflows: { $0.register("w") { (_, number: Int) in number } })
        for number in 0..<20 {
            let result: Int = try await RaftoralClient(peers: [node.address], on: thread.loop).run("w", input: number)
            XCTAssertEqual(result, number)
        }
        await node.shutdown()
        await thread.end()
    }

    func testAContextThatOutlivesItsNodeThrows() async throws {
        let thread = try LoopThread()
        let (contexts, keep) = AsyncStream.makeStream(of: WorkflowContext.self)
        let released = expectation(description: "the node is released")
        do {
            let node = try await TestNodes(loop: thread.loop).start(
                bootstrap: true,
                workflows: { workflows in
                    workflows.register("w") { (context, number: Int) in
                        keep.yield(context)
                        return number
                    }
                })
            let _: Int = try await node.run("w", input: 1)
            try await node.call {
                $0.onStop = { [witness = Witness(thread.loop, released)] _ in withExtendedLifetime(witness) {} }
            }
            await node.shutdown()
        }
        let outcome = await XCTWaiter.fulfillment(of: [released], timeout: 60)
        XCTAssertEqual(outcome, .completed)
        for await context in contexts.prefix(1) {
            let result = try? await context.step("late") { 1 }
            XCTAssertNil(result)
        }
        await thread.end()
    }
}
