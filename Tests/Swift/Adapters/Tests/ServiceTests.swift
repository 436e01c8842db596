import Foundation
import Logging
import Raftoral
import RaftoralLifecycle
import ServiceLifecycle
import XCTest

private final class Lines: Sendable {
    private let lock = NSLock()
    nonisolated(unsafe) private var lines: [String] = []
    func add(_ line: String) { lock.withLock { lines.append(line) } }
    var all: [String] { lock.withLock { lines } }

    static let shared = Lines()
}

private struct Recorder: LogHandler {
    var logLevel = Logger.Level.info
    var metadata: Logger.Metadata = [:]
    let label: String

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    func log(event: LogEvent) {
        if label == "raftoral.workflow" { Lines.shared.add("\(event.message) \(metadata["workflow"] ?? "-")") }
    }
}

private struct Talk: Workflow {
    static let word = Signal<String>("word")

    func run(_ name: String, _ context: Context<Self>) async throws -> String {
        context.logger.info("begins")
        try await context.step("greet") { context.logger.info("in a step") }
        let word = try await context.next(Self.word)
        context.logger.info("heard \(word)")
        return "\(name) \(word)"
    }
}

/// Starts a run, and leaves it to the next life of the node.
private struct Caller: Service {
    let cluster: ClusterNode
    let isFirst: Bool
    let results: Lines

    func run() async throws {
        if isFirst {
            let run = try await cluster.start(Talk.self, "Ada", id: "talk")
            while try await run.steps != ["greet", "word"] { try await Task.sleep(for: .milliseconds(1)) }
        } else {
            let run = cluster.run(of: Talk.self, id: "talk")
            try await run.send(Talk.word, "hello")
            results.add(try await run.result())
        }
    }
}

final class ServiceTests: XCTestCase {
    func testANodeIsAServiceAndItsWorkflowsLogOnce() async throws {
        LoggingSystem.bootstrap { Recorder(label: $0) }
        let directory = FileManager.default.temporaryDirectory.appendingPathComponent(UUID().uuidString)
        defer { try? FileManager.default.removeItem(at: directory) }
        let results = Lines()
        for isFirst in [true, false] {
            let node = ClusterNode(
                NodeConfiguration(
                    address: HostPort(host: "127.0.0.1", port: 0), dataDirectory: directory.path, bootstrap: isFirst)
            ) { Talk() }
            let group = ServiceGroup(
                configuration: .init(
                    services: [
                        .init(service: node),
                        .init(
                            service: Caller(cluster: node, isFirst: isFirst, results: results),
                            successTerminationBehavior: .gracefullyShutdownGroup),
                    ], logger: Logger(label: "group")))
            try await group.run()
        }
        XCTAssertEqual(results.all, ["Ada hello"])
        XCTAssertEqual(Lines.shared.all, ["begins talk", "in a step talk", "heard hello talk"])
    }
}
