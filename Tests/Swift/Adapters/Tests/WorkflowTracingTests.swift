import InMemoryTracing
import Raftoral
import RaftoralTesting
import RaftoralTracing
import Tracing
import XCTest

/// As tracers of OpenTelemetry: spans with the ids and headers of the W3C trace context.
private struct StandardTracer: Tracer {
    let memory = InMemoryTracer(
        idGenerator: .init(
            nextTraceID: { hexadecimal() + hexadecimal() }, nextSpanID: { hexadecimal() }))

    private static func hexadecimal() -> String {
        let digits = String(UInt64.random(in: 1 ... .max), radix: 16)
        return String(repeating: "0", count: 16 - digits.count) + digits
    }

    func startSpan<Instant: TracerInstant>(
        _ operationName: String, context: @autoclosure () -> ServiceContext, ofKind kind: SpanKind,
        at instant: @autoclosure () -> Instant, function: String, file fileID: String, line: UInt
    ) -> InMemorySpan {
        memory.startSpan(
            operationName, context: context(), ofKind: kind, at: instant(), function: function, file: fileID, line: line
        )
    }

    func forceFlush() {}

    func inject<Carrier, Inject: Injector>(
        _ context: ServiceContext, into carrier: inout Carrier, using injector: Inject
    ) where Inject.Carrier == Carrier {
        guard let span = context.inMemorySpanContext else { return }
        injector.inject("00-\(span.traceID)-\(span.spanID)-01", forKey: "traceparent", into: &carrier)
    }

    func extract<Carrier, Extract: Extractor>(
        _ carrier: Carrier, into context: inout ServiceContext, using extractor: Extract
    ) where Extract.Carrier == Carrier {
        guard let parts = extractor.extract(key: "traceparent", from: carrier)?.split(separator: "-") else { return }
        context.inMemorySpanContext = InMemorySpanContext(
            traceID: String(parts[1]), spanID: String(parts[2]), parentSpanID: nil)
    }
}

private struct Failing: Error {}

private struct Walk: Workflow {
    func run(_ name: String, _ context: Context<Self>) async throws -> Int {
        try await context.step("first") { key in if key.attempt == 1 { throw Failing() } }
        return try await context.step("second", timeout: .seconds(60)) { withSpan("inner") { _ in name.count } }
    }
}

final class WorkflowTracingTests: XCTestCase {
    func testARunIsASpanBetweenItsStartAndItsSteps() async throws {
        let tracer = StandardTracer()
        InstrumentationSystem.bootstrap(tracer)
        WorkflowTracing.bootstrap()
        try await withTestCluster(Walk()) { cluster, _ in
            let length = try await withSpan("caller") { _ in try await cluster.start(Walk.self, "Ada").result() }
            XCTAssertEqual(length, 3)
        }
        let spans = tracer.memory.finishedSpans
        XCTAssertEqual(spans.map(\.operationName), ["first", "first", "inner", "second", "Walk", "caller"])
        XCTAssertEqual(Set(spans.map(\.spanContext.traceID)).count, 1)
        let ids = spans.map(\.spanContext.spanID)
        XCTAssertEqual(spans.map(\.spanContext.parentSpanID), [ids[4], ids[4], ids[3], ids[4], ids[5], nil])
        XCTAssertEqual(spans.map(\.errors.count), [1, 0, 0, 0, 0, 0])
    }
}
