import RaftoralArguments

/// How all commands read the words and numbers that people type.
package enum Spelling {
    /// Returns the same text for `timed-out`, `TimedOut` and `TIMED_OUT`, and for `canceled` and `cancelled`.
    package static func key(_ text: String) -> String {
        text.lowercased().filter { !"-_ ".contains($0) }.replacing("cancelled", with: "canceled")
    }

    /// Reads `25` or `25%`. The cluster checks the range.
    static func percentage(_ text: String) throws -> Float {
        guard let value = number(text, unit: "%") else {
            throw UsageError("write a percentage from 0 to 100, such as 25 or 25%")
        }
        return value
    }

    /// Reads `10` or `10/s`. The cluster checks the range.
    static func rate(_ text: String) throws -> Float {
        guard let value = number(text, unit: "/s") else {
            throw UsageError("write a number per second, such as 10 or 10/s")
        }
        return value
    }

    private static func number(_ text: String, unit: String) -> Float? {
        let digits = text.dropLast(text.hasSuffix(unit) ? unit.count : 0)
        return Float(digits.last == " " ? digits.dropLast() : digits)
    }
}

/// One of a few words, in any spelling with the same `Spelling.key`. The help and the completions list the words.
package protocol Choice: ArgumentValue, CaseIterable, RawRepresentable where RawValue == String {}

extension Choice {
    package static var choices: [String] { names }

    package var argument: String { rawValue }

    package init?(argument: String) {
        guard let choice = try? Self.choice(argument) else { return nil }
        self = choice
    }
}

// A public enum cannot be a `Choice`, so its flag uses these directly.
extension CaseIterable where Self: RawRepresentable, RawValue == String {
    package static var names: [String] { allCases.map(\.rawValue) }

    package static func choice(_ text: String) throws -> Self {
        guard let choice = allCases.first(where: { Spelling.key($0.rawValue) == Spelling.key(text) }) else {
            throw UsageError("write one of \(names.joined(separator: ", "))")
        }
        return choice
    }
}

extension Help {
    package static func duration(_ text: String) -> Help { Help(text, valueName: "duration") }

    package static func time(_ text: String) -> Help { Help(text, valueName: "time") }

    package static func size(_ text: String) -> Help { Help(text, valueName: "size") }

    package static func file(_ text: String) -> Help { Help(text, valueName: "file") }
}
