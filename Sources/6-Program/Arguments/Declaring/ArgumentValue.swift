/// A type that one word of a command line can express.
package protocol ArgumentValue {
    /// The words that the help and the completions offer. Empty if there are too many.
    static var choices: [String] { get }
    init?(argument: String)
    /// How the help shows this value as a default.
    var argument: String { get }
}

extension ArgumentValue {
    package static var choices: [String] { [] }

    package var argument: String { "\(self)" }

    static func read(_ word: String) throws -> Self {
        if let value = Self(argument: word) { return value }
        if let integer = self as? any FixedWidthInteger.Type { throw UsageError("write \(integer.range)") }
        throw UsageError(
            choices.isEmpty ? "see --help for its form" : "write one of \(choices.joined(separator: ", "))")
    }
}

extension FixedWidthInteger {
    fileprivate static var range: String { "a whole number from \(min) to \(max)" }
}

extension ArgumentValue where Self: LosslessStringConvertible {
    package init?(argument: String) { self.init(argument) }
}

extension String: ArgumentValue {}
extension Int: ArgumentValue {}
extension Int32: ArgumentValue {}
extension Int64: ArgumentValue {}
extension UInt16: ArgumentValue {}
extension UInt32: ArgumentValue {}
extension UInt64: ArgumentValue {}
extension Float: ArgumentValue {}
extension Double: ArgumentValue {}
