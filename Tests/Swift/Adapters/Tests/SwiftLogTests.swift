import Logging
import Raftoral
import Synchronization
import XCTest

/// A class, so that a change of its level reaches every copy of its logger.
private final class SharedHandler: LogHandler, @unchecked Sendable {
    // Unchecked, because the tests change the level only while no node runs.
    var logLevel = Logger.Level.trace
    var metadata: Logger.Metadata = [:]
    private let stored = Mutex<[LogEvent]>([])

    var events: [LogEvent] { stored.withLock { $0 } }
    var logger: Logger { Logger(label: "test") { _ in self } }

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    func log(event: LogEvent) { stored.withLock { $0.append(event) } }
}

private struct Speak: Workflow {
    func run(_ word: String, _ context: Context<Self>) async throws -> String {
        context.log(.notice, word)
        return word
    }
}

final class SwiftLogTests: XCTestCase {
    private let handler = SharedHandler()

    func testAHandlerGetsTheMetadataAndTheCodeThatLogs() throws {
        let log = RaftoralLogger(handler.logger)
        log(.warning, "here", ["key": "value"])
        let event = try XCTUnwrap(handler.events.first)
        XCTAssertEqual(event.line, #line - 2)
        XCTAssertEqual([event.source, event.file, event.function], ["AdaptersTests", #fileID, #function])
        XCTAssertEqual(event.message, "here")
        XCTAssertEqual(event.metadata, ["key": "value"])
    }

    func testLevelsCorrespondAndFollowTheHandler() {
        let log = RaftoralLogger(handler.logger)
        for level in RaftoralLogger.Level.allCases { log(level, "line") }
        XCTAssertEqual(handler.events.map(\.level), Logger.Level.allCases)
        for level in Logger.Level.allCases {
            handler.logLevel = level
            XCTAssertEqual(RaftoralLogger.Level.allCases.first(where: log.isEnabled)?.rawValue, level.rawValue)
        }
    }

    func testANodeAndItsWorkflowsWriteToTheLoggerThatItIsGiven() async throws {
        try await withNode(temporaryConfiguration(), workflows: Speak(), logger: handler.logger) { node in
            _ = try await node.start(Speak.self, "hello", id: "speak").result()
        }
        XCTAssertTrue(handler.events.contains { $0.source.hasPrefix("Raftoral") })
        XCTAssertEqual(handler.events.filter { $0.message == "hello" }.map { $0.metadata?["workflow"] }, ["speak"])
    }

    func testTheProviderForLoggersOfTheProgram() {
        XCTAssertEqual(Logger.MetadataProvider.workflowTrace.get(), [:])
        let trace = TraceContext(traceparent: "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01")
        TraceContext.$current.withValue(trace) {
            XCTAssertEqual(
                Logger.MetadataProvider.workflowTrace.get(),
                ["trace_id": "4bf92f3577b34da6a3ce929d0e0e4736", "span_id": "00f067aa0ba902b7"])
        }
    }
}
