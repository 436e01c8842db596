import RaftoralBase

/// What the span of a run, or of an attempt of its step, begins with.
package struct SpanStart: Sendable {
    package var name: String
    package var workflowID: String
    package var workflowType: String
    package var run: RunID
    package var runUUID: String
    package var parent: TraceContext?
}

/// The span of one execution of a run. A span cannot leave its process, so a later execution has another one.
package protocol RunSpan: Sendable {
    var trace: TraceContext? { get }
    /// - Parameter outcome: `open` if the run continues in another execution, or has been ended from outside.
    func end(outcome: String, failure: String?)
}

/// What makes spans of runs and steps, and knows the span of a caller.
package protocol StepTracer: Sendable {
    /// Of the task that makes a call. Nil: it is in no trace.
    var callerTrace: TraceContext? { get }
    func begin(_ run: SpanStart) -> any RunSpan
    func trace(_ step: SpanStart, _ token: StepAttempt, _ body: () async throws -> Payload) async throws -> Payload
}

package enum StepTracing {
    // Set once, before any node starts.
    nonisolated(unsafe) package static var tracer: (any StepTracer)?

    /// What a call takes along.
    package static var callerTrace: TraceContext? { tracer?.callerTrace ?? TraceContext.current }
}

extension RunExecution {
    private func spanStart(_ name: String, below parent: TraceContext?) -> SpanStart {
        SpanStart(
            name: name, workflowID: run.workflowID, workflowType: run.type, run: id, runUUID: run.uuid, parent: parent)
    }

    func beginSpan() {
        guard let tracer = StepTracing.tracer, !isCheck, span == nil else { return }
        let begun = tracer.begin(spanStart(executedIndex == nil ? run.type : "\(run.type) (resumed)", below: run.trace))
        span = begun
        spanTrace = begun.trace
    }

    func endSpan(outcome: String, failure: String? = nil) {
        span?.end(outcome: outcome, failure: failure)
        span = nil
    }

    /// Runs the body of a step where it belongs, in a span if anybody makes spans.
    func performTraced(
        _ body: @Sendable (StepAttempt) async throws -> Payload, _ token: StepAttempt, of name: String,
        on target: StepExecutor, _ threads: (any TaskExecutor)? = nil
    ) async throws -> Payload {
        guard let tracer = StepTracing.tracer else {
            return try await perform(body, token, of: name, on: target, threads)
        }
        let step = spanStart(name, below: spanTrace ?? run.trace)
        return try await perform(
            { token in try await tracer.trace(step, token) { try await body(token) } }, token, of: name, on: target,
            threads)
    }
}
