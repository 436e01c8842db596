import Raftoral
import RaftoralOperatorMessages
import RaftoralTemporalMessages
import XCTest

private struct Echo: Workflow {
    func run(_ text: String, _ context: Context<Self>) async throws -> String { text }
}

private struct Relay: Workflow {
    typealias Progress = String
    static let suffix = Update<String, Int>("suffix")
    static let text = Query<String>("text")
    static let go = Signal<Bool>("go")

    func run(_ input: String, _ context: Context<Self>) async throws -> String {
        var text = input
        try await context.report(text)
        try await context.answer(Self.suffix) { suffix in
            text += suffix
            try await context.publish(Self.text, text)
            return text.count
        }
        _ = try await context.next(Self.go)
        return try await context.child(Echo.self, text, id: "child")
    }
}

final class NamespaceClientTests: LoopTestCase {
    /// With a node that has the namespaces `east` and `west`, and a connection to it.
    private func withClients(_ body: @escaping @Sendable (RunningNode, RaftoralClient) async throws -> Void) throws {
        let (loop, nodes) = (loop, TestNodes(loop: loop))
        try onLoop {
            let node = try await nodes.start(
                bootstrap: true,
                workflows: {
                    $0.register(Relay())
                    $0.register(Echo())
                })
            let client = RaftoralClient(peers: [node.address], on: loop)
            for name in ["east", "west"] {
                _ = try await client.call(
                    TemporalWorkflowServicePath.registerNamespace,
                    Temporal.RegisterNamespaceRequest(
                        namespace: name, workflowExecutionRetentionPeriod: .init(seconds: 86_400)),
                    Temporal.RegisterNamespaceResponse.self, kind: .write)
            }
            try await body(node, client)
            await client.close()
            await node.shutdown()
        }
    }

    private static func ids(_ client: some WorkflowClient) async throws -> [String] {
        try await client.listWorkflows(.init()).workflows.map(\.workflowID)
    }

    func testTypedRunsAndTheirChildrenStayInTheirNamespace() throws {
        try withClients { node, client in
            for scoped in [node.namespace("east"), client.namespace("east").namespace("west")] {
                let run = try await scoped.start(Relay.self, scoped.name, id: "same")
                var reports = run.progress.makeAsyncIterator()
                let report = try await reports.next()
                XCTAssertEqual(report, scoped.name)
                _ = try await run.update(Relay.suffix, "!")
                let text = try await run.query(Relay.text)
                try await run.send(Relay.go, true)
                let result = try await run.result()
                XCTAssertEqual([text, result], [scoped.name + "!", scoped.name + "!"])
                let ids = try await Self.ids(scoped)
                XCTAssertEqual(ids, ["child", "same"])
            }
            let others = try await Self.ids(node)
            XCTAssertEqual(others, [])
        }
    }

    func testAHandleEndsAndDeletesOnlyTheRunOfItsNamespace() throws {
        try withClients { node, client in
            let bystander = try await node.start(Relay.self, "", id: "same")
            for scoped in [node.namespace("east"), client.namespace("west")] {
                let cancelled = try await scoped.start(Relay.self, "", id: "same")
                try await cancelled.cancel()
                _ = try? await cancelled.result()
                try await scoped.start(Relay.self, "", id: "same", options: .init(idReuse: .allow)).terminate()
                try await scoped.start(Relay.self, "", id: "same", options: .init(idReuse: .allow)).delete(
                    evenIfRunning: true)
                let left = try await scoped.listWorkflows(.init()).workflows.map(\.status)
                XCTAssertEqual(left, [.terminated, .cancelled])
            }
            let status = try await bystander.handle.describe().summary.status
            XCTAssertEqual(status, .running)
        }
    }

    func testAnUnknownNamespaceIsNotFound() throws {
        try withClients { node, _ in
            do throws(WorkflowCallError) {
                _ = try await node.namespace("north").start(Echo.self, "")
                XCTFail("it has started")
            } catch {
                guard case .call(let status) = error else { return XCTFail("\(error)") }
                XCTAssertEqual(status.code, .notFound)
            }
        }
    }
}
