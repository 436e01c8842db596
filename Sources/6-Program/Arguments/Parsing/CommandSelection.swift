import Glibc
import RaftoralBase

/// Finds the command that a command line names, and whether the user only wants information about it.
struct CommandSelection {
    let syntax: CommandSyntax
    /// The words that name the command, as they were typed.
    let typedNames: [String]
    let scanner: WordScanner
    private(set) var request: InformationRequest?
    /// Mistakes that count even beside `--help`.
    private(set) var misuses: [String] = []

    init(_ words: [String], root: any NamedCommand.Type) {
        var rest = words[...]
        let named = CommandSyntax([root]).descending(&rest)
        typedNames = Array(words[..<rest.startIndex])
        let isMistyped = rest.first.map { !$0.hasPrefix("-") } == true
        // `raftoral --help` is about the program, but `raftoral --bootstrap --help` about its default command.
        let isAboutNamed = rest.count == 1 && InformationRequest(WordScanner(rest, for: named), about: named) != nil
        syntax = isMistyped || isAboutNamed ? named : named.defaultSubcommand ?? named
        scanner = WordScanner(rest, for: syntax)

        misuses = scanner.misuses
        request = InformationRequest(completionIn: rest, of: syntax) ?? InformationRequest(scanner, about: syntax)
        if isMistyped, typedNames.isEmpty, syntax.command == nil { request = nil }
        if request == nil, syntax.command == nil, leftovers.isEmpty {
            var topic = scanner.assignments.filter(\.parameter.isPositional).map(\.text)[...]
            request = .help(syntax.isHelp ? syntax.root.descending(&topic) : syntax, showsHidden: false)
        }
    }

    /// A message for each word that no parameter takes.
    var leftovers: [String] {
        let flags = scanner.unknownFlags.map { Suggestion.forUnknownFlag($0, of: syntax) }
        if syntax.command == nil, let word = scanner.extraWords.first {
            return [Suggestion.forUnknownCommand(word, below: syntax)]
        }
        return flags + scanner.extraWords.map { "Unexpected argument '\($0.escapingControls())'" }
    }
}

/// What every command answers without running.
enum InformationRequest {
    case help(CommandSyntax, showsHidden: Bool)
    case description(CommandSyntax)
    case version(String)
    case completion(shell: String, root: any NamedCommand.Type)

    fileprivate init?(_ scanner: WordScanner, about syntax: CommandSyntax) {
        let flags = scanner.undeclared
        if !flags.isDisjoint(with: ["-h", "-help", "--help", "--help-hidden"]) {
            self = .help(syntax, showsHidden: flags.contains("--help-hidden"))
        } else if flags.contains("--experimental-dump-help") {
            self = .description(syntax)
        } else if flags.contains("--version"), let version = syntax.path[0].info.version {
            self = .version(version)
        } else {
            return nil
        }
    }

    /// `--generate-completion-script [SHELL]`. The default is the user's login shell.
    fileprivate init?(completionIn words: ArraySlice<String>, of syntax: CommandSyntax) {
        let flag = "--generate-completion-script"
        let rest = words.beforeTerminator.drop { $0 != flag && !$0.hasPrefix(flag + "=") }
        guard let word = rest.first else { return nil }
        let given =
            word == flag ? rest.dropFirst().prefix(1).first { !$0.isFlag } : String(word.dropFirst(flag.count + 1))
        let login = getenv("SHELL").flatMap { String(cString: $0).split(separator: "/").last }
        self = .completion(shell: given ?? String(login ?? ""), root: syntax.path[0])
    }

    func answer() throws(UsageError) -> String {
        switch self {
        case .help(let syntax, let showsHidden): return HelpPage(syntax, showsHidden: showsHidden).text
        case .description(let syntax): return JSONDescription(syntax).text
        case .version(let version): return version
        case .completion(let name, let root):
            guard let shell = Shell(rawValue: name) else {
                throw UsageError("There are no completions for '\(name.escapingControls())'. Name bash, zsh or fish.")
            }
            return shell.completionScript(for: root)
        }
    }
}
