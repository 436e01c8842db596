import ArgumentParser
import FoundationEssentials

/// A command and its flags, as the parser's documented flag `--experimental-dump-help` describes them in JSON.
struct CommandDescription: Decodable {
    struct Flag: Decodable {
        fileprivate struct Name: Decodable {
            var kind: String
            var name: String
        }

        fileprivate var kind: String
        fileprivate var names: [Name]?
        fileprivate var preferredName: Name?
        var isRepeating: Bool

        var name: String { preferredName?.name ?? "" }
        var takesValue: Bool { kind == "option" }
        var longNames: [String] { (names ?? []).filter { $0.kind == "long" }.map(\.name) }

        /// Whether `argument` is `--name`, `--name=…`, or has the short name among its letters.
        func isGiven(by argument: String) -> Bool {
            let word = argument.prefix { $0 != "=" }
            if word.hasPrefix("--") { return longNames.contains(String(word.dropFirst(2))) }
            return word.hasPrefix("-") && (names ?? []).contains { $0.kind == "short" && word.contains($0.name) }
        }
    }

    private struct Tool: Decodable { var command: CommandDescription }

    private var commandName: String
    private var arguments: [Flag]?

    init(_ command: any ParsableCommand.Type) throws(SettingsFailure) {
        var text = ""
        // The parser delivers every kind of help as an error.
        do { _ = try command.parseAsRoot(["--experimental-dump-help"]) } catch { text = command.message(for: error) }
        do {
            self = try JSONDecoder().decode(Tool.self, from: Data(text.utf8)).command
        } catch {
            throw SettingsFailure("The program cannot read the description of its flags: \(error).")
        }
    }

    /// Those that settings can name. Build scripts often have a `RAFTORAL_VERSION`, which means the release.
    var flags: [Flag] {
        (arguments ?? []).filter { !$0.longNames.isEmpty && !["help", "version", "config"].contains($0.name) }
    }

    func flag(_ name: String) -> Flag? { flags.first { $0.longNames.contains(name) } }

    var isNode: Bool { commandName == "serve" || commandName == "follow" }

    var scope: Setting.Scope {
        if commandName == "dev" || commandName == "start-dev" { return .dev }
        return flag("token-file") == nil ? .serve : .client
    }

    var names: Set<String> { Set(flags.flatMap(\.longNames)) }
}
