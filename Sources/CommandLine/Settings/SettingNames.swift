import ArgumentParser
import RaftoralClientCommands

/// Finds settings that name no flag. Describing all commands is slow, so it describes only as many as it needs.
struct SettingNames {
    private let running: CommandDescription
    private var names: [Setting.Scope: Set<String>]
    private var undescribed: [any ParsableCommand.Type]

    init(running: CommandDescription, root: any ParsableCommand.Type) {
        self.running = running
        names = [running.scope: running.names]
        undescribed = [root]
    }

    /// Throws unless a command in the scope of the line has the flag.
    mutating func check(line setting: Setting) throws(SettingsFailure) {
        if try exists(setting) { return }
        let homes = Setting.Scope.allCases.filter { known($0).contains(setting.name) }.map { "[\($0.rawValue)]" }
        let near = CommandSuggestion.nearest(to: setting.name, among: known(setting.scope).sorted())
        let hint =
            if !homes.isEmpty {
                "It belongs below \(homes.joined(separator: " or "))."
            } else if let meant = near ?? related(to: setting) {
                "Is it '\(meant)'?"
            } else {
                "The names are those of the flags, which --help lists."
            }
        let place = setting.scope.map { " below [\($0.rawValue)]" } ?? ""
        throw SettingsFailure("\(setting.source): there is no setting '\(setting.name.prefix(64))'\(place). \(hint)")
    }

    /// Nil unless the variable looks like a misspelt setting of the running command: it may be one of a script.
    mutating func warning(aboutVariable setting: Setting) throws(SettingsFailure) -> String? {
        guard (setting.scope ?? running.scope) == running.scope,
            let near = CommandSuggestion.nearest(
                to: setting.name, among: running.names.sorted() + ["token", "config"]),
            near != setting.name, try !exists(setting)
        else { return nil }
        let meant = SettingsEnvironment.variable(near, scope: setting.scope)
        return "\(setting.source) is no setting, and has no effect. Is it \(meant)?"
    }

    private mutating func exists(_ setting: Setting) throws(SettingsFailure) -> Bool {
        while !known(setting.scope).contains(setting.name) {
            guard let next = undescribed.popLast() else { return false }
            let below = next.configuration.subcommands
            undescribed += below.reversed()
            guard below.isEmpty else { continue }
            let command = try CommandDescription(next)
            names[command.scope, default: []].formUnion(command.names)
        }
        return true
    }

    private func known(_ scope: Setting.Scope?) -> Set<String> {
        scope.map { names[$0] ?? [] } ?? Set(names.values.joined())
    }

    /// For `access` or `data-directory`.
    private func related(to setting: Setting) -> String? {
        let related = known(setting.scope).filter { $0.hasPrefix(setting.name) || setting.name.hasPrefix($0) }
        return related.sorted().max { $0.count < $1.count }
    }
}
