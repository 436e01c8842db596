/// Rearranges the parser's help so that it begins with the command's own flags. The parser prints titled groups first.
package enum HelpLayout {
    /// The flags that all client commands have, apart from those of TLS and access.
    private static let commonFlags: Set<Substring> = ["--address", "--output", "--config", "--timeout"]
    private static let securityFlags: Set<Substring> = [
        "--tls", "--tls-cert", "--tls-key", "--tls-ca", "--tls-server-name", "--token-file",
    ]

    private struct Section {
        var title: Substring
        /// Each has all lines of one flag.
        var entries: [String] = []

        var rank: Int {
            let ranks: [Substring: Int] = ["ARGUMENTS:": 0, "OPTIONS:": 1, "COMMON OPTIONS:": 3, "TLS AND ACCESS:": 4]
            return ranks[title] ?? 2
        }
    }

    /// Returns other messages of the parser, such as the version, unchanged.
    package static func arranged(_ help: String) -> String {
        guard help.hasPrefix("OVERVIEW:") else { return help }
        let lines = help.split(separator: "\n", omittingEmptySubsequences: false)
        guard !lines.contains(where: { $0.hasSuffix("SUBCOMMANDS:") }),
            let usage = lines.firstIndex(where: { $0.hasPrefix("USAGE:") }),
            let end = lines[usage...].firstIndex(where: \.isEmpty)
        else { return help }
        var sections = sections(in: lines[end...])
        guard let index = sections.firstIndex(where: { $0.title == "OPTIONS:" }) else { return help }

        let isClient = sections.contains { $0.entries.contains { flag(of: $0) == "--token-file" } }
        // The program's --version is listed at the top level. A command's own --version takes a value.
        let entries = sections[index].entries.filter { !$0.hasPrefix("  --version  ") }
        let common = entries.filter { isClient && (commonFlags.contains(flag(of: $0)) || flag(of: $0) == "--help") }
        let own = entries.filter { !common.contains($0) }
        sections[index].entries =
            own.filter { flag(of: $0) == "--address" } + own.filter { flag(of: $0) != "--address" }
        sections.append(Section(title: "COMMON OPTIONS:", entries: common))

        var head = lines[..<end].map(String.init)
        if isClient { head[usage] = withoutCommonFlags(lines[usage]) }
        let shown = sections.filter { !$0.entries.isEmpty }.sorted { $0.rank < $1.rank }
        let blocks: [[String]] = [head] + shown.map { [String($0.title)] + $0.entries }
        return blocks.map { $0.joined(separator: "\n") }.joined(separator: "\n\n")
    }

    private static func sections(in lines: ArraySlice<Substring>) -> [Section] {
        var sections: [Section] = []
        for line in lines where !line.isEmpty {
            guard line.hasPrefix(" "), let last = sections.indices.last else {
                sections.append(Section(title: line))
                continue
            }
            let begun = line.hasPrefix("   ") ? sections[last].entries.popLast() : nil
            sections[last].entries.append(begun.map { "\($0)\n\(line)" } ?? String(line))
        }
        return sections
    }

    private static func flag(of entry: String) -> Substring {
        entry.split { $0.isWhitespace || $0 == "," }.prefix(2).first { $0.hasPrefix("--") } ?? ""
    }

    private static func withoutCommonFlags(_ usage: Substring) -> String {
        let parts = usage.split(separator: "[")
        var text = String(parts.first ?? "")
        for part in parts.dropFirst() {
            let name = part.prefix { $0 != " " && $0 != "]" }
            if name == "--address" { text += "[<options>] " }
            let isCommon = commonFlags.contains(name) || securityFlags.contains(name)
            text += isCommon ? String(part.drop { $0 != "]" }.dropFirst(2)) : "[\(part)"
        }
        return text.split(separator: " ").joined(separator: " ")
    }
}
