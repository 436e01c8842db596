/// Finds settings that name no flag.
final class SettingNames {
    private let running: CommandSyntax
    /// Most settings are those of the running command, which then starts without describing the others.
    private lazy var names: [Setting.Scope: Set<String>] = running.root.tree.reduce(into: [:]) {
        $0[$1.scope, default: []].formUnion($1.settingNames)
    }

    init(running: CommandSyntax) { self.running = running }

    /// Throws unless a command in the scope of the line has the flag.
    func check(line setting: Setting) throws(SettingsFailure) {
        if exists(setting) { return }
        let homes = Setting.Scope.allCases.filter { known($0).contains(setting.name) }.map { "[\($0.rawValue)]" }
        let near = Suggestion.nearest(to: setting.name, among: known(setting.scope).sorted())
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
    func warning(aboutVariable setting: Setting) -> String? {
        guard (setting.scope ?? running.scope) == running.scope,
            let near = Suggestion.nearest(
                to: setting.name, among: running.settingNames.sorted() + ["token", "config"]),
            near != setting.name, !exists(setting)
        else { return nil }
        let meant = SettingsEnvironment.variable(near, scope: setting.scope)
        return "\(setting.source) is no setting, and has no effect. Is it \(meant)?"
    }

    private func exists(_ setting: Setting) -> Bool {
        let isOwn = (setting.scope ?? running.scope) == running.scope && running.flag(setting.name) != nil
        return isOwn || known(setting.scope).contains(setting.name)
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
