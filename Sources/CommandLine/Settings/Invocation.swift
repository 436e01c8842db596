import ArgumentParser
import Glibc
import RaftoralClientCommands

/// The arguments of the program, completed by its settings. A flag beats the environment, which beats the configuration file.
///
/// Settings become flags before the parser runs, so every flag has a setting, and the same checks apply to both.
struct Invocation {
    /// Meant for one command. Left in a file or a shell, they would delete data or drop later requests.
    private static let oneTimeFlags: Set = [
        "force", "yes", "move", "finish", "request-id", "retention", "export", "old-cluster-is-down", "held", "undo",
        "allow-repeats", "like", "update-id", "clear", "cut", "only-group", "join", "empty-group",
    ]
    /// They may be repeated, and a comma can be part of one value.
    private static let freeTextFlags: Set = [
        "cron", "data", "id", "weight", "input", "input-file", "signal-input", "memo", "non-retryable",
    ]
    /// These change only what their command line names. Their settings are those of TLS and `connectionFlags`.
    private static let editingCommands = [
        ["schedule", "update"], ["activity", "update"], ["activity", "update-options"],
    ]
    private static let connectionFlags: Set = ["address", "namespace", "output", "timeout", "token-file"]
    /// Of each pair a command takes one. The one that is given as a flag overrides a setting of the other.
    private static let alternatives = [
        ("bootstrap", "peers"), ("bootstrap", "repair-from-peers"), ("in-memory", "data-dir"), ("address", "ip"),
        ("address", "port"), ("data-dir", "db-filename"), ("admin-address", "metrics-port"), ("input", "input-file"),
        ("data-dir", "members"), ("bootstrap", "bootstrap-expect"),
    ]

    /// What the user has typed, without `--config FILE`.
    private(set) var given: [String]
    private(set) var warnings: [String] = []
    /// A command must not run with any of these.
    private(set) var mistakes = SettingsMistakes()
    private(set) var unreadableFiles = SettingsMistakes()
    private(set) var settingsFile: String?
    /// The settings that count, by the name of their flag.
    private var used: [(name: String, source: String)] = []
    private var added: [String] = []
    /// The number of words that name the command.
    private var depth = 0

    init(_ given: [String], environment: [String: String], root: any ParsableCommand.Type) throws(SettingsFailure) {
        self.given = given
        let variables = SettingsEnvironment(environment)
        let file = try takeConfigFlag().map { ($0, "--config") } ?? variables.file.map { ($0, "RAFTORAL_CONFIG") }
        settingsFile = file?.0
        if let released = ReleasedCommand(self.given) { warnings = released.dropOverridden(from: &self.given) }
        // `config check` reads the settings itself, as those of a node.
        if self.given.starts(with: ["config", "check"]) {
            (added, self.depth) = (file?.1 == "--config" ? ["--config=\(settingsFile ?? "")"] : [], 2)
            return
        }
        let hasSettings =
            file != nil || environment.keys.contains { $0.hasPrefix("RAFTORAL_") || $0.hasPrefix("TEMPORAL_") }
        guard hasSettings, let (type, depth) = leafCommand(of: root) else { return }

        let command = try CommandDescription(type)
        var fromFile: [Setting] = []
        if let (path, source) = file { fromFile = try SettingsFile.read(path, namedBy: source, &mistakes) }
        try checkNames(variables: variables.settings, lines: fromFile, command, root)

        var settings = try applicable(variables.settings, to: command)
        if command.scope == .client {
            let hasToken = isGiven("token-file", command) || settings.contains { $0.name == "token-file" }
            settings += try variables.temporalSettings(hasToken: hasToken) { warnings.append($0) }
        }
        for setting in try settings + applicable(fromFile, to: command) {
            do throws(SettingsFailure) { try add(setting.expandingHome(environment["HOME"]), to: command) } catch {
                mistakes.add(error)
            }
        }
        self.depth = depth
    }

    var arguments: [String] { Array(given[..<depth]) + added + Array(given[depth...]) }

    var logFormat: LogFormat {
        let isJSON = arguments.contains("--log-format=json") || arguments.contains(["--log-format", "json"])
        return isJSON ? .json : .text
    }

    /// Where the settings come from that `message` names; all of them if it names none.
    func sources(about message: String) -> [String] {
        let words = Set(message.split { !$0.isLetter && $0 != "-" })
        let named = used.filter { words.contains("--\($0.name)") }
        return (named.isEmpty ? used : named).map { "--\($0.name) is set by \($0.source).".escapingControls() }
    }

    func source(of name: String) -> String? { used.first { $0.name == name }?.source }

    /// Those before `--`, after which all are values.
    private var options: ArraySlice<String> { given.prefix { $0 != "--" } }

    /// Removes `--config FILE`, so that every command takes it, in any place.
    private mutating func takeConfigFlag() throws(SettingsFailure) -> String? {
        var path: String?
        while let index = options.firstIndex(where: { $0 == "--config" || $0.hasPrefix("--config=") }) {
            guard path == nil else { throw SettingsFailure("Give --config once: a command reads one file.") }
            let flag = given.remove(at: index)
            let isApart = flag == "--config" && index < options.endIndex && !given[index].hasPrefix("-")
            path = isApart ? given.remove(at: index) : String(flag.dropFirst("--config=".count))
            guard path != "" else { throw SettingsFailure("Missing value for '--config <file>'.") }
        }
        return path
    }

    /// The command that will run, and the number of words that name it. Nil if the program only prints help.
    private func leafCommand(of root: any ParsableCommand.Type) -> (any ParsableCommand.Type, Int)? {
        let informing = ["help", "--version", "--generate-completion-script", "--experimental-dump-help"]
        guard !informing.contains(given.first ?? ""), !options.contains("-h"), !options.contains("--help") else {
            return nil
        }
        var (command, depth) = (root, 0)
        for word in given {
            guard let next = CommandSuggestion.subcommand(word, of: command) else { break }
            (command, depth) = (next, depth + 1)
        }
        if command.configuration.subcommands.isEmpty { return (command, depth) }
        return command.configuration.defaultSubcommand.map { ($0, depth) }
    }

    private mutating func checkNames(
        variables: [Setting], lines: [Setting], _ command: CommandDescription, _ root: any ParsableCommand.Type
    ) throws(SettingsFailure) {
        var names = SettingNames(running: command, root: root)
        for variable in variables {
            if let warning = try names.warning(aboutVariable: variable) { warnings.append(warning) }
        }
        for line in lines where !mistakes.isFull {
            do throws(SettingsFailure) {
                guard !Self.oneTimeFlags.contains(line.name) else {
                    throw SettingsFailure(
                        "\(line.source): '\(line.name)' is for one command. Give it as --\(line.name).")
                }
                try names.check(line: line)
                guard command.isNode, command.flag(line.name) == nil, (line.scope ?? .serve) == .serve else { continue }
                warnings.append("\(line.source): a node has no setting '\(line.name)'. Is it for [client] or [dev]?")
            } catch {
                mistakes.add(error)
            }
        }
    }

    /// Of one source, those that hold for the command, the ones with a scope first.
    private mutating func applicable(
        _ settings: [Setting], to command: CommandDescription
    ) throws(SettingsFailure) -> [Setting] {
        let (own, shared) = (settings.filter { $0.scope == command.scope }, settings.filter { $0.scope == nil })
        if command.scope == .client {
            // `standby promote` calls nodes as a client, and seals the archive that they are set to.
            return own + settings.filter { $0.scope == .serve && $0.name.hasPrefix("archive") } + shared
        }
        guard command.scope == .dev, shared.contains(where: { command.flag($0.name) != nil }) else {
            return own + shared
        }
        // A node for development must not serve the data of a real one, without its TLS and access rules.
        let node = try CommandDescription(ServeCommand.self)
        guard let sign = shared.first(where: { command.flag($0.name) == nil && node.flag($0.name) != nil }) else {
            return own + shared
        }
        warnings.append(
            "\(sign.source) is for a cluster, so 'dev' ignores the settings beside it. "
                + "It takes RAFTORAL_DEV_*, and those below [dev].")
        return own
    }

    private func isGiven(_ name: String, _ command: CommandDescription) -> Bool {
        command.flag(name).map { options.contains(where: $0.isGiven) } ?? false
    }

    /// Workers and build scripts have variables such as `RAFTORAL_TASK_QUEUE`, which must not change a schedule or a run.
    private func takes(_ setting: Setting, _ command: CommandDescription) -> Bool {
        // Nothing can be moved back, so neither a shell's namespace nor a node's group decides where a namespace goes.
        if given.first == "group", ["namespace", "nodes"].contains(setting.name) { return false }
        if given.first == "namespace", setting.name.hasPrefix("group") { return false }
        let isConnection = Self.connectionFlags.contains(setting.name) || setting.name.hasPrefix("tls")
        if isConnection || command.scope != .client { return true }
        if Self.editingCommands.contains(where: { given.starts(with: $0) }) || isGiven("like", command) { return false }
        if let released = ReleasedCommand(given) {
            return released.settings.contains(setting.name) || Self.oneTimeFlags.contains(setting.name)
        }
        return !["run-id", "build-id"].contains(setting.name)
            && !(given.first == "limit" && setting.name == "task-queue")
    }

    private mutating func add(_ setting: Setting, to command: CommandDescription) throws(SettingsFailure) {
        guard let flag = command.flag(setting.name), takes(setting, command) else { return }
        let name = flag.name
        let opposite = name.hasPrefix("no-") ? String(name.dropFirst(3)) : "no-" + name
        let others = Self.alternatives.compactMap { $0 == name ? $1 : $1 == name ? $0 : nil }
        guard !([name, opposite] + others).contains(where: { isGiven($0, command) }),
            !used.contains(where: { $0.name == name || $0.name == opposite })
        else { return }
        // `restore` and `cluster recover` record it as the address by which others reach the node.
        if name == "address", command.scope == .serve, !command.isNode { return }
        guard !Self.oneTimeFlags.contains(name) else {
            return warnings.append("\(setting.source) has no effect: it is for one command. Give it as --\(name).")
        }
        used.append((name, setting.source))
        let text = setting.values.joined(separator: ",")
        if flag.takesValue {
            requireFile(setting, name)
            let items =
                Self.freeTextFlags.contains(name) || name == "search-attribute" && command.scope == .client
                ? setting.values : text.split(separator: ",").map { String($0.trimmed) }
            added += (flag.isRepeating || text.isEmpty ? items : [text]).map { "--\(name)=\($0)" }
        } else if try Setting.isTrue(text, from: setting.source) {
            added.append("--\(name)")
            guard name == "bootstrap" else { return }
            warnings.append(
                "\(setting.source): replace 'bootstrap' by 'peers' once the cluster has other nodes. "
                    + "With an empty data directory, this node would begin a second cluster.")
        } else if command.flag(opposite) != nil {
            added.append("--\(opposite)")
        }
    }

    /// The command would name only the path, not who has set it.
    private mutating func requireFile(_ setting: Setting, _ name: String) {
        guard ["-file", "tls-cert", "tls-key", "tls-ca"].contains(where: name.hasSuffix) else { return }
        for path in setting.values where path != "-" && !VariableFile.isOne(path) && access(path, R_OK) != 0 {
            let reason = String(cString: strerror(errno))
            unreadableFiles.add(SettingsFailure("\(setting.source): cannot read \(path) for --\(name): \(reason)."))
        }
    }
}
