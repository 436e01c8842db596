import RaftoralArguments
import RaftoralBase

/// A command that runs a node.
protocol NodeCommand: ProgramCommand {
    var settings: ServerSettings { get }
    var node: NodeOptions { get }
}

/// What a node would start with, without the flags that its parser refuses.
struct NodeFlags {
    let settings: ServerSettings
    /// False: `settings` have a stand-in.
    let hasAddress: Bool
    let settingsFile: String?
    /// `settings` have it only together with an archive.
    let archiveKeyFile: String?

    init?(_ invocation: Invocation, _ findings: inout ConfigFindings) {
        let applied = invocation.settings
        let names = invocation.givenNames.filter { $0 != "config" }
        let namesOnlyFiles = names.allSatisfy { ["-file", "-cert", "-key", "-ca"].contains(where: $0.hasSuffix) }
        if applied.file == nil, !names.isEmpty, namesOnlyFiles { findings.scope = .files }
        for text in applied.mistakes.texts { findings.addMistake(text) }
        if applied.mistakes.isFull { findings.warn("the settings have too many mistakes, so the rest is not read") }
        for text in applied.warnings { findings.warn(text) }
        for mistake in invocation.mistakes {
            findings.addMistake((mistake.source.map { "\($0): " } ?? "") + mistake.text)
        }
        if findings.scope == .node, !names.contains("address") {
            findings.addMistake("--address is missing. Give the node's flags, its variables, or --config FILE.")
        }
        hasAddress = invocation.givenValue(of: "address") != nil
        settingsFile = applied.file
        do {
            let checked = try invocation.checkedCommand(standIns: ["address": "127.0.0.1:1"])
            guard let command = checked.command as? any NodeCommand else { invariantBroken("the command runs a node") }
            for text in checked.broken where findings.scope == .node { findings.addMistake(text) }
            settings = command.settings
            archiveKeyFile = command.node.archiving.archiveKeyFile
        } catch {
            findings.addMistake("\(error)")
            return nil
        }
    }
}
