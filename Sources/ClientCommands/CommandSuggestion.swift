import ArgumentParser

/// Without this, a mistyped command would be taken for an argument of 'serve', which asks for an address.
package enum CommandSuggestion {
    /// What to say of a first argument that is no command; nil when it is one, or a flag.
    package static func complaint(about arguments: [String], of root: any ParsableCommand.Type) -> String? {
        guard let word = arguments.first, !word.hasPrefix("-"), word != "help" else { return nil }
        let names = root.configuration.subcommands.map(name)
        guard !names.contains(word) else { return nil }
        let nested = root.configuration.subcommands.flatMap { command in
            command.configuration.subcommands.map { (word: name($0), path: "\(name(command)) \(name($0))") }
        }
        let all = names.map { (word: $0, path: $0) } + nested
        let near = all.filter { distance($0.word, word) <= min(2, word.count / 3) }.map { "'raftoral \($0.path)'" }
        let hint =
            near.isEmpty
            ? "The commands are \(names.joined(separator: ", "))." : "Is it \(near.joined(separator: " or "))?"
        return "There is no command '\(word.escapingControls())'. \(hint)"
    }

    /// What to add when the parser has refused `arguments` because it took a negative number for an option; nil when there
    /// was another reason.
    package static func hint(for arguments: [String], of root: any ParsableCommand.Type) -> String? {
        let end = arguments.firstIndex(of: "--") ?? arguments.endIndex
        guard let number = arguments[..<end].first(where: \.isNegativeNumber) else { return nil }
        let positive = arguments[..<end].map { $0.isNegativeNumber ? String($0.dropFirst()) : $0 } + arguments[end...]
        guard (try? root.parseAsRoot(positive)) != nil else { return nil }
        return "'\(number)' was taken for an option. Write --option=\(number), or end the options: … -- \(number)"
    }

    /// The name of which `word` is most likely a misspelling.
    package static func nearest(to word: String, among names: [String]) -> String? {
        guard word.count <= 64 else { return nil }
        let near = names.filter { distance($0, word) <= min(2, word.count / 3) || $0.sorted() == word.sorted() }
        return near.min { distance($0, word) < distance($1, word) }
    }

    private static func name(_ command: any ParsableCommand.Type) -> String { command._commandName }

    /// Letters to add, drop or change (Levenshtein).
    private static func distance(_ one: String, _ other: String) -> Int {
        let other = Array(other.prefix(64))
        var row = Array(0...other.count)
        for (index, letter) in one.enumerated() {
            var previous = row[0]
            row[0] = index + 1
            for slot in other.indices {
                let changed = previous + (letter == other[slot] ? 0 : 1)
                previous = row[slot + 1]
                row[slot + 1] = min(changed, previous + 1, row[slot] + 1)
            }
        }
        return row[other.count]
    }
}

extension String {
    /// Begins as one: no option does.
    var isNegativeNumber: Bool {
        first == "-" && dropFirst().first.map { $0.isASCII && $0.isNumber || $0 == "." } == true
    }
}
