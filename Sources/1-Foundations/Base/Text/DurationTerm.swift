/// A number and its unit in a duration of Go's form, such as `1h30m` or `1.5s`.
package struct DurationTerm {
    package let count: Double
    package let unit: Double

    package var length: Double { count * unit }

    /// Returns nil unless the text is one or more terms. `apply` depends on what this accepts.
    /// - Parameter units: the length of each unit that is allowed, by its name.
    package static func all(in text: Substring, units: [Substring: Double]) -> [DurationTerm]? {
        var (rest, terms) = (text, [DurationTerm]())
        repeat {
            let number = rest.prefix(while: "0123456789.".contains)
            let name = rest[number.endIndex...].prefix(while: \.isLetter)
            guard let count = Double(number), let unit = units[name] else { return nil }
            terms.append(DurationTerm(count: count, unit: unit))
            rest = rest[name.endIndex...]
        } while !rest.isEmpty
        return terms
    }
}
