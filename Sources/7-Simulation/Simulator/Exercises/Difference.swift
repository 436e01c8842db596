/// Says how a value differs from its prediction. Whole messages are too long to read, so it names the fields that differ.
package struct Difference: CustomStringConvertible {
    private var parts: [String] = []

    /// A value whose text has at most so many characters is shown whole.
    private static let characterCountMax = 400

    package init<Value: Equatable>(_ subject: String, _ found: Value, _ predicted: Value) {
        add(subject, found, predicted)
    }

    package var description: String { parts.joined(separator: "; ") }

    private mutating func add<Value: Equatable>(_ path: String, _ found: Value, _ predicted: Any) {
        guard found != predicted as? Value else { return }
        let (left, right) = ("\(found)", "\(predicted)")
        guard max(left.count, right.count) > Self.characterCountMax else {
            return parts.append("\(path): found \(left), predicted \(right)")
        }
        let (one, other, partCount) = (Mirror(reflecting: found), Mirror(reflecting: predicted), parts.count)
        if one.displayStyle != .dictionary, !(found is [UInt8]),
            one.children.map(\.label) == other.children.map(\.label)
        {
            for (index, (field, twin)) in zip(one.children, other.children).enumerated() {
                guard let value = field.value as? any Equatable else { continue }
                add("\(path).\(field.label ?? String(index))", value, twin.value)
            }
        }
        guard parts.count == partCount else { return }
        let start = max(0, zip(left, right).prefix { $0 == $1 }.count - Self.characterCountMax / 2)
        let excerpts = [left, right].map { $0.dropFirst(start).prefix(Self.characterCountMax) }
        parts.append("\(path): found …\(excerpts[0]), predicted …\(excerpts[1])")
    }
}
