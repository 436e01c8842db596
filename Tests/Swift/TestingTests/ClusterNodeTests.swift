import Foundation
import Raftoral
import RaftoralBase
import XCTest

private struct Talk: Workflow {
    static let word = Signal<String>("word")

    func run(_ name: String, _ context: Context<Self>) async throws -> String {
        context.log(.info, "begins")
        context.log(.debug, "below the level")
        try await context.step("greet", on: .threadPool) { context.log(.info, "in a step") }
        let word = try await context.next(Self.word)
        context.log(.notice, "heard", ["word": word])
        return "\(name) \(word)"
    }
}

final class ClusterNodeTests: XCTestCase {
    func testWorkflowsLogOnceToTheLoggerOfTheirNode() async throws {
        let configuration = NodeConfiguration(
            address: HostPort(host: "127.0.0.1", port: 0), dataDirectory: NSTemporaryDirectory() + "/talk-\(UUID())",
            bootstrap: true)
        defer { try? FileManager.default.removeItem(atPath: configuration.dataDirectory) }
        let lock = Lock()
        nonisolated(unsafe) var records: [RaftoralLogger.Record] = []
        let log = RaftoralLogger { record in if record.file == #fileID { lock.withLock { records.append(record) } } }
        let trace = TraceContext(traceparent: "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01")
        try await withNode(configuration, workflows: Talk(), log: log) { node in
            let run = try await TraceContext.$current.withValue(trace) {
                try await node.start(Talk.self, "Ada", id: "talk")
            }
            let end = ContinuousClock.now + .seconds(60)
            while try await run.steps != ["greet", "word"], .now < end { await Task.yield() }
        }

        let node = ClusterNode(configuration, log: log) { Talk() }
        async let served: Void = node.serve()
        let run = node.workflow(Talk.self, id: "talk")
        try await run.send(Talk.word, "hello")
        expect(try await run.result(), is: "Ada hello")
        node.stop()
        try await served

        XCTAssertEqual(lock.withLock { records.map(\.message) }, ["begins", "in a step", "heard"])
        var metadata = try XCTUnwrap(lock.withLock { records.last?.metadata })
        XCTAssertNotNil(metadata.removeValue(forKey: "run"))
        XCTAssertEqual(
            metadata,
            [
                "word": "hello", "workflow": "talk", "type": "Talk", "trace_id": "4bf92f3577b34da6a3ce929d0e0e4736",
                "span_id": "00f067aa0ba902b7",
            ])
    }

    func testANodeThatCannotStartSaysSoToItsCallers() async throws {
        let node = ClusterNode(
            NodeConfiguration(address: HostPort(host: "127.0.0.1", port: 0), dataDirectory: "/dev/null/no")
        ) { Talk() }
        async let call = node.start(Talk.self, "Ada")
        do {
            try await node.serve()
            XCTFail("it serves")
        } catch is NodeError {}
        do {
            _ = try await call
            XCTFail("it is started")
        } catch WorkflowCallError.call(let status) {
            XCTAssertTrue(status.message.hasPrefix("the node did not start"), status.message)
        }
    }
}
