import Glibc

/// The text of `--help`.
struct HelpPage {
    private static let explanationColumn = 26

    private let syntax: CommandSyntax
    private let parameters: [Parameter]
    private let width = max(HelpPage.terminalWidth ?? 80, 2 * HelpPage.explanationColumn)

    init(_ syntax: CommandSyntax, showsHidden: Bool) {
        self.syntax = syntax
        let hidden = syntax.parameters.filter { showsHidden && $0.help.isHidden && !$0.help.text.isEmpty }
        parameters = syntax.listedParameters + hidden
    }

    var text: String {
        let overview = ["OVERVIEW: " + syntax.info.summary, syntax.info.details].compactMap { $0 }
        let head = overview.map { wrapped($0, indent: 0) } + ["USAGE: " + syntax.usage]
        return (head + parameterSections + subcommandSections).joined(separator: "\n\n")
    }

    /// The arguments and the command's own options come first, and among those the required ones.
    private var parameterSections: [String] {
        let hasCommon = parameters.contains(where: \.isCommon)
        var sections: [(rank: Int, title: String, parameters: [Parameter])] = []
        for parameter in parameters.filter(\.isRequired) + parameters.filter({ !$0.isRequired }) {
            let isCommon = parameter.isCommon || hasCommon && parameter.name == "help"
            let (rank, title) =
                switch parameter.section {
                case _ where parameter.isPositional: (0, "Arguments")
                case let title?: (isCommon ? 4 : 2, title)
                case nil: isCommon ? (3, "Common options") : (1, "Options")
                }
            if let index = sections.firstIndex(where: { $0.title == title }) {
                sections[index].parameters.append(parameter)
            } else {
                sections.append((rank, title, [parameter]))
            }
        }
        return sections.sorted { $0.rank < $1.rank }.map {
            section($0.title, $0.parameters.map { ($0.label, $0.explanation) })
        }
    }

    private var subcommandSections: [String] {
        guard !syntax.info.sections.isEmpty else { return [] }
        let defaultName = syntax.info.defaultSubcommand?.info.name
        let sections = syntax.info.sections.map { title, commands in
            let rows = commands.map { $0.info }.map {
                ($0.names.joined(separator: ", ") + ($0.name == defaultName ? " (default)" : ""), $0.summary)
            }
            return section(title.map { "\($0) subcommands" } ?? "Subcommands", rows)
        }
        return sections + ["'\(syntax.title) <subcommand> --help' explains a subcommand."]
    }

    private func section(_ title: String, _ rows: [(label: String, text: String)]) -> String {
        let lines = rows.map { label, text in
            let head = "  " + label
            let body = wrapped(text, indent: Self.explanationColumn)
            return head.count < Self.explanationColumn ? head + body.dropFirst(head.count) : head + "\n" + body
        }
        return ([title.uppercased() + ":"] + lines).joined(separator: "\n")
    }

    /// An indented line is an example to copy, so it stays whole.
    private func wrapped(_ text: String, indent: Int) -> String {
        var lines: [Substring] = []
        for var rest in text.split(separator: "\n", omittingEmptySubsequences: false) {
            while rest.count >= width - indent, !rest.hasPrefix(" "),
                let space = rest.prefix(width - indent).lastIndex(of: " ") ?? rest.firstIndex(of: " ")
            {
                lines.append(rest[..<space])
                rest = rest[space...].drop { $0 == " " }
            }
            lines.append(rest)
        }
        return lines.map { String(repeating: " ", count: indent) + $0 }.joined(separator: "\n")
    }

    private static var terminalWidth: Int? {
        if let columns = getenv("COLUMNS").flatMap({ Int(String(cString: $0)) }) { return columns }
        var size = winsize()
        return ioctl(STDOUT_FILENO, UInt(TIOCGWINSZ), &size) == 0 && size.ws_col > 0 ? Int(size.ws_col) : nil
    }
}

extension CommandSyntax {
    /// `raftoral workflow signal [<options>] --name <name> <id>`
    var usage: String {
        guard info.subcommands.isEmpty else { return title + " <subcommand>" }
        let flags = listedParameters.filter { $0.isRequired && !$0.isPositional }
        let words = (flags + listedParameters.filter(\.isPositional)).map {
            $0.isRequired ? $0.synopsis() : "[\($0.synopsis())\($0.isRepeating ? " ..." : "")]"
        }
        return ([title, "[<options>]"] + words).joined(separator: " ")
    }
}

extension Parameter {
    fileprivate var label: String {
        let names = spellings.filter { !$0.hasPrefix("--") } + spellings.filter { $0.hasPrefix("--") }
        return synopsis(names.joined(separator: ", ") + (negation.map { "/" + $0 } ?? ""))
    }

    var explanation: String {
        var notes = choices.isEmpty ? [] : ["values: " + choices.joined(separator: ", ")]
        if let defaultText, !defaultText.isEmpty { notes.append("default: " + defaultText) }
        if kind == .negatableFlag, !isGiven, value as? Bool == true { notes.append("default: --" + name) }
        return help.text + (notes.isEmpty ? "" : " (\(notes.joined(separator: "; ")))")
    }
}
