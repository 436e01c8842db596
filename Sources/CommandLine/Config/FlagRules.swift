import ArgumentParser

/// Lets `raftoral config check` hear of every rule that the flags of a node break. The parser stops at the first error, and
/// passes no context to `validate`.
enum FlagRules {
    /// Flags are parsed before any other thread starts.
    nonisolated(unsafe) private static var broken: [String]?

    /// Throws, except within `collect`.
    static func refuse(_ text: String) throws {
        guard broken?.append(text) != nil else { throw ValidationError(text) }
    }

    static func collect<Value>(_ parse: () throws -> Value) rethrows -> (value: Value, broken: [String]) {
        broken = []
        defer { broken = nil }
        let value = try parse()
        return (value, broken ?? [])
    }
}
