import RaftoralBase
import RaftoralModel

extension WorkflowContext {
    /// Sets search attributes of this run, and keeps its others. Filters find them when the call returns.
    ///
    /// ```swift
    /// try await context.upsertSearchAttributes(["Stage": "shipped", "Blocker": nil])
    /// ```
    ///
    /// - Parameter values: texts, numbers, booleans, dates, and lists of texts. Nil removes an attribute. No codec is applied to them.
    /// - Throws: `StepFailed` if a name is empty or built in, or if a value is too large, has no JSON, or does not have the attribute's
    ///   registered type. Then none is set.
    @concurrent
    public func upsertSearchAttributes(_ values: [String: (any Encodable & Sendable)?]) async throws {
        try requireStorable(Array(values.keys))
        var outcome = StepOutcome(value: .null, attempt: 1)
        do {
            outcome.searchAttributes = try payloads(of: values, "search attribute") { value in
                try value.map { try JSON.encode(searchAttribute: $0) } ?? Payload.null
            }
        } catch {
            outcome = StepOutcome(failure: describe(error), attempt: 1)
        }
        var call = Call(.sideEffect, "raftoral/search-attributes")
        call.traits = .isPublished
        let record = try await record(of: call) { [outcome] execution, _ in
            outcome.failure.isEmpty
                ? outcome : StepOutcome(failure: execution.runtime.bounded(outcome.failure), attempt: 1)
        }
        let _: Nothing = try value(of: record)
    }
}

/// Encodes in the order of the names, so that each replay throws the same error.
func payloads<Value>(of values: [String: Value], _ kind: String, by encode: (Value) throws -> Payload) throws
    -> [String: Payload]
{
    var encoded: [String: Payload] = [:]
    for (name, value) in values.ordered(by: { $0.key < $1.key }) {
        do { encoded[name] = try encode(value) } catch {
            throw WorkflowFailure("the \(kind) \(name) needs a value that JSON can hold: \(describe(error))")
        }
    }
    return encoded
}

/// Texts of the log end at a NUL character.
func requireStorable(_ names: [String]) throws {
    guard let name = names.filter(\.hasNUL).min() else { return }
    throw WorkflowFailure("the name \(name.debugDescription) has a NUL character in it: remove that")
}
