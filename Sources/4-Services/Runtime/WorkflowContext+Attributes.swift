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
    /// - Throws: `StepFailed` if a value is too large or does not have the attribute's registered type. Then none is set.
    @concurrent
    public func upsertSearchAttributes(_ values: [String: (any Encodable & Sendable)?]) async throws {
        try requireStorable(Array(values.keys))
        var outcome = StepOutcome(value: .null, attempt: 1)
        for (name, value) in values {
            outcome.searchAttributes[name] = try value.map { try JSON.encode(searchAttribute: $0) } ?? Payload.null
        }
        var call = Call(.sideEffect, "raftoral/search-attributes")
        call.traits = .isPublished
        let _: Nothing = try value(of: try await record(of: call) { [outcome] _, _ in outcome })
    }
}

/// Texts of the log end at a NUL character.
func requireStorable(_ names: [String]) throws {
    guard let name = names.filter(\.hasNUL).min() else { return }
    throw WorkflowFailure("the name \(name.debugDescription) has a NUL character in it: remove that")
}
