import FoundationEssentials
import RaftoralBase

/// What `--experimental-dump-help` prints. Scripts and the manual page read it, so its keys are a released format.
struct JSONDescription: Encodable {
    private let serializationVersion = 0
    private let command: CommandRecord

    init(_ syntax: CommandSyntax) { command = CommandRecord(syntax) }

    var text: String {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.prettyPrinted, .sortedKeys]
        guard let data = try? encoder.encode(self) else { invariantBroken("texts and lists can be encoded") }
        return String(decoding: data, as: UTF8.self)
    }
}

private struct CommandRecord: Encodable {
    let commandName: String
    let aliases: [String]?
    let superCommands: [String]?
    let abstract: String
    let discussion: String?
    let shouldDisplay = true
    let defaultSubcommand: String?
    let subcommands: [CommandRecord]?
    let arguments: [ParameterRecord]

    init(_ syntax: CommandSyntax) {
        commandName = syntax.info.name
        aliases = syntax.info.aliases.unlessEmpty
        superCommands = syntax.path.dropLast().map { $0.info.name }.unlessEmpty
        abstract = syntax.info.summary
        discussion = syntax.info.details
        defaultSubcommand = syntax.info.defaultSubcommand?.info.name
        subcommands = syntax.subcommands.map(CommandRecord.init).unlessEmpty
        arguments = (syntax.parameters + syntax.standardFlags).flatMap { parameter in
            [ParameterRecord(parameter, parameter.spellings)]
                + (parameter.negation.map { [ParameterRecord(parameter, [$0])] } ?? [])
        }
    }
}

private struct ParameterRecord: Encodable {
    struct Name: Encodable {
        let kind: String
        let name: String

        init(_ spelling: String) {
            name = String(spelling.drop { $0 == "-" })
            kind = spelling.hasPrefix("--") ? "long" : name.count == 1 ? "short" : "longWithSingleDash"
        }
    }

    let kind: String
    let parsingStrategy: String
    let names: [Name]?
    let preferredName: Name?
    let valueName: String
    let abstract: String?
    let sectionTitle: String?
    let shouldDisplay: Bool
    let isOptional: Bool
    let isRepeating: Bool
    let defaultValue: String?
    let allValues: [String]?
    let completionKind: [String: [String: [String]]]?

    init(_ parameter: Parameter, _ spellings: [String]) {
        (kind, parsingStrategy) =
            switch parameter.kind {
            case .flag, .negatableFlag: ("flag", "default")
            case .option: ("option", "default")
            case .dashedOption: ("option", "unconditional")
            case .positional: ("positional", "default")
            case .unrecognized: ("positional", "allUnrecognized")
            }
        names = spellings.map(Name.init).unlessEmpty
        preferredName = names?.first { $0.kind == "long" }
        valueName = parameter.help.valueName ?? preferredName?.name ?? parameter.name
        abstract = parameter.help.text.unlessEmpty
        sectionTitle = parameter.section
        shouldDisplay = !parameter.help.isHidden
        isOptional = !parameter.isRequired
        isRepeating = parameter.isRepeating
        defaultValue = parameter.defaultText?.unlessEmpty
        allValues = parameter.choices.unlessEmpty
        completionKind =
            switch parameter.completion {
            case .file: ["file": ["extensions": []]]
            case .directory: ["directory": [:]]
            case .list(let values): ["list": ["values": values]]
            case nil: nil
            }
    }
}

extension Collection {
    fileprivate var unlessEmpty: Self? { isEmpty ? nil : self }
}
