import Raftoral
import RaftoralBase
import RaftoralRuntime
import XCTest

/// Keeps a line for each span that has ended. All spans of runs have the same id.
private final class LineTracer: StepTracer, @unchecked Sendable {
    static let start = TraceContext(
        traceparent: "00-4bf92f3577b34da6a3ce929d0e0e4736-00000000000000a1-01", tracestate: "")
    static let run = TraceContext(
        traceparent: "00-4bf92f3577b34da6a3ce929d0e0e4736-00000000000000b2-01", tracestate: "")

    private struct Span: RunSpan {
        let tracer: LineTracer
        let start: SpanStart
        var trace: TraceContext? { LineTracer.run }

        func end(outcome: String, failure: String?) { tracer.note(start, outcome) }
    }

    private let lock = NSLock()
    private var noted: [String] = []
    var lines: [String] { lock.withLock { noted } }
    var callerTrace: TraceContext? { Self.start }

    private func note(_ span: SpanStart, _ outcome: String) {
        let parent = span.parent == Self.run ? "run" : span.parent == Self.start ? "start" : "nothing"
        lock.withLock { noted.append("\(span.name) below \(parent): \(outcome)") }
    }

    func begin(_ run: SpanStart) -> any RunSpan { Span(tracer: self, start: run) }

    func trace(_ step: SpanStart, _ token: StepAttempt, _ body: () async throws -> Payload) async throws -> Payload {
        note(step, "attempt \(token.attempt)")
        return try await body()
    }
}

final class RunSpanTests: LoopTestCase {
    func testEachExecutionOfARunIsOneSpanAboveItsSteps() throws {
        let (loop, disk, tracer) = (loop, MemoryDisk(), LineTracer())
        StepTracing.tracer = tracer
        defer { StepTracing.tracer = nil }
        @Sendable func start(isFirst: Bool) async throws -> RunningNode {
            try await RunningNode.start(
                NodeConfiguration(address: .anyPort, dataDirectory: "/data", bootstrap: isFirst), on: loop, disk: disk,
                workflows: { workflows in
                    workflows.register("walk") { (context, _: String) in
                        let _: String = try await context.step("first") { "" }
                        try await context.sleep(for: .seconds(1_000_000))
                    }
                })
        }
        try onLoop {
            let node = try await start(isFirst: true)
            _ = try await TraceContext.$current.withValue(LineTracer.start) {
                try await node.start("walk", input: "", returning: String.self, id: "w")
            }
            let handle = node.workflow("w", returning: String.self)
            while try await handle.describe().checkpoints.count < 2 { await Task.yield() }
            await node.shutdown()
            let again = try await start(isFirst: false)
            try await again.workflow("w", returning: String.self).cancel()
            try await loop.until("the run ends") { tracer.lines.count >= 3 }
            await again.shutdown()
        }
        XCTAssertEqual(
            tracer.lines,
            ["first below run: attempt 1", "walk below start: open", "walk (resumed) below start: cancelled"])
    }
}
