import ArgumentParser
import RaftoralClientCommands

/// A command that runs a node.
protocol NodeCommand: ParsableCommand {
    var settings: ServerSettings { get }
    var node: NodeOptions { get }
}

/// What a node would start with, without the flags that its parser refuses.
struct NodeFlags {
    private typealias Item = (flag: CommandDescription.Flag?, words: [String])

    /// The parser demands an address, and takes the last one.
    private static let standInAddress = "--address=127.0.0.1:1"

    let settings: ServerSettings
    /// False: `settings` have a stand-in.
    let hasAddress: Bool
    let settingsFile: String?
    /// `settings` have it only together with an archive.
    let archiveKeyFile: String?

    init?(_ invocation: Invocation, isStandby: Bool, _ findings: inout ConfigFindings) throws(SettingsFailure) {
        let command: any NodeCommand.Type = isStandby ? StandbyCommand.Follow.self : ServeCommand.self
        let description = try CommandDescription(command)
        let items = Self.items(in: invocation.arguments.dropFirst(isStandby ? 2 : 1), description)
        let namesOnlyFiles = items.allSatisfy {
            ["-file", "-cert", "-key", "-ca"].contains(where: ($0.flag?.name ?? "").hasSuffix)
        }
        if invocation.settingsFile == nil, !items.isEmpty, namesOnlyFiles { findings.scope = .files }
        for text in invocation.mistakes.texts { findings.addMistake(text) }
        if invocation.mistakes.isFull { findings.warn("the settings have too many mistakes, so the rest is not read") }
        for text in invocation.warnings { findings.warn(text) }

        var usable: [Item] = []
        for item in items {
            do {
                _ = try Self.parse([item], as: command)
                usable.append(item)
            } catch {
                let source = item.flag.flatMap { invocation.source(of: $0.name) }.map { "\($0): " } ?? ""
                findings.addMistake(source + command.message(for: error))
            }
        }
        if findings.scope == .node, !items.contains(where: { $0.flag?.name == "address" }) {
            findings.addMistake("--address is missing. Give the node's flags, its variables, or --config FILE.")
        }
        do {
            let parsed = try Self.parse(usable, as: command)
            for text in parsed.broken where findings.scope == .node { findings.addMistake(text) }
            (settings, archiveKeyFile) = (parsed.value.settings, parsed.value.node.archiving.archiveKeyFile)
        } catch {
            findings.addMistake(command.message(for: error))
            return nil
        }
        hasAddress = usable.contains { $0.flag?.name == "address" }
        settingsFile = invocation.settingsFile
    }

    private static func parse(_ items: [Item], as command: any NodeCommand.Type) throws -> (
        value: any NodeCommand, broken: [String]
    ) {
        try FlagRules.collect { try command.parse([standInAddress] + items.flatMap(\.words)) }
    }

    /// Joins each flag with its value. An unknown flag is taken to have one.
    private static func items(in arguments: ArraySlice<String>, _ command: CommandDescription) -> [Item] {
        var (rest, items) = (arguments, [Item]())
        while let word = rest.popFirst() {
            let named = command.flags.filter { $0.isGiven(by: word) }
            let flag = named.first(where: \.takesValue) ?? named.first
            let wantsValue = word.hasPrefix("-") && !word.contains("=") && flag?.takesValue != false
            let hasValue = wantsValue && rest.first.map { $0 == "-" || !$0.hasPrefix("-") } == true
            items.append((flag, hasValue ? [word, rest.removeFirst()] : [word]))
        }
        return items
    }
}
