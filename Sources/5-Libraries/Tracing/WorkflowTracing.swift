#if Tracing
import RaftoralBase
import RaftoralRuntime
import Tracing

/// Traces of workflows by swift-distributed-tracing.
public enum WorkflowTracing {
    /// From now on each attempt of a step is a span, whose parent is the span that started the run, and calls of clients take the span of
    /// their task along. Call it once: after `InstrumentationSystem.bootstrap`, and before the first node or client.
    ///
    /// The tracer has to speak the W3C trace context, as those of OpenTelemetry do.
    public static func bootstrap() { StepTracing.tracer = SpanTracer() }
}

private struct SpanTracer: StepTracer {
    private struct Headers: Extractor, Injector {
        func extract(key: String, from carrier: [String: String]) -> String? { carrier[key] }
        func inject(_ value: String, forKey key: String, into carrier: inout [String: String]) { carrier[key] = value }
    }

    var callerTrace: TraceContext? {
        guard let context = ServiceContext.current else { return nil }
        var headers: [String: String] = [:]
        InstrumentationSystem.instrument.inject(context, into: &headers, using: Headers())
        return headers[TraceContext.traceparentName].flatMap {
            TraceContext(traceparent: $0, tracestate: headers[TraceContext.tracestateName] ?? "")
        }
    }

    func trace(_ step: TracedStep, _ body: () async throws -> Payload) async throws -> Payload {
        var context = ServiceContext.topLevel
        if let trace = step.trace {
            let headers = [
                TraceContext.traceparentName: trace.traceparent, TraceContext.tracestateName: trace.tracestate,
            ]
            InstrumentationSystem.instrument.extract(headers, into: &context, using: Headers())
        }
        return try await withSpan(step.name, context: context) { span in
            span.attributes["workflow.id"] = step.workflowID
            span.attributes["workflow.type"] = step.workflowType
            span.attributes["workflow.run"] = "\(step.token.run)"
            span.attributes["workflow.run_uuid"] = step.runUUID
            span.attributes["workflow.attempt"] = Int64(step.token.attempt)
            return try await body()
        }
    }
}
#endif
