/// A mistake in a script.
struct ScriptError: Error, CustomStringConvertible {
    let description: String

    init(_ description: String) { self.description = description }
}

/// One argument in a script: `word`, `name=word`, `name='some words'`, `name={terms}` or `name=Type{terms}`.
struct Term {
    var name = ""
    var word = ""
    /// Nil unless braces follow the word.
    var terms: [Term]?

    static func list(_ text: String) throws -> [Term] {
        var rest = text[...]
        let terms = try list(&rest)
        guard rest.isEmpty else { throw ScriptError("a brace closes that was not opened") }
        return terms
    }

    private static func list(_ rest: inout Substring) throws -> [Term] {
        var terms: [Term] = []
        while true {
            rest = rest.drop { $0 == " " }
            guard let first = rest.first, first != "}" else { return terms }
            var term = Term(word: word(&rest))
            if rest.first == "=" {
                rest.removeFirst()
                (term.name, term.word) = (term.word, word(&rest))
            }
            if rest.first == "{" {
                rest.removeFirst()
                term.terms = try list(&rest)
                guard rest.popFirst() == "}" else { throw ScriptError("a brace is not closed") }
            }
            terms.append(term)
        }
    }

    private static func word(_ rest: inout Substring) -> String {
        let isQuoted = rest.first == "'"
        let word = isQuoted ? rest.dropFirst().prefix { $0 != "'" } : rest.prefix { !" ={}".contains($0) }
        rest = rest.dropFirst(word.count + (isQuoted ? 2 : 0))
        return String(word)
    }
}

/// Reads `2s` or `1.5s`. Nil for any other word.
func milliseconds(_ word: String) -> Int64? {
    word.last == "s" ? Double(word.dropLast()).map { Int64(($0 * 1_000).rounded()) } : nil
}

func seconds(_ milliseconds: Int64) -> String {
    milliseconds % 1_000 == 0 ? "\(milliseconds / 1_000)s" : "\(Double(milliseconds) / 1_000)s"
}
