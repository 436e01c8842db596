import RaftoralArguments

/// Shows `--config` in the help and the completions. Every command takes that flag, also without this.
package struct ConfigOption: ArgumentGroup {
    package static var help: Help {
        let text = "A file with a line NAME = VALUE for each flag. RAFTORAL_NAME in the environment overrides a line."
        return Help(text, valueName: "file")
    }

    @Option(help: Self.help, completion: .file) var config: String?

    package init() {}
}
