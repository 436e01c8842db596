import Foundation
import Raftoral
import XCTest

private struct Typed: Workflow {
    static let version: UInt32 = 3
    func run(_ unused: Int, _ context: Context<Self>) async throws -> UInt32 { context.version }
}

private struct Inferred: Workflow {
    static let version = 2
    func run(_ unused: Int, _ context: Context<Self>) async throws -> UInt32 { context.version }
}

private struct Changing: Workflow {
    let isNew: Bool

    func run(_ unused: Int, _ context: Context<Self>) async throws -> Bool {
        _ = try await context.next(Listener.word)
        return try isNew && context.patched("new")
    }
}

private struct Delayed: Workflow {
    static let isPatched = Update<Int, Bool>("isPatched")

    func run(_ unused: Int, _ context: Context<Self>) async throws -> Int {
        let isPatched = try context.patched("new")
        try await context.answer(Self.isPatched) { _ in isPatched }
        return 0
    }
}

/// The short ways to declare workflows and to run a node.
final class NodeFormTests: XCTestCase {
    private let logger = RaftoralLogger.silent
    private var configuration = NodeConfiguration(
        address: HostPort(host: "127.0.0.1", port: 0), dataDirectory: NSTemporaryDirectory() + "/with-node-\(UUID())",
        bootstrap: true)

    override func tearDown() { try? FileManager.default.removeItem(atPath: configuration.dataDirectory) }

    private func wait(until condition: () async throws -> Bool) async throws {
        let end = ContinuousClock.now + .seconds(60)
        while try await !condition() {
            guard ContinuousClock.now < end else { throw WorkflowFailure("the condition never holds") }
            try await Task.sleep(for: .milliseconds(5))
        }
    }

    func testRunsThatWereParkedOrDelayedDuringADeploymentTakeThePatch() async throws {
        configuration.limits.workflow.executingRunCountMax = 1
        try await withNode(configuration, workflows: Changing(isNew: false), Delayed(), log: logger) { node in
            _ = try await node.start(Delayed.self, 0, id: "delayed", options: .init(delay: .seconds(86_400)))
            for id in ["parked", "executing"] {
                let run = try await node.start(Changing.self, 0, id: id)
                try await wait { try await run.steps == ["word"] }
            }
        }
        try await withNode(configuration, workflows: Changing(isNew: true), Delayed(), log: logger) { node in
            let runs = ["parked", "executing"].map { node.workflow(Changing.self, id: $0) }
            try await wait { try await runs[1].handle.describe().summary.epoch == 2 }
            expect(try await runs[0].handle.describe().summary.epoch, is: 1)
            expect(try await node.workflow(Delayed.self, id: "delayed").update(Delayed.isPatched, 0), is: true)
            for run in runs {
                try await run.send(Listener.word, "")
                expect(try await run.result(), is: true)
            }
        }
    }

    func testANodeEndsWithItsClosureAndResumesItsData() async throws {
        await expectFailure("the body fails") {
            try await withNode(configuration, workflows: Listener(), log: logger) { node -> Int in
                _ = try await node.start(Listener.self, "kept ", id: "l")
                throw WorkflowFailure("the body fails")
            }
        }
        try await withNode(configuration, workflows: Listener(), Typed(), Inferred(), log: logger) { node in
            let run = node.workflow(Listener.self, id: "l")
            try await run.send(Listener.word, "word")
            expect(try await run.result(), is: "kept word")
            expect(try await node.start(Typed.self, 0).result(), is: 3)
            expect(try await node.start(Inferred.self, 0).result(), is: 2)
            expect(try await run.handle.describe().summary.version, is: 1)
        }
    }

    func testAListOfWorkflowsHasConditionsAndLoops() {
        @WorkflowList func list(_ count: Int) -> [any Workflow] {
            Listener()
            if count > 0 { Typed() }
            if count > 1 { Typed() } else { Inferred() }
            for _ in 0..<count { Listener() }
        }
        XCTAssertEqual(list(0).map { "\(type(of: $0))" }, ["Listener", "Inferred"])
        XCTAssertEqual(list(2).map { "\(type(of: $0))" }, ["Listener", "Typed", "Typed", "Listener", "Listener"])
    }
}
