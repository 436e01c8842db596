import FoundationEssentials
import RaftoralBase
import RaftoralModel

/// One attempt of a step, as middleware and the replacements of a test see it.
public struct Attempt: Sendable {
    /// The name of the step.
    public let name: String
    /// The step's idempotency key.
    public let key: String
    /// From 1. A new owner begins with 1 again.
    public let number: UInt32
    public let workflowID: String
    public let workflowType: String
    /// The time for which a schedule has started the run. Nil: no schedule has started it.
    public let scheduledTime: Date?
}

extension WorkflowRun {
    var scheduledTime: Date? {
        scheduledMilliseconds == 0 ? nil : Date(timeIntervalSince1970: Double(scheduledMilliseconds) / 1_000)
    }
}

/// Wraps each attempt of each step and compensation, for logs, metrics or error reports.
///
/// ```swift
/// struct ErrorReports: StepMiddleware {
///     func wrap<Output>(_ attempt: Attempt, _ next: () async throws -> Output) async throws -> Output {
///         do { return try await next() } catch {
///             reporter.capture(error, step: attempt.name, workflow: attempt.workflowID)
///             throw error
///         }
///     }
/// }
/// ```
///
/// It runs where the body runs, and within its timeout. What it throws counts as an error of the body. A replay does not call it.
public protocol StepMiddleware: Sendable {
    /// - Parameter next: runs the following middleware, and then the body. Call it once.
    func wrap<Output>(_ attempt: Attempt, _ next: () async throws -> Output) async throws -> Output
}

/// What a test runs in place of a step's body. It returns the step's result, or nil for none.
public typealias StepReplacement = @Sendable (Attempt) async throws -> (any Encodable & Sendable)?

extension RunExecution {
    /// The body, or its replacement, within the middleware of the registry.
    func wrapped(_ body: @escaping StepBody, of name: String) -> StepBody {
        let (middleware, replacement) = runtime.wrappers(ofStep: name)
        guard !middleware.isEmpty || replacement != nil else { return body }
        return { [id = run.workflowID, type = run.type, time = run.scheduledTime] token in
            let attempt = Attempt(
                name: name, key: token.key, number: token.attempt, workflowID: id, workflowType: type,
                scheduledTime: time)
            return try await middleware[...].wrap(attempt) {
                if let replacement {
                    return .success(try await replacement(attempt).map { try JSON.encode($0) } ?? .null)
                }
                // The step has acted, so middleware must not turn this error into one that is retried.
                do { return .success(try await body(token)) } catch let error as UnstorableValue {
                    return .failure(error)
                }
            }.get()
        }
    }
}

extension ArraySlice<any StepMiddleware> {
    fileprivate typealias Outcome = Result<Payload, UnstorableValue>

    fileprivate func wrap(_ attempt: Attempt, _ body: () async throws -> Outcome) async throws -> Outcome {
        guard let first else { return try await body() }
        return try await first.wrap(attempt) { try await dropFirst().wrap(attempt, body) }
    }
}
