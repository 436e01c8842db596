import RaftoralArguments
import XCTest

enum Tool: NamedCommand {
    static let info = CommandInfo(
        name: "tool", summary: "A sample.", version: "1.2.3", sections: ["Main": [Serve.self, Jobs.self]],
        defaultSubcommand: Serve.self)
}

enum Jobs: NamedCommand {
    static let info = CommandInfo(
        name: "job", summary: "Jobs.", subcommands: [Start.self, Pass.self], aliases: ["task"])
}

struct Serve: ProgramCommand {
    static let info = CommandInfo(name: "serve", summary: "Serve.")
    @Flag("--bootstrap -b", help: "Begin.") var bootstrap = false
    @Option("-a --address --listen", help: "Where.") var address: String
    @Option("--node-id -n", help: "Id.") var node: UInt16?

    func brokenRules() -> [String] { node == 0 ? ["first rule", "second rule"] : [] }
    func run() throws { throw ExitCode(7) }
}

struct Patience: ArgumentGroup {
    @Option(help: "Seconds.") var timeout = 15

    func validate() throws { if timeout < 1 { throw UsageError("--timeout is from 1.") } }
}

struct Connection: ArgumentGroup {
    static let isCommon = true
    @Option(help: "Token.") var tokenFile: String?
    @Include(title: "Waiting") var patience: Patience
}

struct Start: ProgramCommand {
    static let info = CommandInfo(name: "start", summary: "Start.")
    @Include var connection: Connection
    @Argument(help: "Name.") var name: String
    @Argument(help: "Note.") var note: String?
    @Option(allowsDash: true, help: "Input.") var arg: [String] = []
    @Option(help: "Roles.") var role = ["reader"]
    @Option(help: "Length.", transform: { $0.count }) var parentID: Int?
    @Option(help: "Its own.") var version = 0
    @Flag(help: "Pause.") var pause: Bool?
    @Flag(help: "Wait.") var wait = true
    @Flag(help: Help("Secret.", isHidden: true)) var force = false

    func run() {}
}

struct Pass: ProgramCommand {
    static let info = CommandInfo(name: "pass", summary: "Pass on.")
    @Option("--output -o", help: "Form.") var output = ""
    @Unrecognized(help: "Words.") var words: [String]

    func run() {}
}

func invocation(_ line: String, _ environment: [String: String] = [:], file: String = "") throws -> Invocation {
    let sources = SettingSources(environment: environment) { _, _ in file }
    return try Invocation(line.split(separator: " ").map(String.init), root: Tool.self, sources: sources)
}

func parse<Command>(_: Command.Type, _ line: String, _ environment: [String: String] = [:], file: String = "") throws
    -> Command
{
    try XCTUnwrap(invocation(line, environment, file: file).validatedCommand() as? Command)
}

func printed(_ line: String, code: ExitCode) throws -> String {
    let outcome = try invocation(line).run()
    XCTAssertEqual(outcome.code, code, line)
    return outcome.lines.joined(separator: "\n")
}
