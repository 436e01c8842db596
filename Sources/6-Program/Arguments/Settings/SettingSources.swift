import RaftoralBase

/// Where the values of flags come from, besides the command line.
package struct SettingSources {
    /// Returns the text of a settings file. `source` is the flag or variable that names it.
    package typealias FileReader = (_ path: String, _ source: String) throws(SettingsFailure) -> String

    let environment: [String: String]
    let readFile: FileReader

    package init(environment: [String: String], readFile: @escaping FileReader) {
        self.environment = environment
        self.readFile = readFile
    }

    /// Removes `--config FILE`, which every command takes, even before its name.
    static func takeFile(from words: inout [String]) throws(SettingsFailure) -> String? {
        var path: String?
        while let index = words.beforeTerminator.firstIndex(where: { $0 == "--config" || $0.hasPrefix("--config=") }) {
            guard path == nil else { throw SettingsFailure("Give --config once: a command reads one file.") }
            let flag = words.remove(at: index)
            let isApart = flag == "--config" && index < words.endIndex && !words[index].hasPrefix("-")
            path = isApart ? words.remove(at: index) : String(flag.dropFirst("--config=".count))
            guard path != "" else { throw SettingsFailure("Missing value for '--config <file>'.") }
        }
        return path
    }
}

/// What the settings have contributed to a command line.
package struct AppliedSettings {
    package internal(set) var file: String?
    package internal(set) var warnings: [String] = []
    /// A command must not run with any of these.
    package internal(set) var mistakes = SettingsMistakes()
    package internal(set) var unreadableFiles = SettingsMistakes()
    /// The settings that count, by the name of their flag.
    var used: [(name: String, source: String)] = []

    /// Lines that say where the settings come from that `message` names; all of them if it names none.
    package func sources(about message: String) -> [String] {
        let words = Set(message.split { !$0.isLetter && $0 != "-" })
        let named = used.filter { words.contains("--\($0.name)") }
        return (named.isEmpty ? used : named).map { "  • --\($0.name) is set by \($0.source).".escapingControls() }
    }
}
