import ArgumentParser

/// For the help and for completions. The program reads this flag before the parser runs.
package struct ConfigOption: ParsableArguments {
    package static var help: ArgumentHelp {
        let text = "A file with a line NAME = VALUE for each flag. RAFTORAL_NAME in the environment overrides a line."
        return ArgumentHelp(text, valueName: "file")
    }

    @Option(help: Self.help, completion: .file()) var config: String?

    package init() {}
}
