import RaftoralBase

/// Says what a mistyped word was probably meant to be.
enum Suggestion {
    /// The name of which `word` is most likely a misspelling.
    static func nearest(to word: String, among names: [String]) -> String? {
        word.closest(among: names, mistakeCountMax: min(2, word.count / 3))
    }

    static func forUnknownCommand(_ word: String, below parent: CommandSyntax) -> String {
        let near = parent.tree.dropFirst().filter { nearest(to: word, among: $0.info.names) != nil }
        let hint =
            near.isEmpty
            ? "The commands are \(parent.info.subcommands.map { $0.info.name }.joined(separator: ", "))."
            : "Is it \(near.map { "'\($0.title)'" }.joined(separator: " or "))?"
        return "There is no command '\(word.escapingControls())'. \(hint)"
    }

    static func forUnknownFlag(_ flag: String, of syntax: CommandSyntax) -> String {
        let names = syntax.listedParameters.flatMap(\.longNames)
        let name = String(flag.drop { $0 == "-" })
        let near = nearest(to: name, among: names) ?? names.first { name.count > 1 && $0.hasPrefix(name) }
        let hint = forNegativeNumber(flag) ?? near.map { ". Did you mean '--\($0)'?" } ?? ""
        return "Unknown option '\(flag.escapingControls())'\(hint)"
    }

    static func forNegativeNumber(_ word: String) -> String? {
        guard word.isNegativeNumber else { return nil }
        let number = word.escapingControls()
        return ". '\(number)' was taken for an option. Write --option=\(number), or end the options: … -- \(number)"
    }
}

extension ProgramCommand {
    /// For a flag among the `@Unrecognized` words that the command does not want either.
    package static func unknownFlag(_ flag: String) -> UsageError {
        UsageError(Suggestion.forUnknownFlag(flag, of: CommandSyntax([self])))
    }
}
