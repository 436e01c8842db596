import RaftoralBase
import RaftoralCredentials

/// A `config` or `credentials` file of AWS's tools. Messages show none of its content, which may be secret.
struct ProfileFile: Sendable {
    /// The settings by the words between the brackets. A setting that is indented below `s3 =` has the name `s3.NAME`.
    private(set) var sections: [String: [String: String]] = [:]

    init() {}

    init(_ saved: SavedText, path: String) throws(ObjectStoreError) {
        var section: String?
        var parent: (name: String, depth: Int)?
        for (offset, whole) in saved.text.split(separator: "\n", omittingEmptySubsequences: false).enumerated() {
            let line = whole.drop(while: \.isWhitespace)
            let depth = whole.utf8.count - line.utf8.count
            guard let first = line.first, first != "#", first != ";" else { continue }
            let outer = parent.flatMap { depth > $0.depth ? $0.name : nil }
            if first == "[", let end = line.firstIndex(of: "]") {
                let name = Self.words(line[..<end].dropFirst().filter { $0 != "\"" && $0 != "'" }[...])
                sections[name] = sections[name] ?? [:]
                (section, parent) = (name, nil)
            } else if let section, let sign = line.firstIndex(where: { $0 == "=" || $0 == ":" }) {
                let (name, value) = (
                    Self.words(line[..<sign].prefix(256)).lowercased(), Self.value(line[sign...].dropFirst())
                )
                if outer == nil { parent = value.isEmpty ? (name, depth) : nil }
                if !value.isEmpty { sections[section]?[outer.map { "\($0).\(name)" } ?? name] = value }
            } else if section == nil || depth == 0 {
                let expected = section == nil ? "a profile, such as [default]" : "[PROFILE] or NAME = VALUE"
                throw ObjectStoreError(.refused, "\(path), line \(offset + 1): expected \(expected)")
            }
        }
    }

    private static func words(_ text: Substring) -> String {
        text.split(whereSeparator: \.isWhitespace).joined(separator: " ")
    }

    /// A comment begins only after white space, because secrets and URLs may contain its signs.
    private static func value(_ text: Substring) -> String {
        var value = ""
        for character in text.drop(while: \.isWhitespace) {
            if character == "#" || character == ";", value.last?.isWhitespace == true { break }
            value.append(character)
        }
        while value.last?.isWhitespace == true { value.removeLast() }
        return value
    }
}
