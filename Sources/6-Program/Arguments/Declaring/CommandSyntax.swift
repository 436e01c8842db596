/// What one command takes, at its place below the root. Each value has a new instance of the command, for one command line.
struct CommandSyntax {
    /// From the root to this command.
    let path: [any NamedCommand.Type]
    /// Nil for a parent of subcommands, and for `help`.
    let command: (any ProgramCommand)?
    private(set) var parameters: [Parameter] = []
    /// Each comes after those that it includes, so the command is the last.
    private(set) var groups: [any ArgumentGroup] = []

    init(_ path: [any NamedCommand.Type]) {
        self.path = path
        command = (path.last as? any ProgramCommand.Type)?.init()
        if let command { collect(command, section: nil, isCommon: false) }
        if isHelp { parameters = HelpCommand.parameters }
    }

    private mutating func collect(_ group: any ArgumentGroup, section: String?, isCommon: Bool) {
        let isCommon = isCommon || type(of: group).isCommon
        for (label, property) in Mirror(reflecting: group).children {
            if let parameter = (property as? any ParameterProperty)?.parameter {
                // The storage of a property wrapper has an underscore before the property's name.
                parameter.adopt(property: label?.dropFirst() ?? "")
                parameter.section = section
                parameter.isCommon = isCommon
                parameters.append(parameter)
            } else if let included = property as? any GroupProperty {
                collect(included.group, section: section ?? included.title, isCommon: isCommon)
            }
        }
        groups.append(group)
    }

    var info: CommandInfo { path[path.count - 1].info }
    var root: CommandSyntax { CommandSyntax([path[0]]) }
    var isHelp: Bool { path.last is HelpCommand.Type }
    /// `raftoral workflow start`
    var title: String { path.map { $0.info.name }.joined(separator: " ") }

    var subcommands: [CommandSyntax] { subcommandTypes.map(below) }
    var defaultSubcommand: CommandSyntax? { info.defaultSubcommand.map(below) }
    /// This command, and all below it.
    var tree: [CommandSyntax] { [self] + subcommands.flatMap(\.tree) }

    /// Follows the words at the start that name subcommands, and removes them.
    func descending(_ words: inout ArraySlice<String>) -> CommandSyntax {
        guard let word = words.first, let next = subcommandTypes.first(where: { $0.info.names.contains(word) }) else {
            return self
        }
        words.removeFirst()
        return below(next).descending(&words)
    }

    func parameter(spelled spelling: String) -> Parameter? { parameters.first { $0.allSpellings.contains(spelling) } }

    /// The flags that need no declaration.
    var standardFlags: [Parameter] {
        (path[0].info.version == nil ? [] : [Parameter(.flag, "--version", "Show the version.")])
            + (isHelp ? [] : [Parameter(.flag, "-h --help", "Show this help.")])
    }

    /// What the help and the completions list. `--version` works everywhere, but only the root shows it.
    var listedParameters: [Parameter] {
        parameters.filter { !$0.help.isHidden } + standardFlags.filter { path.count == 1 || $0.name != "version" }
    }

    private var subcommandTypes: [any NamedCommand.Type] {
        info.subcommands + (path.count == 1 && command == nil ? [HelpCommand.self] : [])
    }

    private func below(_ subcommand: any NamedCommand.Type) -> CommandSyntax { CommandSyntax(path + [subcommand]) }
}

/// `help COMMAND…`, which every program with subcommands has.
private enum HelpCommand: NamedCommand {
    static let info = CommandInfo(name: "help", summary: "Show the help of a command.")

    static var parameters: [Parameter] {
        let names = Parameter(.positional, "", "").collecting([]) { $0 }
        names.adopt(property: "subcommands")
        return [names, Parameter(.flag, "-h --help -help", .hidden)]
    }
}
