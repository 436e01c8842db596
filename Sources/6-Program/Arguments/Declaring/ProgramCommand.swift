/// A struct whose properties are `@Option`, `@Flag`, `@Argument` and `@Include`.
package protocol ArgumentGroup {
    /// Whether most commands include the group. The help lists it after the command's own options.
    static var isCommon: Bool { get }
    init()
    /// Throws a `UsageError` if the values do not fit together. Included groups are validated first.
    func validate() throws
    /// Implement this instead of `validate` where `raftoral config check` must report every broken rule.
    func brokenRules() throws -> [String]
}

extension ArgumentGroup {
    package static var isCommon: Bool { false }

    package func validate() throws {}

    package func brokenRules() throws -> [String] {
        do { try validate() } catch let error as UsageError { return [error.description] }
        return []
    }
}

/// A word of the command line that selects what the program does: a `ProgramCommand`, or a parent of subcommands.
package protocol NamedCommand: SendableMetatype {
    static var info: CommandInfo { get }
}

/// A command without subcommands.
package protocol ProgramCommand: NamedCommand, ArgumentGroup {
    /// A `UsageError` ends the program with code 64, an `ExitCode` with that code, and any other error with 1.
    mutating func run() throws
}

package struct CommandInfo: Sendable {
    package typealias Subcommand = any NamedCommand.Type

    let name: String
    let summary: String
    let details: String?
    /// Only the root has one. All its subcommands then take `--version`.
    let version: String?
    /// The subcommands, under their headings in the help.
    let sections: [(title: String?, commands: [Subcommand])]
    /// Runs when a flag, or nothing, follows this command.
    let defaultSubcommand: Subcommand?
    let aliases: [String]
    /// The flags that `validate` requires, although they are declared with a default. Settings may give them.
    let requiredFlags: [String]

    package init(
        name: String, summary: String, details: String? = nil, version: String? = nil, subcommands: [Subcommand] = [],
        sections: KeyValuePairs<String, [Subcommand]> = [:], defaultSubcommand: Subcommand? = nil,
        aliases: [String] = [], requiredFlags: [String] = []
    ) {
        self.name = name
        self.summary = summary
        self.details = details
        self.version = version
        self.sections = (subcommands.isEmpty ? [] : [(nil, subcommands)]) + sections.map { ($0.key, $0.value) }
        self.defaultSubcommand = defaultSubcommand
        self.aliases = aliases
        self.requiredFlags = requiredFlags
    }

    var names: [String] { [name] + aliases }
    var subcommands: [Subcommand] { sections.flatMap(\.commands) }
}

/// A mistake in the command line. The program prints it with the command's usage, and exits with 64.
package struct UsageError: Error, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}

/// Ends the program without a further message.
package struct ExitCode: Error, Equatable {
    package static let success = ExitCode(0)
    package static let failure = ExitCode(1)
    /// `EX_USAGE` of sysexits.h.
    package static let usage = ExitCode(64)

    package let rawValue: Int32

    package init(_ rawValue: Int32) { self.rawValue = rawValue }
}
