/// A value of a run that callers can read at any time. Declare it once, for them and for the workflow:
///
/// ```swift
/// static let total = Query<Int>("total")
/// ```
public struct QueryDefinition<Value: Codable & Sendable>: Sendable {
    public let name: String
    public init(_ name: String) { self.name = name }
}

extension WorkflowContext {
    /// Records the answer to a query. Every node gives it from then on, even while the run's owner is down and after the run has
    /// ended. Each call adds one event to the history.
    @concurrent
    public func publish<Value>(_ query: QueryDefinition<Value>, _ value: Value) async throws {
        _ = try await record(variable: query.name, value, isPublished: true)
    }
}
