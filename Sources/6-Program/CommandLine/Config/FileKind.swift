import RaftoralArguments

/// Tells by its content what a file is for.
enum FileKind {
    /// Returns the name of the flag that takes the file.
    static func flag(for path: String) throws(SettingsFailure) -> String {
        let text = try SettingsFile.text(of: path, namedBy: "the file")
        let lines = text.split(separator: "\n").map(\.trimmed).filter { !$0.isEmpty && !$0.hasPrefix("#") }
        if lines.contains(where: { $0.hasSuffix("CERTIFICATE-----") }) { return "tls-cert" }
        if lines.contains(where: { $0.hasSuffix("PRIVATE KEY-----") }) { return "tls-key" }
        if lines.first?.first == "{" { return "jwks-file" }
        let (settingCount, ruleCount) = (lines.count(where: isSetting), lines.count(where: isAccessRule))
        if settingCount != ruleCount { return settingCount > ruleCount ? "config" : "access-file" }
        // Cluster tokens and the keys of an archive look alike.
        throw SettingsFailure(
            "\(path): its content does not tell what it is. Name it by its flag, such as --cluster-token-file, "
                + "--archive-key-file, --access-file or --config.")
    }

    /// A token in Base64 may end in `=`, and must not appear in a message as the name of a setting.
    private static func isSetting(_ line: Substring) -> Bool {
        let sign = SettingsFile.withoutExport(line).drop { $0.isLetter || "-_".contains($0) }.trimmed.first
        return (sign == "=" || sign == ":") && line.last != "="
    }

    private static func isAccessRule(_ line: Substring) -> Bool {
        ["token", "cert", "anyone", "subject", "group"].contains(line.prefix { !$0.isWhitespace })
    }
}
