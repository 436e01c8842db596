import RaftoralBase

/// A value for a parameter, from the command line or from a setting.
struct Assignment {
    let parameter: Parameter
    /// The flag as it was typed. Nil for a positional argument and for a setting.
    var spelling: String?
    let text: String
    /// The variable, or the line of a file. Nil for the command line.
    var source: String?
}

/// Gives each word after the name of a command to a parameter. It converts no values, and continues after a mistake.
struct WordScanner {
    private(set) var assignments: [Assignment] = []
    /// Known flags that lack a value, or have one too many.
    private(set) var misuses: [String] = []
    /// Flags that the command does not declare. `--help` is one of them.
    private(set) var unknownFlags: [String] = []
    private(set) var extraWords: [String] = []
    /// The spellings that may ask for help or the version, also if an `@Unrecognized` property has taken them.
    private(set) var undeclared: Set<String> = []

    private let syntax: CommandSyntax
    private let catchAll: Parameter?
    private var positionals: ArraySlice<Parameter>
    private var rest: ArraySlice<String>

    init(_ words: ArraySlice<String>, for syntax: CommandSyntax) {
        self.syntax = syntax
        catchAll = syntax.parameters.first { $0.kind == .unrecognized }
        positionals = syntax.parameters.filter { $0.kind == .positional }[...]
        rest = words.beforeTerminator
        let values = words[rest.endIndex...].dropFirst(catchAll == nil ? 1 : 0)
        while let word = rest.popFirst() {
            if word.isFlag { scan(flag: word) } else { scan(value: word) }
        }
        for word in values { scan(value: word) }
    }

    private mutating func scan(value: String) {
        guard let parameter = positionals.first ?? catchAll else { return extraWords.append(value) }
        if !parameter.isRepeating { positionals.removeFirst() }
        assignments.append(Assignment(parameter: parameter, text: value))
    }

    private mutating func scan(flag word: String) {
        // By scalars, because a value may begin with a combining mark.
        let parts = word.unicodeScalars.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
        let spelling = String(parts[0])
        let isLong = word.hasPrefix("--")
        // `--query=$UNSET` must not mean the empty query, so it counts as `--query`.
        let attached = parts.count == 1 || isLong && parts[1].isEmpty ? nil : String(parts[1])
        if let parameter = syntax.parameter(spelled: spelling) { return assign(parameter, spelling, attached) }

        // `-ba HOST:PORT` is `-b -a HOST:PORT`.
        let letters = isLong || attached != nil ? [] : word.dropFirst().map { "-\($0)" }
        let unknownLetters = letters.filter { syntax.parameter(spelled: $0) == nil }
        // `-bh` asks for help, but `-path` is a mistake.
        undeclared.insert(unknownLetters == ["-h"] ? "-h" : spelling)
        if catchAll != nil, unknownLetters == letters || word.isNegativeNumber { return scan(value: word) }
        if letters.isEmpty || !unknownLetters.isEmpty {
            unknownFlags.append(spelling)
            // The next word is probably its value, and no second mistake.
            if attached == nil, rest.first?.isFlag == false { rest.removeFirst() }
            return
        }
        for letter in letters {
            if let parameter = syntax.parameter(spelled: letter) { assign(parameter, letter, nil) }
        }
    }

    private mutating func assign(_ parameter: Parameter, _ spelling: String, _ attached: String?) {
        let text: String
        if !parameter.takesValue {
            guard attached == nil else { return misuses.append("'\(spelling)' takes no value: write it without '='.") }
            text = "\(spelling != parameter.negation)"
        } else if let attached {
            text = attached
        } else if let next = rest.first, !next.isFlag || parameter.kind == .dashedOption {
            text = rest.removeFirst()
        } else {
            let hint = rest.first.flatMap(Suggestion.forNegativeNumber) ?? ""
            return misuses.append("Missing value for '\(parameter.synopsis(spelling))'\(hint)")
        }
        assignments.append(Assignment(parameter: parameter, spelling: spelling, text: text))
    }
}

extension Collection<String> {
    /// The words before `--`. All after it are values.
    var beforeTerminator: SubSequence { prefix { $0 != "--" } }
}

extension String {
    /// A single dash is a value: it stands for standard input or output.
    var isFlag: Bool { first == "-" && self != "-" }

    /// Whether it begins as a negative number, which no flag does.
    package var isNegativeNumber: Bool {
        first == "-" && dropFirst().first.map { $0.isASCII && $0.isNumber || $0 == "." } == true
    }
}
