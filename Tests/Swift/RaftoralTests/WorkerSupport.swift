import Foundation
import Raftoral
import XCTest

/// What the steps and the loggers of a test's workers have done, on whichever thread.
final class Happenings: @unchecked Sendable {
    private let lock = NSLock()
    private var events: [String] = []

    func record(_ event: String) { lock.withLock { events.append(event) } }
    var all: [String] { lock.withLock { events } }
    func has(_ part: String) -> Bool { all.contains { $0.contains(part) } }
    func wait(for part: String) async throws { try await until(part) { has(part) } }

    /// Keeps its thread until that has happened.
    func block(until part: String) {
        let deadline = ContinuousClock.now + .seconds(120)
        while !has(part), ContinuousClock.now < deadline { Thread.sleep(forTimeInterval: 0.005) }
    }

    var logger: RaftoralLogger {
        RaftoralLogger { [self] in record("\($0.message) \($0.metadata.map { "\($0)=\($1)" }.sorted())") }
    }
}

/// A workflow with the code of a test.
struct Scripted: Workflow {
    static let go = Signal<Bool>("go")
    let code: @Sendable (_ input: Int, Context<Self>) async throws -> Int

    func run(_ input: Int, _ context: Context<Self>) async throws -> Int { try await code(input, context) }
}

extension LoopTestCase {
    /// Runs `body` with nodes that have no workflow.
    func withPlainNodes(
        count: Int = 1, _ body: @escaping @Sendable ([RunningNode], WorkerConfiguration) async throws -> Void
    ) throws {
        let nodes = TestNodes(loop: loop)
        try onLoop {
            var all = [try await nodes.start(bootstrap: true, workflows: { _ in })]
            for _ in 1..<count { all.append(try await nodes.start(peers: [all[0].address], workflows: { _ in })) }
            try await nodes.waitForVoters(count, all)
            do { try await body(all, WorkerConfiguration(peers: all.map(\.address))) } catch {
                await all.shutdown()
                throw error
            }
            await all.shutdown()
        }
    }
}
