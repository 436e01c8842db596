import RaftoralBase

/// A rule that did not hold.
public struct Violation: Sendable, Equatable, CustomStringConvertible {
    /// Short and the same for every instance of the rule.
    public var invariant: String
    public var detail: String
    public var step: UInt64
    public var time: Nanoseconds

    public var description: String {
        "\(invariant): \(detail) (step \(step), \(time / 1_000_000) ms)"
    }
}
