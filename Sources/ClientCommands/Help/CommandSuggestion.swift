import ArgumentParser

/// Without this, a mistyped command would be taken for an argument of 'serve', which asks for an address.
package enum CommandSuggestion {
    /// What to say of a first argument that is no command; nil when it is one, or a flag.
    package static func complaint(about arguments: [String], of root: any ParsableCommand.Type) -> String? {
        guard let word = arguments.first, !word.hasPrefix("-"), word != "help" else { return nil }
        let names = root.configuration.subcommands.map(name)
        guard subcommand(word, of: root) == nil else { return nil }
        let nested = root.configuration.subcommands.flatMap { command in
            command.configuration.subcommands.map { (word: name($0), path: "\(name(command)) \(name($0))") }
        }
        let all = names.map { (word: $0, path: $0) } + nested
        let near = all.filter { nearest(to: word, among: [$0.word]) != nil }.map { "'raftoral \($0.path)'" }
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

    /// Returns the subcommand that has this name or alias.
    package static func subcommand(_ word: String, of parent: any ParsableCommand.Type) -> (any ParsableCommand.Type)? {
        parent.configuration.subcommands.first { name($0) == word || $0.configuration.aliases.contains(word) }
    }

    /// The name of which `word` is most likely a misspelling.
    package static func nearest(to word: String, among names: [String]) -> String? {
        word.closest(among: names, mistakeCountMax: min(2, word.count / 3))
    }

    /// Returns the word that selects the command. Unless it is configured, the parser makes `set-current` of `SetCurrent`.
    package static func name(_ command: any ParsableCommand.Type) -> String {
        command.configuration.commandName
            ?? String("\(command)".flatMap { $0.isUppercase ? "-" + $0.lowercased() : String($0) }.dropFirst())
    }
}

extension String {
    /// Begins as one: no option does.
    var isNegativeNumber: Bool {
        first == "-" && dropFirst().first.map { $0.isASCII && $0.isNumber || $0 == "." } == true
    }
}
